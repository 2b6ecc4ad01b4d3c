//! One request of a client, from its head to the last byte of the response.

use std::cell::{OnceCell, RefCell};
use std::convert::Infallible;
use std::net::IpAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use hyper::body::{Body as HttpBody, Frame, Incoming, SizeHint};
use hyper::header::{CONNECTION, CONTENT_LENGTH, HOST, HeaderValue};
use hyper::service::Service;
use hyper::upgrade::OnUpgrade;
use hyper::{HeaderMap, Method, Request, Response, StatusCode, Version};
use synod_app::internal::public_port::PortDrain;

use crate::mesh::certificate::ServiceCertificate;
use crate::message::body::{Body, FrameResult};
use crate::message::error::ProxyError;
use crate::message::grpc;
use crate::message::loopback::DirectRequest;
use crate::message::scheme::Scheme;
use crate::server::activity::{Activity, OpenRequest};
use crate::server::admission::{admit, ambiguous_length};
use crate::server::forwarding::{Forwarding, RequestIds, X_REQUEST_ID};
use crate::server::handler::{Handler, RequestFacts};
use crate::server::metrics::ServerMetrics;
use crate::settings::ProxySettings;

/// What all connections of one worker share.
pub(super) struct WorkerContext<H> {
    pub(super) handler: H,
    pub(super) settings: Arc<ProxySettings>,
    pub(super) metrics: ServerMetrics,
    pub(super) drain: PortDrain,
    pub(super) ids: RequestIds,
}

/// What all requests of one connection share.
pub(super) struct ConnectionContext<H> {
    pub(super) worker: Rc<WorkerContext<H>>,
    pub(super) activity: Rc<Activity>,
    peer: IpAddr,
    scheme: Scheme,
    forwarding: Forwarding,
    /// Set after the handshake, on a port of the mesh.
    pub(super) caller: OnceCell<Arc<ServiceCertificate>>,
    /// The instance's end of a tunnel, after a 101. The request is open until the body is dropped.
    pub(super) tunnel: RefCell<Option<(OnUpgrade, ResponseBody)>>,
}

/// The [`Service`] that hyper calls.
pub(super) struct Exchanges<H>(pub(super) Rc<ConnectionContext<H>>);

/// Keeps its request open.
#[derive(Default)]
pub(super) struct ResponseBody {
    pub(super) body: Body,
    failure: Option<Box<ProxyError>>,
    request: Option<OpenRequest>,
    /// A failure becomes a status in the trailers.
    is_grpc: bool,
}

impl<H: Handler> ConnectionContext<H> {
    pub(super) fn new(
        worker: Rc<WorkerContext<H>>,
        activity: Rc<Activity>,
        peer: IpAddr,
        scheme: Scheme,
    ) -> Rc<Self> {
        let forwarding = Forwarding::new(peer, scheme.as_str(), &worker.settings.trusted_proxies);
        Rc::new(Self {
            worker,
            activity,
            peer,
            scheme,
            forwarding,
            caller: OnceCell::new(),
            tunnel: RefCell::new(None),
        })
    }

    /// hyper has answered a head that it cannot parse.
    pub(super) fn report_bad_head(&self, error: &hyper::Error) {
        let status = if error.is_parse_too_large() {
            StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE
        } else {
            StatusCode::BAD_REQUEST
        };
        let facts = self.facts(self.peer, self.worker.ids.of(&HeaderMap::new()));
        self.worker.handler.refused(None, &facts, status, "bad_head");
    }

    fn facts(&self, client: IpAddr, id: HeaderValue) -> RequestFacts {
        RequestFacts {
            client,
            is_tls: self.scheme == Scheme::Https,
            id,
            caller: self.caller.get().cloned(),
            direct: None,
        }
    }

    /// Call it before the headers of proxies are replaced.
    fn direct(&self, request: &Request<Incoming>) -> Option<DirectRequest> {
        let settings = &self.worker.settings;
        let listener = settings.listen_http.filter(|_| self.scheme == Scheme::Http).or(settings.listen)?;
        DirectRequest::of(listener.ip(), self.peer, request.version(), request.headers())
    }

    fn check(&self, request: &mut Request<Incoming>, open: &OpenRequest) -> Result<IpAddr, ProxyError> {
        if open.has_ambiguous_length() {
            return Err(ambiguous_length());
        }
        admit(request, &self.worker.settings)?;
        if !H::ADDS_FORWARDED {
            // Only for its check of the host.
            return self.forwarding.forwarded(request.headers().get(HOST)).map(|_| self.peer);
        }
        self.forwarding.apply(request.headers_mut(), &self.worker.settings.trusted_proxies)
    }

