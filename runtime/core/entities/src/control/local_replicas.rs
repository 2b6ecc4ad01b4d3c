//! Starts and erases this node's replicas of shards.

use std::sync::{Arc, OnceLock};

use futures_util::{StreamExt, stream};
use parking_lot::Mutex;
use synod_actors::actor::ActorRef;
use synod_cluster::ServiceError;
use synod_cluster::backup_parts::pending::PendingPart;
use synod_cluster::driver::CreateError;
use synod_cluster::node::Node;
use synod_cluster::replicated::{Group, ProgramChecks, Replicated};
use synod_protocols::prng::Prng;
use synod_protocols::raft::{Config, Raft};
use synod_protocols::shard::{Placement, ShardPlace};
use synod_protocols::vec_map::VecMap;
use synod_protocols::{Protocol, StoreId};
use synod_storage::RecoverError;
use synod_wire::address::MachineId;

use crate::host::backlog::ROUND_HEAD_BYTES;
use crate::host::region::{HostContext, RegionSettings};
use crate::host::region_spawner::RegionSpawner;
use crate::messages::interfaces::ShardApi;
use crate::model::kinds::registry::Kinds;
use crate::operations::backup::restore::restore_shard;
use crate::operations::recovery::install::{install, is_due};
use crate::persistence::journal::Journal;
use crate::persistence::merge_policy::{RUNS_FROM_BYTES, RunLimits};
use crate::persistence::paging::page_out;

/// How many shards are opened at a time.
const CONCURRENT_MAX: usize = 8;
/// Bytes of entries that a replica keeps in memory for members that are a little behind.
const CACHE_BYTES: usize = 256 << 10;
/// A shard with little data is flushed after so much log, and keeps as much again.
const SHORT_LOG_BYTES: u64 = 16 << 20;

/// The shards on one node.
pub(crate) struct LocalReplicas {
    pub(crate) node: Node,
    pub(crate) host: Arc<HostContext>,
    /// Set if the shards begin from a backup.
    pub(crate) pending: OnceLock<PendingPart>,
    regions: RegionSpawner,
    /// `None` for a shard that did not start. It is not tried again before it was erased.
    shards: Mutex<VecMap<u32, Option<LocalReplica>>>,
    /// Those that did not start because of their snapshots.
    unreadable: Mutex<Vec<DamagedReplica>>,
}

/// A replica whose snapshot is damaged.
#[derive(Clone)]
pub(crate) struct DamagedReplica {
    pub(crate) shard: u32,
    /// The epoch in which it began.
    pub(crate) since: u64,
    pub(crate) reason: String,
    /// Otherwise a merge may still repair it.
    pub(crate) needs_other_replica: bool,
}

struct LocalReplica {
    journal: Replicated<Journal>,
    region: ActorRef<ShardApi>,
    /// The epoch in which its stay began.
    since: u64,
}

/// Among the settings of [`Kinds`].
struct RunsAtAnySize;

impl Kinds {
    /// Lets small shards write runs as large ones do. For tests.
    #[doc(hidden)]
    #[must_use]
    pub fn with_runs_at_any_size(self) -> Self {
        self.with_settings(Arc::new(RunsAtAnySize))
    }
}

impl LocalReplicas {
    pub(crate) fn new(node: Node, host: Arc<HostContext>) -> Self {
        let regions = RegionSpawner::new(host.clone());
        Self {
            node,
            host,
            regions,
            pending: OnceLock::new(),
            shards: Mutex::default(),
            unreadable: Mutex::default(),
        }
    }

    /// The replicas that run.
    pub(crate) fn journals(&self) -> Vec<(u32, Replicated<Journal>)> {
        let shards = self.shards.lock();
        shards.iter().filter_map(|(shard, local)| Some((*shard, local.as_ref()?.journal.clone()))).collect()
    }

