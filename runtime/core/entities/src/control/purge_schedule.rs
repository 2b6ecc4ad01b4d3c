//! Starts the purges of a host's disk: when an operator asks, and at an interval if any host has new erasures.
//!
//! It stores nothing. After a restart all erasures count as new.

use std::collections::VecDeque;
use std::future::ready;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use actix::{Context, Handler, MessageResult};
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use synod_cluster::node::{Node, Problem, Service};
use synod_protocols::prng::Prng;
use synod_telemetry::Counter;
use tokio::time::sleep;

use crate::control::local_replicas::LocalReplicas;
use crate::control::purge::purge;
use crate::messages::erasure::{AskErasureStamp, PurgeDisk};
use crate::model::kinds::registry::Kinds;
use crate::operations::erasure::calls::{TIMEOUT, disk_of, hosts_of};
use crate::persistence::erasure::last_erasure;
use crate::routing::placement_server::PlacementServer;
use crate::routing::pools::Pools;

const DEFAULT_INTERVAL: Duration = Duration::from_secs(3_600);
/// Maximum number of runs that a host remembers.
const RUNS_MAX: usize = 16;

/// Among the settings of [`Kinds`].
struct PurgeInterval(Duration);

/// Empty until the purge has ended.
type PurgeResult = Arc<OnceLock<Result<(), String>>>;

/// One for all pools of a host.
pub(crate) struct PurgeSchedule {
    pools: Mutex<Vec<Weak<LocalReplicas>>>,
    runs: Mutex<VecDeque<(u64, PurgeResult)>>,
    /// Locked during a purge.
    copies: tokio::sync::Mutex<Vec<Weak<()>>>,
    /// The stamps of all hosts before the last purge.
    stamps: Mutex<Vec<u64>>,
    /// Why the last purge failed.
    failure: Mutex<Option<String>>,
    purges: Counter,
}

impl Kinds {
    /// How often a host looks for new erasures, and purges its disk if there are any. Default 1 hour, minimum 1 second.
    #[must_use]
    pub fn with_purge_interval(mut self, interval: Duration) -> Self {
        if interval < Duration::from_secs(1) {
            self.mistake.get_or_insert("the purge interval has to be 1 second or more".to_owned());
        }
        self.with_settings(Arc::new(PurgeInterval(interval)))
    }
}

impl PurgeSchedule {
    /// Adds a pool to the node's purges. The future runs them at the pool's interval.
    pub(crate) fn add(replicas: &Arc<LocalReplicas>) -> BoxFuture<'static, ()> {
        let node = replicas.node.clone();
        let schedule = node.service::<Self>().unwrap_or_else(|| {
            let (pools, runs, copies, stamps, failure) = Default::default();
            let purges = node
                .metrics()
                .counter("synod_entity_purges", "Finished purges of erased data from this disk");
            let schedule = Arc::new(Self { pools, runs, copies, stamps, failure, purges });
            node.add_service(schedule.clone());
            schedule
        });
        schedule.pools.lock().push(Arc::downgrade(replicas));
        let interval =
            replicas.host.kinds.settings.peek::<PurgeInterval>().map_or(DEFAULT_INTERVAL, |it| it.0);
        Box::pin(async move {
            loop {
                sleep(interval).await;
                let stamps = stamps_of_hosts(&node).await;
                if schedule.is_due(&stamps) {
                    // A failure is a problem of the node until a purge succeeds.
                    let _ = schedule.run(&node, stamps).await;
                }
            }
        })
    }

    fn is_due(&self, stamps: &[u64]) -> bool {
        let (has_failed, known) = (self.failure.lock().is_some(), self.stamps.lock());
        has_failed || stamps.iter().any(|stamp| *stamp != 0 && !known.contains(stamp))
    }

    fn pools(&self) -> Vec<Arc<LocalReplicas>> {
        self.pools.lock().iter().filter_map(Weak::upgrade).collect()
    }

    async fn run(&self, node: &Node, stamps: Vec<u64>) -> Result<(), String> {
        let mut copies = self.copies.lock().await;
        *self.stamps.lock() = stamps;
        let result = purge(&self.pools(), &mut copies).await;
        match &result {
            Ok(()) => _ = self.purges.inc(),
            Err(reason) => tracing::warn!(node = %node.name(), reason, "a purge of erased data has failed"),
        }
        *self.failure.lock() = result.clone().err();
        result
    }
}

impl Service for PurgeSchedule {
    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let text = |reason| {
            format!(
                "erased data may still be on the disk ({reason}): mend that cause, and then run `synod entities purge`"
            )
        };
        let problem = self.failure.lock().clone().map(|reason| Problem::new("erasure", text(reason)));
        Box::pin(ready(problem.into_iter().collect()))
    }
}

impl Handler<AskErasureStamp> for PlacementServer {
    type Result = MessageResult<AskErasureStamp>;

    fn handle(&mut self, _: AskErasureStamp, _: &mut Context<Self>) -> Self::Result {
        let schedule = Node::around(&self.0.system).and_then(|node| node.service::<PurgeSchedule>());
        let journals = schedule.iter().flat_map(|it| it.pools()).flat_map(|pool| pool.journals());
        let indexes = journals.map(|(shard, it)| (shard, it.inspect(|it| last_erasure(it.table()))));
        let hashes = indexes
            .filter(|(_, index)| *index > 0)
            .map(|(shard, index)| Prng::fork(index, shard.into()).next_u64());
        MessageResult(hashes.fold(0, u64::wrapping_add))
    }
}

impl Handler<PurgeDisk> for PlacementServer {
    type Result = MessageResult<PurgeDisk>;

    fn handle(&mut self, PurgeDisk { run }: PurgeDisk, _: &mut Context<Self>) -> Self::Result {
        let found =
            Node::around(&self.0.system).and_then(|node| Some((node.service::<PurgeSchedule>()?, node)));
        let Some((schedule, node)) = found else {
            return MessageResult(Some(Err("it is starting or shutting down".to_owned())));
        };
        let mut runs = schedule.runs.lock();
        if let Some((_, result)) = runs.iter().find(|(known, _)| *known == run) {
            return MessageResult(result.get().cloned());
        }
        if runs.len() == RUNS_MAX && runs.pop_front_if(|(_, result)| result.get().is_some()).is_none() {
            return MessageResult(Some(Err(format!("{RUNS_MAX} purges are waiting already"))));
        }
        let result = PurgeResult::default();
        runs.push_back((run, result.clone()));
        drop(runs);
        self.0.spawn(async move {
            let ended = schedule.run(&node, stamps_of_hosts(&node).await).await;
            result.get_or_init(|| ended);
        });
        MessageResult(None)
    }
}

/// Those of the hosts that answer. A host may have old files of any shard, so its own replicas do not suffice.
async fn stamps_of_hosts(node: &Node) -> Vec<u64> {
    let mut stamps = Vec::new();
    let Some(pools) = Pools::of(node.system()) else { return stamps };
    for host in hosts_of(&pools.all().await) {
        let Some(disk) = disk_of(node.system(), &host).await else { continue };
        stamps.extend(disk.ask(AskErasureStamp).deadline(TIMEOUT).await);
    }
    stamps
}
