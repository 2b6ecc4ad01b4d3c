//! The body of a response with live reads, in the format of server-sent events (HTML standard, §9.2).
//!
//! It takes an answer only when the connection asks for bytes, so nothing gathers for a slow client.

use std::collections::VecDeque;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use actix_web::web::{Bytes, Query};
use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use futures_util::stream::{FuturesUnordered, LocalBoxStream, SelectAll, Stream, StreamExt};
use serde_json::json;
use synod::internal::entities::{LiveAnswer, LiveUpdate, RawLiveRead};
use synod::services::entities::{LiveReadError, RowCursor};
use tokio::time::{Sleep, sleep};

use crate::live::event_id::{cursor_in, id_of};
use crate::live::read_failure::{ReadFailure, json_of};

/// The headers of the response. The last one keeps nginx from buffering it.
pub const EVENT_HEADERS: [(&str, &str); 3] = [
    ("content-type", "text/event-stream"),
    ("cache-control", "no-store, no-transform"),
    ("x-accel-buffering", "no"),
];
/// The parameter of a query that stands for `Last-Event-ID`, which a page cannot set.
pub const LAST_EVENT_ID: &str = "last_event_id";

/// Begins the last id of a client that keeps all cursors itself. Each id then has only the cursor of its event's read.
const OWN_CURSORS: &str = "own&";
pub(crate) const READS_MAX: usize = 100;
const NAME_BYTES_MAX: usize = 64;
const RESERVED_NAMES: [&str; 4] = ["end", "error", "open", LAST_EVENT_ID];
pub(crate) const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(15);
/// An empty comment.
pub(crate) const KEEP_ALIVE: &[u8] = b":\n\n";
/// How long the other reads go on after one has had a passing failure. The client then connects again.
pub(crate) const RECONNECT_DELAY: Duration = Duration::from_secs(5);
const LATE_RECONNECT_DELAY: Duration = Duration::from_secs(30);
/// Tells a browser to wait as long before it connects again.
const LATE_RETRY: &str = "retry: 30000\n\n";
/// A longer answer is not copied for each connection.
const COPIED_BYTES_MAX: usize = 1_024;

/// One read of a connection.
pub struct EventRead {
    /// The type of its events. `None` for the only read of a connection.
    pub name: Option<String>,
    /// The read, or why it was refused.
    pub read: Result<RawLiveRead, ReadFailure>,
    /// The status of an `Err` of the method.
    pub error_status: u16,
}

/// The bytes of the events.
pub struct EventStream {
    reads: Vec<ReadProgress>,
    /// Each with the position of its read.
    answers: SelectAll<LocalBoxStream<'static, (usize, ReadResult)>>,
    /// The first of them that completes closes the connection.
    ends: FuturesUnordered<LocalBoxFuture<'static, Option<FailedReads>>>,
    keep_alive: Pin<Box<Sleep>>,
    chunks: VecDeque<Bytes>,
    has_passing_failure: bool,
    has_own_cursors: bool,
    is_closed: bool,
}

type ReadResult = Result<LiveUpdate, LiveReadError>;
/// The position of a read, or `None` for all of them.
type FailedReads = (Option<usize>, ReadFailure);

struct ReadProgress {
    name: Option<String>,
    /// It outlasts a failure of its read, for the next connection.
    cursor: Option<String>,
    error_status: u16,
    is_stale: bool,
    has_ended: bool,
}

/// The decoded parameters of a query.
#[must_use]
pub fn query_pairs(query: &str) -> Vec<(String, String)> {
    Query::from_query(query).map(Query::into_inner).unwrap_or_default()
}

/// Checks the names of a connection's reads.
///
/// # Errors
/// The rule that they break.
pub fn check_names(names: &[&str]) -> Result<(), String> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    let is_name = |(at, name): (usize, &&str)| {
        let is_taken = RESERVED_NAMES.contains(name) || names[..at].contains(name);
        (1..=NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_allowed) && !is_taken
    };
    if !(1..=READS_MAX).contains(&names.len()) {
        Err(format!("a connection carries 1 to {READS_MAX} live reads"))
    } else if !names.iter().enumerate().all(is_name) {
        Err(format!(
            "each live read needs its own name of 1 to {NAME_BYTES_MAX} letters, digits, -, _ and ., other than {RESERVED_NAMES:?}"
        ))
    } else {
        Ok(())
    }
}

impl EventStream {
    /// Followers resume at the header `Last-Event-ID`, or else at the parameter for it in the request's `query`.
    #[must_use]
    pub fn new(reads: Vec<EventRead>, last_event_id: Option<&[u8]>, query: &str) -> Self {
        let of_query = || Some(query_pairs(query).into_iter().find(|(key, _)| key == LAST_EVENT_ID)?.1);
        let id = last_event_id
            .map(|id| String::from_utf8_lossy(id).into_owned())
            .or_else(of_query)
            .unwrap_or_default();
        let mut stream = Self {
            reads: Vec::with_capacity(reads.len()),
            answers: SelectAll::new(),
            ends: FuturesUnordered::new(),
            keep_alive: Box::pin(sleep(KEEP_ALIVE_INTERVAL)),
            chunks: VecDeque::new(),
            has_passing_failure: false,
            has_own_cursors: id.starts_with(OWN_CURSORS),
            is_closed: false,
        };
        reads.into_iter().for_each(|read| stream.add(read, &id));
        let first_id = if stream.has_own_cursors { String::new() } else { id_line(&stream.reads) };
        stream.chunks.push_front(format!("retry: 1000\n{first_id}\n").into());
        stream
    }