    fn run_limits(&self) -> RunLimits {
        let from_bytes = self.host.kinds.settings.peek::<RunsAtAnySize>().map_or(RUNS_FROM_BYTES, |_| 0);
        RunLimits::new(from_bytes, self.host.placements.shards())
    }

    pub(crate) fn damaged(&self) -> Vec<DamagedReplica> {
        let mut damaged = self.unreadable.lock().clone();
        damaged.extend(self.shards.lock().iter().filter_map(|(&shard, local)| {
            let LocalReplica { journal, since, .. } = local.as_ref()?;
            let reason = journal.inspect(|it| it.records().damage().map(str::to_owned))?;
            let needs_other_replica = journal.inspect(|it| it.records().needs_other_replica());
            Some(DamagedReplica { shard, since: *since, reason, needs_other_replica })
        }));
        damaged
    }

    /// Starts the replicas that this node is to run. Gives the first failure other than damage; the others run all the same.
    pub(crate) async fn open_missing(&self, placement: &Placement) -> Result<(), ServiceError> {
        self.stop_recovered(placement).await?;
        let own = self.node.id();
        let listed = (0..).zip(&placement.shards).filter_map(|(shard, it)| Some((shard, it.on(own)?.since)));
        let missing: Vec<(u32, u64)> =
            listed.filter(|(shard, _)| !self.shards.lock().contains_key(shard)).collect();
        let open = |(shard, since)| async move {
            self.shards.lock().insert(shard, None);
            match self.open(placement, shard, since).await {
                Ok(local) => _ = self.shards.lock().insert(shard, Some(local)),
                Err(ServiceError::Create(error)) if is_damage(&error) => {
                    tracing::error!(node = %self.node.name(), shard, %error, "a shard does not run on this node");
                    if let Some(drivers) = self.node.drivers() {
                        let name = self.host.placements.pool.group(shard);
                        drivers.store().snapshots().note_unusable(MachineId::of(Raft::NAME, &name));
                    }
                    let reason = format!("its snapshot is damaged, so it does not run here ({error})");
                    self.unreadable.lock().push(DamagedReplica {
                        shard,
                        since,
                        reason,
                        needs_other_replica: true,
                    });
                }
                Err(error) => return Err(error),
            }
            Ok(())
        };
        let opened: Vec<_> = stream::iter(missing).map(open).buffer_unordered(CONCURRENT_MAX).collect().await;
        opened.into_iter().collect()
    }

    /// Ends this node's replica of a shard, and deletes what the disk has of it. A damaged snapshot is set aside.
    pub(crate) async fn erase(&self, shard: u32) -> Result<(), ServiceError> {
        let (name, damaged) =
            (self.host.placements.pool.group(shard), self.damaged().into_iter().find(|it| it.shard == shard));
        self.end_region(shard).await;
        if let Some((damaged, drivers)) = damaged.zip(self.node.drivers()) {
            self.node.stop_replicated(&name).await?;
            self.unreadable.lock().retain(|it| it.shard != shard);
            if let Err(fault) = drivers.store().snapshots().set_aside(MachineId::of(Raft::NAME, &name)).await
            {
                self.unreadable.lock().push(damaged);
                return Err(ServiceError::Create(fault.into()));
            }
        }
        self.node.erase_replicated(&name).await
    }

    /// Ends the replicas from which their shards are to go on, so that they are opened again.
    async fn stop_recovered(&self, placement: &Placement) -> Result<(), ServiceError> {
        for (shard, place) in (0..).zip(&placement.shards).filter(|(_, place)| place.moving.is_some()) {
            let since = self.shards.lock().get(&shard).and_then(|local| Some(local.as_ref()?.since));
            let name = self.host.placements.pool.group(shard);
            if since.is_some_and(|since| since != place.epoch) && is_due(&self.node, &name, place) {
                self.end_region(shard).await;
                self.node.stop_replicated(&name).await?;
            }
            // The operator has given up a damaged replica, and the shard begins empty on this node.
            let is_given_up = !place.has_moved && is_due(&self.node, &name, place);
            if is_given_up && self.unreadable.lock().iter().any(|it| it.shard == shard) {
                self.erase(shard).await?;
            }
        }
        Ok(())
    }

