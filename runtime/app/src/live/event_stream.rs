//! The body of a response with live reads, in the format of server-sent events (HTML standard, §9.2).
//!
//! It takes an answer only when the connection asks for bytes, so nothing gathers for a slow client.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use actix_web::web::{Bytes, Query};
use futures_util::future::LocalBoxFuture;
use futures_util::stream::{FuturesUnordered, LocalBoxStream, SelectAll, Stream, StreamExt};
use synod::services::entities::{LiveAnswer, LiveReadError, RawLiveRead, RowCursor};
use tokio::time::{Sleep, sleep};

use crate::live::read_failure::ReadFailure;

/// The headers of the response. The last one keeps nginx from buffering it.
pub const EVENT_HEADERS: [(&str, &str); 3] = [
    ("content-type", "text/event-stream"),
    ("cache-control", "no-store, no-transform"),
    ("x-accel-buffering", "no"),
];
/// The parameter of a query that stands for `Last-Event-ID`, which a page cannot set.
pub const LAST_EVENT_ID: &str = "last_event_id";

const READS_MAX: usize = 100;
const NAME_BYTES_MAX: usize = 64;
const RESERVED_NAMES: [&str; 4] = ["end", "error", "open", LAST_EVENT_ID];
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(15);
/// How long the other reads go on after one has had a passing failure. The client then connects again.
const RECONNECT_DELAY: Duration = Duration::from_secs(5);
const LATE_RECONNECT_DELAY: Duration = Duration::from_secs(30);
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
    ends: FuturesUnordered<LocalBoxFuture<'static, ()>>,
    keep_alive: Pin<Box<Sleep>>,
    chunks: VecDeque<Bytes>,
    has_passing_failure: bool,
    is_closed: bool,
}

type ReadResult = Result<Arc<LiveAnswer>, LiveReadError>;

struct ReadProgress {
    name: Option<String>,
    /// It outlasts a failure of its read, for the next connection.
    cursor: Option<RowCursor>,
    error_status: u16,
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
            is_closed: false,
        };
        reads.into_iter().for_each(|read| stream.add(read, &id));
        stream.chunks.push_front(format!("retry: 1000\n{}\n", stream.id_line()).into());
        stream
    }

    /// Closes the connection when `end` completes. A browser then connects again, with its present cookie.
    pub fn close_at(&mut self, end: LocalBoxFuture<'static, ()>) {
        self.ends.push(end);
    }

    fn add(&mut self, EventRead { name, read, error_status }: EventRead, id: &str) {
        let text = match &name {
            Some(name) => id.split('&').find_map(|pair| pair.strip_prefix(name.as_str())?.strip_prefix('=')),
            None => Some(id).filter(|id| !id.is_empty()),
        };
        let (position, cursor) = (self.reads.len(), text.map(str::parse::<RowCursor>).transpose());
        self.reads.push(ReadProgress { name, cursor: cursor.clone().unwrap_or_default(), error_status });
        let error = "Last-Event-ID is no id of an event of this read";
        let cursor = cursor.map_err(|_| ReadFailure { status: 400, cause: "bad_value", error: error.into() });
        match read.and_then(|read| Ok(cursor?.into_iter().fold(read, RawLiveRead::after))) {
            Ok(read) => self.answers.push(read.into_stream().map(move |it| (position, it)).boxed_local()),
            Err(failure) => self.fail(position, &failure),
        }
    }

    fn write(&mut self, position: usize, result: ReadResult) -> Result<(), ReadFailure> {
        let answer = result?;
        let no_json = || ReadFailure {
            status: 502,
            cause: "bad_response",
            error: "the answer has no JSON form".into(),
        };
        let (json, read) = (answer.json().ok_or_else(no_json)?, &mut self.reads[position]);
        if answer.is_err() {
            let error = serde_json::from_slice(json).unwrap_or_default();
            return Err(ReadFailure { status: read.error_status, cause: "refused", error });
        }
        let mut head = read.name.as_ref().map(|name| format!("event: {name}\n")).unwrap_or_default();
        if let Some(cursor) = answer.cursor() {
            read.cursor = Some(cursor);
            head += &self.id_line();
        }
        if json.len() <= COPIED_BYTES_MAX {
            self.chunks.push_back([head.as_bytes(), b"data: ", json, b"\n\n"].concat().into());
        } else {
            self.chunks.extend([(head + "data: ").into(), json.clone(), Bytes::from_static(b"\n\n")]);
        }
        Ok(())
    }

    fn fail(&mut self, position: usize, failure: &ReadFailure) {
        self.chunks.push_back(failure.event(self.reads[position].name.as_deref()).into());
        if failure.is_passing() {
            self.has_passing_failure = true;
            self.close_at(Box::pin(sleep(RECONNECT_DELAY)));
        } else if failure.may_pass_later() {
            self.close_at(Box::pin(sleep(LATE_RECONNECT_DELAY)));
        }
    }

    /// A browser sends only the last id again, so each has the cursors of all reads.
    fn id_line(&self) -> String {
        let part = |read: &ReadProgress| {
            let cursor = read.cursor.as_ref()?;
            Some(read.name.as_ref().map_or_else(|| cursor.to_string(), |name| format!("{name}={cursor}")))
        };
        let parts: Vec<String> = self.reads.iter().filter_map(part).collect();
        if parts.is_empty() { String::new() } else { format!("id: {}\n", parts.join("&")) }
    }
}

impl Stream for EventStream {
    type Item = Bytes;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Bytes>> {
        let this = self.get_mut();
        while this.chunks.is_empty() && !this.is_closed {
            // First, so that no answer follows the end of a token.
            if this.ends.poll_next_unpin(context) == Poll::Ready(Some(())) {
                this.is_closed = true;
                break;
            }
            match this.answers.poll_next_unpin(context) {
                Poll::Ready(Some((position, result))) => {
                    this.write(position, result).unwrap_or_else(|failure| this.fail(position, &failure));
                }
                Poll::Ready(None) => {
                    this.is_closed = true;
                    this.chunks.extend((!this.has_passing_failure).then(|| "retry: 30000\n\n".into()));
                }
                Poll::Pending => {
                    ready!(this.keep_alive.as_mut().poll(context));
                    this.keep_alive.set(sleep(KEEP_ALIVE_INTERVAL));
                    this.chunks.push_back(Bytes::from_static(b":\n\n"));
                }
            }
        }
        Poll::Ready(this.chunks.pop_front())
    }
}
