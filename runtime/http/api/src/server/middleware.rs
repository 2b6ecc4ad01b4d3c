//! The middleware for every route. It refuses unknown clients and unsupported conditions, forbids caching, and drops the body for `HEAD`.

use std::pin::{Pin, pin};
use std::task::{Context, Poll};

use actix_web::body::{BodySize, BoxBody, MessageBody};
use actix_web::dev::{ServiceRequest, ServiceResponse};
use actix_web::http::header::{
    CACHE_CONTROL, CONTENT_RANGE, HeaderValue, IF_MATCH, IF_NONE_MATCH, WWW_AUTHENTICATE,
};
use actix_web::http::{Method, StatusCode};
use actix_web::middleware::Next;
use actix_web::web::{Bytes, Data};
use synod::Node;
use synod::internal::actors::overload::RequestMark;
use synod::internal::telemetry::TraceSpan;

use crate::auth::authenticator::Caller;
use crate::auth::origin::check_host;
use crate::fault::Fault;
use crate::request_outcome::with_true_outcome;
use crate::server::connections::OpenRequest;
use crate::server::request_span::{end_request_span, request_span};
use crate::state::gateway_state::GatewayState;

/// The challenge for a known client that is refused (RFC 6750 §3.1).
const INSUFFICIENT_SCOPE: &str = r#"Bearer realm="synod", error="insufficient_scope""#;
/// The first segments of the paths that probes and dashboards poll. They would crowd out other traces.
const UNTRACED: [&str; 7] = ["healthz", "readyz", "servingz", "metrics", "status", "topology", "ui"];

/// Checks a request, and completes its answer.
pub(crate) async fn complete(
    request: ServiceRequest,
    next: Next<impl MessageBody + 'static>,
) -> Result<ServiceResponse<impl MessageBody>, actix_web::Error> {
    let is_head = request.method() == Method::HEAD;
    let busy = OpenRequest::of(&request);
    let mut answer = match check(&request) {
        Ok(()) => {
            let span = span_of(&request);
            let answering = pin!(async move { next.call(request).await });
            let (answer, calls) =
                TraceSpan::around(span.as_ref(), pin!(RequestMark::around(answering))).await;
            let answer = answer.map(ServiceResponse::map_into_boxed_body);
            let node = answer.as_ref().ok().filter(|it| it.status().is_server_error()).and_then(node_of);
            let mut answer = with_true_outcome(answer, &calls, node.as_ref())?;
            end_request_span(span, &mut answer);
            answer
        }
        Err(fault) => request.error_response(fault),
    };
    answer.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    if answer.status() == StatusCode::FORBIDDEN
        && matches!(Caller::of(answer.request()), Ok(Caller::Known(_)))
    {
        answer.headers_mut().insert(WWW_AUTHENTICATE, HeaderValue::from_static(INSUFFICIENT_SCOPE));
    }
    Ok(answer.map_body(|_, body| Sent { size: body.size(), body: (!is_head).then_some(body), _busy: busy }))
}

/// Refuses strangers, and what would be carried out otherwise than it is meant.
fn check(request: &ServiceRequest) -> Result<(), Fault> {
    let state = request.app_data::<Data<GatewayState>>().expect("the router adds it to every app");
    if state.config.checks_every_host {
        check_host(request.request(), &state.config.names)?;
    }
    state.authenticator.admit(request, &state.paths.open)?;
    let headers = request.headers();
    if request.method() == Method::PUT && headers.contains_key(CONTENT_RANGE) {
        let words = "a part of a value cannot be written (Content-Range): send the whole";
        return Err(Fault::Malformed(words.to_owned()));
    }
    let is_conditional = headers.contains_key(IF_MATCH) || headers.contains_key(IF_NONE_MATCH);
    let knows_conditions = || request.match_pattern().is_some_and(|it| state.paths.conditional.contains(&it));
    if is_conditional && !request.method().is_safe() && !knows_conditions() {
        let words = "of writes only those of single keys know If-Match and If-None-Match";
        return Err(Fault::Malformed(words.to_owned()));
    }
    Ok(())
}

fn node_of(answer: &ServiceResponse) -> Option<Node> {
    answer.request().app_data::<Data<GatewayState>>()?.first.node()
}

/// The span of a request that was admitted, if it is sampled.
fn span_of(request: &ServiceRequest) -> Option<TraceSpan> {
    let node = request.app_data::<Data<GatewayState>>()?.first.node()?;
    node.system().trace_sampler()?;
    let is_polled = request.path().split('/').nth(1).is_some_and(|first| UNTRACED.contains(&first));
    if is_polled { None } else { request_span(&node, request) }
}

/// The body of an answer on its way to the client.
struct Sent {
    size: BodySize,
    /// `None` for HEAD, which tells only the size.
    body: Option<BoxBody>,
    _busy: Option<OpenRequest>,
}

impl MessageBody for Sent {
    type Error = <BoxBody as MessageBody>::Error;

    fn size(&self) -> BodySize {
        self.size
    }

    fn poll_next(
        mut self: Pin<&mut Self>,
        task: &mut Context<'_>,
    ) -> Poll<Option<Result<Bytes, Self::Error>>> {
        self.body.as_mut().map_or(Poll::Ready(None), |body| Pin::new(body).poll_next(task))
    }
}
