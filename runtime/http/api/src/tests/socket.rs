//! A gateway on a port that the operating system chose: watches as they arrive, and the end of everything.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use actix_web::rt::net::TcpStream;
use futures_util::FutureExt;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::time::timeout;

use super::memory::Memory;
use crate::auth::clients::token_hash;
use crate::backend::service::Service;
use crate::backend::status::{Role, Status};
use crate::config::Config;
use crate::server::lifecycle::{Gateway, GatewayError};

const PATIENCE: Duration = Duration::from_secs(20);

struct Reader {
    stream: BufReader<TcpStream>,
}

impl Reader {
    async fn ask(gateway: &Gateway, head: &str) -> Self {
        let mut stream = TcpStream::connect(gateway.address()).await.unwrap();
        stream.write_all(format!("{head}\r\nHost: localhost\r\n\r\n").as_bytes()).await.unwrap();
        Self { stream: BufReader::new(stream) }
    }

    /// The next line that begins so.
    async fn line(&mut self, prefix: &str) -> String {
        loop {
            let mut line = String::new();
            let read =
                timeout(PATIENCE, self.stream.read_line(&mut line)).await.expect("a line comes").unwrap();
            assert_ne!(read, 0, "the stream ended before {prefix:?}");
            if line.starts_with(prefix) {
                return line.trim_end().to_owned();
            }
        }
    }

    async fn event(&mut self) -> (String, serde_json::Value) {
        let id = self.line("id: ").await;
        let data = self.line("data: ").await;
        (id["id: ".len()..].to_owned(), serde_json::from_str(&data["data: ".len()..]).unwrap())
    }
}

async fn start(memory: &Arc<Memory>) -> Gateway {
    let config = Config { heartbeat: Duration::from_millis(20), ..Config::loopback(0) };
    Gateway::start_with(config, memory.clone() as Arc<dyn Service>, Vec::new()).await.unwrap()
}

#[actix_web::test]
async fn a_watch_tells_changes_as_they_happen_and_resumes_where_it_was() {
    let memory = Memory::new();
    memory.transact(&["a/0"]);
    let gateway = start(&memory).await;
    let mut watch = Reader::ask(&gateway, "GET /kv?watch=a/&from=1 HTTP/1.1").await;
    assert_eq!(watch.line("HTTP").await, "HTTP/1.1 200 OK");
    watch.line("content-type: text/event-stream").await;
    assert_eq!(watch.event().await.0, "1");
    watch.line(": alive").await;
    memory.transact(&["a/1", "b/1", "a/2"]);
    let (id, data) = watch.event().await;
    assert_eq!(id, "2");
    assert_eq!(data, serde_json::json!({ "type": "put", "key": "a/1", "value": "dA==", "index": 2 }));
    assert_eq!(watch.event().await.0, "2-1");
    drop(watch);

    let mut resumed = Reader::ask(&gateway, "GET /kv?watch=a/ HTTP/1.1\r\nLast-Event-ID: 2").await;
    let (id, data) = resumed.event().await;
    assert_eq!((id.as_str(), &data["key"]), ("2-1", &"a/2".into()));
    memory.transact(&["a/3"]);
    assert_eq!(resumed.event().await.0, "3");
    drop(resumed);
    gateway.stop().await;
}

#[actix_web::test]
async fn a_client_that_moves_before_its_first_event_misses_nothing() {
    let memory = Memory::new();
    memory.transact(&["a/0", "a/1"]);
    memory.status.lock().unwrap().as_mut().unwrap().applied_index = 1;
    let gateway = start(&memory).await;
    let mut watch = Reader::ask(&gateway, "GET /kv?watch=a/ HTTP/1.1").await;
    assert_eq!(watch.line("id: ").await, "id: 1-end");
    drop(watch);
    memory.transact(&["a/2"]);
    let mut moved = Reader::ask(&gateway, "GET /kv?watch=a/ HTTP/1.1\r\nLast-Event-ID: 1-end").await;
    let (id, data) = moved.event().await;
    assert_eq!((id.as_str(), &data["key"]), ("2", &"a/2".into()));
    drop(moved);
    gateway.stop().await;
}

