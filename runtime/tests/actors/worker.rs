//! An actor that does jobs with each kind of response.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use synod::prelude::*;
use tokio::time::sleep;

pub(crate) const STOPPED: AskError = AskError::not_executed(Cause::Stopped);
pub(crate) const PANICKED: AskError = AskError::unknown(Cause::Panicked);
pub(crate) const GRACE: Duration = Duration::from_secs(5);
/// A job with this id panics.
pub(crate) const BAD: u64 = u64::MAX;
pub(crate) const STYLES: [Style; 4] = [Style::Async, Style::Future, Style::ActFuture, Style::Atomic];

#[derive(Clone, Copy, Debug)]
pub(crate) enum Style {
    Async,
    Future,
    ActFuture,
    Atomic,
}

#[derive(Clone, Default)]
pub(crate) struct Worker {
    /// The ids of the finished jobs of all clones.
    pub(crate) done: Arc<Mutex<Vec<u64>>>,
    /// The count at each call of `stopping`.
    pub(crate) stops: Arc<Mutex<Vec<u64>>>,
    count: u64,
}

pub(crate) async fn pause(ms: u64) {
    sleep(Duration::from_millis(ms)).await;
}

#[actor("test.worker", futures = 8)]
impl Worker {
    pub(crate) async fn in_async(&mut self, id: u64, ms: u64) {
        self.job(id, ms).await;
    }

    pub(crate) fn in_future(&self, id: u64, ms: u64) -> ResponseFuture<()> {
        self.job(id, ms)
    }

    pub(crate) fn in_act_future(&self, id: u64, ms: u64) -> ResponseActFuture<Self, ()> {
        Box::pin(self.job(id, ms).into_actor(self))
    }

    pub(crate) fn in_atomic(&self, id: u64, ms: u64) -> AtomicResponse<Self, ()> {
        AtomicResponse::new(self.in_act_future(id, ms))
    }

    pub(crate) async fn increment(&mut self) -> u64 {
        let before = self.count;
        pause(1).await;
        self.count = before + 1;
        self.count
    }

    pub(crate) async fn pass_on(&self, to: WorkerRef, id: u64) -> Result<(), AskError> {
        pause(20).await;
        to.in_future(id, 1).await
    }

    pub(crate) fn take(&self, data: Bytes) {
        self.done.lock().push(data.len() as u64);
    }

    pub(crate) fn send_and_stop(&self, to: WorkerRef, sizes: Vec<usize>, context: &mut Context<Self>) {
        for size in sizes {
            to.try_tell(WorkerTake { data: vec![7; size].into() }).unwrap();
        }
        context.stop();
    }

    fn job(&self, id: u64, ms: u64) -> ResponseFuture<()> {
        let done = self.done.clone();
        Box::pin(async move {
            pause(ms).await;
            assert!(id != BAD, "on purpose");
            done.lock().push(id);
        })
    }

    fn stopping(&mut self, _: &mut Context<Self>) -> Running {
        self.stops.lock().push(self.count);
        Running::Stop
    }
}

impl Worker {
    /// Spawns a clone.
    pub(crate) async fn spawn(&self, system: &ActorSystem, name: &str) -> WorkerRef {
        let worker = self.clone();
        WorkerRef::from(system.spawn(name, move || worker.clone()).await.unwrap().reference())
    }
}

impl WorkerRef {
    pub(crate) fn seen_from(&self, system: &ActorSystem) -> Self {
        Self::from(system.bind(self))
    }
}

impl Style {
    pub(crate) async fn ask(self, to: &WorkerRef, id: u64, ms: u64) -> Result<(), AskError> {
        match self {
            Self::Async => to.in_async(id, ms).await,
            Self::Future => to.in_future(id, ms).await,
            Self::ActFuture => to.in_act_future(id, ms).await,
            Self::Atomic => to.in_atomic(id, ms).await,
        }
    }

    pub(crate) async fn tell(self, to: &WorkerRef, id: u64, ms: u64) -> Result<(), AskError> {
        match self {
            Self::Async => to.in_async(id, ms).tell().await,
            Self::Future => to.in_future(id, ms).tell().await,
            Self::ActFuture => to.in_act_future(id, ms).tell().await,
            Self::Atomic => to.in_atomic(id, ms).tell().await,
        }
    }
}
