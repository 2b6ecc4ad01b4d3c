//! The progress of one connection of a client. A request only counts here, and the worker's sweep reads the clock.

use std::cell::{Cell, OnceCell, RefCell};
use std::rc::{Rc, Weak};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use hyper::rt::Executor;
use tokio::task::{AbortHandle, spawn_local};
use tokio::time::Instant;

use crate::message::framing::STREAMS_MAX;

/// The state that a connection's socket, its requests and the worker share.
#[derive(Default)]
pub(super) struct Activity {
    requests_begun: Cell<u64>,
    requests_open: Cell<u32>,
    /// Of HTTP/2, where the socket is free while the window of one stream is closed. The newest is last.
    streams: RefCell<Vec<Weak<StreamActivity>>>,
    /// In HTTP/1: a request has begun, and hyper has no response to it yet.
    pub(super) awaits_response: Cell<bool>,
    pub(super) bytes_read: Cell<u64>,
    pub(super) bytes_written: Cell<u64>,
    pub(super) is_write_blocked: Cell<bool>,
    /// False during the handshake, and while the head of a request is incomplete.
    pub(super) is_between_heads: Cell<bool>,
    /// The number of the first request with an ambiguous length, counted from 0.
    pub(super) first_ambiguous: Cell<Option<u64>>,
    is_closing: Cell<bool>,
    task: OnceCell<Waker>,
}

/// What a connection waits for. The number changes with each progress, so an equal value means none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Wait {
    /// The handshake, or the rest of a head.
    Head(u64),
    /// The next request.
    Idle(u64),
    /// The client has to read.
    Write(u64),
    /// A request or tunnel is open.
    Stream(u64),
}

/// Counts as an open request until it is dropped.
pub(super) struct OpenRequest {
    activity: Rc<Activity>,
    number: u64,
    stream: Option<Rc<StreamActivity>>,
}

/// Runs each stream of HTTP/2 in a task that the sweep can end.
#[derive(Clone)]
pub(super) struct StreamExecutor(pub(super) Rc<Activity>);

#[derive(Default)]
struct StreamActivity {
    task: OnceCell<AbortHandle>,
    /// hyper does not ask for more of the response.
    is_held_up: Cell<bool>,
    /// When a sweep first saw that.
    since: Cell<Option<Instant>>,
}

impl Activity {
    pub(super) fn wait(&self) -> Wait {
        if self.is_write_blocked.get() {
            Wait::Write(self.bytes_written.get())
        } else if self.requests_open.get() > 0 {
            Wait::Stream(self.bytes_read.get() + self.bytes_written.get())
        } else if self.is_between_heads.get() {
            Wait::Idle(self.requests_begun.get())
        } else {
            Wait::Head(self.requests_begun.get())
        }
    }

    /// Resets the streams of which the client has read nothing for `limit`.
    pub(super) fn reset_unread_streams(&self, now: Instant, limit: Duration) {
        for stream in self.streams.borrow().iter().filter_map(Weak::upgrade).filter(|it| it.is_held_up.get())
        {
            let since = stream.since.get().unwrap_or(now);
            stream.since.set(Some(since));
            if let Some(task) = stream.task.get().filter(|_| now - since >= limit) {
                task.abort();
            }
        }
    }

    /// Whether a response is still to come, or to be written.
    pub(super) fn is_responding(&self) -> bool {
        self.requests_open.get() > 0 || self.is_write_blocked.get()
    }

    pub(super) fn begin_stream(self: &Rc<Self>) -> OpenRequest {
        let (mut request, mut streams) = (self.begin_request(), self.streams.borrow_mut());
        if streams.len() >= 2 * STREAMS_MAX as usize {
            streams.retain(|stream| stream.strong_count() > 0);
        }
        streams.push(Rc::downgrade(request.stream.insert(Rc::default())));
        request
    }

    pub(super) fn begin_request(self: &Rc<Self>) -> OpenRequest {
        self.requests_open.update(|open| open + 1);
        self.awaits_response.set(true);
        OpenRequest {
            activity: self.clone(),
            stream: None,
            number: self.requests_begun.replace(self.requests_begun.get() + 1),
        }
    }

    /// Asks the connection to end after its open requests.
    pub(super) fn close(&self) {
        self.is_closing.set(true);
        if let Some(task) = self.task.get() {
            task.wake_by_ref();
        }
    }

    pub(super) fn is_closing(&self) -> bool {
        self.is_closing.get()
    }

    /// Ready after [`Activity::close`]. Only the connection's own task may call it.
    pub(super) fn poll_closing(&self, context: &Context<'_>) -> Poll<()> {
        self.task.get_or_init(|| context.waker().clone());
        if self.is_closing() { Poll::Ready(()) } else { Poll::Pending }
    }
}

impl<F: Future + 'static> Executor<F> for StreamExecutor {
    /// hyper calls it right after the service has begun the stream.
    fn execute(&self, future: F) {
        let task = spawn_local(future);
        if let Some(stream) = self.0.streams.borrow().last().and_then(Weak::upgrade) {
            stream.task.get_or_init(|| task.abort_handle());
        }
    }
}

impl OpenRequest {
    pub(super) const fn is_http2(&self) -> bool {
        self.stream.is_some()
    }

    pub(super) fn has_ambiguous_length(&self) -> bool {
        self.activity.first_ambiguous.get().is_some_and(|first| first <= self.number)
    }

    /// hyper has the head or another frame of the response, and asks for more once the client has read it.
    pub(super) fn wait_for_client(&mut self) {
        if let Some(stream) = &self.stream {
            stream.is_held_up.set(true);
            stream.since.set(None);
        }
    }

    pub(super) fn wait_for_instance(&mut self) {
        if let Some(stream) = &self.stream {
            stream.is_held_up.set(false);
        }
    }
}

impl Drop for OpenRequest {
    fn drop(&mut self) {
        self.activity.requests_open.update(|open| open - 1);
    }
}
