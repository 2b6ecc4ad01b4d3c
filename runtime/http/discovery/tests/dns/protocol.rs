//! Limits of size and of connections, EDNS, and malformed queries.

use futures_util::StreamExt;
use futures_util::stream::iter;
use hickory_proto::op::{Edns, Message, OpCode, ResponseCode};
use synod::protocols::prng::Prng;
use synod_discovery::dns::DnsServer;
use synod_discovery::registry::Instance;
use tokio::net::TcpStream;

use super::client::{DnsClient, over_tcp, query};
use crate::consul::served::Served;

fn with_edns(line: &str, size: u16, version: u8) -> Message {
    let (mut message, mut edns) = (query(line), Edns::new());
    edns.set_max_payload(size).set_version(version);
    message.set_edns(edns);
    message
}

#[actix_web::test]
async fn an_answer_that_does_not_fit_is_truncated_and_complete_over_tcp() {
    let served = Served::start().await;
    let client = DnsClient::of(&served).await;
    let instance = |number: u16| {
        let tag = if number < 10 { "ten" } else { "rest" };
        Instance::new("web", format!("web-{number}")).at(format!("fd00::{number}"), 80).tag(tag)
    };
    iter(0..1001).for_each_concurrent(32, |number| served.add(instance(number))).await;
    let mut stream = TcpStream::connect(client.server).await.unwrap();
    for (line, over_tcp_min) in [("AAAA web.service", 1000), ("SRV web.service", 600)] {
        for (query, most) in
            [(query(line), 512), (with_edns(line, 800, 0), 800), (with_edns(line, 4096, 0), 4096)]
        {
            let (response, size) = client.exchange(&query).await;
            assert!(
                response.truncation && (most / 2..=most).contains(&size),
                "{line}: {size} of {most} bytes"
            );
            assert_eq!(response.edns.is_some(), query.edns.is_some());
        }
        let response = over_tcp(&mut stream, line).await.unwrap();
        assert!(!response.truncation && (over_tcp_min..=1000).contains(&response.answers.len()), "{line}");
    }
    let (response, _) = client.exchange(&with_edns("SRV ten.web.service", 900, 0)).await;
    assert_eq!((response.truncation, response.answers.len(), response.additionals.len()), (false, 10, 0));
    served.stop().await;
}

#[actix_web::test]
async fn a_query_of_another_kind_gets_its_error() {
    let served = Served::start().await;
    let client = DnsClient::of(&served).await;
    let (mut update, mut two) = (query("SOA test.example."), query("A web.service"));
    update.metadata.op_code = OpCode::Update;
    two.add_queries(query("A db.service").queries);
    for (query, code) in [
        (update, ResponseCode::NotImp),
        (two, ResponseCode::FormErr),
        (Message::query(), ResponseCode::FormErr),
        (with_edns("A web.service", 512, 1), ResponseCode::BADVERS),
    ] {
        assert_eq!(u16::from(client.exchange(&query).await.0.response_code), u16::from(code), "{query}");
    }
    assert!(served.node.metrics().render().contains("synod_dns_responses_total{code=\"malformed\"} 4"));
    served.stop().await;
}

#[actix_web::test]
#[ignore = "slow"]
async fn any_query_gets_one_valid_response_and_other_bytes_get_none() {
    let served = Served::start().await;
    let (client, mut rng) = (DnsClient::of(&served).await, Prng::new(38));
    served.add(Instance::new("web", "web-1").at("10.0.0.1", 80).tag("a")).await;
    let valid = ["SRV _web._a.service", "A 0a000001.addr.dc1"].map(|line| with_edns(line, 1232, 0));
    for id in 0..5000_u16 {
        let mut bytes = valid[usize::from(id % 2)].to_vec().unwrap();
        for _ in 0..rng.between(1, 3) {
            let at = rng.below(bytes.len() as u64) as usize;
            bytes[at] = [0, 1, b'_', 0xc0, rng.next_u64() as u8][rng.below(5) as usize];
        }
        bytes[..2].copy_from_slice(&id.to_be_bytes());
        bytes.truncate(rng.below(8 * bytes.len() as u64) as usize);
        client.socket.send(&bytes).await.unwrap();
        // A response to anything else would be taken for that of the next query.
        if bytes.len() >= 12 && bytes[2] & 0x80 == 0 {
            assert_eq!(Message::from_vec(&client.receive().await).unwrap().id, id, "{bytes:?}");
        }
    }
    served.stop().await;
}

#[actix_web::test]
async fn idle_connections_keep_no_client_out() {
    let served = Served::start().await;
    let (client, mut streams) = (DnsClient::of(&served).await, Vec::new());
    for _ in 0..65 {
        let mut stream = TcpStream::connect(client.server).await.unwrap();
        assert_eq!(over_tcp(&mut stream, "A service").await.unwrap().response_code, ResponseCode::NoError);
        streams.push(stream);
    }
    assert!(over_tcp(&mut streams[0], "A service").await.is_err(), "the oldest is closed");
    served.stop().await;
}

#[test]
fn a_bad_domain_or_a_taken_port_is_refused() {
    let taken = DnsServer::bind("127.0.0.1:0".parse().unwrap(), "consul").unwrap();
    let refusal = |domain: &str| DnsServer::bind(taken.address(), domain).unwrap_err().to_string();
    assert!(refusal("consul").starts_with(&format!("cannot listen on {}: ", taken.address())));
    for domain in ["", ".", "a..b", "a b", "é", &"a".repeat(64), &"a.".repeat(51)] {
        assert!(refusal(domain).contains("is no domain"), "{domain:?}");
    }
}
