//! One shard on one node: handles the messages to its entities while this node owns it.
//!
//! [`Owner`] decides what may be said, and when. Each node that keeps the shard has a region, and only that of the group's leader owns the shard.

use std::rc::Weak;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use actix::MessageResult;
use synod_actors::actor::ActorSystem;
use synod_actors::entity_name::{EntityName, kind_of};
use synod_cluster::replicated::Replicated;
use synod_protocols::prng::Prng;
use synod_protocols::raft::Role;
use synod_protocols::shard::{MessageId, Owner};
use synod_telemetry::Gauge;
use synod_wire::Decoder;
use synod_wire::error::Cause;

use crate::features::indexes::host::IndexHost;
use crate::features::live::watches::ShardWatches;
use crate::features::workflows::executions::{Executions, WorkflowHost};
use crate::host::guarded_cell::GuardedCell;
use crate::host::metrics::{HostMetrics, RegionMetrics};
use crate::host::region_parts::{BundleState, OwnerProgress};
use crate::host::ruled_turn::RuledTurn;
use crate::host::tenure::Tenure;
use crate::host::unread_errors::UnreadErrors;
use crate::host::workflow_gauges::WorkflowShare;
use crate::host::write_pacing::{WriteAdmission, WritePacing};
use crate::limits::memory_budget::{AwakeBytes, MemoryBudget};
use crate::limits::quarantine::state::WorkQuarantine;
use crate::limits::write_gate::WriteGate;
use crate::messages::placement::{AskStatus, ShardStatus};
use crate::model::kinds::registry::Kinds;
use crate::model::options::EntityOptions;
use crate::model::stored_schema::refusals::RecentRefusals;
use crate::persistence::call_result::CallResult;
use crate::persistence::change::ShardChange;
use crate::persistence::journal::Journal;
use crate::persistence::pages::Pages;
use crate::persistence::recovery_epoch::STRIDE;
use crate::routing::outbox_sender::{OutboxSender, sender_of};
use crate::routing::placement_store::PlacementStore;
use crate::routing::pools::Pools;
use crate::routing::shared_sender::SharedSender;

/// Bytes of changes that may wait for the next round, and bytes of answers in one batch. What comes then is sent again a little later.
pub(crate) const HELD_BYTES_MAX: usize = 4 << 20;
/// How long to wait before something is tried again that failed.
pub(crate) const PAUSE: Duration = Duration::from_millis(20);
/// How many ticks a node that does not lead keeps what it cannot settle.
const DEPOSED_TICKS_MAX: u32 = 10;
/// How many failing sends of a queue are looked at for the status.
const REPORTED_SENDS_MAX: usize = 16;
/// After so many senders a new tenure begins, which remembers none.
const SENDERS_MAX: usize = 1 << 16;

/// What all regions of one pool on a node share.
pub(crate) struct HostContext {
    pub(crate) system: ActorSystem,
    pub(crate) kinds: Kinds,
    pub(crate) options: EntityOptions,
    pub(crate) placements: Arc<PlacementStore>,
    pub(crate) pages: Arc<Pages>,
    pub(crate) budget: Arc<MemoryBudget>,
    pub(crate) gate: Arc<WriteGate>,
    pub(crate) metrics: Arc<HostMetrics>,
    pub(crate) workflows: Arc<WorkflowHost>,
    pub(crate) indexes: Arc<IndexHost>,
    pub(crate) quarantine: Arc<WorkQuarantine>,
    pub(crate) refusals: RecentRefusals,
    /// Counts the watches of live reads.
    pub(crate) watches: Gauge,
    /// Carries the messages of all outboxes.
    pub(crate) sends: Arc<SharedSender>,
    /// How many shards this node leads.
    pub(crate) hosted: AtomicUsize,
}

impl HostContext {
    pub(super) fn outbox_sender(&self, shard: u32) -> OutboxSender {
        OutboxSender::new(self.sends.clone(), shard, self.placements.clone())
    }

    /// How many entities of one shard may be awake.
    pub(crate) fn awake_share(&self) -> usize {
        self.options.awake_max.div_ceil(self.hosted.load(Ordering::Relaxed).max(1))
    }

    /// How many bytes of one shard's records stay in memory: usually, and at most.
    pub(crate) fn memory_share(&self) -> (usize, usize) {
        let setting =
            Some(self.options.memory_bytes).filter(|it| *it != EntityOptions::default().memory_bytes);
        let (most, shards) = (setting.unwrap_or(usize::MAX), self.placements.shards() as usize);
        (most.min(self.budget.total() / 4) / shards, most / shards)
    }
}