#[actix_web::test]
async fn a_watch_tells_what_was_applied_between_its_opening_id_and_its_beginning() {
    let memory = Memory::new();
    memory.transact(&["a/0"]);
    memory.status.lock().unwrap().as_mut().unwrap().applied_index = 1;
    memory.transact(&["a/1"]);
    let gateway = start(&memory).await;
    let mut watch = Reader::ask(&gateway, "GET /kv?watch=a/ HTTP/1.1").await;
    assert_eq!(watch.line("id: ").await, "id: 1-end");
    memory.transact(&["a/2"]);
    let between = timeout(PATIENCE, watch.event()).await.expect("it is told").0;
    assert_eq!((between, watch.event().await.0), ("2".to_owned(), "3".to_owned()));
    drop(watch);
    // Changes may come faster than they can be kept.
    memory.forget_before(3);
    let mut watch = Reader::ask(&gateway, "GET /kv?watch=a/ HTTP/1.1").await;
    assert_eq!(watch.line("id: ").await, "id: 2-end");
    assert_eq!(watch.event().await.0, "3");
    drop(watch);
    gateway.stop().await;
}

#[actix_web::test]
async fn whoever_comes_when_all_connections_are_taken_waits_until_one_goes() {
    let config = Config {
        heartbeat: Duration::from_millis(20),
        workers: NonZeroUsize::MIN,
        connections_max: 1,
        ..Config::loopback(0)
    };
    let gateway = Gateway::start_with(config, Memory::new() as Arc<dyn Service>, Vec::new()).await.unwrap();
    let mut watch = Reader::ask(&gateway, "GET /kv?watch= HTTP/1.1").await;
    watch.line(": alive").await;
    let mut next = Reader::ask(&gateway, "GET /healthz HTTP/1.1").await;
    {
        let mut answer = Box::pin(next.line("HTTP"));
        for _ in 0..10 {
            watch.line(": alive").await;
            assert_eq!((&mut answer).now_or_never(), None, "there is one connection too many");
        }
        drop(watch);
        assert_eq!(answer.await, "HTTP/1.1 200 OK");
    }
    gateway.stop().await;
}

#[actix_web::test]
async fn idle_connections_make_room_for_a_probe_and_a_watch_stays() {
    let config = Config { workers: NonZeroUsize::MIN, connections_max: 8, ..Config::loopback(0) };
    let memory = Memory::new();
    let gateway = Gateway::start_with(config, memory.clone() as Arc<dyn Service>, Vec::new()).await.unwrap();
    let mut watch = Reader::ask(&gateway, "GET /kv?watch= HTTP/1.1").await;
    watch.line(": alive").await;
    let mut idle = Vec::new();
    // Without evictions, these hold their places for longer than the probe waits.
    for (count, sent) in
        [(60, ""), (8, "GET /hea"), (8, "GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\nGET /hea")]
    {
        for _ in 0..count {
            let mut stream = TcpStream::connect(gateway.address()).await.unwrap();
            stream.write_all(sent.as_bytes()).await.unwrap();
            idle.push(stream);
        }
    }
    let mut probe = Reader::ask(&gateway, "GET /healthz HTTP/1.1").await;
    assert_eq!(probe.line("HTTP").await, "HTTP/1.1 200 OK");
    memory.transact(&["a"]);
    watch.line("data: ").await;
    drop((idle, probe, watch));
    gateway.stop().await;
}

#[actix_web::test]
async fn watches_leave_a_quarter_of_the_connections_to_others() {
    watches_leave_one_to_others(1, 4).await;
    // Two workers have two connections each, and nobody has the fifth.
    watches_leave_one_to_others(2, 5).await;
}

