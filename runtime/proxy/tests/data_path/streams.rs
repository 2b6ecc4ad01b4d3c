//! Bodies and tunnels over HTTP/1.1, which pass while they are written.

use tokio::io::AsyncWriteExt;

use super::harness::{GET, OK, Rig, assert_has};

pub(super) const UPGRADE: &str =
    "GET / HTTP/1.1\r\nhost: a\r\nconnection: keep-alive, Upgrade\r\nupgrade: WebSocket\r\n\r\n";
pub(super) const SWITCH: &str =
    "HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n";

#[tokio::test]
async fn each_event_passes_before_the_next_is_written() {
    let rig = Rig::start("").await;
    let (mut client, mut instance) = (rig.client(GET).await, rig.accept().await);
    instance.head().await;
    instance.send("HTTP/1.0 200 OK\r\ncontent-type: text/event-stream\r\n\r\n").await;
    assert_has(&client.head().await, &["HTTP/1.1 200 OK", "transfer-encoding: chunked"]);
    for event in ["data: 1\n\n", "data: 2\n\n"] {
        instance.send(event).await;
        client.until(event).await;
    }
    drop(instance);
    client.until("\r\n0\r\n\r\n").await;
}

#[tokio::test]
async fn a_websocket_is_a_tunnel_in_both_directions() {
    let rig = Rig::start("").await;
    let (mut client, mut instance) = (rig.client(&format!("{UPGRADE}<early>")).await, rig.accept().await);
    assert_has(&instance.head().await, &["connection: upgrade", "upgrade: websocket"]);
    instance.send(&format!("{SWITCH}hello")).await;
    assert_has(&client.until("hello").await, &[" 101 ", "connection: upgrade", "upgrade: websocket"]);
    client.send(" and late").await;
    client.0.shutdown().await.unwrap();
    assert_eq!(instance.rest().await, "<early> and late");
    instance.send("bye").await;
    drop(instance);
    assert_eq!(client.rest().await, "bye");
}

#[tokio::test]
async fn after_a_declined_upgrade_requests_are_still_checked() {
    let rig = Rig::start("").await;
    let (mut client, mut instance) = (rig.client(UPGRADE).await, rig.accept().await);
    instance.head().await;
    instance.send(OK).await;
    client.until("\nok").await;
    client.send("GET /.. HTTP/1.1\r\nhost: a\r\n\r\n").await;
    assert_has(&client.rest().await, &["bad_path"]);
}

#[tokio::test]
async fn announced_trailers_pass_in_both_directions() {
    let rig = Rig::start("").await;
    let chunked = "trailer: sum\r\ntransfer-encoding: chunked\r\n\r\n1\r\na\r\n0\r\nsum: 7\r\n\r\n";
    let mut client = rig.client(&format!("GET / HTTP/1.1\r\nhost: a\r\nte: trailers\r\n{chunked}")).await;
    let mut instance = rig.accept().await;
    instance.until("\r\na\r\n0\r\nsum: 7\r\n\r\n").await;
    instance.send(&format!("HTTP/1.1 200 OK\r\n{chunked}")).await;
    client.until("\r\na\r\n0\r\nsum: 7\r\n\r\n").await;
}

#[tokio::test]
async fn a_response_that_breaks_off_does_not_look_complete() {
    let rig = Rig::start("").await;
    let (mut client, mut instance) = (rig.client(GET).await, rig.accept().await);
    instance.head().await;
    instance.send("HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n4\r\npart\r\n").await;
    drop(instance);
    let answer = client.rest().await;
    assert!(answer.ends_with("\r\n\r\n4\r\npart\r\n"), "{answer}");
}

#[tokio::test]
async fn a_request_that_breaks_off_does_not_look_complete() {
    let rig = Rig::start("").await;
    let mut client =
        rig.client("PUT / HTTP/1.1\r\nhost: a\r\ntransfer-encoding: chunked\r\n\r\n4\r\npart\r\n").await;
    let mut instance = rig.accept().await;
    instance.until("part\r\n").await;
    client.send("no size\r\n").await;
    assert_eq!(instance.rest().await, "");
    assert_has(&client.rest().await, &[" 400 ", "\"bad_body\"", "\"unknown\""]);
}

/// The client writes all its body before it reads, as most do.
#[tokio::test]
async fn an_early_answer_reaches_a_client_that_is_still_sending() {
    let (rig, body) = (Rig::start("").await, "x".repeat(16 << 20));
    let mut client =
        rig.client(&format!("PUT / HTTP/1.1\r\nhost: a\r\ncontent-length: {}\r\n\r\n", body.len())).await;
    let refuse = async {
        let mut instance = rig.accept().await;
        instance.until("\r\n\r\nx").await;
        instance.send("HTTP/1.1 413 Too Large\r\ncontent-length: 2\r\nconnection: close\r\n\r\nno").await;
    };
    tokio::join!(client.send(&body), refuse);
    assert_has(&client.rest().await, &[" 413 ", "\r\n\r\nno"]);
}

#[tokio::test]
async fn a_client_that_closes_its_sending_side_gets_an_early_or_late_answer() {
    for ahead in ["", "HT"] {
        let rig = Rig::start("").await;
        let mut client = rig.client(GET).await;
        client.0.shutdown().await.unwrap();
        let mut instance = rig.accept().await;
        instance.head().await;
        let first = if ahead.is_empty() { String::new() } else { client.until(ahead).await };
        instance.send(OK).await;
        let answer = first + &client.rest().await;
        assert!(answer.starts_with("HTTP/1.1 200 OK") && answer.ends_with("\nok"), "{answer}");
    }
}

#[tokio::test]
async fn quotes_are_escaped_in_the_query_and_nowhere_else() {
    let request = "PUT /?q={a=\"<b>\"} HTTP/1.1\r\nhost: a\r\nx: \"\r\ncontent-length: 4\r\n\r\n\"<>!";
    let rig = Rig::start("").await;
    let (mut client, mut instance) = (rig.client(&request.repeat(2)).await, rig.accept().await);
    for _ in 0..4 {
        assert_has(&instance.until("\n\"<>!").await, &["/?q={a=%22%3Cb%3E%22} ", "x: \"\r"]);
        instance.send(OK).await;
        client.send(request).await;
    }
}
