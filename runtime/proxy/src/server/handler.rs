//! The handler that the server calls for each request that it accepts.

use std::net::IpAddr;
use std::sync::Arc;

use hyper::header::HeaderValue;
use hyper::http::request::Parts;
use hyper::{Request, Response, StatusCode};

use crate::mesh::certificate::ServiceCertificate;
use crate::message::body::Body;
use crate::message::loopback::DirectRequest;

/// Answers requests. Each worker thread has its own.
pub trait Handler: 'static {
    /// Whether the server sets `Forwarded` and `X-Forwarded-*`. If not, the handler gets those of the client.
    const ADDS_FORWARDED: bool = true;

    /// The future is dropped if the client leaves. The server adds `X-Request-Id` to the response.
    ///
    /// The URI is a normalised path and a query, and the host is in `Host`, also in HTTP/2. Only HTTP/1.0 may lack it.
    /// The request has `Forwarded`, `X-Forwarded-*` and `X-Request-Id`. Of the hop-by-hop headers, only `TE: trailers` and the
    /// upgrade to a WebSocket remain. Return the 101 of an instance with its extensions, and the server runs the tunnel.
    fn handle(&self, request: Request<Body>, facts: RequestFacts) -> impl Future<Output = Response<Body>>;

    /// The server has refused a request itself. It has no head if that was malformed.
    fn refused(
        &self,
        _head: Option<&Parts>,
        _facts: &RequestFacts,
        _status: StatusCode,
        _cause: &'static str,
    ) {
    }
}

/// What the server knows about a request beside its content.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct RequestFacts {
    /// The address of the connection, or the one that a trusted proxy reports.
    pub client: IpAddr,
    /// Whether the connection has TLS.
    pub is_tls: bool,
    /// The value of `X-Request-Id`: at most 128 letters, digits and `-_.:=+/`.
    pub id: HeaderValue,
    /// The client's certificate, on a port of the mesh.
    pub(crate) caller: Option<Arc<ServiceCertificate>>,
    pub(crate) direct: Option<DirectRequest>,
}
