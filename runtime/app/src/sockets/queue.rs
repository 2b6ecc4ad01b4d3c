//! [`SendQueue`]: the bounded queue of the frames that wait for one client.
//!
//! Any thread pushes, and the response's body takes them directly. The last frame is the close frame.

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use actix_web::web::Bytes;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::sockets::close::{CloseCause, TRY_AGAIN_LATER};
use crate::sockets::codec::{Opcode, encode};
use crate::sockets::config::SocketConfig;
use crate::sockets::frame::TextFrame;
use crate::sockets::statistics::SocketStatistics;

/// A queue has room while it holds no more than this. The buffers of the connection lie behind it.
const ROOM_BYTES: usize = 16 << 10;
/// The node's budget closes no queue that holds no more than this.
const GUARANTEED_BYTES: usize = 32 << 10;
/// Maximum size of a chunk. The server copies each into a buffer that no limit counts.
const CHUNK_BYTES_MAX: usize = 16 << 10;
/// An empty queue keeps the memory for so many frames.
const IDLE_CAPACITY: usize = 16;
/// The code of a connection that ended without a close frame. No frame carries it.
pub(crate) const ABNORMAL: u16 = 1006;

/// The frames for one client. Clones are the same queue.
#[derive(Clone)]
pub(crate) struct SendQueue(Arc<SharedQueue>);

struct SharedQueue {
    state: Mutex<State>,
    /// Wakes those who wait when the queue closes, gets room, or has given out its close frame.
    changed: Notify,
    bytes_max: usize,
    node_bytes_max: usize,
    statistics: Arc<SocketStatistics>,
}

#[derive(Default)]
struct State {
    frames: VecDeque<TextFrame>,
    /// How much of the first frame the body has taken.
    taken_bytes: usize,
    bytes: usize,
    /// The size of the largest frame since the queue was empty. The queue's own limit ignores it, so that any one message fits.
    largest_bytes: usize,
    close_code: Option<u16>,
    /// The connection ends when no frame is left.
    is_finished: bool,
    body: Option<Waker>,
}

impl SendQueue {
    pub(crate) fn new(config: &SocketConfig, statistics: Arc<SocketStatistics>) -> Self {
        Self(Arc::new(SharedQueue {
            state: Mutex::default(),
            changed: Notify::new(),
            bytes_max: config.queue_bytes_max,
            node_bytes_max: config.node_queue_bytes_max,
            statistics,
        }))
    }

    pub(crate) fn statistics(&self) -> &SocketStatistics {
        &self.0.statistics
    }

    /// Whether the socket may keep so many bytes beside its queue. They have to fit the half of the budget that shrinks no queue.
    pub(crate) fn node_has_room_for(&self, bytes: usize) -> bool {
        let used = usize::try_from(self.0.statistics.queued_bytes.get()).unwrap_or(0);
        bytes <= GUARANTEED_BYTES || used + bytes <= self.0.node_bytes_max / 2
    }

    /// Never waits. A closed queue ignores the frame, and a full one closes with 1013.
    pub(crate) fn push(&self, frame: &TextFrame) {
        let mut state = self.0.state.lock();
        if state.close_code.is_some() {
            return;
        }
        let beside_largest =
            state.bytes.saturating_sub(state.largest_bytes.saturating_sub(frame.memory_bytes()));
        // A frame that other queues have already takes no further memory.
        let held = state.bytes + frame.charge(&self.0.statistics.queued_bytes);
        if beside_largest > self.0.bytes_max || self.exceeds_share(beside_largest, held) {
            self.0.statistics.overflows.inc();
            state.discard_waiting();
            state.close(&CloseCause::new(TRY_AGAIN_LATER, "the client reads too slowly"));
            self.0.changed.notify_waiters();
        } else {
            state.append(frame.clone());
        }
        let body = state.body.take();
        drop(state);
        body.into_iter().for_each(Waker::wake);
    }

    /// Completes when the client has taken nearly all frames, or the queue is closed. Its own limit then refuses no frame.
    pub(crate) async fn room(&self) {
        let room_bytes = self.room_bytes();
        self.until(&|state| state.bytes <= room_bytes || state.close_code.is_some()).await;
    }

    /// Sends the waiting frames and then the close frame. Only the first close counts.
    pub(crate) fn close(&self, code: u16, reason: &str) {
        self.change(&|state| state.close(&CloseCause::new(code, reason)));
    }

