//! HTTP/2 on both sides, with trailers as gRPC needs them, and back-pressure in both protocols.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt, stream};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::client::conn::{http1, http2};
use hyper::service::service_fn;
use hyper::{HeaderMap, Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use synod_proxy::internal::data_path::{ProxyServer, UpstreamProtocol};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::mpsc;

use super::harness::{OK, Rig, Wire, assert_has, soon};

type Frames = UnsyncBoxBody<Bytes, Infallible>;

const BLOCK: &[u8] = &[7; 1 << 16];

/// An instance that answers with the request's body and trailers while they arrive. Also counts its connections.
async fn echo(settings: &str, protocol: UpstreamProtocol) -> (ProxyServer, Arc<AtomicUsize>) {
    let (Rig { server, instance }, connections) =
        (Rig::with(settings, protocol).await, Arc::new(AtomicUsize::new(0)));
    let counted = connections.clone();
    tokio::spawn(async move {
        while let Ok((stream, _)) = instance.accept().await {
            counted.fetch_add(1, Ordering::Relaxed);
            let service = service_fn(async |request: Request<Incoming>| {
                Response::builder().header("uri", request.uri().to_string()).body(request.into_body())
            });
            let io = TokioIo::new(stream);
            match protocol {
                UpstreamProtocol::Http1 => {
                    tokio::spawn(hyper::server::conn::http1::Builder::new().serve_connection(io, service))
                }
                UpstreamProtocol::Http2 => tokio::spawn(
                    // By default, one stream can fill the window of the whole connection.
                    hyper::server::conn::http2::Builder::new(TokioExecutor::new())
                        .initial_stream_window_size(1 << 17)
                        .max_concurrent_streams(3)
                        .serve_connection(io, service),
                ),
            };
        }
    });
    (server, connections)
}

async fn connect(server: &ProxyServer) -> http2::SendRequest<Frames> {
    let io = TokioIo::new(TcpStream::connect(server.address()).await.unwrap());
    let (sender, connection) = http2::handshake(TokioExecutor::new(), io).await.unwrap();
    tokio::spawn(connection);
    sender
}

fn post(frames: impl stream::Stream<Item = Frame<Bytes>> + Send + 'static) -> Request<Frames> {
    let request = Request::post("http://shop/a/../Echo").header("host", "shop").header("te", "trailers");
    request.body(StreamBody::new(frames.map(Ok)).boxed_unsync()).unwrap()
}

/// A request whose frames the test sends one by one.
fn open_post() -> (mpsc::UnboundedSender<Frame<Bytes>>, Request<Frames>) {
    let (sender, mut frames) = mpsc::unbounded_channel();
    (sender, post(stream::poll_fn(move |context| frames.poll_recv(context))))
}

/// So many blocks, and the number that were taken so far.
fn large_post(blocks: usize) -> (Arc<AtomicUsize>, Request<Frames>) {
    let taken = Arc::new(AtomicUsize::new(0));
    let counted = taken.clone();
    let block = move |_| {
        counted.fetch_add(1, Ordering::Relaxed);
        Frame::data(Bytes::from_static(BLOCK))
    };
    (taken, post(stream::iter(0..blocks).map(block)))
}

/// The count once it stands still. On a loaded machine it may be too low, but never too high.
async fn settled(count: &AtomicUsize) -> usize {
    let (mut pace, mut last) = (tokio::time::interval(Duration::from_millis(200)), usize::MAX);
    loop {
        pace.tick().await;
        let now = count.load(Ordering::Relaxed);
        if std::mem::replace(&mut last, now) == now {
            return now;
        }
    }
}

async fn next(body: &mut Incoming) -> Frame<Bytes> {
    soon(body.frame()).await.unwrap().unwrap()
}

#[tokio::test]
async fn a_call_streams_in_both_directions_and_ends_with_trailers_even_in_a_shutdown() {
    let (server, _) = echo("shutdown_timeout_ms = 99000", UpstreamProtocol::Http2).await;
    let (frames, request) = open_post();
    let response = soon(connect(&server).await.send_request(request)).await.unwrap();
    assert_eq!(response.headers()["uri"], "http://shop/Echo");
    let call = async {
        let mut body = response.into_body();
        for message in ["one", "two"] {
            frames.send(Frame::data(message.into())).unwrap();
            assert_eq!(next(&mut body).await.into_data().unwrap(), message);
        }
        let trailers = HeaderMap::from_iter([("grpc-status".parse().unwrap(), 5.into())]);
        frames.send(Frame::trailers(trailers.clone())).unwrap();
        assert_eq!(next(&mut body).await.into_trailers().unwrap(), trailers);
    };
    tokio::join!(soon(server.stop()), call);
}

#[tokio::test]
async fn an_instance_with_http1_gets_one_host_and_one_cookie() {
    let rig = Rig::start("").await;
    let mut request = post(stream::iter([Frame::data("body".into())]));
    request.headers_mut().remove("host");
    request.headers_mut().append("cookie", "a=1".parse().unwrap());
    request.headers_mut().append("cookie", "b=2".parse().unwrap());
    let response = connect(&rig.server).await.send_request(request);
    let mut instance = rig.accept().await;
    let seen = instance.until("body\r\n0\r\n\r\n").await;
    assert_has(
        &seen,
        &["POST /Echo HTTP/1.1", "\nhost: shop\r", "cookie: a=1; b=2\r", "transfer-encoding: chunked"],
    );
    instance.send(OK).await;
    assert_eq!(soon(response).await.unwrap().collect().await.unwrap().to_bytes(), "ok");
}

#[tokio::test]
async fn a_body_beyond_the_limit_is_not_blamed_on_an_instance_with_http2() {
    let rig = Rig::with("max_body_bytes = 3", UpstreamProtocol::Http2).await;
    let response = connect(&rig.server).await.send_request(post(stream::iter([Frame::data("four".into())])));
    assert_eq!(soon(response).await.unwrap().status(), 413);
}

#[tokio::test]
async fn clients_that_do_not_read_hold_up_no_other_on_the_shared_connection() {
    let (server, connections) = echo("", UpstreamProtocol::Http2).await;
    let (taken, request) = large_post(1 << 20);
    let _unread = soon(connect(&server).await.send_request(request)).await.unwrap();
    settled(&taken).await;
    let response = soon(connect(&server).await.send_request(large_post(32).1)).await.unwrap();
    assert_eq!(soon(response.collect()).await.unwrap().to_bytes().len(), 32 * BLOCK.len());
    assert_eq!(connections.load(Ordering::Relaxed), 1);
}

#[tokio::test]
async fn a_client_that_keeps_its_window_closed_frees_the_instance_and_loses_no_other_stream() {
    let rig = Rig::start("body_timeout_ms = 200").await;
    let io = TokioIo::new(TcpStream::connect(rig.server.address()).await.unwrap());
    let mut builder = http2::Builder::new(TokioExecutor::new());
    let (mut sender, connection) = builder.initial_stream_window_size(10).handshake(io).await.unwrap();
    tokio::spawn(connection);
    let _unread = sender.send_request(Request::get("http://shop/").body(String::new()).unwrap());
    let mut instance = rig.accept().await;
    instance.head().await;
    let other = sender.send_request(Request::get("http://shop/").body(String::new()).unwrap());
    let mut second = rig.accept().await;
    second.head().await;
    instance.send("HTTP/1.0 200 OK\r\n\r\n").await;
    soon(async { while instance.0.write_all(BLOCK).await.is_ok() {} }).await;
    second.send(OK).await;
    assert_eq!(soon(other).await.unwrap().status(), 200);
}

/// The body goes to the instance and back. While the client does not read, the buffers of eight sockets hold what it has sent.
#[tokio::test]
#[ignore = "slow"]
async fn a_large_body_passes_in_bounded_memory() {
    for (protocol, blocks, buffered_max) in
        [(UpstreamProtocol::Http1, 4096, 1536), (UpstreamProtocol::Http2, 1024, 256)]
    {
        let (server, _) = echo("", protocol).await;
        let (taken, request) = large_post(blocks);
        let response = match protocol {
            UpstreamProtocol::Http1 => {
                let io = TokioIo::new(TcpStream::connect(server.address()).await.unwrap());
                let (mut sender, connection) = http1::handshake(io).await.unwrap();
                tokio::spawn(connection);
                soon(sender.send_request(request)).await
            }
            UpstreamProtocol::Http2 => soon(connect(&server).await.send_request(request)).await,
        };
        let buffered = settled(&taken).await;
        assert!(buffered <= buffered_max, "{protocol:?}: {buffered} blocks were taken, and none was read");
        let (mut body, mut bytes) = (response.unwrap().into_body(), 0);
        while let Some(frame) = soon(body.frame()).await {
            bytes += frame.unwrap().into_data().unwrap().len();
        }
        assert_eq!(bytes, blocks * BLOCK.len());
    }
}

#[tokio::test]
async fn a_repeated_or_empty_length_reaches_no_instance() {
    let (server, connections) = echo("", UpstreamProtocol::Http1).await;
    for (lengths, status) in [(&["0", "0"][..], 400), (&[""], 400), (&["0"], 200)] {
        let mut request = post(stream::empty());
        for length in lengths {
            request.headers_mut().append("content-length", length.parse().unwrap());
        }
        assert_eq!(connections.load(Ordering::Relaxed), 0);
        let response = soon(connect(&server).await.send_request(request)).await.unwrap();
        assert_eq!(response.status(), status, "{lengths:?}");
    }
}

#[tokio::test]
async fn streams_beyond_the_limit_of_an_instance_get_another_connection() {
    let (server, connections) = echo("", UpstreamProtocol::Http2).await;
    let mut client = connect(&server).await;
    let calls = (0..9).map(|_| client.send_request(post(stream::pending())));
    let responses = soon(futures_util::future::try_join_all(calls)).await.unwrap();
    assert!(responses.iter().all(|response| response.status() == 200));
    assert_eq!(connections.load(Ordering::Relaxed), 3);
}

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const GOAWAY: u8 = 7;
/// Status 200 and the content type, in HPACK.
const GRPC_HEAD: &[u8] = b"\x88\x0f\x10\x10application/grpc";

async fn write_frame(wire: &mut Wire, kind: u8, stream: u8, payload: &[u8]) {
    let head = [0, 0, payload.len() as u8, kind, if kind == HEADERS { 4 } else { 0 }, 0, 0, 0, stream];
    wire.0.write_all(&[&head, payload].concat()).await.unwrap();
}

/// The stream and the bytes of the next DATA frame.
async fn read_data(wire: &mut Wire) -> (u8, Vec<u8>) {
    loop {
        let mut head = [0; 9];
        soon(wire.0.read_exact(&mut head)).await.unwrap();
        let mut payload = vec![0; u16::from_be_bytes([head[1], head[2]]).into()];
        wire.0.read_exact(&mut payload).await.unwrap();
        if head[3] == DATA {
            return (head[8], payload);
        }
    }
}

async fn accept_http2(rig: &Rig) -> Wire {
    let mut wire = rig.accept().await;
    wire.until("SM\r\n\r\n").await;
    write_frame(&mut wire, SETTINGS, 0, &[]).await;
    wire
}

/// Its client sends one message, and then only listens.
fn grpc_call() -> Request<Frames> {
    let mut request = post(stream::iter([Frame::data("ask".into())]).chain(stream::pending()));
    request.headers_mut().insert("content-type", "application/grpc".parse().unwrap());
    request
}

#[tokio::test]
async fn a_stream_is_sent_again_only_if_the_instance_has_not_processed_it() {
    for (kind, payload, is_repeated) in [
        (RST_STREAM, &[0, 0, 0, 7][..], true),
        (RST_STREAM, &[0, 0, 0, 2], false),
        (GOAWAY, &[0, 0, 0, 1, 0, 0, 0, 0], true),
        (GOAWAY, &[0, 0, 0, 1, 0, 0, 0, 2], true),
        (GOAWAY, &[0, 0, 0, 3, 0, 0, 0, 2], false),
    ] {
        let rig = Rig::with("", UpstreamProtocol::Http2).await;
        let mut client = connect(&rig.server).await;
        let (first, mut instance) = (client.send_request(grpc_call()), accept_http2(&rig).await);
        read_data(&mut instance).await;
        write_frame(&mut instance, HEADERS, 1, GRPC_HEAD).await;
        let (_first, second) = (soon(first).await, client.send_request(grpc_call()));
        read_data(&mut instance).await;
        write_frame(&mut instance, kind, if kind == GOAWAY { 0 } else { 3 }, payload).await;
        if !is_repeated {
            // After a reset, the connection stays open. Its end would give a repeated stream the same error.
            if kind == GOAWAY {
                instance.0.shutdown().await.unwrap();
            }
            let answer = soon(second).await.unwrap().collect().await.unwrap().to_bytes();
            assert_has(str::from_utf8(&answer).unwrap(), &["\"unknown\""]);
            continue;
        }
        if kind == GOAWAY {
            instance = accept_http2(&rig).await;
        }
        let (stream, message) = read_data(&mut instance).await;
        write_frame(&mut instance, HEADERS, stream, GRPC_HEAD).await;
        assert_eq!((&message[..], soon(second).await.unwrap().status().as_u16()), (&b"ask"[..], 200));
    }
}

/// The end of a silent connection shows that the short timeout has passed.
#[tokio::test]
async fn a_listening_client_keeps_its_stream_until_the_instance_is_unavailable() {
    let rig = Rig::with("body_timeout_ms = 200\nheader_timeout_ms = 800", UpstreamProtocol::Http2).await;
    let response = connect(&rig.server).await.send_request(grpc_call());
    let mut instance = accept_http2(&rig).await;
    read_data(&mut instance).await;
    rig.client("").await.rest().await;
    write_frame(&mut instance, HEADERS, 1, GRPC_HEAD).await;
    let mut body = soon(response).await.unwrap().into_body();
    rig.client("").await.rest().await;
    write_frame(&mut instance, DATA, 1, b"event").await;
    assert_eq!(next(&mut body).await.into_data().unwrap(), "event");
    drop(instance);
    assert_eq!(next(&mut body).await.into_trailers().unwrap()["grpc-status"], "14");
}
