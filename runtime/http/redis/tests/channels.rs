//! Publish and subscribe, and what else the listeners of two nodes share.

use std::num::NonZeroUsize;

use bytes::Bytes;
use synod::node::{NodeBuilder, NodeOperations};
use synod::transport::{Address, Authority, Identity, PeerName, Role, Validity};

use super::*;

/// Two linked nodes that hold one map.
async fn pair(directory: &Path) -> [Served; 2] {
    let authority = Authority::create("test", Validity::days(1)).unwrap();
    let builder = |name: &str| -> NodeBuilder {
        let credential =
            authority.issue(&PeerName::new(name).unwrap(), Role::Member, Validity::days(1)).unwrap();
        Node::builder("test", name)
            .tls(Identity::from_credential(&credential).unwrap())
            .directory(directory.join(name))
    };
    let a = builder("a").start().await.unwrap();
    let b = builder("b").peer("a", a.address().to_string()).unwrap().start().await.unwrap();
    a.system().connect(Address { endpoint: b.address().to_string(), name: Some(b.name().clone()) });
    let pair = [Served::on(a, &["a", "b"], &config()).await, Served::on(b, &["a", "b"], &config()).await];
    for served in &pair {
        served.kv.put(Put::new("k0", ""), Call { deadline: PATIENCE, ..Call::default() }).await.unwrap();
    }
    pair
}

async fn subscribe(client: &mut Client, kind: &str, name: &str, count: usize) {
    let confirmed = encoded(&[kind, name]).replacen("*2", "*3", 1);
    client.ask(&format!("{kind} {name}"), &format!("{confirmed}:{count}\r\n")).await;
}

#[actix_web::test]
#[ignore = "slow"]
async fn a_burst_reaches_a_new_subscriber_of_another_node_in_order_and_is_counted() {
    let directory = tempfile::tempdir().unwrap();
    let [a, b] = pair(directory.path()).await;
    let (mut speaker, mut first, mut second) = (a.connect().await, b.connect().await, b.connect().await);
    subscribe(&mut first, "subscribe", "c0", 1).await;
    subscribe(&mut first, "subscribe", "c1", 2).await;
    subscribe(&mut second, "psubscribe", "c*", 1).await;
    let burst: Vec<_> = (0..6_000).map(|at| (format!("c{}", at % 2), at.to_string())).collect();
    let each =
        |form: fn(&str, &str) -> String| burst.iter().map(|(name, it)| form(name, it)).collect::<String>();
    speaker.ask(&each(|name, it| format!("PUBLISH {name} {it}\r\n")), &":2\r\n".repeat(burst.len())).await;
    first.ask("", &each(|name, it| encoded(&["message", name, it]))).await;
    second.ask("", &each(|name, it| encoded(&["pmessage", "c*", name, it]))).await;
    // None came twice.
    first.ask("PING", &encoded(&["pong", ""])).await;
    a.stop().await;
    b.stop().await;
}

#[actix_web::test]
async fn programs_and_clients_hear_each_other_once_through_the_topic_of_a_channel() {
    let directory = tempfile::tempdir().unwrap();
    let [a, b] = pair(directory.path()).await;
    let (mut speaker, mut listener) = (a.connect().await, b.connect().await);
    let topic = b.node.topic::<Bytes>("redis/news").unwrap();
    let mut heard = topic.listen(NonZeroUsize::new(9).unwrap());
    subscribe(&mut listener, "subscribe", "news", 1).await;
    speaker
        .ask("MULTI\r\nSET k 1\r\nPUBLISH news 1\r\nEXEC", "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n:1\r\n")
        .await;
    topic.publish("2".into()).unwrap();
    listener.ask("", &["1", "2"].map(|it| encoded(&["message", "news", it])).concat()).await;
    assert_eq!(
        [heard.next_ignoring_missed().await.unwrap(), heard.next_ignoring_missed().await.unwrap()],
        ["1", "2"]
    );
    a.stop().await;
    b.stop().await;
}

#[actix_web::test]
async fn a_scan_goes_on_at_another_node_and_restarts_with_an_unknown_cursor() {
    let directory = tempfile::tempdir().unwrap();
    let [a, b] = pair(directory.path()).await;
    let (mut here, mut there) = (a.connect().await, b.connect().await);
    here.ask("MSET k1 1 k2 2\r\nSCAN 0 COUNT 2", "+OK\r\n*2\r\n").await;
    here.line("").await;
    let cursor = here.line("").await;
    let last = |keys: &[&str]| format!("*2\r\n$1\r\n0\r\n{}", encoded(keys));
    there.ask(&format!("SCAN {}", cursor.trim()), &last(&["k2"])).await;
    there.ask("SCAN 7", &last(&["k0", "k1", "k2"])).await;
    a.stop().await;
    b.stop().await;
}

#[actix_web::test]
async fn a_subscriber_that_does_not_read_is_disconnected() {
    let directory = tempfile::tempdir().unwrap();
    let served = Served::start(directory.path(), &["only"], &config()).await;
    let (mut listener, mut speaker) = (served.connect().await, served.connect().await);
    subscribe(&mut listener, "subscribe", "news", 1).await;
    let (text, mut sent) = ("x".repeat(500_000), 0);
    let publish = async {
        loop {
            speaker.send(&["PUBLISH", "news", &text]).await;
            if speaker.line("").await == ":0\r\n" {
                break;
            }
            sent += text.len();
        }
    };
    timeout(PATIENCE, publish).await.expect("the subscription ends");
    assert!(sent > 32 << 20 && listener.rest().await.len() < sent, "{sent}");
    served.stop().await;
}

#[actix_web::test]
async fn a_subscriber_that_loses_its_right_is_disconnected() {
    let directory = tempfile::tempdir().unwrap();
    let tokens = directory.path().join("clients.toml");
    let client = |name, read| {
        format!("[[client]]\nname = '{name}'\ntoken_sha256 = '{}'\nread = ['{read}']\n", token_hash(name))
    };
    std::fs::write(&tokens, [client("gone", "n"), client("less", "n"), client("same", "n")].concat())
        .unwrap();
    let config = RedisConfig { tokens: Some(tokens.clone()), ..config() };
    let served = Served::start(&directory.path().join("data"), &["only"], &config).await;
    let mut clients = Vec::new();
    for name in ["gone", "less", "same"] {
        let mut client = served.connect().await;
        client.ask(&format!("AUTH {name}"), "+OK\r\n").await;
        subscribe(&mut client, "subscribe", "news", 1).await;
        clients.push(client);
    }
    std::fs::write(&tokens, [client("less", "night"), client("same", "n")].concat()).unwrap();
    for client in &mut clients[..2] {
        assert!(client.rest().await.starts_with(b"-NOPERM the client has lost the right"));
    }
    clients[2].ask("PING", &encoded(&["pong", ""])).await;
    served.stop().await;
}
