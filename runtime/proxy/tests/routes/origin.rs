//! An HTTP server that answers with what it got, and a client that sends one request.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{HeaderMap, Request, Response};
use hyper_util::rt::TokioIo;
use serde_json::{Map, Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::task::{JoinHandle, JoinSet};

/// The header `x-NAME` makes the origin of that name answer with this status, or `hang`, `close` the connection, or `refuse` as not executed.
pub(super) struct Origin {
    pub(super) address: SocketAddr,
    requests: Arc<AtomicUsize>,
    task: JoinHandle<()>,
    /// Keeps the port after a kill, so that no other test gets it.
    _reserved: TcpSocket,
}

#[derive(Debug)]
pub(super) struct Answer {
    pub(super) status: u16,
    pub(super) headers: HeaderMap,
    pub(super) json: Value,
}

impl Origin {
    pub(super) fn start(name: &'static str) -> Self {
        let bound = |address| {
            let socket = TcpSocket::new_v4().unwrap();
            socket.set_reuseaddr(true).unwrap();
            socket.bind(address).unwrap();
            socket
        };
        let reserved = bound(([127, 0, 0, 1], 0).into());
        let (address, requests) = (reserved.local_addr().unwrap(), Arc::<AtomicUsize>::default());
        let task = tokio::spawn(serve(bound(address).listen(128).unwrap(), name, requests.clone()));
        Self { address, requests, task, _reserved: reserved }
    }

    pub(super) fn requests(&self) -> usize {
        self.requests.load(Ordering::SeqCst)
    }

    /// Closes its port and its connections, also in the middle of a request.
    pub(super) fn kill(&self) {
        self.task.abort();
    }
}

async fn serve(listener: TcpListener, name: &'static str, requests: Arc<AtomicUsize>) {
    let mut connections = JoinSet::new();
    loop {
        let (stream, requests) = (listener.accept().await.unwrap().0, requests.clone());
        let service = service_fn(move |request| {
            requests.fetch_add(1, Ordering::SeqCst);
            echo(name, request)
        });
        connections.spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
    }
}

async fn echo(name: &str, request: Request<Incoming>) -> Result<Response<Full<Bytes>>, &'static str> {
    let (head, body) = request.into_parts();
    let body = body.collect().await.map_err(|_| "the body broke off")?;
    let trailers: Vec<_> = body.trailers().iter().flat_map(|it| it.keys()).map(ToString::to_string).collect();
    let length = body.to_bytes().len();
    let status = match head.headers.get(format!("x-{name}")).map(|it| it.to_str().unwrap()) {
        Some("hang") => match std::future::pending::<Infallible>().await {},
        Some("close") => return Err("closed on purpose"),
        Some("refuse") => {
            let refusal = json!({ "error": "busy", "cause": "busy", "outcome": "not_executed" });
            let response = Response::builder().status(503).header("content-type", "application/json");
            return Ok(response.body(refusal.to_string().into()).unwrap());
        }
        status => status.unwrap_or("200"),
    };
    let values = |name| head.headers.get_all(name).iter().map(|it| String::from_utf8_lossy(it.as_bytes()));
    let joined = |name| values(name).collect::<Vec<_>>().join(",");
    let headers: Map<_, _> =
        head.headers.keys().map(|name| (name.to_string(), joined(name).into())).collect();
    let seen = json!({ "origin": name, "uri": head.uri.to_string(), "headers": headers, "length": length, "trailers": trailers });
    let response =
        Response::builder().status(status).header("server", name).header("access-control-allow-origin", "*");
    Ok(response.body(seen.to_string().into()).unwrap())
}

/// `line` is a method and a path, and each header is `name: value`.
pub(super) async fn request(to: SocketAddr, line: &str, headers: &[&str], body: &str) -> Answer {
    let mut stream = begin(to, line, headers, body.len()).await;
    stream.write_all(body.as_bytes()).await.unwrap();
    Answer::read(stream).await
}

/// Sends the head of a request.
pub(super) async fn begin(to: SocketAddr, line: &str, headers: &[&str], length: usize) -> TcpStream {
    let host = if headers.iter().any(|it| it.starts_with("host:")) { "" } else { "host: gateway\r\n" };
    let headers: String = headers.iter().map(|header| format!("{header}\r\n")).collect();
    let head =
        format!("{line} HTTP/1.1\r\n{host}{headers}connection: close\r\ncontent-length: {length}\r\n\r\n");
    let mut stream = TcpStream::connect(to).await.unwrap();
    stream.write_all(head.as_bytes()).await.unwrap();
    stream
}

impl Answer {
    pub(super) async fn read(mut stream: impl AsyncReadExt + Unpin) -> Self {
        let mut bytes = Vec::new();
        let _reset = stream.read_to_end(&mut bytes).await;
        let text = String::from_utf8(bytes).unwrap();
        let (head, body) = text.split_once("\r\n\r\n").expect("an answer");
        let pairs = head.lines().skip(1).map(|line| line.split_once(": ").unwrap());
        let headers = pairs.map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect();
        Self {
            status: head[9..12].parse().unwrap(),
            headers,
            json: serde_json::from_str(body).unwrap_or_default(),
        }
    }

    pub(super) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).map(|value| value.to_str().unwrap())
    }

    /// The status, cause and outcome of an error.
    pub(super) fn error(&self) -> String {
        let word = |key: &str| self.json[key].as_str().unwrap_or("-");
        format!("{} {} {}", self.status, word("cause"), word("outcome"))
    }
}
