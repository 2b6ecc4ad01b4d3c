//! `GET /kv?watch=PREFIX&from=INDEX`: the changes of a prefix as server-sent events.
//!
//! The id of an event is its index; the changes of one transaction share an index, and from the second on the id says which one
//! it is (`12`, `12-1`, `12-2`). A stream from the next change on begins with the id of everything up to there (`12-end`). A client that
//! comes back with `Last-Event-ID` therefore misses and repeats nothing, whether it has had an event or not.
//!
//! A client that knows more than the cluster has watched another one, or the same before it lost its data. It is told so: nothing would come
//! until the log is as long again, and then the wrong thing.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use actix_web::http::StatusCode;
use actix_web::http::header::{ACCEPT, CONTENT_TYPE};
use actix_web::web::{Bytes, Data};
use actix_web::{HttpRequest, HttpResponse, HttpResponseBuilder, ResponseError};
use futures_util::stream::{self, LocalBoxStream};
use futures_util::{FutureExt, Stream, StreamExt};
use synod::protocols::LogIndex;
use synod::services::kv::{Consistency, Event, KvCause, KvError, Read};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Interval, timeout};

use crate::auth::authenticator::{Authenticator, Caller};
use crate::auth::clients::Need;
use crate::backend::service::{Map, Service};
use crate::backend::status::{Role, Status};
use crate::fault::Fault;
use crate::request::query::{Query, malformed};
use crate::request::{group_path, key};
use crate::routes::map::json::{WatchEnd, WatchEvent};
use crate::state::gateway_state::GatewayState;
use crate::state::shutdown::ShutdownSignal;

const LAST_EVENT_ID: &str = "Last-Event-ID";
const WATCH: &[&str] = &["watch", "from", "timeout_ms"];
/// What stands in an id for the last change of an index, whichever that is.
const END: &str = "end";
/// How long a node may take to say whether it is a member: its watches do nothing else meanwhile.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);
/// After how many milliseconds an `EventSource` that cannot be served yet shall ask again.
const RETRY: u64 = 3_000;
const REMOVED: &str = "this node is no member of the map's group and hears of no changes: ask another one";
const RIGHT_REVOKED: &str = "the client that watches has no right to these keys any more";
const LEADERLESS: &str =
    "this node hears no leader of the map's group, and may hear of no changes: ask another one";

/// Where a watch begins: with the change number `skip` (from 0) of an index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Start {
    index: LogIndex,
    skip: u64,
}

/// Which of the changes of its index an event is.
#[derive(Default)]
struct Ordinal {
    index: LogIndex,
    seen: u64,
}

/// The client that watches, and the keys it needs the right to read.
struct Watcher {
    authenticator: Authenticator,
    caller: Caller,
    group: Option<String>,
    prefix: String,
}

/// The state of one stream.
struct Watch {
    service: Arc<dyn Service>,
    watcher: Watcher,
    /// What is said before anything else.
    opening: Option<Bytes>,
    events: LocalBoxStream<'static, Result<Event, KvError>>,
    heartbeat: Interval,
    stopping: ShutdownSignal,
    start: Option<Start>,
    ordinal: Ordinal,
    /// Whether no leader was known when the node was looked at last.
    leaderless: bool,
    ended: bool,
    /// Given back when the client goes.
    _place: OwnedSemaphorePermit,
}

/// Answers with a stream that ends when the client goes, the node stops or is removed from the group, or the history is lost.
pub(crate) async fn watch(request: &HttpRequest, state: &Data<GatewayState>) -> Result<HttpResponse, Fault> {
    match begin(request, state).await {
        Err(fault) if fault.status_code() == StatusCode::SERVICE_UNAVAILABLE && is_event_source(request) => {
            let end = last_event("unavailable", &fault.to_string(), None);
            Ok(stream_of_events().body(format!("retry: {RETRY}\n{end}")))
        }
        answer => answer,
    }
}

/// Whether a browser's `EventSource` asks, or a client that comes back as one does: after any status but 200 it would never ask again.
fn is_event_source(request: &HttpRequest) -> bool {
    let mut accepted = request.headers().get_all(ACCEPT).filter_map(|value| value.to_str().ok());
    request.headers().contains_key(LAST_EVENT_ID) || accepted.any(accepts_events)
}

