//! Turns a request into a live read of an entity. It takes no part in the route's breaker or `max_concurrent`, because it does not end.

use hyper::Method;
use hyper::header::ACCEPT;
use hyper::http::request::Parts;
use synod::internal::entities::RawLiveRead;
use synod::internal::wire::JsonForm;
use synod_app::internal::{EventRead, ReadFailure};
use synod_http::internal::accepts_events;
use tokio::time::Instant;

use crate::document::live_keys::LiveMode;
use crate::document::target::EntityTarget;
use crate::document::template::Variables;
use crate::message::body::Body;
use crate::message::error::ProxyError;
use crate::targets::access::{KindCall, with_caller};
use crate::targets::clients::RouteCall;
use crate::targets::entity::{addressed, pool_of};

pub(crate) const EVENT_STREAM: &str = "text/event-stream";

/// Whether the request is like that of a browser's `EventSource`.
pub(crate) fn wants_events(head: &Parts) -> bool {
    let mut accepted = head.headers.get_all(ACCEPT).iter().filter_map(|value| value.to_str().ok());
    head.method == Method::GET && accepted.any(accepts_events)
}

/// A failure becomes an event, because a page cannot see the status or body of an `EventSource`.
pub(crate) async fn open(call: RouteCall<'_>, target: &EntityTarget, variables: Variables<'_>) -> EventRead {
    let read = raw_read(call, target, variables).await.map_err(ReadFailure::from);
    EventRead { name: None, read, error_status: target.message.error_status.as_u16() }
}

async fn raw_read(
    call: RouteCall<'_>,
    target: &EntityTarget,
    variables: Variables<'_>,
) -> Result<RawLiveRead, ProxyError> {
    let (id, body) = addressed(call, target, variables, Body::default()).await?;
    let (kind, message) = (target.kind.as_str(), target.message.id.as_str());
    let pool = &*pool_of(call, kind, Instant::now() + call.route.timeout).await?;
    let access = KindCall { call, pool, kind, message: Some(message) }.access().await?;
    let read = pool.live(kind, &id, message, with_caller(access, &body, variables)?);
    let mut read = read.with_json(JsonForm::Strict);
    read.count_for(variables.address, variables.identity.map(|it| &it.principal));
    let read = if access.is_outsider() { read.for_outsider() } else { read };
    Ok(match target.live {
        Some(LiveMode::Follow { tail: Some(rows) }) => read.following().tail(rows),
        Some(LiveMode::Follow { tail: None }) => read.following(),
        Some(LiveMode::Latest) | None => read,
    })
}

impl From<ProxyError> for ReadFailure {
    fn from(error: ProxyError) -> Self {
        Self { status: error.status.as_u16(), cause: error.cause, error: error.message.into() }
    }
}