/// The settings of a region that follow from its group and its thread.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RegionSettings {
    pub(crate) shard: u32,
    /// The place of the region's actor.
    pub(crate) thread: u32,
    /// Maximum size of the changes in one round.
    pub(crate) round_bytes_max: usize,
    /// How long the group stays awake without a command.
    pub(crate) awake_for: Duration,
}

/// A message that a region handles alone. Its actor passes it on.
pub(crate) trait RegionHandler<M> {
    type Result;

    fn handle(&mut self, message: M) -> Self::Result;
}

/// The region. Its actor, its tasks and the other regions of its thread reach it through `cell`.
pub(crate) struct Region {
    pub(super) cell: Weak<GuardedCell<Self>>,
    pub(super) settings: RegionSettings,
    pub(super) host: Arc<HostContext>,
    pub(super) journal: Replicated<Journal>,
    /// The sender of this shard's messages to itself, such as reminders.
    pub(super) own_sender: u64,
    /// Draws the names of claims.
    pub(super) names: Prng,
    pub(super) decoder: Decoder,
    pub(super) metrics: RegionMetrics,
    pub(super) awake: AwakeBytes,
    pub(super) owner: Owner<ShardChange, HeldReply>,
    pub(super) progress: OwnerProgress,
    pub(super) bundle: BundleState,
    pub(super) unread_errors: UnreadErrors,
    pub(super) ruled: RuledTurn,
    pub(super) pacing: WritePacing,
    /// `None` while they are being called.
    pub(super) workflows: Option<Box<Executions>>,
    /// Erasures that the workflows have not seen yet, each with its round.
    pub(super) erased: Vec<(EntityName, u64)>,
    pub(super) watches: ShardWatches,
    pub(super) tenure: Tenure,
}

/// An answer that is held back.
#[derive(Debug)]
pub(crate) struct HeldReply {
    pub(crate) letter: MessageId,
    pub(crate) answer: CallResult,
}

impl Region {
    pub(crate) fn new(
        cell: Weak<GuardedCell<Self>>,
        settings: RegionSettings,
        host: Arc<HostContext>,
        journal: Replicated<Journal>,
        watches: ShardWatches,
        seed: u64,
    ) -> Self {
        let mut names = Prng::new(seed);
        let (shard, decoder) = (settings.shard, Decoder::new(host.system.core.clone()));
        Self {
            cell,
            settings,
            progress: OwnerProgress::default(),
            tenure: Tenure::new(None, journal.clone(), host.outbox_sender(shard)),
            journal,
            owner: Owner::new(names.next_u64()),
            names,
            awake: AwakeBytes::new(host.budget.clone()),
            bundle: BundleState::default(),
            workflows: Some(Box::new(Executions::of_shard(host.workflows.clone(), shard))),
            ruled: RuledTurn::default(),
            pacing: WritePacing::default(),
            erased: Vec::new(),
            unread_errors: UnreadErrors::default(),
            watches,
            own_sender: sender_of(shard, shard),
            decoder,
            metrics: RegionMetrics::new(host.metrics.clone()),
            host,
        }
    }

    /// The group has another leader, or the shard another owner.
    pub(crate) fn observe(&mut self) {
        let standing = self.journal.replica().shared.standing().get();
        self.owner.lead(standing.role == Role::Leader && !standing.has_stopped);
        let Self { owner, journal, .. } = self;
        let verdicts = journal.inspect(|journal| owner.observe(journal.succession()));
        self.go_on(verdicts);
    }

    /// Completes when the leader or the owner changes after this call.
    pub(crate) fn changed(&self) -> impl Future<Output = ()> + use<> {
        let mut standing = self.journal.replica().shared.standing();
        let mut news = self.journal.inspect(|journal| journal.news().watch());
        async move {
            tokio::select! {
                biased;
                () = standing.changed() => {}
                () = news.changed() => {}
            }
        }
    }

    /// Calls `then` with the result of `work`, unless the region has ended by then.
    pub(crate) fn spawn<T>(
        &self,
        work: impl Future<Output = T> + 'static,
        then: impl FnOnce(&mut Self, T) + 'static,
    ) {
        GuardedCell::spawn(self.cell.clone(), work, then);
    }

