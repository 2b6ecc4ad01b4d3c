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
use synod_actors::env::Spawner;
use synod_protocols::prng::Prng;
use synod_storage::{SimDisk, Worker};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use crate::sim::disk_speed::DiskSpeed;
use crate::sim::wake_delay::WakeDelay;

/// Maximum virtual time before a disk job.
const JOB_DELAY_MAX: Duration = Duration::from_millis(2);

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
    disk: SimDisk,
    speed: DiskSpeed,
    wake_delay: WakeDelay,
}

/// Runs jobs in order, each after a seeded virtual delay. A job runs at one instant, and the time of its bytes passes afterwards.
struct LocalWorker {
    name: String,
    speed: DiskSpeed,
    jobs: UnboundedSender<LocalStart>,
    /// The ends of the running job, which wait for the time of its bytes, and then for their own delay.
    conclusions: UnboundedSender<(Duration, LocalStart)>,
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
    /// A spawner whose workers read and write `disk` at `speed`.
    pub(crate) fn new(
        entrance: SpawnSender,
        seed: u64,
        disk: SimDisk,
        speed: DiskSpeed,
        wake_delay: WakeDelay,
    ) -> Self {
        Self { entrance, rng: Mutex::new(Prng::new(seed)), disk, speed, wake_delay }
    }
}

impl Spawner for LocalSpawner {
    fn places(&self) -> usize {
        1
    }

    fn start_at(&self, _place: usize, start: LocalStart) {
        self.entrance.enter(start);
    }

    fn wake_delay(&self) -> Duration {
        self.wake_delay.value()
    }

    fn worker(&self, name: &str) -> io::Result<Arc<dyn Worker>> {
        let seed = self.rng.lock().next_u64();
        let (worker, disk, speed) = (name.to_owned(), self.disk.clone(), self.speed.clone());
        let (conclusions, mut waiting) = unbounded_channel::<(Duration, LocalStart)>();
        let (jobs, mut queue) = unbounded_channel::<LocalStart>();
        self.entrance.spawn(Box::pin(async move {
            let mut rng = Prng::new(seed);
            while let Some(job) = queue.recv().await {
                tokio::time::sleep(rng.duration(Duration::ZERO, JOB_DELAY_MAX)).await;
                let mut next = Some((Duration::ZERO, job));
                while let Some((delay, job)) = next {
                    if !delay.is_zero() {
                        tokio::time::sleep(delay).await;
                    }
                    let before = disk.bytes_moved();
                    job();
                    if let Some(time) = speed.time_for(&worker, disk.bytes_moved() - before) {
                        tokio::time::sleep(time).await;
                    }
                    next = waiting.try_recv().ok();
                }
            }
        }));
        Ok(Arc::new(LocalWorker { name: name.to_owned(), speed: self.speed.clone(), jobs, conclusions }))
    }
}

impl Worker for LocalWorker {
    fn submit(&self, job: LocalStart) {
        // A worker whose node was killed drops its jobs, as its contract says.
        drop(self.jobs.send(job));
    }

    fn continue_with_sync(&self, rest: LocalStart) {
        match self.speed.sync_time() {
            Duration::ZERO => rest(),
            time => drop(self.conclusions.send((time, rest))),
        }
    }

    fn conclude_job(&self, end: LocalStart) {
        match self.speed.time_for(&self.name, 0) {
            Some(_) => drop(self.conclusions.send((Duration::ZERO, end))),
            None => end(),
        }
    }
}
