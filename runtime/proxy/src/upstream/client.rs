//! Sends one request to one address, and says of a failure whether the request may have been executed.

use std::fmt;
use std::rc::Rc;
use std::time::Duration;

use hyper::body::Incoming;
use hyper::client::conn::TrySendError;
use hyper::header::{HeaderName, UPGRADE};
use hyper::{Request, Response, StatusCode};
use synod::error::Outcome;

use crate::message::body::Body;
use crate::message::error::ProxyError;
use crate::message::framing::peer_error;
use crate::message::hop_by_hop;
use crate::upstream::outbound::{Outbound, UpstreamProtocol};
use crate::upstream::pool::{Pool, PooledSender};
use crate::upstream::repeated_write::{needs_check, with_true_outcome};

/// Marks the answer of a sidecar whose program has not received the request.
pub(crate) const NOT_EXECUTED: HeaderName = HeaderName::from_static("synod-not-executed");
/// Maximum number of times that a request is sent again because a connection has returned it.
const UNSENT_MAX: u32 = 2;

/// The pooled client of one worker thread. Clones share the pool.
#[derive(Clone)]
pub struct Upstream(Rc<Pool>);

impl Upstream {
    /// A client with at most so many connections. It needs a `LocalSet`.
    pub(crate) fn new(connections_max: usize, write_timeout: Duration) -> Self {
        Self(Pool::start(connections_max, write_timeout))
    }

    /// Sends the request to `address`, which is `host:port`, and returns the response without hop-by-hop headers. Its body follows.
    ///
    /// Only connecting has a time limit. Drop the future to give up, and the outcome is unknown.
    /// If a pooled connection turns out to be closed, an unsent or repeatable request is sent again on a new one.
    ///
    /// # Errors
    /// 502 if the instance failed. A 4xx if the client's body failed, and 503 if this node has no free connection: neither is the
    /// instance's fault. [`Outbound::can_be_sent`] says whether another attempt is possible.
    pub async fn send(&self, address: &str, request: &Outbound) -> Result<Response<Body>, ProxyError> {
        if !request.can_be_sent() {
            return Err(body_used());
        }
        let mut pooled = self.0.take(address, request);
        let (mut outcome, mut unsent_count) = (Outcome::NotExecuted, 0);
        loop {
            let is_reused = pooled.is_some();
            let sender = match pooled.take() {
                Some(sender) => sender,
                // Boxed, because the future of every request would have its size.
                None => Box::pin(self.0.connect(address, request))
                    .await
                    .map_err(|error| error.with_outcome(outcome))?,
            };
            let attempt = request.attempt(address).ok_or_else(body_used)?;
            // Set first, because a timeout drops this future.
            let earlier = request.outcome.replace(Outcome::Unknown);
            let mut failed = match exchange(sender, attempt).await {
                Ok(response) if is_returned(&response, request) => {
                    request.outcome.set(earlier);
                    request.rewind();
                    let message =
                        "the instance's sidecar cannot reach its program, or has no valid certificate";
                    return Err(ProxyError::new(StatusCode::BAD_GATEWAY, "connect_failed", message)
                        .with_outcome(outcome));
                }
                Ok(response) if needs_check(&response, request) => {
                    return Box::pin(with_true_outcome(accept(response, request)?, request, earlier)).await;
                }
                Ok(response) => return accept(response, request),
                Err(failed) => failed,
            };
            let (unsent, error) = (failed.take_message(), failed.into_error());
            // After a GOAWAY, a shared connection looks open until it has returned one request.
            unsent_count += u32::from(unsent.is_some());
            let was_stale = is_reused || (unsent.is_some() && unsent_count <= UNSENT_MAX);
            if unsent.is_some() || is_unprocessed(&error) {
                request.outcome.set(earlier);
            }
            match unsent {
                Some(unsent) => request.restore(unsent),
                None if is_unprocessed(&error) => request.rewind(),
                None => outcome = Outcome::Unknown,
            }
            let is_safe = outcome == Outcome::NotExecuted || request.is_repeatable;
            if !(was_stale && is_safe && request.can_be_sent()) || error.is_parse() {
                return Err(request.body_failure().unwrap_or_else(|| failure(&error)).with_outcome(outcome));
            }
        }
    }
}

#[expect(clippy::result_large_err, reason = "a request that was not sent comes back for another attempt")]
async fn exchange(
    sender: PooledSender,
    request: Request<Body>,
) -> Result<Response<Body>, TrySendError<Request<Body>>> {
    match sender {
        PooledSender::Http1(connection) => Ok(connection.send(request).await?.map(Body::of_response)),
        PooledSender::Http2(mut sender, stream) => {
            let response: Response<Incoming> = sender.try_send_request(request).await?;
            let mut response = response.map(Body::of_response);
            response.body_mut().on_end(move |_| drop(stream));
            Ok(response)
        }
    }
}

fn is_returned(response: &Response<Body>, request: &Outbound) -> bool {
    response.status().is_server_error()
        && request.tls.as_ref().is_some_and(|tls| tls.is_mesh)
        && response.headers().contains_key(NOT_EXECUTED)
}

fn accept(mut response: Response<Body>, request: &Outbound) -> Result<Response<Body>, ProxyError> {
    let is_upgrade = response.status() == StatusCode::SWITCHING_PROTOCOLS;
    let headers = response.headers_mut();
    if is_upgrade
        && !(request.protocol() == UpstreamProtocol::Http1
            && request.head().headers.contains_key(UPGRADE)
            && hop_by_hop::lists(headers, &UPGRADE, "websocket"))
    {
        return Err(bad_response("it switches to a protocol that the client did not ask for"));
    }
    if hop_by_hop::has_other_coding(headers) {
        return Err(bad_response("it has a transfer coding other than chunked"));
    }
    hop_by_hop::remove(headers);
    if is_upgrade {
        hop_by_hop::add_websocket(headers);
    }
    if let Some(upload) = request.upload.clone() {
        upload.allow_pauses();
        response.body_mut().on_end(move |_| upload.limit_pauses());
    }
    Ok(response)
}

/// RFC 9113 §8.7. h2 gives the error of a GOAWAY only to the streams above its last stream identifier.
fn is_unprocessed(error: &hyper::Error) -> bool {
    peer_error(error).is_some_and(|it| it.is_go_away() || it.reason() == Some(h2::Reason::REFUSED_STREAM))
}

fn failure(error: &hyper::Error) -> ProxyError {
    if error.is_parse() {
        return bad_response(error);
    }
    let message = format_args!("the instance did not answer: {error}");
    ProxyError::new(StatusCode::BAD_GATEWAY, "connection_lost", message)
}

fn bad_response(reason: impl fmt::Display) -> ProxyError {
    let message = format_args!("the response of the instance is not valid: {reason}");
    ProxyError::new(StatusCode::BAD_GATEWAY, "bad_response", message).with_outcome(Outcome::Unknown)
}

fn body_used() -> ProxyError {
    let message = "an attempt failed, and the streamed body cannot be sent again";
    ProxyError::new(StatusCode::BAD_GATEWAY, "connection_lost", message).with_outcome(Outcome::Unknown)
}

impl fmt::Debug for Upstream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Upstream").finish_non_exhaustive()
    }
}
