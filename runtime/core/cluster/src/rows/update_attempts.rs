//! The reads and writes of one update of a row. Updates that wait in one queue share a compare-and-set, as in a group commit.
//!
//! 1. The first update reads the row, and opens a batch with its new value.
//! 2. Each update that waits behind it changes the batch's value in turn.
//! 3. Each of them then enters the queue again. The first to get its turn back writes the last value.
//!
//! All take effect with that write, in their order. After a conflict, all begin again.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use synod_actors::overload::{PossibleEffect, RequestMark};
use synod_actors::retry::{Backoff, Pauses};
use synod_macros::boxed;
use synod_protocols::LogIndex;
use tokio::sync::{OwnedMutexGuard, SetOnce};
use tokio::time::{Instant, sleep_until, timeout};

use crate::kv::{Consistency, Kv, KvCause, KvError};
use crate::members::Cluster;
use crate::replicated::DEADLINE;
use crate::row_requests::write_if_unchanged;

/// Maximum wait for a turn, after which an update goes on alone. The update ahead may wait for a majority, or may not be polled.
const TURN_WAIT_MAX: Duration = Duration::from_secs(2);
/// Maximum pause between two writes of one queue.
const PAUSE_MAX: Duration = Duration::from_millis(200);
/// The pauses after conflicts. They are random throughout, so that writers that collided spread out.
const BACKOFF: Backoff = Backoff::between(Duration::from_millis(5), PAUSE_MAX).jitter(100);

/// The queue of a row. Its waiters get their turns in the order of arrival.
pub(super) type RowLock = tokio::sync::Mutex<RowQueue>;
pub(super) type RowTurn = OwnedMutexGuard<RowQueue>;

/// The index of a batch's write, or `None` after a conflict. It stays unset if the update that writes is dropped.
type BatchResult = Arc<SetOnce<Result<Option<LogIndex>, KvError>>>;

/// What the updates in one queue share.
#[derive(Default)]
pub(super) struct RowQueue {
    batch: Option<UpdateBatch>,
    /// The end of the pause after the last write.
    next_read: Option<Instant>,
}

/// Changes that are not written yet.
struct UpdateBatch {
    /// The row's last write when the batch was opened. `None` for an absent row.
    base: Option<LogIndex>,
    value: Option<Bytes>,
    result: BatchResult,
}

/// One update, over all its attempts. Each attempt begins with `read`.
pub(super) struct UpdateAttempts {
    map: Kv,
    key: String,
    queue: Arc<RowLock>,
    /// Held from `read` to `write`.
    turn: Option<RowTurn>,
    /// The row's last write, as this attempt has read it.
    base: Option<LogIndex>,
    pauses: Pauses,
}

impl UpdateAttempts {
    /// The update writes alone, unless it joins a queue.
    pub(super) fn new(cluster: &Cluster, key: String) -> Self {
        let pauses = cluster.system().pauses(BACKOFF);
        Self { map: cluster.map().clone(), key, queue: Arc::default(), turn: None, base: None, pauses }
    }

    pub(super) fn key(&self) -> &str {
        &self.key
    }

    /// Shares writes with the other updates in `queue`. A first call has waited for its `turn` already.
    pub(super) fn join(&mut self, queue: Arc<RowLock>, turn: Option<RowTurn>) {
        self.queue = queue;
        self.turn = turn;
    }

    /// The value that this update has to change, and the index of the row's last write.
    #[boxed]
    pub(super) async fn read(&mut self) -> Result<(Option<Bytes>, Option<LogIndex>), KvError> {
        let turn = loop {
            if let Some(turn) = self.turn.take() {
                break turn;
            }
            match timeout(TURN_WAIT_MAX, self.queue.clone().lock_owned()).await {
                Ok(turn) => break turn,
                Err(_late) => self.queue = Arc::default(),
            }
        };
        let turn = self.turn.insert(turn);
        if let Some(batch) = &turn.batch {
            return Ok((batch.value.clone(), batch.base));
        }
        if let Some(next_read) = turn.next_read.take() {
            sleep_until(next_read).await;
        }
        let row = self.map.get(&self.key, Consistency::Linearizable).await?.value;
        self.base = row.as_ref().map(|row| row.index);
        Ok((row.map(|row| row.value), self.base))
    }

    /// Whether `read` has given a value that is not written yet, and may never be.
    pub(super) fn has_read_a_batch(&self) -> bool {
        self.turn.as_ref().is_some_and(|turn| turn.batch.is_some())
    }

    /// Waits for the end of the batch, and makes the further attempts alone. So their reads give only written values.
    #[boxed]
    pub(super) async fn leave_queue(&mut self) {
        self.turn = None;
        let queue = std::mem::take(&mut self.queue);
        let _after_the_write = timeout(TURN_WAIT_MAX, queue.lock()).await;
    }

    /// Replaces the value, or deletes the row for `None`. Returns the index of the write, or `None` after a conflict.
    #[boxed]
    pub(super) async fn write(&mut self, value: Option<Bytes>) -> Result<Option<LogIndex>, KvError> {
        let mut turn = self.turn.take().expect("a read has taken the turn");
        // A value that is too large must not fail the others.
        self.map.check_write(&self.key, value.as_deref().unwrap_or_default())?;
        if turn.batch.is_some() {
            RequestMark::count_call();
        }
        let open = || UpdateBatch { base: self.base, value: None, result: Arc::default() };
        let batch = turn.batch.get_or_insert_with(open);
        batch.value = value;
        let result = batch.result.clone();
        let effect = PossibleEffect::begin();
        drop(turn);
        self.finish(&result, effect).await
    }

    /// Lets the waiting updates join the batch, and writes it unless another one has.
    async fn finish(
        &mut self,
        result: &BatchResult,
        effect: PossibleEffect,
    ) -> Result<Option<LogIndex>, KvError> {
        let mut turn = tokio::select! {
            biased;
            _ = result.wait() => None,
            turn = timeout(TURN_WAIT_MAX + DEADLINE, self.queue.lock()) => turn.ok(),
        };
        let batch =
            turn.as_mut().and_then(|turn| turn.batch.take_if(|batch| Arc::ptr_eq(&batch.result, result)));
        let Some((mut turn, batch)) = turn.zip(batch) else {
            let written = result.get().cloned().unwrap_or(Err(KvError::unknown(KvCause::Timeout)));
            match &written {
                Ok(Some(_)) => {}
                Ok(None) => effect.rule_out(),
                Err(error) => effect.fail(error.outcome),
            }
            return written;
        };
        // The map counts its own write.
        effect.rule_out();
        let began = Instant::now();
        let written = write_if_unchanged(&self.map, &self.key, batch.base, batch.value, DEADLINE).await;
        // Each node has one batch at a time, so few collide. A growing pause would only let the same node keep losing.
        if Arc::strong_count(&self.queue) > 1 {
            self.pauses.reset();
        }
        let pause = match written {
            Ok(None) => self.pauses.take(),
            // Another node needs the time of two writes: one to learn of its conflict, and one to succeed.
            Ok(Some(_)) | Err(_) => (2 * began.elapsed()).min(PAUSE_MAX),
        };
        turn.next_read = Some(Instant::now() + pause);
        result.set(written.clone()).expect("only the update that takes a batch writes it");
        written
    }
}