/// Begins the three watches that there may be.
async fn watches_leave_one_to_others(workers: usize, connections_max: usize) {
    let config = Config {
        heartbeat: Duration::from_millis(20),
        workers: NonZeroUsize::new(workers).unwrap(),
        connections_max,
        ..Config::loopback(0)
    };
    let gateway = Gateway::start_with(config, Memory::new() as Arc<dyn Service>, Vec::new()).await.unwrap();
    let mut watches = Vec::new();
    for _ in 0..3 {
        let mut watch = Reader::ask(&gateway, "GET /kv?watch= HTTP/1.1").await;
        watch.line(": alive").await;
        watches.push(watch);
    }
    let mut refused = Reader::ask(&gateway, "GET /kv?watch= HTTP/1.1\r\nConnection: close").await;
    assert_eq!(refused.line("HTTP").await, "HTTP/1.1 503 Service Unavailable");
    assert!(refused.line("{").await.contains("http.connections_max"));
    let mut probe = Reader::ask(&gateway, "GET /healthz HTTP/1.1\r\nConnection: close").await;
    assert_eq!(probe.line("HTTP").await, "HTTP/1.1 200 OK");
    watches.pop();
    // Its place is free once the node has noticed that its client is gone.
    timeout(PATIENCE, async {
        loop {
            let mut next = Reader::ask(&gateway, "GET /kv?watch= HTTP/1.1\r\nConnection: close").await;
            if next.line("HTTP").await == "HTTP/1.1 200 OK" {
                return;
            }
        }
    })
    .await
    .expect("a place becomes free");
    drop(watches);
    gateway.stop().await;
}

#[actix_web::test]
async fn a_watch_lives_on_and_ends_in_order_at_a_node_that_does_not_say_how_it_stands() {
    let memory = Memory::new();
    let gateway = start(&memory).await;
    let mut watch = Reader::ask(&gateway, "GET /kv?watch= HTTP/1.1").await;
    watch.line(": alive").await;
    memory.hang();
    // One or two may have been on their way.
    for _ in 0..3 {
        watch.line(": alive").await;
    }
    let reader = async {
        watch.line("event: end").await;
        watch.line("data: ").await
    };
    let (end, ()) = tokio::join!(reader, gateway.stop());
    assert!(end.contains("\"reason\":\"shutdown\""), "{end}");
}

#[actix_web::test]
async fn a_stop_ends_watches_with_a_reason_and_frees_the_address() {
    let memory = Memory::new();
    let gateway = start(&memory).await;
    let address = gateway.address();
    let mut watch = Reader::ask(&gateway, "GET /kv?watch= HTTP/1.1").await;
    watch.line(": alive").await;
    let reader = async {
        watch.line("event: end").await;
        watch.line("data: ").await
    };
    let (end, ()) = tokio::join!(reader, gateway.stop());
    assert!(end.contains("\"reason\":\"shutdown\""), "{end}");
    std::net::TcpListener::bind(address).expect("the address is free");
}

#[actix_web::test]
async fn a_watch_ends_with_a_reason_at_a_node_that_is_left_behind_and_none_begins_there() {
    let removed = |status: &mut Status| status.role = Role::Outsider;
    let leaderless = |status: &mut Status| status.leader = None;
    for (reason, change) in [("removed", removed as fn(&mut Status)), ("leaderless", leaderless)] {
        let memory = Memory::new();
        let gateway = start(&memory).await;
        let mut watch = Reader::ask(&gateway, "GET /kv?watch= HTTP/1.1").await;
        watch.line(": alive").await;
        memory.transact(&["a"]);
        assert_eq!(watch.event().await.0, "1");
        change(memory.status.lock().unwrap().as_mut().unwrap());
        watch.line("event: end").await;
        let end = watch.line("data: ").await;
        assert!(end.contains(&format!("\"reason\":\"{reason}\"")), "{end}");
        let mut refused = Reader::ask(&gateway, "GET /kv?watch= HTTP/1.1").await;
        assert_eq!(refused.line("HTTP").await, "HTTP/1.1 503 Service Unavailable");
        drop((watch, refused));
        gateway.stop().await;
    }
}

