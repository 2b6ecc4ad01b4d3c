//! The records of each name.

use std::collections::BTreeSet;
use std::time::Duration;

use hickory_proto::op::ResponseCode::{NXDomain, NoError, Refused, ServFail};
use hickory_proto::rr::RecordType;
use synod_discovery::registry::{Check, Health, Instance};

use super::client::{DnsClient, data};
use crate::consul::served::Served;

#[actix_web::test]
async fn each_name_has_its_records_or_says_whether_it_exists() {
    let served = Served::start().await;
    let client = DnsClient::of(&served).await;
    served.add(Instance::new("web", "web-1").at("10.0.0.1", 80).tag("Blue").tag("v1.2").weight(3)).await;
    served.add(Instance::new("web", "web-2").at("10.0.0.1", 81)).await;
    served.add(Instance::new("web", "web-3").at("fd00::1", 80).tag("six")).await;
    served.add(Instance::new("db", "db-1").at("db.example", 5432)).await;
    served.add(Instance::new("inner", "inner-1")).await;
    served.add(Instance::new("Upper", "upper-1").at("10.0.0.2", 80)).await;
    let blue = "1 3 80 0a000001.addr.test.example.";
    for (line, code, answers) in [
        ("A web.service", NoError, "10.0.0.1"),
        ("A WeB.sErvice.DC1", NoError, "10.0.0.1"),
        ("AAAA web.service", NoError, "fd00::1"),
        ("ANY web.service", NoError, "10.0.0.1, fd00::1"),
        ("A v1.2.web.service", NoError, "10.0.0.1"),
        ("SRV blue.web.service", NoError, blue),
        ("SRV _web._blue.service", NoError, blue),
        ("SRV _db._tcp.service", NoError, "1 1 5432 db.example."),
        ("A db.service", NoError, "db.example."),
        ("A 0a000001.addr", NoError, "10.0.0.1"),
        ("AAAA fd000000000000000000000000000001.addr", NoError, "fd00::1"),
        ("AAAA 0a000001.addr", NoError, ""),
        ("A six.web.service", NoError, ""),
        ("TXT web.service", NoError, ""),
        ("A service", NoError, ""),
        ("A _tcp.service", NoError, ""),
        ("A test.example.", NoError, ""),
        ("A green.web.service", NXDomain, ""),
        ("A inner.service", NXDomain, ""),
        ("A web.service.dc2", NXDomain, ""),
        ("A Upper.service", NXDomain, ""),
        ("A web", NXDomain, ""),
        ("A 0a00000g.addr", NXDomain, ""),
        ("A web.service.other.example.", Refused, ""),
        ("NS .", Refused, ""),
        ("AXFR test.example.", Refused, ""),
    ] {
        let response = client.ask(line).await;
        assert_eq!((response.response_code, &*data(&response.answers)), (code, answers), "{line}");
        let has_soa = response.authorities.iter().any(|it| it.record_type() == RecordType::SOA);
        assert_eq!(has_soa, answers.is_empty() && code != Refused, "{line}");
        assert_eq!(response.authoritative, code != Refused, "{line}");
    }
    let response = client.ask("SRV _web._tcp.service").await;
    assert_eq!((response.answers.len(), &*data(&response.additionals)), (3, "10.0.0.1, fd00::1"));
    assert_eq!(client.ask("SOA test.example.").await.answers[0].record_type(), RecordType::SOA);
    served.stop().await;
}

#[actix_web::test]
async fn a_critical_instance_has_no_record() {
    let served = Served::start().await;
    let client = DnsClient::of(&served).await;
    let check = Check::ttl(Duration::from_secs(3600)).id("alive");
    served.add(Instance::new("web", "web-1").at("10.0.0.1", 80).check(check)).await;
    let counts = async || {
        [client.ask("A web.service").await.answers.len(), client.ask("SRV web.service").await.answers.len()]
    };
    for (health, count) in [(Health::Passing, 1), (Health::Critical, 0), (Health::Warning, 1)] {
        served.registry.heartbeat("alive", health, "").await.unwrap();
        assert_eq!(counts().await, [count; 2], "{health}");
    }
    served.registry.set_maintenance("web-1", Some("move")).await.unwrap();
    assert_eq!(counts().await, [0; 2]);
    served.stop().await;
}

#[actix_web::test]
async fn each_instance_comes_first_now_and_then() {
    let served = Served::start().await;
    let (client, mut first) = (DnsClient::of(&served).await, BTreeSet::new());
    for number in 1..=3 {
        served.add(Instance::new("web", format!("web-{number}")).at(format!("10.0.0.{number}"), 80)).await;
    }
    for _ in 0..100 {
        first.insert(data(&client.ask("A web.service").await.answers[..1]));
    }
    assert_eq!(first.len(), 3);
    served.stop().await;
}

#[actix_web::test]
async fn a_node_that_has_not_read_the_registry_denies_no_name() {
    let served = Served::without_majority().await;
    assert_eq!(DnsClient::of(&served).await.ask("A web.service").await.response_code, ServFail);
    served.stop().await;
}
