//! Forwards a request to an instance of a service, or to a fixed address, and judges each attempt.

use std::cell::RefCell;
use std::fmt::Write;
use std::pin::pin;

use hyper::{Request, Response, StatusCode};
use synod::error::Outcome;
use synod_discovery::calls::{
    CallCause, CallOptions, CallSlot, CallTarget, FailedCall, Failure, ServiceClient,
};
use tokio::time::{Instant, timeout};

use crate::document::target::RouteTarget;
use crate::mesh::issuer::gateway_tls;
use crate::message::body::Body;
use crate::message::error::ProxyError;
use crate::message::grpc;
use crate::message::upload::Upload;
use crate::targets::clients::RouteCall;
use crate::targets::errors;
use crate::upstream::client::Upstream;
use crate::upstream::outbound::{Outbound, UpstreamProtocol};

/// Why an attempt failed.
enum AttemptFailure {
    Error(ProxyError),
    /// The instance answered with a fault of its own. The client gets the last such answer.
    Answer(Box<Response<Body>>),
}

/// What the attempts of one request share.
struct ForwardedRequest<'a> {
    upstream: &'a Upstream,
    request: Outbound,
    /// A server of gRPC sends its head with its first message, which may be late. The client sets the deadline.
    has_no_timeout: bool,
    /// Where the access log wants the id of the last instance.
    instance: RefCell<Option<&'a mut Option<String>>>,
}

/// If the target did not execute the request, the route's other HTTP targets are tried in their order. `last_target` gets the position of the last.
pub(crate) async fn forward(
    first: RouteCall<'_>,
    protocol: UpstreamProtocol,
    upstream: &Upstream,
    request: Request<Body>,
    instance: Option<&mut Option<String>>,
    last_target: &mut usize,
) -> Result<Response<Body>, ProxyError> {
    let mut request = Outbound::new(request, protocol).await?;
    request.is_repeatable = first.route.is_repeatable(&request.head().method);
    let has_no_timeout = request.is_grpc && !first.route.has_own_timeout;
    let mut forwarding =
        ForwardedRequest { upstream, has_no_timeout, request, instance: RefCell::new(instance) };
    let others = first.route.targets.iter().enumerate().filter(|(position, other)| {
        let is_alike = matches!(&other.target, RouteTarget::Http(http) if http.protocol == protocol);
        is_alike && other.weight > 0 && *position != first.position
    });
    let (mut others, mut call) = (others.map(|(position, _)| position), first);
    let started = (first.route.targets.len() > 1).then(Instant::now);
    loop {
        if let RouteTarget::Http(target) = &call.route.targets[call.position].target {
            forwarding.request.set_tls(match &target.service {
                Some(service) if target.is_mesh => Some(gateway_tls(call.node, service)?),
                _ => target.tls.clone(),
            });
        }
        let failed = match call.balanced()?.call_self_timed(call.options, |to| forwarding.attempt(to)).await {
            Ok((response, slot)) => return Ok(forwarding.holding(slot, response)),
            Err(failed) => failed,
        };
        let left = started.and_then(|started| first.route.timeout.checked_sub(started.elapsed()));
        match others.next().zip(left).filter(|_| forwarding.can_go_elsewhere(&failed)) {
            Some((position, left)) => {
                *last_target = position;
                call = RouteCall { position, options: first.options.deadline(left), ..first }
            }
            None => return last_answer(failed),
        }
    }
}

/// Forwards a request that has no route, as a sidecar does.
pub(crate) async fn forward_to(
    client: &ServiceClient,
    options: CallOptions,
    upstream: &Upstream,
    request: Outbound,
) -> Result<Response<Body>, ProxyError> {
    let options = if request.is_repeatable { options.repeatable() } else { options };
    let forwarding =
        ForwardedRequest { upstream, has_no_timeout: request.is_grpc, request, instance: RefCell::new(None) };
    match client.call_self_timed(options, |to| forwarding.attempt(to)).await {
        Ok((response, slot)) => Ok(forwarding.holding(slot, response)),
        Err(failed) => last_answer(failed),
    }
}

impl ForwardedRequest<'_> {
    /// The response keeps the slot until its body ends.
    fn holding(&self, slot: CallSlot, mut response: Response<Body>) -> Response<Body> {
        let is_refusal = response.status().is_client_error()
            || (self.request.is_grpc && grpc::is_error(response.headers()));
        response.body_mut().on_end(move |end| {
            if is_refusal || !end.is_complete || end.has_error_trailers {
                slot.report_useless();
            }
        });
        response
    }

    async fn attempt(&self, to: CallTarget) -> Result<Response<Body>, Failure<AttemptFailure>> {
        if let Some(instance) = self.instance.borrow_mut().as_deref_mut() {
            *instance = Some(to.instance().id.clone());
        }
        let mut address = String::with_capacity(to.address().len() + 8);
        write!(address, "{to}").expect("a string takes any text");
        let (time, mut sending) = (to.time_left(), pin!(self.upstream.send(&address, &self.request)));
        let failure = loop {
            match timeout(time, &mut sending).await {
                Ok(Ok(response)) if !self.is_fault(&response) => return Ok(response),
                Ok(Ok(response)) => break judge_answer(response),
                Ok(Err(error)) => break judge(error),
                Err(_late) if self.has_no_timeout => {}
                // The server limits how long a client may be silent.
                Err(_late) if self.request.upload.as_ref().is_some_and(Upload::take_progress) => {}
                Err(_late) => break Failure::timeout(),
            }
        };
        Err(if self.request.can_be_sent() { failure } else { failure.without_retry() })
    }

    fn is_fault(&self, response: &Response<Body>) -> bool {
        response.status().is_server_error()
            || (self.request.is_grpc && grpc::is_server_error(response.headers()))
    }

    /// A full target keeps its requests, because they would overload a small canary.
    fn can_go_elsewhere(&self, failed: &FailedCall<AttemptFailure>) -> bool {
        failed.outcome == Outcome::NotExecuted
            && failed.cause != CallCause::BulkheadFull
            && self.request.can_be_sent()
    }
}

/// Only 502, 503 and 504 are worth another attempt.
fn judge_answer(response: Response<Body>) -> Failure<AttemptFailure> {
    let is_unavailable = matches!(response.status().as_u16(), 502..=504);
    let answer = AttemptFailure::Answer(Box::new(response));
    if is_unavailable { Failure::unknown(answer) } else { Failure::answer(answer) }.answered()
}

/// Only a 502 counts against the instance. Otherwise a client could open the breaker with broken bodies.
fn judge(error: ProxyError) -> Failure<AttemptFailure> {
    let is_of_instance = error.status == StatusCode::BAD_GATEWAY;
    let failure = match error.outcome {
        Outcome::NotExecuted => Failure::not_executed(AttemptFailure::Error(error)),
        Outcome::Unknown => Failure::unknown(AttemptFailure::Error(error)),
    };
    if is_of_instance { failure } else { failure.of_caller() }
}

fn last_answer(mut failed: FailedCall<AttemptFailure>) -> Result<Response<Body>, ProxyError> {
    match failed.error.take() {
        Some(AttemptFailure::Answer(response)) => Ok(*response),
        Some(AttemptFailure::Error(error)) if failed.cause == CallCause::Failed => {
            Err(error.with_outcome(failed.outcome))
        }
        Some(AttemptFailure::Error(_)) | None => Err(errors::of_cause(&failed)),
    }
}