#[actix_web::test]
async fn who_watches_what_does_not_change_learns_how_far_that_is_true() {
    let memory = Memory::new();
    let gateway = start(&memory).await;
    let mut watch = Reader::ask(&gateway, "GET /kv?watch=quiet/ HTTP/1.1").await;
    watch.line(": alive").await;
    memory.transact(&["loud"]);
    memory.status.lock().unwrap().as_mut().unwrap().applied_index = 70;
    assert_eq!(watch.line("id: 70").await, "id: 70-end");
    // One that comes from a node that was further is not led back.
    memory.commit_elsewhere(90);
    let ask = "GET /kv?watch=quiet/ HTTP/1.1\r\nLast-Event-ID: 90-end";
    let mut further = Reader::ask(&gateway, ask).await;
    for _ in 0..3 {
        further.line(": alive").await;
        let next = further.line("").await;
        assert_eq!(next, "", "no id");
    }
    // The cluster lost its data meanwhile.
    memory.commit_elsewhere(0);
    further.line("event: end").await;
    let end = further.line("data: ").await;
    assert!(end.contains("\"reason\":\"replaced\"") && end.contains("\"oldest\":1"), "{end}");
    drop((watch, further));
    gateway.stop().await;
}

#[actix_web::test]
async fn a_watch_that_knows_more_than_the_cluster_is_told_so_and_where_to_begin() {
    let memory = Memory::new();
    memory.transact(&["a/0"]);
    memory.transact(&["a/1"]);
    memory.forget_before(2);
    let gateway = start(&memory).await;
    for (ask, status) in [
        ("GET /kv?watch=a/&from=3 HTTP/1.1", "200 OK"),
        ("GET /kv?watch=a/&from=4 HTTP/1.1", "410 Gone"),
        ("GET /kv?watch=a/ HTTP/1.1\r\nLast-Event-ID: 2-end", "200 OK"),
        ("GET /kv?watch=a/ HTTP/1.1\r\nLast-Event-ID: 2-7", "200 OK"),
        ("GET /kv?watch=a/ HTTP/1.1\r\nLast-Event-ID: 3", "410 Gone"),
        ("GET /kv?watch=a/ HTTP/1.1\r\nAccept: text/event-stream\r\nLast-Event-ID: 41-end", "410 Gone"),
    ] {
        let mut watch = Reader::ask(&gateway, &format!("{ask}\r\nConnection: close")).await;
        assert_eq!(watch.line("HTTP").await, format!("HTTP/1.1 {status}"), "{ask}");
        if status == "410 Gone" {
            let said: serde_json::Value = serde_json::from_str(&watch.line("{").await).unwrap();
            assert_eq!((&said["oldest"], &said["last"]), (&2.into(), &2.into()), "{ask}");
            assert!(said["error"].as_str().unwrap().contains("another one"), "{said}");
        }
    }
    gateway.stop().await;
}

#[actix_web::test]
async fn an_event_source_is_told_to_come_back_where_waiting_helps() {
    let memory = Memory::new();
    memory.status.lock().unwrap().as_mut().unwrap().leader = None;
    let gateway = start(&memory).await;
    for head in ["Accept: text/event-stream", "Last-Event-ID: 0-end"] {
        let mut source = Reader::ask(&gateway, &format!("GET /kv?watch= HTTP/1.1\r\n{head}")).await;
        assert_eq!(source.line("HTTP").await, "HTTP/1.1 200 OK", "{head}");
        source.line("x-accel-buffering: no").await;
        source.line("retry: ").await;
        source.line("event: end").await;
        assert!(source.line("data: ").await.contains("\"reason\":\"unavailable\""));
    }
    let mut other = Reader::ask(&gateway, "GET /kv?watch= HTTP/1.1").await;
    assert_eq!(other.line("HTTP").await, "HTTP/1.1 503 Service Unavailable");
    // What is asked wrongly never gets better.
    let wrong = "GET /kv?watch=&from=x HTTP/1.1\r\nAccept: text/event-stream";
    assert_eq!(Reader::ask(&gateway, wrong).await.line("HTTP").await, "HTTP/1.1 400 Bad Request");
    gateway.stop().await;
}

