//! A request on its way to an instance, kept so that another attempt can send it again.

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use synod::error::Outcome;

use hyper::body::Body as _;
use hyper::header::{HOST, HeaderValue, TRANSFER_ENCODING, UPGRADE};
use hyper::http::request::Parts;
use hyper::http::uri::{Authority, Scheme};
use hyper::{Request, Uri, Version};

use crate::message::body::{Body, BodyFailure};
use crate::message::error::ProxyError;
use crate::message::grpc;
use crate::message::upload::Upload;
use crate::upstream::replay::{KEPT_BYTES_MAX, ReplayBuffer};
use crate::upstream::tls::InstanceTls;

/// The protocol that an instance speaks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum UpstreamProtocol {
    /// HTTP/1.1.
    #[default]
    Http1,
    /// HTTP/2 with prior knowledge, as gRPC needs it. A WebSocket uses HTTP/1.1 all the same.
    Http2,
}

/// A request for [`Upstream::send`](crate::upstream::client::Upstream::send). Attempts share it by reference.
#[derive(Debug)]
pub struct Outbound {
    head: Parts,
    protocol: UpstreamProtocol,
    /// `None` after an attempt has begun to send a stream.
    body: RefCell<Option<Body>>,
    body_failure: Option<BodyFailure>,
    /// Of a stream in HTTP/2, or to a sidecar.
    replay: Option<ReplayBuffer>,
    /// The progress of the body, if it is streamed.
    pub(crate) upload: Option<Upload>,
    pub(crate) is_grpc: bool,
    /// Whether it is sent again if a pooled connection breaks before the answer.
    pub(crate) is_repeatable: bool,
    /// Whether an attempt so far may have been executed.
    pub(super) outcome: Cell<Outcome>,
    pub(super) tls: Option<Arc<InstanceTls>>,
}

impl UpstreamProtocol {
    /// HTTP/2 for gRPC. Every program speaks HTTP/1.1 for the rest, which also costs less.
    pub(crate) fn needed_by(request: &Request<Body>) -> Self {
        let is_grpc = request.version() == Version::HTTP_2 && grpc::is_grpc(request.headers());
        if is_grpc { Self::Http2 } else { Self::Http1 }
    }
}

impl Outbound {
    /// Reads a body that declares at most 64 KiB into memory. Any other is streamed, so only one instance can process it.
    ///
    /// # Errors
    /// A 4xx of [`Body::read_all`].
    pub async fn new(request: Request<Body>, protocol: UpstreamProtocol) -> Result<Self, ProxyError> {
        let (head, mut body) = request.into_parts();
        if !body.is_end_stream() && body.size_hint().exact().is_some_and(|size| size <= KEPT_BYTES_MAX as u64)
        {
            body.read_all(KEPT_BYTES_MAX).await?;
        }
        let is_upgrade = protocol == UpstreamProtocol::Http2 && head.headers.contains_key(UPGRADE);
        let protocol = if is_upgrade { UpstreamProtocol::Http1 } else { protocol };
        let is_grpc = protocol == UpstreamProtocol::Http2 && grpc::is_grpc(&head.headers);
        let (upload, body_failure) = (body.upload(), body.failure());
        upload.iter().filter(|_| is_grpc).for_each(Upload::allow_pauses);
        let (body, replay) = if protocol == UpstreamProtocol::Http2 && upload.is_some() {
            let replay = ReplayBuffer::new(body);
            (replay.reader(), Some(replay))
        } else {
            (Some(body), None)
        };
        Ok(Self {
            is_repeatable: head.method.is_idempotent(),
            outcome: Cell::new(Outcome::NotExecuted),
            tls: None,
            head,
            protocol,
            body_failure,
            replay,
            upload,
            is_grpc,
            body: RefCell::new(body),
        })
    }

    /// Sets the TLS for the next attempts. A sidecar may return the request, so the beginning of a chunked body is kept for it.
    pub(crate) fn set_tls(&mut self, tls: Option<Arc<InstanceTls>>) {
        if self.replay.is_none()
            && tls.as_ref().is_some_and(|tls| tls.is_mesh)
            && let Some(body) = self.body.get_mut().take_if(|body| body.size_hint().exact().is_none())
        {
            self.replay = Some(ReplayBuffer::new(body));
            self.rewind();
        }
        self.tls = tls;
    }

    /// The method, URI and headers.
    #[must_use]
    pub const fn head(&self) -> &Parts {
        &self.head
    }

    /// Whether the body is still there for another attempt. Whether the method allows one is the caller's decision.
    #[must_use]
    pub fn can_be_sent(&self) -> bool {
        self.body.borrow().is_some()
    }

    pub(super) const fn protocol(&self) -> UpstreamProtocol {
        self.protocol
    }

    /// Why the client's stream has failed, if it has.
    pub(super) fn body_failure(&self) -> Option<ProxyError> {
        self.body_failure.as_ref()?.get().cloned()
    }

    /// The message of one attempt. `None` if an earlier one has used the body up.
    pub(super) fn attempt(&self, address: &str) -> Option<Request<Body>> {
        let copy = self.body.borrow().as_ref()?.try_clone();
        let mut request = Request::new(copy.or_else(|| self.body.take())?);
        *request.method_mut() = self.head.method.clone();
        *request.uri_mut() = self.head.uri.clone();
        *request.headers_mut() = self.head.headers.clone();
        match self.protocol {
            UpstreamProtocol::Http1 => complete_http1(&mut request, address),
            UpstreamProtocol::Http2 => {
                let scheme = if self.tls.is_some() { Scheme::HTTPS } else { Scheme::HTTP };
                complete_http2(&mut request, scheme, address);
            }
        }
        Some(request)
    }

    /// Takes back the body of an attempt that the instance has not processed, if it is still kept.
    pub(super) fn rewind(&self) {
        if let Some(replay) = &self.replay {
            self.body.replace(replay.reader());
        }
    }

    /// Takes back the body of an attempt that sent nothing.
    pub(super) fn restore(&self, unsent: Request<Body>) {
        self.body.replace(Some(unsent.into_body()));
    }
}

fn complete_http1(request: &mut Request<Body>, address: &str) {
    // Without the header, hyper drops such a body from a GET.
    if request.body().size_hint().exact().is_none() {
        request.headers_mut().insert(TRANSFER_ENCODING, HeaderValue::from_static("chunked"));
    }
    if !request.headers().contains_key(HOST)
        && let Ok(host) = HeaderValue::from_str(address)
    {
        request.headers_mut().insert(HOST, host);
    }
}

fn complete_http2(request: &mut Request<Body>, scheme: Scheme, address: &str) {
    let host = request.headers_mut().remove(HOST);
    let mut parts = request.uri().clone().into_parts();
    parts.scheme = Some(scheme);
    parts.authority =
        Authority::try_from(host.as_ref().map_or(address.as_bytes(), HeaderValue::as_bytes)).ok();
    if let Ok(uri) = Uri::from_parts(parts) {
        *request.uri_mut() = uri;
    }
    *request.version_mut() = Version::HTTP_2;
}
