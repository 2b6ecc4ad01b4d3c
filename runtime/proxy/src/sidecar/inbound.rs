//! Checks the requests of other sidecars against the rules, and passes them to the program.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use hyper::body::Body as _;
use hyper::header::{HeaderName, HeaderValue};
use hyper::http::request::Parts;
use hyper::{Method, Request, Response, StatusCode, Uri};
use synod::error::Outcome;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::document::header_edits::{CLIENT_HEADER, is_alike, remove_where};
use crate::document::mesh_names::GATEWAY;
use crate::mesh::certificate::ServiceCertificate;
use crate::mesh::rules::{MeshCall, has_override, is_override};
use crate::message::body::Body;
use crate::message::cutoff::Cutoff;
use crate::message::error::ProxyError;
use crate::message::grpc;
use crate::routing::trace_headers;
use crate::sidecar::metrics::RequestResult;
use crate::sidecar::state::{Access, Sidecar};
use crate::upstream::client::{NOT_EXECUTED, Upstream};
use crate::upstream::outbound::{Outbound, UpstreamProtocol};

/// Tells the program which service calls.
const CALLER: &str = "synod-caller";
/// A body that declares at most this length is no stream, and does not watch the rules.
const SHORT_BODY_BYTES: u64 = 4096;

pub(super) struct InboundHandler {
    sidecar: Arc<Sidecar>,
    upstream: Upstream,
    program: String,
}

/// An open request, which is checked again after each change of the rules or roots.
#[derive(Clone)]
struct OpenCall {
    access: watch::Receiver<Access>,
    caller: Arc<ServiceCertificate>,
    method: Method,
    uri: Uri,
    has_override: bool,
}

impl InboundHandler {
    pub(super) fn new(sidecar: Arc<Sidecar>, upstream: Upstream, program: SocketAddr) -> Self {
        Self { sidecar, upstream, program: program.to_string() }
    }

    pub(super) async fn handle(
        &self,
        request: Request<Body>,
        caller: Option<Arc<ServiceCertificate>>,
    ) -> Response<Body> {
        let Some(caller) = caller else { return bad_certificate("names no service").into_response() };
        let Sidecar { options, metrics, sampler, .. } = &*self.sidecar;
        let ((mut head, body), started) = (request.into_parts(), Instant::now());
        let name = || format!("{} from {}", options.service, caller.service);
        let span = sampler.as_ref().and_then(|it| trace_headers::begin_with(it, &mut head, None, name));
        let (result, mut response) = match self.pass(head, body, &caller).await {
            Ok(response) if is_failure(&response) => (Some(RequestResult::Failed), response),
            Ok(response) => (Some(RequestResult::Ok), response),
            Err(error) => error_response(error),
        };
        if let Some(result) = result {
            metrics.count_received(&caller.service, result, started.elapsed());
        }
        trace_headers::end(span, &mut response);
        response
    }

    /// Counts a request that the server has refused, such as one with a malformed path.
    pub(super) fn count_refused(&self, caller: &ServiceCertificate) {
        self.sidecar.metrics.count_received(&caller.service, RequestResult::Denied, Duration::ZERO);
    }

    async fn pass(
        &self,
        mut head: Parts,
        mut body: Body,
        caller: &Arc<ServiceCertificate>,
    ) -> Result<Response<Body>, ProxyError> {
        let mut call = OpenCall::admit(self.sidecar.access.subscribe(), caller.clone(), &head)?;
        let is_gateway = caller.service == GATEWAY;
        remove_where(&mut head.headers, |name| {
            is_alike(CALLER, name) || (!is_gateway && is_of_gateway(name))
        });
        head.headers.insert(const { HeaderName::from_static(CALLER) }, caller.header.clone());
        body.edit_trailers(|trailers| {
            remove_where(trailers, |name| is_alike(CALLER, name) || is_of_gateway(name) || is_override(name));
        });
        if !is_short(&body) {
            body.end_at(call.clone().into_cutoff());
        }
        let send = async {
            let request = Request::from_parts(head, body);
            let protocol = UpstreamProtocol::needed_by(&request);
            self.upstream.send(&self.program, &Outbound::new(request, protocol).await?).await
        };
        let mut response = tokio::select! {
            biased;
            error = call.revoked() => return Err(error),
            response = send => response?,
        };
        response.headers_mut().remove(NOT_EXECUTED);
        if !is_short(response.body()) || response.status() == StatusCode::SWITCHING_PROTOCOLS {
            response.body_mut().end_at(call.into_cutoff());
        }
        Ok(response)
    }
}

