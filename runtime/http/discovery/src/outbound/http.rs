//! One connection or one `GET`, with or without TLS. The caller limits the time.

use std::error::Error;
use std::future::{pending, poll_fn};
use std::pin::Pin;
use std::sync::Arc;

use hyper::body::Body;
use hyper::client::conn::http1;
use hyper::header::{CONNECTION, HOST, USER_AGENT};
use hyper::{Request, StatusCode, Uri};
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use synod_macros::boxed;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use crate::outbound::tls::failure_reason;

/// Maximum size of a response's head, and of one read.
const BUFFER_BYTES: usize = 32 << 10;

pub(crate) type OutboundError = Box<dyn Error + Send + Sync>;
/// The configuration, and the name that the certificate needs if that is not the host.
pub(crate) type TlsChoice = Option<(ClientConfig, Option<String>)>;

pub(crate) trait OutboundStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> OutboundStream for T {}

/// The `host:port` of a URL, and the parsed URL.
///
/// # Errors
/// What is wrong with it.
pub fn parse_url(url: &str) -> Result<(String, Uri), String> {
    let form = || "the URL is not of the form http://HOST[:PORT][/PATH], or the same with https".to_owned();
    let uri: Uri = url.parse().map_err(|_| form())?;
    let (authority, default_port) = match (uri.scheme_str(), uri.authority()) {
        (Some("http"), Some(authority)) => (authority, 80),
        (Some("https"), Some(authority)) => (authority, 443),
        _ => return Err(form()),
    };
    if authority.as_str().contains('@') {
        return Err("the URL has a user or password, which every reader would see".into());
    }
    let host = authority.host();
    let port = if authority.as_str() == host { Some(default_port) } else { authority.port_u16() };
    let port = port.filter(|port| *port > 0 && !host.is_empty()).ok_or_else(form)?;
    Ok((format!("{host}:{port}"), uri))
}

/// Returns the status, and as much of the body as `bytes_max` gives for it. It follows no redirect.
///
/// # Errors
/// Why no head arrived. A body that breaks off is only short.
#[boxed]
pub async fn fetch(
    url: &str,
    tls: TlsChoice,
    agent: &'static str,
    bytes_max: fn(StatusCode) -> usize,
) -> Result<(StatusCode, Vec<u8>), OutboundError> {
    let (address, uri) = parse_url(url)?;
    let request = Request::get(uri.path_and_query().map_or_else(|| "/".to_owned(), ToString::to_string))
        .header(HOST, uri.authority().map_or("", |authority| authority.as_str()))
        .header(USER_AGENT, agent)
        .header(CONNECTION, "close")
        .body(String::new())?;
    let stream = TokioIo::new(connect(&address, tls, "http/1.1").await?);
    let (mut sender, connection) = http1::Builder::new().max_buf_size(BUFFER_BYTES).handshake(stream).await?;
    let exchange = async {
        let (head, mut body) = sender.send_request(request).await?.into_parts();
        let (mut bytes, bytes_max) = (Vec::new(), bytes_max(head.status));
        while bytes.len() < bytes_max
            && let Some(Ok(frame)) = poll_fn(|context| Pin::new(&mut body).poll_frame(context)).await
        {
            bytes.extend(frame.data_ref().into_iter().flatten().take(bytes_max - bytes.len()));
        }
        Ok((head.status, bytes))
    };
    drive(connection, exchange).await
}

/// `address` is `host:port`, and `protocol` a name of ALPN.
pub(crate) async fn connect(
    address: &str,
    tls: TlsChoice,
    protocol: &str,
) -> Result<Box<dyn OutboundStream>, OutboundError> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    let Some((mut config, name)) = tls else { return Ok(Box::new(stream)) };
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
    let name = ServerName::try_from(name.unwrap_or_else(|| host.to_owned()))?;
    config.alpn_protocols = vec![protocol.into()];
    let connected = Box::pin(TlsConnector::from(Arc::new(config)).connect(name, stream)).await;
    Ok(Box::new(connected.map_err(|error| format!("no TLS with the server: {}", failure_reason(&error)))?))
}

/// Polls `connection` until `exchange` ends, which also learns of the connection's error.
pub(crate) async fn drive<T>(connection: impl Future, exchange: impl Future<Output = T>) -> T {
    let connection = async {
        connection.await;
        pending().await
    };
    tokio::select! {
        biased;
        result = exchange => result,
        never = connection => never,
    }
}
