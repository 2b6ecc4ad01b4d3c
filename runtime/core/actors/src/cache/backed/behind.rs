//! Write-behind: one task for each queued key writes its latest value, and retries until the store accepts it.

use std::hash::Hash;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::{sleep, timeout};

use super::backing::{self, BackingStore, CacheWriteError};
use super::mode::WriteBehind;
use super::queue::{WriteNumber, WriteQueue};

/// The queue, and what its tasks share.
pub(super) struct Flusher<K, V, S> {
    store: Arc<S>,
    settings: WriteBehind,
    queue: Mutex<WriteQueue<K, V>>,
    /// A permit for each key that may be queued. Closed at shutdown.
    room: Arc<Semaphore>,
    /// A permit for each write that may run.
    slots: Semaphore,
    /// Writes up to this one skip their delay.
    urgent: watch::Sender<WriteNumber>,
    /// Follows [`WriteQueue::written`].
    written: watch::Sender<WriteNumber>,
    phase: watch::Sender<FlusherPhase>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum FlusherPhase {
    Open,
    /// A shutdown is flushing.
    Closing,
    Stopped,
}

impl<K, V, S> Flusher<K, V, S>
where
    K: Hash + Eq + Clone + Send + Sync + 'static,
    V: Clone + Send + Sync + 'static,
    S: BackingStore<K, V>,
{
    pub(super) fn new(store: Arc<S>, settings: WriteBehind) -> Self {
        Self {
            store,
            settings,
            queue: Mutex::new(WriteQueue::new()),
            room: Arc::new(Semaphore::new((settings.keys_max as usize).clamp(1, Semaphore::MAX_PERMITS))),
            slots: Semaphore::new(settings.concurrency.max(1).into()),
            urgent: watch::Sender::default(),
            written: watch::Sender::default(),
            phase: watch::Sender::new(FlusherPhase::Open),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.queue.lock().len()
    }

    /// The value of a key that the store may not have yet.
    pub(super) fn unwritten(&self, key: &K) -> Option<V> {
        self.queue.lock().value(key)
    }

    /// Queues a value, once there is room. The caller holds the lock of the key.
    pub(super) async fn enqueue(
        self: &Arc<Self>,
        key: &K,
        value: V,
        runtime: &Handle,
    ) -> Result<(), CacheWriteError> {
        let Err(value) = self.while_open(|queue| queue.merge(key, value))? else { return Ok(()) };
        let place = self.room.clone().acquire_owned().await.map_err(|_| CacheWriteError::Closed)?;
        let number = self.while_open(|queue| queue.add(key.clone(), value))?;
        // A full queue does not wait for values to merge.
        if self.room.available_permits() == 0 {
            raise(&self.urgent, number);
        }
        runtime.spawn(self.clone().run(key.clone(), number, place));
        Ok(())
    }

    /// Waits until the store has all earlier writes.
    pub(super) async fn flush(&self) -> Result<(), CacheWriteError> {
        let last = self.queue.lock().last();
        raise(&self.urgent, last);
        tokio::select! {
            biased;
            () = reached(&self.written, last) => Ok(()),
            () = reached(&self.phase, FlusherPhase::Stopped) => Err(CacheWriteError::Closed),
        }
    }

    /// Rejects further writes, flushes for at most `limit`, stops the tasks, and returns what is left.
    pub(super) async fn shutdown(&self, limit: Duration) -> Vec<(K, V)> {
        self.room.close();
        raise(&self.phase, FlusherPhase::Closing);
        let _ = timeout(limit, self.flush()).await;
        raise(&self.phase, FlusherPhase::Stopped);
        self.queue.lock().abandon()
    }

    /// Checks under the queue's lock, so that a shutdown flushes every write that was accepted.
    fn while_open<T>(&self, change: impl FnOnce(&mut WriteQueue<K, V>) -> T) -> Result<T, CacheWriteError> {
        let mut queue = self.queue.lock();
        if self.room.is_closed() { Err(CacheWriteError::Closed) } else { Ok(change(&mut queue)) }
    }

    async fn run(self: Arc<Self>, key: K, first: WriteNumber, _place: OwnedSemaphorePermit) {
        let write_all = async {
            let mut next = Some(first);
            while let Some(number) = next {
                let _ = timeout(self.settings.delay, reached(&self.urgent, number)).await;
                self.write(&key).await;
                let mut queue = self.queue.lock();
                next = queue.acknowledge(&key);
                raise(&self.written, queue.written());
            }
        };
        tokio::select! {
            biased;
            () = reached(&self.phase, FlusherPhase::Stopped) => {}
            () = write_all => {}
        }
    }

    /// Returns when the store has accepted a value of the key. Each attempt takes the latest one.
    async fn write(&self, key: &K) {
        let mut failures = 0_u32;
        loop {
            let slot = self.slots.acquire().await;
            let Some(value) = self.queue.lock().attempt(key) else { return };
            let Err(error) = backing::write(&*self.store, key, &value).await else { return };
            drop(slot);
            if failures == 0 {
                tracing::warn!(%error, "a queued write of a cache failed and will be retried");
            }
            // A shutdown may have less time than the pause, so it starts the pauses over.
            let is_open = *self.phase.borrow() == FlusherPhase::Open;
            tokio::select! {
                biased;
                () = reached(&self.phase, FlusherPhase::Closing), if is_open => failures = 0,
                () = sleep(self.settings.pause(failures)) => failures = failures.saturating_add(1),
            }
        }
    }
}

/// Sets a value to `level` if it is lower.
fn raise<T: Ord + Copy>(value: &watch::Sender<T>, level: T) {
    value.send_if_modified(|value| std::mem::replace(value, level.max(*value)) < level);
}

/// Waits until a value is at least `level`.
async fn reached<T: PartialOrd>(value: &watch::Sender<T>, level: T) {
    let _ = value.subscribe().wait_for(|value| *value >= level).await;
}