    /// Call it once a second.
    pub(crate) fn tick(&mut self) {
        self.resume_if_opened();
        if !self.tenure.outbox.arrived.numbers().is_empty() && self.owner.tenure().is_some() {
            self.gather_arrived();
            self.work();
        }
        if self.tenure.outbox.sender.is_outdated() {
            self.tenure.outbox.sender = self.host.outbox_sender(self.settings.shard);
            self.go_on(Vec::new());
        }
        // Nothing else wakes the workflows that have waited for merges.
        let advanced = self.advance_workflows();
        if self.with_workflows(Executions::tick) || advanced > 0 {
            self.work();
        }
        self.with_keys(|keys, turn| keys.tick(turn));
        self.evict_idle();
        self.tenure
            .rows
            .tick(self.tenure.parked.values().flat_map(|it| &it.calls).map(|(origin, _)| origin.id.sender));
        self.tick_feeds();
        self.tick_removals();
        self.prove_for_watches();
        self.follow_wall_clock();
        self.scan_reminders();
        self.announce_next_timer();
        self.reminder_timing().report_overdue();
        self.admission().forget_delayed_senders();
        self.publish_metrics();
        self.report_unreadable_sends();
        self.tenure.replies.tick();
        let owner = &self.owner;
        self.progress.deposed =
            if owner.id().is_some() && owner.tenure().is_none() { self.progress.deposed + 1 } else { 0 };
        if self.progress.deposed >= DEPOSED_TICKS_MAX || self.tenure.replies.in_flight.senders() > SENDERS_MAX
        {
            let name = self.names.next_u64();
            let verdicts = self.owner.resign(name);
            self.go_on(verdicts);
        }
    }

    fn publish_metrics(&mut self) {
        self.metrics.publish_transactions(
            std::mem::take(&mut self.tenure.transactions.decided),
            self.tenure.locks.table.locked(),
        );
        let Self { metrics, journal, owner, tenure: Tenure { outbox, .. }, .. } = self;
        let failing = outbox.sender.queues().map(|queue| queue.retrying_count()).sum();
        journal.inspect(|journal| metrics.publish(owner.tenure().map(|_| journal.outbox()), failing));
        metrics
            .publish_workflows(owner.tenure().map(|_| journal.inspect(|it| WorkflowShare::of(it.table()))));
    }

    fn report_unreadable_sends(&self) {
        for queue in self.tenure.outbox.sender.queues() {
            for send in queue.failed(self.settings.shard, REPORTED_SENDS_MAX, |_| true) {
                let kind = kind_of(&send.entity);
                if !self.has_pool_for(kind) {
                    self.host.refusals.note_unknown_kind(kind);
                } else if [Cause::Unsupported, Cause::Decode].iter().any(|cause| send.cause == cause.as_str())
                {
                    self.host.refusals.note_send(kind);
                }
            }
        }
    }

    fn has_pool_for(&self, kind: &str) -> bool {
        let is_listed = || Pools::of(&self.host.system).and_then(|pools| pools.is_listed(kind));
        self.host.kinds.find(kind).is_some() || is_listed() == Some(true)
    }

    pub(super) fn admission(&mut self) -> WriteAdmission<'_> {
        let HostContext { system, gate, .. } = &*self.host;
        WriteAdmission { system, gate, backlog_bytes: self.tenure.backlog.bytes, pacing: &mut self.pacing }
    }

    /// Whether so many changes wait for the log that further messages are sent back.
    pub(crate) const fn is_full(&self) -> bool {
        self.tenure.backlog.bytes > HELD_BYTES_MAX
    }

    /// Lets entities sleep that are idle, or too many.
    pub(crate) fn evict_idle(&mut self) {
        let Self { tenure: Tenure { residents, .. }, owner, host, awake, .. } = self;
        let most = (host.awake_share(), awake.report(residents.bytes()));
        residents.sweep(host.system.core.now(), host.options.idle, most, |round| owner.is_settled(round));
        awake.report(residents.bytes());
    }

    /// The other node that leads the shard's group, if this one knows.
    pub(crate) fn host_elsewhere(&self) -> Option<String> {
        let replica = self.journal.replica();
        let leader = replica.shared.standing().get().leader;
        if leader.is_none() {
            // A group that was never used sleeps, and has no leader until it is woken.
            replica.wake();
        }
        let name = self.journal.name_of(leader?)?;
        (name != *self.host.system.name()).then(|| name.to_string())
    }
}

impl RegionHandler<AskStatus> for Region {
    type Result = MessageResult<AskStatus>;

    fn handle(&mut self, _: AskStatus) -> Self::Result {
        let is_here = self.owner.tenure().is_some();
        let host = if is_here { Some(self.host.system.name().to_string()) } else { self.host_elsewhere() };
        let count = |journal: &mut Journal| (journal.len(), journal.outbox().len());
        let (entities, sending) = self.journal.inspect(count);
        MessageResult(ShardStatus {
            shard: self.settings.shard,
            host,
            nodes: self.host.placements.nodes(self.settings.shard),
            awake: self.tenure.residents.len() as u64,
            entities: entities as u64,
            handled: self.metrics.handled,
            sending: sending as u64,
            moves: self.host.placements.known().1.shards[self.settings.shard as usize].epoch % STRIDE,
            applied: self.journal.query_stale(()).1.0,
        })
    }
}