    fn refuse(&self, error: ProxyError, request: Request<Incoming>, id: HeaderValue) -> Response<Body> {
        let (mut head, _) = request.into_parts();
        let client = self.forwarding.apply(&mut head.headers, &self.worker.settings.trusted_proxies);
        let facts = self.facts(client.unwrap_or(self.peer), id);
        self.worker.handler.refused(Some(&head), &facts, error.status, error.cause);
        tracing::debug!(cause = error.cause, "the API gateway refused a request: {error}");
        self.worker.metrics.requests_refused.inc();
        let mut response = error.into_response();
        if head.version != Version::HTTP_2 {
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        response
    }

    fn finish(&self, response: Response<Body>, id: HeaderValue, open: OpenRequest) -> Response<ResponseBody> {
        self.activity.awaits_response.set(false);
        let is_grpc = open.is_http2()
            && response.body().size_hint().exact().is_none()
            && grpc::is_grpc(response.headers());
        let is_last = self.worker.drain.has_begun()
            && !open.is_http2()
            && response.status() != StatusCode::SWITCHING_PROTOCOLS;
        let mut response =
            response.map(|body| ResponseBody { body, failure: None, request: Some(open), is_grpc });
        // Not the instance's version. hyper lowers it for a client with HTTP/1.0.
        *response.version_mut() = Version::HTTP_11;
        response.headers_mut().insert(X_REQUEST_ID, id);
        if is_last {
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        if response.status() == StatusCode::SWITCHING_PROTOCOLS
            && let Some(upgrade) = response.extensions_mut().remove()
        {
            self.tunnel.replace(Some((upgrade, std::mem::take(response.body_mut()))));
        }
        response.body_mut().request.iter_mut().for_each(OpenRequest::wait_for_client);
        response
    }
}

impl<H: Handler> Service<Request<Incoming>> for Exchanges<H> {
    type Response = Response<ResponseBody>;
    type Error = Infallible;
    type Future = LocalBoxFuture<'static, Result<Self::Response, Infallible>>;

    fn call(&self, mut request: Request<Incoming>) -> Self::Future {
        let connection = self.0.clone();
        let (activity, id) = (&connection.activity, connection.worker.ids.of(request.headers()));
        let open = if request.version() == Version::HTTP_2 {
            activity.begin_stream()
        } else {
            activity.begin_request()
        };
        let is_http2_head = open.is_http2() && request.method() == Method::HEAD;
        let direct = connection.direct(&request);
        let client = match connection.check(&mut request, &open) {
            Ok(client) => client,
            Err(error) => {
                let mut response = connection.refuse(error, request, id.clone());
                if is_http2_head {
                    remove_body(&mut response);
                }
                return Box::pin(std::future::ready(Ok(connection.finish(response, id, open))));
            }
        };
        request.headers_mut().insert(X_REQUEST_ID, id.clone());
        let settings = &connection.worker.settings;
        let pause_max = Duration::from_millis(settings.body_timeout_ms);
        let request = request.map(|body| Body::of_request(body, settings.body_bytes_max(), pause_max));
        let facts = RequestFacts { direct, ..connection.facts(client, id.clone()) };
        Box::pin(async move {
            let is_grpc = open.is_http2() && grpc::is_grpc(request.headers());
            let mut response = connection.worker.handler.handle(request, facts).await;
            if is_grpc {
                grpc::explain_refusal(&mut response);
            }
            if is_http2_head {
                remove_body(&mut response);
            }
            Ok(connection.finish(response, id, open))
        })
    }
}

impl HttpBody for ResponseBody {
    type Data = Bytes;
    type Error = ProxyError;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<FrameResult>> {
        if let Some(failure) = self.failure.take() {
            return Poll::Ready(Some(Err(*failure)));
        }
        let polled = Pin::new(&mut self.body).poll_frame(context);
        match &mut self.request {
            Some(request) if polled.is_ready() => request.wait_for_client(),
            Some(request) => request.wait_for_instance(),
            None => {}
        }
        match ready!(polled) {
            Some(Err(failure)) if self.is_grpc => {
                Poll::Ready(Some(Ok(Frame::trailers(grpc::trailers(&failure)))))
            }
            // hyper discards its buffer after an error. The pause lets it write the head and the bytes before the error.
            Some(Err(failure)) => {
                self.failure = Some(Box::new(failure));
                context.waker().wake_by_ref();
                Poll::Pending
            }
            frame => Poll::Ready(frame),
        }
    }

    fn is_end_stream(&self) -> bool {
        self.failure.is_none() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// In HTTP/2, hyper sends the body of an answer to HEAD, and the client resets the stream.
fn remove_body(response: &mut Response<Body>) {
    let length = response.body_mut().discard();
    if length > 0 {
        response.headers_mut().insert(CONTENT_LENGTH, length.into());
    }
}
