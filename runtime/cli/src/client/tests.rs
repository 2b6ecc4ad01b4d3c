//! Attempts over several nodes, against real sockets.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use super::{Client, Connection, Path, Request, TimeLimit};
use crate::fake_node::{FakeNode, FakeReply, FakeRequest};

fn connection(addresses: &[&str]) -> Connection {
    Connection { addr: addresses.join(",").parse().unwrap(), ca: None, token_file: None, timeout: None }
}

fn unavailable(outcome: &str) -> FakeReply {
    let body = format!("{{\"error\":\"no leader is known\",\"outcome\":\"{outcome}\"}}");
    FakeReply::Answer(503, Vec::new(), body.into_bytes())
}

/// An address at which nobody listens.
fn nobody() -> String {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    listener.local_addr().unwrap().to_string()
}

#[test]
fn a_token_goes_with_every_request() {
    let node = FakeNode::start(|_: &FakeRequest| FakeReply::Answer(200, Vec::new(), Vec::new()));
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), "synod_secret\n").unwrap();
    let connection = Connection { token_file: Some(file.path().to_owned()), ..connection(&[&node.address]) };
    let client = Client::new(&connection).unwrap();
    client.call(&Request::read(Path::of_key("a")), TimeLimit(Duration::from_secs(30))).unwrap();
    let asked = node.asked();
    assert_eq!(asked[0].header("Authorization"), Some("Bearer synod_secret"));
    assert!(!asked[0].line.contains("synod_"));
}

#[test]
fn a_write_goes_on_to_the_next_node_with_the_same_key() {
    let lost = FakeNode::start(|_: &FakeRequest| FakeReply::Hang);
    let leaderless = FakeNode::start(|_: &FakeRequest| unavailable("not_executed"));
    let good = FakeNode::start(|_: &FakeRequest| {
        FakeReply::Answer(201, vec![("Synod-Index", "7".to_owned())], Vec::new())
    });
    let nobody = nobody();
    let client =
        Client::new(&connection(&[&nobody, &lost.address, &leaderless.address, &good.address])).unwrap();
    let put = Request::put(Path::of_key("a"), client.idempotency_key(), b"value".to_vec());
    let answer = client.call(&put, TimeLimit(Duration::from_secs(30))).unwrap();
    assert_eq!((answer.status, answer.index), (201, Some(7)));
    let asked: Vec<FakeRequest> = [&lost, &leaderless, &good].iter().flat_map(|node| node.asked()).collect();
    assert_eq!(asked.len(), 3);
    assert!(asked.iter().all(|asked| asked.header("Idempotency-Key") == put.idempotency_key.as_deref()));
    assert!(asked.iter().all(|asked| asked.body == b"value" && asked.line.starts_with("PUT /kv/a ")));
    // The node that answered is asked first from there on.
    client.call(&Request::read(Path::of_key("a")), TimeLimit(Duration::from_secs(30))).unwrap();
    assert_eq!(good.asked().len(), 2);
}

#[test]
fn keys_of_different_writes_differ() {
    let client = Client::new(&connection(&["127.0.0.1:1"])).unwrap();
    let other = Client::new(&connection(&["127.0.0.1:1"])).unwrap();
    let keys = [client.idempotency_key(), client.idempotency_key(), other.idempotency_key()];
    assert!(keys[0] != keys[1] && keys[0] != keys[2] && keys.iter().all(|key| key.len() <= 255));
}

#[test]
fn a_decision_of_the_cluster_is_not_repeated() {
    let node = FakeNode::start(|_: &FakeRequest| {
        let present = ("Synod-Present", "true".to_owned());
        FakeReply::Answer(409, vec![present, ("Synod-Index", "3".to_owned())], b"old".to_vec())
    });
    let client = Client::new(&connection(&[&node.address])).unwrap();
    let put = Request::put(Path::of_key("a"), client.idempotency_key(), Vec::new());
    let answer = client.call(&put, TimeLimit(Duration::from_secs(30))).unwrap();
    assert_eq!(
        (answer.status, answer.present, answer.index, &answer.body[..]),
        (409, true, Some(3), &b"old"[..])
    );
    assert_eq!(node.asked().len(), 1);
}

#[test]
fn giving_up_says_whether_the_write_may_have_taken_effect() {
    let give_up = |first: &'static str, then: &'static str| {
        let count = AtomicUsize::new(0);
        let node = FakeNode::start(move |_: &FakeRequest| match count.fetch_add(1, Ordering::Relaxed) {
            0 => unavailable(first),
            _ => unavailable(then),
        });
        let client = Client::new(&connection(&[&node.address])).unwrap();
        let put = Request::put(Path::of_key("a"), client.idempotency_key(), Vec::new());
        let error = client.call(&put, TimeLimit(Duration::from_millis(200))).unwrap_err().to_string();
        assert!(node.asked().len() > 1 && error.contains("no leader is known"), "{error}");
        error
    };
    assert!(!give_up("not_executed", "not_executed").contains("unknown"));
    // One attempt in doubt leaves the whole in doubt, whatever later ones say.
    assert!(give_up("unknown", "not_executed").contains("unknown"));
}
