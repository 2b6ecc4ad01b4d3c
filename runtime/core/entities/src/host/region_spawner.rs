//! Starts the actors of a pool's regions, dealt evenly over the threads, each beside the [`ThreadRegions`] of its thread.

use std::rc::Rc;
use std::sync::Arc;

use synod_actors::actor::{ActorRef, SpawnError};
use synod_actors::env::spawn_boxed;
use synod_cluster::replicated::Replicated;
use synod_protocols::prng::Prng;
use synod_telemetry::Gauge;
use synod_wire::address::{node_id, stable_hash};
use tokio::sync::{mpsc, oneshot};

use crate::features::live::watches::ThreadWatches;
use crate::host::region::{HostContext, RegionSettings};
use crate::host::region_actor::RegionActor;
use crate::host::thread_regions::ThreadRegions;
use crate::messages::interfaces::ShardApi;
use crate::persistence::journal::Journal;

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
        settings.thread = self.thread_of(settings.shard);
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

    /// Shards in which this node has the same rank take turns, so that each thread gets its share of those that the node leads.
    fn thread_of(&self, shard: u32) -> u32 {
        let (own, placements) = (node_id(self.host.system.name()), &self.host.placements);
        let placement = placements.known().1;
        let rank =
            |shard: u32| placement.shards[shard as usize].replicas.iter().position(|it| it.node == own);
        let earlier = (0..shard).filter(|other| rank(*other) == rank(shard)).count();
        let turn = (earlier + rank(shard).unwrap_or_default()) as u64;
        (stable_hash(placements.pool.as_str().as_bytes()).wrapping_add(turn) % self.threads.len() as u64)
            as u32
    }
}

async fn run_jobs(mut jobs: mpsc::UnboundedReceiver<ThreadJob>, watches: Gauge) {
    let regions = Rc::new(ThreadRegions::new(ThreadWatches::new(watches)));
    while let Some(job) = jobs.recv().await {
        job(regions.clone());
    }
}