impl OpenCall {
    fn admit(
        access: watch::Receiver<Access>,
        caller: Arc<ServiceCertificate>,
        head: &Parts,
    ) -> Result<Self, ProxyError> {
        if caller.has_expired() {
            return Err(bad_certificate("has expired"));
        }
        let (method, uri) = (head.method.clone(), head.uri.clone());
        let call = Self {
            access,
            caller,
            method,
            uri,
            has_override: has_override(&head.headers, head.uri.query().unwrap_or_default()),
        };
        call.check().map(|()| call)
    }

    /// It ignores the end of the caller's certificate, so that a stream outlasts renewals.
    fn check(&self) -> Result<(), ProxyError> {
        let access @ Access { identity, rules, .. } = &*self.access.borrow();
        access.check_own_certificate()?;
        if !identity.trusts(&self.caller) {
            return Err(bad_certificate("is of a root that was removed"));
        }
        let (from, to) = (&self.caller.service, &identity.certificate.service);
        let (method, path, has_override) = (&self.method, self.uri.path(), self.has_override);
        if rules.allows(MeshCall { from, to, method, path, has_override }) {
            return Ok(());
        }
        let advice = if has_override {
            "remove the header or _method that overrides its method or path"
        } else {
            "see `synod mesh explain`"
        };
        let message = format_args!("no rule allows {method} {path} from {from} to {to}: {advice}");
        Err(ProxyError::new(StatusCode::FORBIDDEN, "denied", message))
    }

    async fn revoked(&mut self) -> ProxyError {
        while self.access.changed().await.is_ok() {
            if let Err(error) = self.check() {
                return error.with_outcome(Outcome::Unknown);
            }
        }
        std::future::pending().await
    }

    fn into_cutoff(mut self) -> Cutoff {
        Cutoff::new(async move { self.revoked().await })
    }
}

/// Whether the header describes a client outside the mesh.
fn is_of_gateway(name: &str) -> bool {
    const PREFIX: &str = "x-forwarded-";
    name.get(..PREFIX.len()).is_some_and(|start| is_alike(PREFIX, start))
        || [CLIENT_HEADER, "forwarded", "x-real-ip", "proxy"].iter().any(|it| is_alike(it, name))
}

fn is_short(body: &Body) -> bool {
    body.size_hint().exact().is_some_and(|bytes| bytes <= SHORT_BODY_BYTES)
}

fn is_failure(response: &Response<Body>) -> bool {
    response.status().is_server_error() || grpc::is_server_error(response.headers())
}

/// A request that has not reached the program has no result yet, because its caller tries another instance.
fn error_response(error: ProxyError) -> (Option<RequestResult>, Response<Body>) {
    tracing::debug!(cause = error.cause, "{error}");
    let (status, outcome, mut response) = (error.status, error.outcome, error.into_response());
    if status.is_server_error() && outcome == Outcome::NotExecuted {
        response.headers_mut().insert(NOT_EXECUTED, HeaderValue::from_static("1"));
        return (None, response);
    }
    (
        Some(if status == StatusCode::FORBIDDEN { RequestResult::Denied } else { RequestResult::Failed }),
        response,
    )
}

fn bad_certificate(fault: &str) -> ProxyError {
    ProxyError::new(
        StatusCode::FORBIDDEN,
        "bad_certificate",
        format_args!("the caller's certificate {fault}"),
    )
}