/// Whether a line of `Accept` names server-sent events. With `q=0` it refuses them (RFC 9110 §12.4.2).
#[must_use]
pub fn accepts_events(line: &str) -> bool {
    let is_zero =
        |part: &str| part.strip_prefix("q=0").is_some_and(|it| it.trim_matches(['.', '0']).is_empty());
    line.to_ascii_lowercase().split(',').any(|range| {
        let mut parts = range.split(';').map(str::trim);
        parts.next() == Some("text/event-stream") && !parts.any(is_zero)
    })
}

fn stream_of_events() -> HttpResponseBuilder {
    let mut response = HttpResponse::Ok();
    response.insert_header((CONTENT_TYPE, "text/event-stream; charset=utf-8"));
    // nginx would keep events until it has 4 KiB of them.
    response.insert_header(("X-Accel-Buffering", "no"));
    response
}

async fn begin(request: &HttpRequest, state: &Data<GatewayState>) -> Result<HttpResponse, Fault> {
    let query = Query::of(request, WATCH)?;
    let prefix = query.text("watch")?.unwrap_or_default();
    key::check_prefix(&prefix)?;
    let start = match request.headers().get(LAST_EVENT_ID) {
        Some(id) => {
            let id = id.to_str().ok().and_then(after);
            Some(id.ok_or_else(|| malformed("Last-Event-ID", "it is no id of an event of this watch"))?)
        }
        None => query.number("from")?.map(|index| Start { index: LogIndex(index), skip: 0 }),
    };
    let deadline = query.deadline(request, &state.config)?;
    let watcher = Watcher {
        authenticator: state.authenticator.clone(),
        caller: Caller::of(request)?,
        group: group_path::group(request),
        prefix,
    };
    watcher.caller.check(watcher.group.as_deref(), Need::Read(&watcher.prefix))?;
    let full = || Fault::ManyWatches { limit: state.config.watches_max() };
    let place = state.watches.clone().try_acquire_owned().map_err(|_| full())?;
    let service = state.service(request, deadline).await?;
    let status = deadline.wait(service.status()).await?.map_err(Fault::NotReady)?;
    let (opening, events) = match start {
        Some(start) => (None, service.map().watch(&watcher.prefix, Some(start.index))?),
        None => {
            let (last, events) = follow(service.map(), &watcher.prefix, LogIndex(status.applied_index))?;
            (Some(Bytes::from(format!("id: {last}-{END}\n\n"))), events)
        }
    };
    if status.role == Role::Outsider {
        return Err(Fault::Elsewhere(REMOVED));
    }
    // Nor does a node that was removed while it was down know that it was.
    if status.leader.is_none() {
        return Err(Fault::NotReady(LEADERLESS.to_owned()));
    }
    let known = start.map_or(LogIndex::ZERO, Start::known);
    if known > LogIndex(status.applied_index) {
        deadline.wait(check_known(service.map(), known, deadline.left())).await??;
    }
    let watch = Watch {
        service,
        watcher,
        opening,
        events,
        heartbeat: heartbeat(state.config.heartbeat),
        stopping: state.stopping.clone(),
        start,
        ordinal: Ordinal::default(),
        leaderless: false,
        ended: false,
        _place: place,
    };
    Ok(stream_of_events().streaming(watch.into_stream()))
}

/// Refuses a watch that knows of an index which the group has never reached. This node may only be behind, so the leader says how far it is.
async fn check_known(map: &dyn Map, known: LogIndex, deadline: Duration) -> Result<(), Fault> {
    let Read { index: last, .. } = map.get("last".to_owned(), Consistency::Follower, deadline).await?;
    if known <= last {
        return Ok(());
    }
    // No key begins so: nothing is told but where the history begins.
    let oldest = match map.watch("\0", Some(LogIndex(1))) {
        Err(KvError { cause: KvCause::Compacted { oldest }, .. }) => oldest,
        Ok(_) | Err(_) => LogIndex(1),
    };
    Err(Fault::Replaced { known, last, oldest })
}

