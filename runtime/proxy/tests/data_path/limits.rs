//! Limits on slow, idle and many clients, and the shutdown. Each test makes one timeout short, and waits for its effect.

use std::pin::pin;

use futures_util::FutureExt;
use synod_testkit::eventually;
use tokio::io::{AsyncWriteExt, BufReader};
use tokio::net::{TcpSocket, TcpStream};

use super::harness::{GET, OK, Rig, Wire, assert_has, soon};
use super::streams::{SWITCH, UPGRADE};

/// Longer than a test waits.
const LONG: &str = "header_timeout_ms = 99000\nshutdown_timeout_ms = 99000";

#[tokio::test]
async fn a_head_that_never_ends_is_closed_although_bytes_arrive() {
    let rig = Rig::start("header_timeout_ms = 50").await;
    assert_eq!(rig.client("").await.rest().await, "");
    let mut client = rig.client("").await;
    soon(async { while client.0.write_all(b"\r\n").await.is_ok() {} }).await;
}

#[tokio::test]
async fn an_idle_connection_is_closed() {
    let rig = Rig::start("idle_timeout_ms = 50").await;
    assert_eq!(rig.warm().await.0.rest().await, "");
}

#[tokio::test]
async fn a_body_that_pauses_gives_408() {
    let rig = Rig::start("body_timeout_ms = 50").await;
    let mut client = rig.client("PUT / HTTP/1.1\r\nhost: a\r\ncontent-length: 9\r\n\r\npart").await;
    assert_has(&client.rest().await, &[" 408 ", "\"slow_body\"", "\"not_executed\""]);
}

#[tokio::test]
async fn a_chunked_body_is_cut_at_its_limit() {
    let rig = Rig::start("max_body_bytes = 5").await;
    let mut client =
        rig.client("PUT / HTTP/1.1\r\nhost: a\r\ntransfer-encoding: chunked\r\n\r\n5\r\nfirst\r\n").await;
    let mut instance = rig.accept().await;
    instance.until("first\r\n").await;
    client.send("1\r\n!\r\n0\r\n\r\n").await;
    assert_has(&client.until("}").await, &[" 413 ", "\"unknown\""]);
    assert_eq!(instance.rest().await, "");
}

#[tokio::test]
async fn a_client_that_does_not_read_frees_the_instance() {
    let rig = Rig::start("body_timeout_ms = 50").await;
    let (_client, mut instance) = (rig.client(GET).await, rig.accept().await);
    instance.head().await;
    instance.send("HTTP/1.0 200 OK\r\n\r\n").await;
    let block = vec![0; 1 << 16];
    soon(async { while instance.0.write_all(&block).await.is_ok() {} }).await;
}

/// The end of a silent connection shows that the short timeouts have passed.
#[tokio::test]
async fn a_response_that_pauses_is_neither_idle_nor_slow() {
    let rig = Rig::start("idle_timeout_ms = 200\nbody_timeout_ms = 200\nheader_timeout_ms = 1500").await;
    let (mut client, mut instance) = (rig.client(GET).await, rig.accept().await);
    instance.head().await;
    instance.send("HTTP/1.0 200 OK\r\n\r\nfirst").await;
    client.until("first").await;
    rig.client("").await.rest().await;
    instance.send("second").await;
    client.until("second").await;
}

#[tokio::test]
async fn a_silent_stream_is_closed() {
    let rig = Rig::start("stream_timeout_ms = 50").await;
    assert_eq!(rig.client(GET).await.rest().await, "");
}

#[tokio::test]
async fn at_the_limit_a_busy_connection_stays_and_an_idle_one_makes_room() {
    let rig = Rig::start(&format!("connections_max = 1\n{LONG}")).await;
    let (mut first, mut instance) = (rig.client(GET).await, rig.accept().await);
    instance.head().await;
    assert_has(
        &rig.client("").await.rest().await,
        &[" 503 ", "\"too_many_connections\"", "\"not_executed\""],
    );
    instance.send(OK).await;
    first.until("\nok").await;
    let is_served = async || rig.client("GET /.. HTTP/1.0\r\n\r\n").await.rest().await.contains("bad_path");
    soon(eventually("a client is served", is_served)).await;
    assert_eq!(first.rest().await, "");
}

#[tokio::test]
async fn one_address_has_its_limit_over_all_workers_unless_it_is_a_trusted_proxy() {
    const PROBE: &str = "GET /.. HTTP/1.0\r\n\r\n";
    let limit = format!("workers = 2\nconnections_per_address_max = 1\n{LONG}");
    let rig = Rig::start(&limit).await;
    let (first, _instance) = rig.warm().await;
    assert_has(
        &rig.client("").await.rest().await,
        &[" 429 ", "\"too_many_connections\"", "\"not_executed\""],
    );

    // Only Linux has further addresses on loopback.
    let other = TcpSocket::new_v4().unwrap();
    if other.bind(([127, 0, 0, 2], 0).into()).is_ok() {
        let mut other = Wire(BufReader::new(other.connect(rig.server.address()).await.unwrap()));
        other.send(PROBE).await;
        assert_has(&other.rest().await, &["bad_path"]);
    }

    drop(first);
    let is_served = async || rig.client(PROBE).await.rest().await.contains("bad_path");
    soon(eventually("a client is served", is_served)).await;

    let rig = Rig::start(&format!("{limit}\ntrusted_proxies = ['127.0.0.1']")).await;
    let _first = rig.warm().await;
    assert_has(&rig.client(PROBE).await.rest().await, &["bad_path"]);
}

#[tokio::test]
async fn a_shutdown_lets_open_requests_end() {
    let rig = Rig::start(LONG).await;
    let (mut idle, mut instance) = rig.warm().await;
    let (mut silent, mut busy) = (rig.client("").await, rig.client(GET).await);
    instance.head().await;
    let mut stop = pin!(rig.server.stop());
    assert!(stop.as_mut().now_or_never().is_none());
    assert_eq!((idle.rest().await, silent.rest().await), (String::new(), String::new()));
    assert!(TcpStream::connect(rig.server.address()).await.is_err());
    assert!(stop.as_mut().now_or_never().is_none());
    instance.send(OK).await;
    assert_has(&busy.rest().await, &["200 OK", "connection: close", "\nok"]);
    soon(stop).await;
}

#[tokio::test]
async fn a_shutdown_ends_a_tunnel_at_its_timeout() {
    let rig = Rig::start("shutdown_timeout_ms = 50").await;
    let (mut client, mut instance) = (rig.client(UPGRADE).await, rig.accept().await);
    instance.head().await;
    instance.send(SWITCH).await;
    client.head().await;
    soon(rig.server.stop()).await;
    assert_eq!((client.rest().await, instance.rest().await), (String::new(), String::new()));
}
