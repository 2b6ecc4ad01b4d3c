//! Runs a simulated node's tasks in its own local set, on the one thread and in virtual time.
//!
//! Work goes there whoever hands it over, so that dropping the local set ends every actor, timer and job of the node at once,
//! as `kill -9` would.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use synod_protocols::prng::Prng;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use crate::env::Spawner;
use crate::storage::Worker;

type LocalStart = Box<dyn FnOnce() + Send>;

/// The way into a node's local set from anywhere.
#[derive(Clone)]
pub(crate) struct SpawnSender {
    starts: UnboundedSender<LocalStart>,
}

/// One place for actors; disk jobs take a seeded time.
pub(crate) struct LocalSpawner {
    entrance: SpawnSender,
    rng: Mutex<Prng>,
    longest_job: Duration,
}

/// Runs jobs in order, each after a seeded virtual delay.
struct LocalWorker {
    jobs: UnboundedSender<LocalStart>,
}

impl SpawnSender {
    /// An entrance, and the future that has to run in the local set it leads to.
    pub(crate) fn new() -> (Self, impl Future<Output = ()>) {
        let (starts, queue) = unbounded_channel();
        (Self { starts }, run(queue))
    }

    /// Runs `start` in the local set; drops it when the node is dead.
    pub(crate) fn enter(&self, start: LocalStart) {
        // A dead node takes nothing: what was to start there dies with it.
        drop(self.starts.send(start));
    }

    /// Runs a future in the local set.
    pub(crate) fn spawn(&self, future: Pin<Box<dyn Future<Output = ()> + Send>>) {
        self.enter(Box::new(move || {
            tokio::task::spawn_local(future);
        }));
    }
}

async fn run(mut queue: UnboundedReceiver<LocalStart>) {
    while let Some(start) = queue.recv().await {
        start();
    }
}

impl LocalSpawner {
    /// A spawner whose disk jobs take up to `longest_job` of virtual time.
    pub(crate) fn new(entrance: SpawnSender, seed: u64, longest_job: Duration) -> Self {
        Self { entrance, rng: Mutex::new(Prng::new(seed)), longest_job }
    }
}

impl Spawner for LocalSpawner {
    fn places(&self) -> usize {
        1
    }

    fn start_at(&self, _place: usize, start: LocalStart) {
        self.entrance.enter(start);
    }

    fn worker(&self, _name: &str) -> io::Result<Arc<dyn Worker>> {
        let seed = self.rng.lock().next_u64();
        let longest = self.longest_job;
        let (jobs, mut queue) = unbounded_channel::<LocalStart>();
        self.entrance.spawn(Box::pin(async move {
            let mut rng = Prng::new(seed);
            while let Some(job) = queue.recv().await {
                tokio::time::sleep(rng.duration(Duration::ZERO, longest)).await;
                job();
            }
        }));
        Ok(Arc::new(LocalWorker { jobs }))
    }
}

impl Worker for LocalWorker {
    fn submit(&self, job: LocalStart) {
        // A worker whose node was killed drops its jobs, as its contract says.
        drop(self.jobs.send(job));
    }
}