    async fn end_region(&self, shard: u32) {
        let local = self.shards.lock().remove(&shard).flatten();
        if let Some(LocalReplica { region, .. }) = local {
            // It may have ended with the node.
            let _ = self.node.system().kill(&region);
            self.node.watch(&region).await;
        }
    }

    /// Gives a founder the shard's data from the backup, if there is one. Says whether it may found the shard.
    async fn restore(&self, place: &ShardPlace, shard: u32) -> bool {
        let Some(pending) = self.pending.get() else { return true };
        let voters = place.replicas.iter().filter(|it| it.since == 0).map(|it| it.node).collect();
        let restored = restore_shard(&self.node, (&self.host.placements.pool, shard), voters, *pending).await;
        if let Err(error) = &restored {
            tracing::error!(node = %self.node.name(), shard, %error, "a shard has to get its data from other nodes. If it gets no host, `synod recover --shards` lets it go on from a restored one");
        }
        restored.is_ok()
    }

    async fn open(
        &self,
        placement: &Placement,
        shard: u32,
        since: u64,
    ) -> Result<LocalReplica, ServiceError> {
        let (node, host) = (&self.node, self.host.clone());
        let (own, shards) = (node.name().as_str(), u64::from(host.placements.shards()));
        let place = &placement.shards[shard as usize];
        let founds = since == 0 && !place.has_moved && self.restore(place, shard).await;
        let mut settings = RegionSettings { shard, ..RegionSettings::default() };
        let adjust = |config: &mut Config| {
            settings.round_bytes_max =
                config.max_entry_bytes.min(config.max_uncommitted_bytes).saturating_sub(ROUND_HEAD_BYTES);
            // To the group each incarnation of a replica is another disk, so a node that erased its replica is not taken for the voter that it was.
            config.store = StoreId(config.store.0.wrapping_add(since));
            // An empty replica of a shard that exists must not found it again.
            config.rejoin |= !founds;
            // The placement says who leads.
            config.priority = 0;
            config.cache_bytes = CACHE_BYTES;
            // Each answer that only reads needs a proof.
            config.lease_reads = true;
            settings.awake_for = *config.hibernate_after.get_or_insert(config.heartbeat_interval * 20);
            config.snapshot_bytes = (config.snapshot_bytes / shards).max(4 << 20);
            config.keep_bytes = (config.keep_bytes / shards).max(1 << 20);
            config.short_log_bytes = SHORT_LOG_BYTES;
        };
        let nodes = placement.names(shard);
        let group = if founds {
            Group::of(place.replicas.iter().filter(|it| it.since == 0).map(|it| placement.name_of(it.node)))
        } else if nodes.len() > 1 {
            Group::of(nodes.iter().filter(|name| *name != own)).others([own])
        } else {
            Group::of(nodes)
        };
        let name = host.placements.pool.group(shard);
        if is_due(node, &name, place) {
            let failed = |fault| ServiceError::Settings(format!("cannot recover {name}: {fault}"));
            install(node, &name, place).await.map_err(failed)?;
        }
        let mut initial = Journal::default();
        initial.run_limits = Some(self.run_limits());
        let journal = node.replicated_with(&name, &group, initial, ProgramChecks::default(), adjust).await?;
        page_out(&host.pages, &journal, host.memory_share()).await;
        let seeds = Prng::fork(node.env().seed, since << 16 | u64::from(shard));
        let region = self.regions.spawn(settings, journal.clone(), seeds).await?;
        Ok(LocalReplica { journal, region, since })
    }
}

fn is_damage(error: &CreateError) -> bool {
    matches!(error, CreateError::Snapshot(fault) if fault.is_damage())
        || matches!(error, CreateError::Recover(RecoverError::SnapshotMissing { .. }))
}