    /// Completes with the code of the first close.
    pub(crate) async fn closed(&self) -> u16 {
        self.until(&|state| state.close_code.is_some()).await;
        self.0.state.lock().close_code.unwrap_or(ABNORMAL)
    }

    /// Completes when the body has taken the close frame, or the connection is gone.
    pub(crate) async fn flushed(&self) {
        self.until(&|state| state.close_code.is_some() && state.frames.is_empty()).await;
    }

    /// Lets the body end after its last frame.
    pub(crate) fn finish(&self) {
        self.change(&|state| state.is_finished = true);
    }

    /// The client takes no more bytes.
    pub(crate) fn disconnect(&self) {
        self.change(&|state| {
            *state = State {
                close_code: state.close_code.or(Some(ABNORMAL)),
                is_finished: true,
                ..State::default()
            };
        });
    }

    /// The next bytes for the client.
    pub(crate) fn poll_chunk(&self, task: &Context<'_>) -> Poll<Option<Bytes>> {
        let mut state = self.0.state.lock();
        let bytes_before = state.bytes;
        let Some(chunk) = state.take_chunk() else {
            if state.is_finished && state.close_code.is_some() {
                return Poll::Ready(None);
            }
            state.body = Some(task.waker().clone());
            return Poll::Pending;
        };
        let has_new_room = (state.bytes..bytes_before).contains(&self.room_bytes());
        let is_flushed = state.close_code.is_some() && state.frames.is_empty();
        let is_frame_end = state.taken_bytes == 0;
        drop(state);
        if is_frame_end {
            self.0.statistics.sent.inc();
        }
        if has_new_room || is_flushed {
            self.0.changed.notify_waiters();
        }
        Poll::Ready(Some(chunk))
    }

    /// Once half of the node's budget is used, the limit shrinks with what is left. So the slowest clients go first.
    ///
    /// Once all is used, the largest frame counts too.
    fn exceeds_share(&self, beside_largest: usize, held: usize) -> bool {
        if held <= GUARANTEED_BYTES {
            return false;
        }
        let SharedQueue { bytes_max, node_bytes_max, statistics, .. } = &*self.0;
        let free_part = 1.0 - statistics.queued_bytes.get() as f64 / *node_bytes_max as f64;
        let share = (2.0 * free_part * *bytes_max as f64).max(GUARANTEED_BYTES as f64);
        let is_above_share = free_part < 0.0 || beside_largest as f64 > share;
        if is_above_share {
            statistics.note_overflow();
        }
        is_above_share
    }

    fn room_bytes(&self) -> usize {
        ROOM_BYTES.min(self.0.bytes_max / 4)
    }

    fn change(&self, change: &dyn Fn(&mut State)) {
        let mut state = self.0.state.lock();
        let body = state.body.take();
        change(&mut state);
        drop(state);
        body.into_iter().for_each(Waker::wake);
        self.0.changed.notify_waiters();
    }

    async fn until(&self, holds: &(dyn Fn(&State) -> bool + Sync)) {
        loop {
            let changed = self.0.changed.notified();
            if holds(&self.0.state.lock()) {
                return;
            }
            changed.await;
        }
    }
}

impl State {
    fn append(&mut self, frame: TextFrame) {
        self.bytes += frame.memory_bytes();
        self.largest_bytes = self.largest_bytes.max(frame.memory_bytes());
        self.frames.push_back(frame);
    }

    fn close(&mut self, cause: &CloseCause) {
        if self.close_code.is_none() {
            self.close_code = Some(cause.code);
            self.append(TextFrame::encoded(encode(Opcode::Close, &[&cause.payload()])));
        }
    }

    /// A frame that has begun stays, so that the client can read the close frame behind it.
    fn discard_waiting(&mut self) {
        self.frames.truncate(usize::from(self.taken_bytes > 0));
        self.frames.shrink_to(IDLE_CAPACITY);
        self.bytes = self.frames.front().map_or(0, TextFrame::memory_bytes);
    }

    fn take_chunk(&mut self) -> Option<Bytes> {
        let frame = self.frames.front()?;
        let end = frame.bytes().len().min(self.taken_bytes + CHUNK_BYTES_MAX);
        let chunk = frame.bytes().slice(self.taken_bytes..end);
        self.taken_bytes = end;
        if end == frame.bytes().len() {
            self.bytes -= frame.memory_bytes();
            self.taken_bytes = 0;
            self.frames.pop_front();
        }
        if self.frames.is_empty() {
            self.largest_bytes = 0;
            self.frames.shrink_to(IDLE_CAPACITY);
        }
        Some(chunk)
    }
}
