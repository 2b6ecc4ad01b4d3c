//! Registrations as Consul's clients write them, and the routes that show them.

use std::net::TcpListener;
use std::time::Duration;

use serde_json::json;
use synod_discovery::registry::{Check, CheckTls, Health, Instance};

use super::served::{Served, each};

#[actix_web::test]
async fn fields_are_read_in_any_case_and_zero_values_are_not_set() {
    let (served, target) = (Served::start().await, TcpListener::bind("127.0.0.1:0").unwrap());
    let target = target.local_addr().unwrap().to_string();
    served.node.finish_upgrade().await.unwrap();
    let body = json!({
        "name": "web", "Id": "web-1", "PORT": 80, "tags": ["a"], "meta": { "Mixed_Case": "Kept" }, "Kind": "",
        "Weights": { "passing": 7, "Warning": 1 }, "Locality": { "Zone": "east" }, "enable_tag_override": true,
        "Connect": { "Native": false }, "Proxy": null, "Check": {},
        "checks": [
            { "ttl": "1h0m1.5s", "status": "warning", "deregister_critical_service_after": "90m", "Args": [] },
            { "CheckID": "port", "TCP": target, "Interval": 60_000_000_000_u64, "Timeout": "500ms", "TTL": "0s" },
            { "CheckID": "rpc", "GRPC": target, "Interval": "1m", "GRPCUseTLS": true, "TLSSkipVerify": true },
        ],
    });
    served.ok(&format!("PUT agent/service/register?replace-existing-checks=true \u{feff}{body}")).await;
    let alive = Check::ttl(Duration::from_millis(3_601_500)).id("service:web-1:1").initially(Health::Warning);
    let rpc = Check::grpc(&target, Duration::from_secs(60)).id("rpc").tls(CheckTls::default().skip_verify());
    let port = Check::tcp(target, Duration::from_secs(60)).id("port").timeout(Duration::from_millis(500));
    let wanted =
        Instance::new("web", "web-1").at("127.0.0.1", 80).tag("a").meta("Mixed_Case", "Kept").weight(7);
    let wanted = wanted.zone("east").check(alive.deregister_after(Duration::from_secs(5400)));
    assert_eq!(
        served.registry.instance("web-1").unwrap().instance,
        wanted.check(port.thresholds(1, 1)).check(rpc.thresholds(1, 1))
    );
    served.stop().await;
}

#[actix_web::test]
async fn a_client_without_an_id_replaces_only_itself_or_an_instance_that_has_failed() {
    let served = Served::start().await;
    let register = |address: &str, port: u16| {
        let body = json!({ "Name": "web", "Address": address, "Port": port, "Check": { "TTL": "1h" } });
        format!("PUT agent/service/register {body}")
    };
    let address = || served.registry.instance("web").unwrap().instance.address.clone();
    served.ok(&register("10.0.0.1", 80)).await;
    // The check is critical before its first heartbeat, and passes after it.
    for _ in 0..2 {
        for other in [register("10.0.0.2", 80), register("10.0.0.1", 81)] {
            served.ask(&other).await.assert_refused(409, "its own ID");
        }
        served.ok(&register("10.0.0.1", 80)).await;
        served.ok("PUT agent/check/pass/service:web").await;
    }
    assert_eq!(address(), "10.0.0.1");
    served.ok("PUT agent/check/fail/service:web").await;
    served.ok(&register("10.0.0.2", 80)).await;
    assert_eq!(address(), "10.0.0.2");
    served.ok("PUT agent/check/pass/service:web").await;
    served.ok(r#"PUT agent/service/register {"Name": "web", "ID": "web", "Address": "10.0.0.3"}"#).await;
    assert_eq!(address(), "10.0.0.3");
    served.stop().await;
}

#[actix_web::test]
async fn the_catalog_has_each_instance_with_an_address_until_it_is_deregistered() {
    let served = Served::start().await;
    served.add(Instance::new("web", "web-1").at("10.0.0.1", 80).tag("a").tag("b")).await;
    served.add(Instance::new("web", "web-2").at("10.0.0.2", 80).tag("a").tag("c")).await;
    served.add(Instance::new("inner", "inner-1")).await;
    assert_eq!(served.ok("GET catalog/services?stale&dc=dc1").await, json!({ "web": ["a", "b", "c"] }));
    for (query, ids) in [("", &["web-1", "web-2"][..]), ("tag=A&tag=c", &["web-2"]), ("tag=b&tag=c", &[])] {
        assert_eq!(each(&served.ok(&format!("GET catalog/service/web?{query}")).await, "/ServiceID"), ids);
        assert_eq!(each(&served.ok(&format!("GET health/service/web?{query}")).await, "/Service/ID"), ids);
    }
    assert_eq!(served.ok("GET health/service/inner").await, json!([]));
    assert_eq!(served.ok("GET agent/service/web-1").await, served.ok("GET agent/services").await["web-1"]);
    for _ in 0..2 {
        served.ok("PUT agent/service/deregister/web-1").await;
    }
    served.ask("GET agent/service/web-1").await.assert_refused(404, "web-1");
    assert_eq!(each(&served.ok("GET catalog/service/web").await, "/Address"), ["10.0.0.2"]);
    served.stop().await;
}

#[actix_web::test]
async fn prometheus_gets_targets_with_valid_label_names() {
    let served = Served::start().await;
    assert_eq!(served.ok("GET /http_sd").await, json!([]));
    served
        .add(Instance::new("web", "web-1").at("fd00::1", 80).tag("a").meta("git.sha-1", "\"x\"").zone("z"))
        .await;
    served.add(Instance::new("web", "no-port").at("10.0.0.1", 0)).await;
    served.add(Instance::new("db", "db-1").at("db.example", 5432)).await;
    assert_eq!(each(&served.ok("GET /http_sd").await, "/targets/0"), ["db.example:5432", "[fd00::1]:80"]);
    let labels = json!({
        "__meta_synod_service": "web", "__meta_synod_id": "web-1", "__meta_synod_zone": "z",
        "__meta_synod_health": "passing", "__meta_synod_tags": ",a,", "__meta_synod_metadata_git_sha_1": "\"x\"",
    });
    for query in ["service=web&service=none", "tag=a"] {
        let wanted = json!([{ "targets": ["[fd00::1]:80"], "labels": labels }]);
        assert_eq!(served.ok(&format!("GET /http_sd?{query}")).await, wanted);
    }
    served.stop().await;
}

#[actix_web::test]
async fn the_cluster_describes_itself() {
    let served = Served::start().await;
    let mut views = served.node.cluster().unwrap().views();
    views.wait_for(|view| !view.members.is_empty()).await.unwrap();
    assert_eq!(served.ok("GET agent/self").await["Config"]["Datacenter"], "dc1");
    assert_eq!(served.ok("GET catalog/datacenters").await, json!(["dc1"]));
    assert_eq!(each(&served.ok("GET catalog/nodes").await, "/Node"), ["only"]);
    let leader = served.ok("GET status/leader").await;
    assert_ne!(leader, "");
    assert_eq!(served.ok("GET status/peers").await, json!([leader]));
    served.stop().await;
}
