//! A gateway in front of one instance, and raw connections that a test scripts at both ends.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use hyper::{Request, Response};
use synod_proxy::internal::data_path::{
    Body, BoundPort, Handler, Outbound, ProxyServer, RequestFacts, ServerMetrics, Upstream, UpstreamProtocol,
};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

pub(super) const GET: &str = "GET / HTTP/1.1\r\nhost: a\r\n\r\n";
pub(super) const OK: &str = "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok";

pub(super) struct Rig {
    pub(super) server: ProxyServer,
    pub(super) instance: TcpListener,
}

/// One end of a connection.
pub(crate) struct Wire(pub(crate) BufReader<TcpStream>);

struct Forward {
    upstream: Upstream,
    address: String,
    protocol: UpstreamProtocol,
}

impl Handler for Forward {
    async fn handle(&self, mut request: Request<Body>, facts: RequestFacts) -> Response<Body> {
        request.headers_mut().insert("client", facts.client.to_string().parse().unwrap());
        let send =
            async { self.upstream.send(&self.address, &Outbound::new(request, self.protocol).await?).await };
        send.await.unwrap_or_else(|error| error.into_response())
    }
}

impl Rig {
    pub(super) async fn start(settings: &str) -> Self {
        Self::with(settings, UpstreamProtocol::Http1).await
    }

    pub(super) async fn with(settings: &str, protocol: UpstreamProtocol) -> Self {
        let instance = TcpListener::bind("127.0.0.1:0").await.unwrap();
        Self { server: serve(settings, instance.local_addr().unwrap(), protocol), instance }
    }

    /// A new client that has sent this.
    pub(super) async fn client(&self, text: &str) -> Wire {
        Wire::connect(self.server.address(), text).await
    }

    /// The instance's end of the next connection of the gateway.
    pub(super) async fn accept(&self) -> Wire {
        Wire(BufReader::new(soon(self.instance.accept()).await.unwrap().0))
    }

    /// The head that the instance gets for this request.
    pub(super) async fn passed(&self, request: &str) -> String {
        let _client = self.client(request).await;
        self.accept().await.head().await
    }

    /// A client and the instance's end of its connection, after one exchange.
    pub(super) async fn warm(&self) -> (Wire, Wire) {
        let (mut client, mut instance) = (self.client(GET).await, self.accept().await);
        instance.head().await;
        instance.send(OK).await;
        client.until("\r\n\r\nok").await;
        (client, instance)
    }
}

pub(super) fn serve(settings: &str, instance: SocketAddr, protocol: UpstreamProtocol) -> ProxyServer {
    let workers = if settings.contains("workers") { "" } else { "workers = 1" };
    let settings = toml::from_str(&format!("{workers}\n{settings}")).unwrap();
    let port = BoundPort::bind("127.0.0.1:0".parse().unwrap(), &settings, Path::new(".")).unwrap();
    let handler = move |upstream| Forward { upstream, address: instance.to_string(), protocol };
    port.serve(settings, &ServerMetrics::default(), handler).unwrap()
}

impl Wire {
    pub(crate) async fn connect(address: SocketAddr, text: &str) -> Self {
        let stream = TcpStream::connect(address).await.unwrap();
        stream.set_nodelay(true).unwrap();
        let mut wire = Self(BufReader::new(stream));
        wire.send(text).await;
        wire
    }

    pub(crate) async fn send(&mut self, text: &str) {
        soon(self.0.write_all(text.as_bytes())).await.unwrap();
    }

    pub(crate) async fn head(&mut self) -> String {
        self.until("\r\n\r\n").await
    }

    /// Reads up to and with `end`.
    pub(crate) async fn until(&mut self, end: &str) -> String {
        let (mut read, last) = (Vec::new(), *end.as_bytes().last().unwrap());
        while !read.ends_with(end.as_bytes()) {
            let count = soon(self.0.read_until(last, &mut read)).await.unwrap();
            assert_ne!(count, 0, "closed before {end:?}: {}", String::from_utf8_lossy(&read));
        }
        String::from_utf8(read).unwrap()
    }

    /// Reads until the other end closes or resets the connection.
    pub(crate) async fn rest(&mut self) -> String {
        let mut read = Vec::new();
        let _reset = soon(self.0.read_to_end(&mut read)).await;
        String::from_utf8(read).unwrap()
    }
}

/// Shorter than the test kit's wait, so that a default timeout of the gateway cannot stand in for the one under test.
pub(super) async fn soon<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(Duration::from_secs(45), future).await.expect("nothing happened in 45 s")
}

#[track_caller]
pub(crate) fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "no {part:?} in {text}");
    }
}

#[track_caller]
pub(super) fn assert_lacks(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(!text.contains(part), "{part:?} in {text}");
    }
}