#[actix_web::test]
async fn a_watch_ends_when_its_token_is_taken_away() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("tokens.toml");
    let client = |read: &str| {
        let hash = token_hash("synod_a");
        format!("[[client]]\nname = 'a'\ntoken_sha256 = '{hash}'\nread = ['{read}']\n")
    };
    for after in [String::new(), client("b/")] {
        std::fs::write(&path, client("a/")).unwrap();
        let memory = Memory::new();
        let config = Config { tokens: Some(path.clone()), ..Config::loopback(0) };
        let gateway =
            Gateway::start_with(config, memory.clone() as Arc<dyn Service>, Vec::new()).await.unwrap();
        let ask = "GET /kv?watch=a/ HTTP/1.1\r\nAuthorization: Bearer synod_a";
        let mut watch = Reader::ask(&gateway, ask).await;
        watch.line(": alive").await;
        // Another right more or less is no matter.
        std::fs::write(&path, client("a")).unwrap();
        memory.transact(&["a/1"]);
        assert_eq!(watch.event().await.0, "1");
        std::fs::write(&path, after).unwrap();
        watch.line("event: end").await;
        assert!(watch.line("data: ").await.contains("\"reason\":\"forbidden\""));
        gateway.stop().await;
    }
}

#[actix_web::test]
async fn a_busy_address_is_named() {
    let holder = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = holder.local_addr().unwrap().port();
    let refused = Gateway::start_with(Config::loopback(port), Memory::new(), Vec::new())
        .await
        .err()
        .expect("the port is taken");
    assert!(matches!(&refused, GatewayError::Bind { address, .. } if address.port() == port));
    assert!(refused.to_string().contains(&port.to_string()), "{refused}");
}

#[actix_web::test]
async fn a_client_that_sends_too_much_hears_so() {
    let gateway = start(&Memory::new()).await;
    for head in ["Content-Length: 8000000", "Transfer-Encoding: chunked"] {
        let stream = TcpStream::connect(gateway.address()).await.unwrap();
        let (read, mut write) = stream.into_split();
        let send = async {
            let request = format!("PUT /kv/a HTTP/1.1\r\nHost: localhost\r\n{head}\r\n\r\n");
            write.write_all(request.as_bytes()).await.unwrap();
            let chunk = [b"100000\r\n".to_vec(), vec![b'x'; 0x10_0000], b"\r\n".to_vec()].concat();
            for _ in 0..8 {
                // The node may have hung up; what counts is its answer.
                if write.write_all(&chunk).await.is_err() {
                    return;
                }
            }
        };
        let answer = async {
            let mut line = String::new();
            BufReader::new(read).read_line(&mut line).await.map(|_| line)
        };
        let ((), answer) =
            tokio::join!(send, async { timeout(PATIENCE, answer).await.expect("an answer comes") });
        assert!(answer.unwrap().starts_with("HTTP/1.1 413 "), "{head}");
    }
    gateway.stop().await;
}

#[actix_web::test]
async fn a_body_that_does_not_come_is_not_waited_for() {
    let gateway = start(&Memory::new()).await;
    let head = "PUT /kv/slow?timeout_ms=50 HTTP/1.1\r\nContent-Length: 100";
    let mut stalled = Reader::ask(&gateway, head).await;
    assert_eq!(stalled.line("HTTP").await, "HTTP/1.1 408 Request Timeout");
    drop(stalled);
    gateway.stop().await;
}