/// Tells the changes after `last`, which was applied a moment ago, or from where the history begins if that has moved on since: gives the
/// index after which it tells all. A watch from the next change on could miss what was applied in that moment.
fn follow(
    map: &dyn Map,
    prefix: &str,
    mut last: LogIndex,
) -> Result<(LogIndex, LocalBoxStream<'static, Result<Event, KvError>>), KvError> {
    loop {
        match map.watch(prefix, Some(last.next())) {
            Ok(events) => return Ok((last, events)),
            Err(KvError { cause: KvCause::Compacted { oldest }, .. }) if oldest > last.next() => {
                last = oldest.previous();
            }
            Err(error) => return Err(error),
        }
    }
}

impl Watch {
    fn into_stream(self) -> impl Stream<Item = Result<Bytes, Infallible>> {
        stream::unfold(self, |mut watch| async move { Some((Ok(watch.next().await?), watch)) })
    }

    async fn next(&mut self) -> Option<Bytes> {
        if self.ended {
            return None;
        }
        if let Some(opening) = self.opening.take() {
            return Some(opening);
        }
        loop {
            let event = tokio::select! {
                biased;
                () = self.stopping.wait() => return Some(self.end("shutdown", "the node shuts down", None)),
                () = self.watcher.lost() => return Some(self.end("forbidden", RIGHT_REVOKED, None)),
                event = self.events.next() => event,
                _ = self.heartbeat.tick() => {
                    let status = timeout(STATUS_TIMEOUT, self.service.status()).await.ok().and_then(Result::ok);
                    if let Some(end) = status.as_ref().and_then(|status| self.left_behind(status)) {
                        return Some(end);
                    }
                    if let Some(end) = self.replaced(status.as_ref()).await {
                        return Some(end);
                    }
                    // What the node had applied by then has been told by now, or waits here.
                    match self.events.next().now_or_never() {
                        Some(event) => event,
                        None => return Some(self.alive(status.map(|status| status.applied_index))),
                    }
                }
            };
            self.heartbeat.reset();
            match event {
                Some(Ok(event)) => {
                    let ordinal = self.ordinal.of(event.index);
                    if self.start.is_some_and(|start| start.index == event.index && ordinal < start.skip) {
                        continue;
                    }
                    return Some(written(event, ordinal));
                }
                Some(Err(error)) => return Some(self.failed(&error)),
                None => return Some(self.end("error", "the watch was closed", None)),
            }
        }
    }

    /// Silence is all that a node hears that was removed, whether or not it was told so. An election is over before the second look.
    fn left_behind(&mut self, status: &Status) -> Option<Bytes> {
        if status.role == Role::Outsider {
            return Some(self.end("removed", REMOVED, None));
        }
        let leaderless = status.leader.is_none();
        (std::mem::replace(&mut self.leaderless, leaderless) && leaderless)
            .then(|| self.end("leaderless", LEADERLESS, None))
    }

    /// The last index that the client knows.
    fn known(&self) -> LogIndex {
        self.start.map_or(LogIndex::ZERO, Start::known).max(self.ordinal.index)
    }

    /// The group may have lost its data, or have been replaced by another one, during the watch.
    async fn replaced(&mut self, status: Option<&Status>) -> Option<Bytes> {
        let known = self.known();
        if status.is_none_or(|status| LogIndex(status.applied_index) >= known) {
            return None;
        }
        let checked =
            timeout(STATUS_TIMEOUT, check_known(self.service.map(), known, STATUS_TIMEOUT)).await.ok()?;
        let Err(fault @ Fault::Replaced { oldest, .. }) = checked else { return None };
        Some(self.end("replaced", &fault.to_string(), Some(oldest.0)))
    }

    /// A sign of life, and how far the history is told: who comes back after long silence need not begin where that is no longer held. An index
    /// before those that the client knows says nothing, for this node may be behind the one before.
    fn alive(&self, applied: Option<u64>) -> Bytes {
        match applied.filter(|&applied| applied > 0 && LogIndex(applied) >= self.known()) {
            Some(applied) => Bytes::from(format!(": alive\nid: {applied}-{END}\n\n")),
            None => Bytes::from_static(b": alive\n\n"),
        }
    }

