//! The changes of its entity that an attempt of a call has asked for, from the request to the commit.

use std::any::Any;
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use synod_wire::error::Cause;
use tokio::sync::oneshot;

use crate::model::entity::EntityTurn;

/// It runs again if it needs rows from the disk.
pub(crate) type ProgressFn = Rc<dyn Fn(&mut dyn Any, &mut EntityTurn) -> Result<Bytes, Cause>>;
/// Takes the closure's encoded result, or the reason why nothing has changed.
type ProgressReply = oneshot::Sender<Result<Bytes, String>>;

/// One attempt of a call.
pub(crate) struct AttemptState {
    /// False once it has ended, or was interrupted or dropped.
    is_running: AtomicBool,
    /// Whether an update was committed since the timeout last began.
    has_progress: AtomicBool,
}

/// Ends the attempt when it is dropped.
pub(super) struct RunningAttempt(Arc<AttemptState>);

/// The updates of one workflow.
#[derive(Default)]
pub(crate) struct ProgressUpdates {
    waiting: VecDeque<ProgressUpdate>,
    /// With the round that has their changes.
    staged: VecDeque<(u64, ProgressUpdate, Bytes)>,
}

pub(crate) struct ProgressUpdate {
    attempt: Arc<AttemptState>,
    pub(crate) change: ProgressFn,
    reply: ProgressReply,
}

impl RunningAttempt {
    pub(super) fn begin() -> Self {
        Self(Arc::new(AttemptState { is_running: true.into(), has_progress: false.into() }))
    }

    pub(super) fn state(&self) -> Arc<AttemptState> {
        self.0.clone()
    }
}

impl AttemptState {
    pub(super) fn take_progress(&self) -> bool {
        self.has_progress.swap(false, Ordering::Relaxed)
    }
}

impl Drop for RunningAttempt {
    fn drop(&mut self) {
        self.0.is_running.store(false, Ordering::Relaxed);
    }
}

impl ProgressUpdates {
    /// The receiver gets nothing if the attempt ends before the change has run.
    pub(crate) fn add(
        &mut self,
        attempt: Arc<AttemptState>,
        change: ProgressFn,
    ) -> oneshot::Receiver<Result<Bytes, String>> {
        let (reply, result) = oneshot::channel();
        if attempt.is_running.load(Ordering::Relaxed) {
            self.waiting.push_back(ProgressUpdate { attempt, change, reply });
        }
        result
    }

    /// Drops the updates of attempts that have ended, and those that nobody awaits. Says whether another one waits.
    pub(crate) fn has_next(&mut self) -> bool {
        let is_void =
            |it: &mut ProgressUpdate| !it.attempt.is_running.load(Ordering::Relaxed) || it.reply.is_closed();
        while self.waiting.pop_front_if(is_void).is_some() {}
        !self.waiting.is_empty()
    }

    /// Call it after [`ProgressUpdates::has_next`].
    pub(crate) fn take_next(&mut self) -> Option<ProgressUpdate> {
        self.waiting.pop_front()
    }

    pub(crate) fn put_back(&mut self, update: ProgressUpdate) {
        self.waiting.push_front(update);
    }

    pub(crate) fn note_staged(&mut self, update: ProgressUpdate, result: Bytes, round: u64) {
        self.staged.push_back((round, update, result));
    }

    /// Gives the committed updates their results.
    pub(crate) fn settle(&mut self, is_settled: impl Fn(u64) -> bool) {
        while let Some((_, update, result)) = self.staged.pop_front_if(|(round, ..)| is_settled(*round)) {
            update.attempt.has_progress.store(true, Ordering::Relaxed);
            let _gone = update.reply.send(Ok(result));
        }
    }
}

impl ProgressUpdate {
    pub(crate) fn fail(self, reason: String) {
        let _gone = self.reply.send(Err(reason));
    }
}