    /// Closes the connection when `end` completes. A browser then connects again, with its present cookie.
    pub fn close_at(&mut self, end: LocalBoxFuture<'static, ()>) {
        self.ends.push(Box::pin(end.map(|()| None)));
    }

    /// The same, after the event `end` for the read at this position, or for all reads.
    pub fn fail_at(&mut self, position: Option<usize>, end: LocalBoxFuture<'static, ReadFailure>) {
        self.ends.push(Box::pin(end.map(move |failure| Some((position, failure)))));
    }

    fn add(&mut self, EventRead { name, read, error_status }: EventRead, id: &str) {
        let text = match &name {
            Some(name) => cursor_in(id, name),
            None => (!id.is_empty()).then(|| id.to_owned()),
        };
        let (position, cursor) = (self.reads.len(), text.as_deref().map(str::parse::<RowCursor>).transpose());
        let text = cursor.iter().flatten().next().map(RowCursor::to_string);
        self.reads.push(ReadProgress { name, cursor: text, error_status, is_stale: false, has_ended: false });
        let error = "Last-Event-ID is no id of an event of this read";
        let cursor = cursor.map_err(|_| ReadFailure { status: 400, cause: "bad_value", error: error.into() });
        match read.and_then(|read| Ok(cursor?.into_iter().fold(read, RawLiveRead::after))) {
            Ok(read) => self.answers.push(read.into_updates().map(move |it| (position, it)).boxed_local()),
            Err(failure) => self.fail(position, &failure),
        }
    }

    fn write(&mut self, position: usize, result: ReadResult) -> Result<(), ReadFailure> {
        let (update, read) = (result?, &mut self.reads[position]);
        if matches!(update, LiveUpdate::Unreachable) {
            return Err(ReadFailure::unreachable());
        }
        let is_stale = matches!(update, LiveUpdate::Stale);
        if std::mem::replace(&mut read.is_stale, is_stale) != is_stale {
            // A comment, because simple clients take each line of data for an answer.
            let data = json!({ "read": read.name, "live": !is_stale });
            self.chunks.push_back(format!(": {data}\n\n").into());
        }
        if let LiveUpdate::Answer(answer) = update { self.write_answer(position, &answer) } else { Ok(()) }
    }

    fn write_answer(&mut self, position: usize, answer: &LiveAnswer) -> Result<(), ReadFailure> {
        let read = &mut self.reads[position];
        let json = json_of(answer, read.error_status)?;
        let mut head = read.name.as_ref().map(|name| format!("event: {name}\n")).unwrap_or_default();
        if let Some(cursor) = answer.cursor() {
            read.cursor = Some(cursor.to_string());
            head +=
                &id_line(if self.has_own_cursors { &self.reads[position..=position] } else { &self.reads });
        }
        if json.len() <= COPIED_BYTES_MAX {
            self.chunks.push_back([head.as_bytes(), b"data: ", json, b"\n\n"].concat().into());
        } else {
            self.chunks.extend([(head + "data: ").into(), json.clone(), Bytes::from_static(b"\n\n")]);
        }
        Ok(())
    }

    fn fail(&mut self, position: usize, failure: &ReadFailure) {
        self.reads[position].has_ended = true;
        self.chunks.push_back(failure.event(self.reads[position].name.as_deref()).into());
        if failure.is_passing() {
            self.has_passing_failure = true;
            self.close_at(Box::pin(sleep(RECONNECT_DELAY)));
        } else if failure.may_pass_later() {
            self.close_at(Box::pin(sleep(LATE_RECONNECT_DELAY)));
        }
    }

    fn close(&mut self, failed: Option<FailedReads>) {
        self.is_closed = true;
        let Some((only, failure)) = failed else { return };
        for position in only.map_or(0..self.reads.len(), |it| it..it + 1) {
            if self.reads.get(position).is_some_and(|it| !it.has_ended) {
                self.fail(position, &failure);
            }
        }
        if failure.cause == "refused" {
            self.chunks.push_back(LATE_RETRY.into());
        }
    }
}

impl Stream for EventStream {
    type Item = Bytes;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Bytes>> {
        let this = self.get_mut();
        while this.chunks.is_empty() && !this.is_closed {
            // First, so that no answer follows the end of a token.
            while let Poll::Ready(Some(failed)) = this.ends.poll_next_unpin(context) {
                this.close(failed);
            }
            if this.is_closed {
                break;
            }
            match this.answers.poll_next_unpin(context) {
                Poll::Ready(Some((position, _))) if this.reads[position].has_ended => {}
                Poll::Ready(Some((position, result))) => {
                    this.write(position, result).unwrap_or_else(|failure| this.fail(position, &failure));
                }
                Poll::Ready(None) => {
                    this.is_closed = true;
                    this.chunks.extend((!this.has_passing_failure).then(|| LATE_RETRY.into()));
                }
                Poll::Pending => {
                    ready!(this.keep_alive.as_mut().poll(context));
                    this.keep_alive.set(sleep(KEEP_ALIVE_INTERVAL));
                    this.chunks.push_back(Bytes::from_static(KEEP_ALIVE));
                }
            }
        }
        Poll::Ready(this.chunks.pop_front())
    }
}

fn id_line(reads: &[ReadProgress]) -> String {
    let mut cursors = Vec::new();
    for read in reads {
        match (read.name.as_deref(), read.cursor.as_deref()) {
            (Some(name), Some(cursor)) => cursors.push((name, cursor)),
            (None, Some(cursor)) if reads.len() == 1 => return format!("id: {cursor}\n"),
            _ => {}
        }
    }
    let id = id_of(&cursors);
    if id.is_empty() { id } else { format!("id: {id}\n") }
}
