//! Starts the actors of a pool's regions, each on the thread that its name gives, beside the [`ThreadRegions`] of that thread.

use std::rc::Rc;
use std::sync::Arc;

use synod_protocols::prng::Prng;
use tokio::sync::{mpsc, oneshot};

use crate::actor::{ActorRef, SpawnError};
use crate::address::stable_hash;
use crate::env::spawn_boxed;
use crate::services::entities::hosting::region::{HostContext, RegionSettings};
use crate::services::entities::hosting::region_actor::RegionActor;
use crate::services::entities::hosting::thread_regions::ThreadRegions;
use crate::services::entities::live::watches::ThreadWatches;
use crate::services::entities::messages::interfaces::ShardApi;
use crate::services::entities::persistence::journal::Journal;
use crate::services::replicated::Replicated;
use crate::telemetry::Gauge;

type ThreadJob = Box<dyn FnOnce(Rc<ThreadRegions>) + Send>;

/// Has a task on each thread, which ends when this is dropped.
pub(crate) struct RegionSpawner {
    host: Arc<HostContext>,
    threads: Vec<mpsc::UnboundedSender<ThreadJob>>,
}

impl RegionSpawner {
    pub(crate) fn new(host: Arc<HostContext>) -> Self {
        let spawner = &host.system.env().spawner;
        let start_thread = |place| {
            let (sender, jobs) = mpsc::unbounded_channel::<ThreadJob>();
            let watches = host.watches.clone();
            spawner.start_at(place, Box::new(move || drop(spawn_boxed(run_jobs(jobs, watches)))));
            sender
        };
        let threads = (0..spawner.places()).map(start_thread).collect();
        Self { host, threads }
    }

    /// Starts a region. Each start of its actor takes a seed from `seeds`, so its claims have other names.
    pub(crate) async fn spawn(
        &self,
        mut settings: RegionSettings,
        journal: Replicated<Journal>,
        mut seeds: Prng,
    ) -> Result<ActorRef<ShardApi>, SpawnError> {
        let (host, system) = (self.host.clone(), self.host.system.clone());
        let name = host.placements.pool.region(system.name().as_str(), settings.shard);
        settings.thread = (stable_hash(name.as_bytes()) % self.threads.len() as u64) as u32;
        let (done, spawned) = oneshot::channel();
        let job = move |thread: Rc<ThreadRegions>| {
            let actor = system.spawn_here(name, move |_| {
                RegionActor::new(thread.clone(), settings, host.clone(), journal.clone(), seeds.next_u64())
            });
            // The caller may have ended with the node.
            let _ = done.send(actor.map(|actor| actor.reference()));
        };
        self.threads[settings.thread as usize].send(Box::new(job)).map_err(|_| SpawnError::NoPlace)?;
        spawned.await.unwrap_or(Err(SpawnError::NoPlace))
    }
}

async fn run_jobs(mut jobs: mpsc::UnboundedReceiver<ThreadJob>, watches: Gauge) {
    let regions = Rc::new(ThreadRegions::new(ThreadWatches::new(watches)));
    while let Some(job) = jobs.recv().await {
        job(regions.clone());
    }
}
