//! The reuse of connections to instances, and what a failure says about the request.

use futures_util::FutureExt;
use synod_proxy::internal::data_path::UpstreamProtocol;
use tokio::net::TcpSocket;

use super::harness::{GET, OK, Rig, Wire, assert_has, serve};

#[tokio::test]
async fn clients_share_a_connection_until_it_was_idle_for_long() {
    let rig = Rig::start("").await;
    let (_first, mut instance) = rig.warm().await;
    let mut second = rig.client(GET).await;
    instance.head().await;
    instance.send(OK).await;
    second.until("\nok").await;
    assert_eq!(instance.rest().await, "");
}

#[tokio::test]
async fn a_refused_connection_is_not_executed() {
    // Bound, so that no other test gets the port, and not listening.
    let closed = TcpSocket::new_v4().unwrap();
    closed.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let server = serve("", closed.local_addr().unwrap(), UpstreamProtocol::Http1);
    let answer = Wire::connect(server.address(), GET).await.until("}").await;
    assert_has(&answer, &[" 502 ", "\"connect_failed\"", "\"not_executed\""]);
}

#[tokio::test]
async fn an_idempotent_request_is_repeated_when_a_pooled_connection_breaks() {
    let rig = Rig::start("").await;
    let (mut client, mut instance) = rig.warm().await;
    client.send("PUT / HTTP/1.1\r\nhost: a\r\ncontent-length: 4\r\n\r\nbody").await;
    instance.until("body").await;
    drop(instance);
    let mut instance = rig.accept().await;
    instance.until("body").await;
    instance.send(OK).await;
    assert_has(&client.head().await, &["200 OK"]);
}

#[tokio::test]
async fn a_post_or_a_stream_is_never_sent_twice() {
    for request in [
        "POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 4\r\n\r\nbody",
        "PUT / HTTP/1.1\r\nhost: a\r\ntransfer-encoding: chunked\r\n\r\n4\r\nbody\r\n0\r\n\r\n",
    ] {
        let rig = Rig::start("").await;
        let (mut client, mut instance) = rig.warm().await;
        client.send(request).await;
        instance.until("body").await;
        drop(instance);
        tokio::select! {
            answer = client.until("}") => assert_has(&answer, &[" 502 ", "\"connection_lost\"", "\"unknown\""]),
            _ = rig.instance.accept() => panic!("sent again: {request}"),
        }
        assert!(rig.instance.accept().now_or_never().is_none());
    }
}

#[tokio::test]
async fn a_client_that_leaves_ends_the_request_at_the_instance() {
    for begun in ["", "HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\npart"] {
        let rig = Rig::start("").await;
        let (mut client, mut instance) = (rig.client(GET).await, rig.accept().await);
        instance.head().await;
        instance.send(begun).await;
        if !begun.is_empty() {
            client.until("part").await;
        }
        drop(client);
        assert_eq!(instance.rest().await, "");
    }
}
