//! One connection of a client: the TLS handshake, HTTP/1 or HTTP/2, a tunnel after an upgrade, and the close.

use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use hyper::server::conn::{http1, http2};
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncWriteExt, copy, copy_bidirectional, sink};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;

use crate::mesh::certificate::ServiceCertificate;
use crate::message::framing::{BUFFER_BYTES_MAX, ByteStream, STREAM_WINDOW_BYTES, STREAMS_MAX};
use crate::server::activity::StreamExecutor;
use crate::server::exchange::{ConnectionContext, Exchanges};
use crate::server::handler::Handler;
use crate::server::socket::ClientSocket;

/// In a shutdown, the time that a new connection has for its first request.
const FIRST_REQUEST_GRACE: Duration = Duration::from_millis(500);
/// Maximum time for which the rest of a request is read and discarded. Closing earlier resets the connection, which can destroy the response.
const LINGER_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of bytes of one HTTP/2 connection that wait for instances. No stream can take the window of another.
const CONNECTION_WINDOW_BYTES: u32 = STREAMS_MAX * STREAM_WINDOW_BYTES;

pub(super) async fn serve<H: Handler>(
    stream: TcpStream,
    tls: Option<TlsAcceptor>,
    context: Rc<ConnectionContext<H>>,
) -> io::Result<()> {
    let open = async {
        stream.set_nodelay(true)?;
        let stream: Box<dyn ByteStream> = match tls {
            Some(tls) => {
                let stream = Box::pin(tls.accept(stream)).await?;
                let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
                if let Some(caller) = chain.first().and_then(ServiceCertificate::parse) {
                    context.caller.get_or_init(|| caller.into());
                }
                Box::new(stream)
            }
            None => Box::new(stream),
        };
        ClientSocket::open(stream, context.activity.clone()).await
    };
    let closing = async {
        poll_fn(|task| context.activity.poll_closing(task)).await;
        sleep(FIRST_REQUEST_GRACE).await;
    };
    let socket = tokio::select! {
        biased;
        socket = open => socket?,
        () = closing => return Ok(()),
    };
    if socket.is_http1() {
        serve_http1(socket, context).await
    } else {
        Box::pin(serve_http2(socket, context)).await
    }
}

async fn serve_http1<H: Handler>(socket: ClientSocket, context: Rc<ConnectionContext<H>>) -> io::Result<()> {
    let mut builder = http1::Builder::new();
    builder.header_read_timeout(None).max_buf_size(BUFFER_BYTES_MAX);
    builder.max_header_size(context.worker.settings.max_header_bytes as usize);
    let mut connection = builder.serve_connection(TokioIo::new(socket), Exchanges(context.clone()));
    // The connection is polled first, so that a request that has arrived is served.
    let ended = poll_fn(|task| match connection.poll_without_shutdown(task) {
        Poll::Ready(served) => Poll::Ready(Some(served)),
        Poll::Pending => context.activity.poll_closing(task).map(|()| None),
    });
    let served = match ended.await {
        Some(served) => served,
        None => {
            Pin::new(&mut connection).graceful_shutdown();
            poll_fn(|task| connection.poll_without_shutdown(task)).await
        }
    };
    let http1::Parts { io, read_buf, .. } = connection.into_parts();
    let mut socket = io.into_inner();
    match (served, context.tunnel.take()) {
        (Ok(()), Some((upgrade, mut open))) => {
            return tokio::select! {
                biased;
                error = poll_fn(|task| open.body.poll_cutoff(task)) => Err(io::Error::other(error)),
                ended = tunnel(socket, &read_buf, upgrade) => ended,
            };
        }
        // Without the closing message of TLS, so that the client sees that the response is incomplete.
        (Err(error), _) if !error.is_parse() => return Err(io::Error::other(error)),
        (Err(error), _) => context.report_bad_head(&error),
        _ => {}
    }
    socket.shutdown().await?;
    if socket.is_in_request() || !read_buf.is_empty() {
        timeout(LINGER_TIMEOUT, copy(&mut socket, &mut sink())).await??;
    }
    Ok(())
}

/// Copies bytes in both directions. `early` are those that the client sent behind its request.
async fn tunnel(mut client: ClientSocket, early: &[u8], upgrade: OnUpgrade) -> io::Result<()> {
    client.stop_scanning();
    let mut instance = TokioIo::new(upgrade.await.map_err(io::Error::other)?);
    instance.write_all(early).await?;
    copy_bidirectional(&mut client, &mut instance).await.map(drop)
}

async fn serve_http2<H: Handler>(socket: ClientSocket, context: Rc<ConnectionContext<H>>) -> io::Result<()> {
    let mut builder = http2::Builder::new(StreamExecutor(context.activity.clone()));
    builder
        .max_concurrent_streams(STREAMS_MAX)
        .max_header_list_size(context.worker.settings.max_header_bytes);
    builder
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES);
    builder.max_send_buf_size(BUFFER_BYTES_MAX);
    let mut connection = pin!(builder.serve_connection(TokioIo::new(socket), Exchanges(context.clone())));
    tokio::select! {
        biased;
        served = connection.as_mut() => return served.map_err(io::Error::other),
        () = poll_fn(|task| context.activity.poll_closing(task)) => connection.as_mut().graceful_shutdown(),
    }
    connection.await.map_err(io::Error::other)
}