    fn failed(&mut self, error: &KvError) -> Bytes {
        let text = error.to_string();
        match error.cause {
            KvCause::Compacted { oldest } => self.end("compacted", &text, Some(oldest.0)),
            KvCause::Slow { .. } => self.end("slow", &text, None),
            KvCause::Stopped => self.end("shutdown", &text, None),
            KvCause::NoLeader
            | KvCause::Busy
            | KvCause::NoSpace
            | KvCause::Timeout
            | KvCause::Link(_)
            | KvCause::BadKey(_)
            | KvCause::ZeroTtl
            | KvCause::TooLarge { .. }
            | KvCause::LeaseUnknown
            | KvCause::LeaseLimit
            | KvCause::LeaseFull
            | KvCause::SessionExpired
            | KvCause::KeyReused
            | KvCause::AnswerNotKept
            | KvCause::TooManySteps { .. }
            | KvCause::Unsupported
            | KvCause::NoReplica => self.end("error", &text, None),
        }
    }

    fn end(&mut self, reason: &str, error: &str, oldest: Option<u64>) -> Bytes {
        self.ended = true;
        Bytes::from(last_event(reason, error, oldest))
    }
}

impl Watcher {
    /// Completes once the client is no longer known, or may not read that any more.
    async fn lost(&mut self) {
        self.authenticator.right_revoked(&self.caller, self.group.as_deref(), &self.prefix).await;
    }
}

impl Start {
    /// The last index that a client knows who begins here.
    fn known(self) -> LogIndex {
        if self.skip == 0 { self.index.previous() } else { self.index }
    }
}

impl Ordinal {
    /// The number of this event among those of its index, from 0.
    fn of(&mut self, index: LogIndex) -> u64 {
        if index != self.index {
            *self = Self { index, seen: 0 };
        }
        self.seen += 1;
        self.seen - 1
    }
}

/// Where to begin after the event with this id.
fn after(id: &str) -> Option<Start> {
    let (index, ordinal) = id.split_once('-').unwrap_or((id, "0"));
    let index = index.parse::<u64>().ok()?;
    if ordinal == END {
        return Some(Start { index: LogIndex(index.checked_add(1)?), skip: 0 });
    }
    Some(Start { index: LogIndex(index), skip: ordinal.parse::<u64>().ok()?.checked_add(1)? })
}

/// The event `end`.
fn last_event(reason: &str, error: &str, oldest: Option<u64>) -> String {
    let end = WatchEnd { reason: reason.to_owned(), error: error.to_owned(), oldest };
    let data = serde_json::to_string(&end).expect("text and numbers are JSON");
    format!("event: end\ndata: {data}\n\n")
}

fn written(event: Event, ordinal: u64) -> Bytes {
    let id = if ordinal == 0 { event.index.to_string() } else { format!("{}-{ordinal}", event.index) };
    let data = serde_json::to_string(&WatchEvent::from(event)).expect("text and numbers are JSON");
    Bytes::from(format!("id: {id}\ndata: {data}\n\n"))
}

/// Ticks at once, so that the client has the head of the answer, and then after every silence.
fn heartbeat(period: Duration) -> Interval {
    let mut interval = tokio::time::interval(period);
    interval.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    interval
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_names_the_place_after_its_event() {
        assert_eq!(after("12"), Some(Start { index: LogIndex(12), skip: 1 }));
        assert_eq!(after("12-3"), Some(Start { index: LogIndex(12), skip: 4 }));
        assert_eq!(after("12-end"), Some(Start { index: LogIndex(13), skip: 0 }));
        for bad in ["", "-", "12-", "end", "-1", "a", "1-18446744073709551615"] {
            assert_eq!(after(bad), None, "{bad:?}");
        }
    }

    #[test]
    fn changes_of_one_index_are_numbered() {
        let mut ordinal = Ordinal::default();
        let numbers = [5, 5, 5, 6, 9, 9].map(|index| ordinal.of(LogIndex(index)));
        assert_eq!(numbers, [0, 1, 2, 0, 0, 1]);
    }
}
