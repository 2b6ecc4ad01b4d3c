//! The workflows that a region has in memory during one tenure, and the callers that wait for their results.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::Waker;

use parking_lot::Mutex;
use synod_actors::actor::ActorSystem;
use synod_cluster::node::Node;
use synod_telemetry::{Counter, CounterFamily};
use tokio::sync::oneshot;

use crate::features::workflows::execution::Execution;
use crate::features::workflows::parking::ParkedWorkflows;
use crate::features::workflows::service::WorkflowService;
use crate::model::kinds::registry::Kinds;
use crate::model::workflow_steps::history::WorkflowEnd;
use crate::model::workflow_steps::name::WorkflowName;
use crate::model::workflow_steps::resources::KindResources;
use crate::model::workflow_steps::wakers::ReadyWorkflows;

/// What the workflows of all shards of one pool on a node share.
pub(crate) struct WorkflowHost {
    pub(super) system: ActorSystem,
    pub(super) kinds: Kinds,
    service: Arc<WorkflowService>,
    /// For a kind that the program does not have, and whose workflows therefore pause.
    other_kinds: Arc<KindResources>,
}

impl WorkflowHost {
    pub(crate) fn new(node: &Node, kinds: Kinds, failures: &CounterFamily) -> Arc<Self> {
        let resources = |kind: &str| {
            let failures = failures.get_or_create_owned(&vec![("kind", kind.to_owned())]);
            let permits =
                if kinds.settings.is_trial_copy() { 0 } else { kinds.workflows(kind).options.calls_max };
            (kind.to_owned(), KindResources::new(permits, failures))
        };
        let by_kind = kinds.names().map(resources).collect();
        let service =
            Arc::new(WorkflowService { by_kind, call_tokens: Mutex::default(), is_stopping: false.into() });
        node.add_service(service.clone());
        let other_kinds = KindResources::new(0, Counter::default());
        Arc::new(Self { system: node.system().clone(), kinds, service, other_kinds })
    }

    /// Whether another host of this shard would have to repeat an outside call.
    pub(crate) fn has_running_calls(&self, shard: u32) -> bool {
        self.service.has_running_calls(shard)
    }

    pub(super) fn is_stopping(&self) -> bool {
        self.service.is_stopping.load(Ordering::SeqCst)
    }

    pub(super) fn resources(&self, kind: &str) -> &Arc<KindResources> {
        self.service.by_kind.lookup(kind).unwrap_or(&self.other_kinds)
    }
}

/// The workflows of one shard.
pub(crate) struct Executions {
    pub(super) host: Arc<WorkflowHost>,
    /// Those that run, or have changes that are not committed. All others are only in the journal.
    pub(super) by_name: BTreeMap<WorkflowName, Box<Execution>>,
    pub(super) parked: ParkedWorkflows,
    pub(super) ready: Arc<ReadyWorkflows>,
    /// Those that ran when the tenure began, and are not replayed yet. They take turns with the ready ones, which need not wait for all.
    pub(super) unreplayed: VecDeque<WorkflowName>,
    /// Those to advance when a round is committed.
    pub(super) unsettled: BTreeSet<(u64, WorkflowName)>,
    /// Those that wait for a record on the disk.
    pub(super) unread: Vec<WorkflowName>,
    /// Those whose next change waits for a transaction that holds their entity.
    pub(super) locked: BTreeSet<WorkflowName>,
    /// Those that were paused when the tenure began, until their reason is read.
    pub(super) paused: BTreeSet<WorkflowName>,
    /// Erased entities whose workflows the journal still has, each with the round of the erasure.
    erased: BTreeMap<String, u64>,
    pub(super) is_reading: bool,
    pub(super) waiters: BTreeMap<WorkflowName, Vec<oneshot::Sender<WorkflowEnd>>>,
}

impl Executions {
    pub(crate) fn of_shard(host: Arc<WorkflowHost>, shard: u32) -> Self {
        let executions = Self::new(host);
        executions
            .host
            .service
            .call_tokens
            .lock()
            .insert(shard, Arc::downgrade(&executions.ready.call_token));
        executions
    }

    fn new(host: Arc<WorkflowHost>) -> Self {
        let (by_name, ready, unsettled, unread, locked, waiters) = Default::default();
        Self {
            host,
            by_name,
            parked: ParkedWorkflows::default(),
            ready,
            unreplayed: VecDeque::new(),
            unsettled,
            unread,
            locked,
            paused: BTreeSet::new(),
            erased: BTreeMap::new(),
            is_reading: false,
            waiters,
        }
    }

    /// Wakes this task when the future of a workflow can go on.
    pub(crate) fn register(&self, waker: &Waker) {
        self.ready.waker.register(waker);
    }

    /// A workflow that is in memory.
    pub(crate) fn find(&self, name: &WorkflowName) -> Option<&Execution> {
        self.by_name.get(name).map(Box::as_ref)
    }

    /// Forgets everything, and queues the workflows that the next tenure has to replay.
    pub(super) fn reset(&mut self, runnable: Vec<WorkflowName>) {
        *self =
            Self { ready: self.ready.clone(), is_reading: self.is_reading, ..Self::new(self.host.clone()) };
        self.ready.names.lock().clear();
        self.unreplayed = runnable.into();
    }

    /// Has a workflow advanced. The region does that before it returns to its mailbox, so nothing is woken.
    pub(super) fn queue(&self, name: WorkflowName) {
        self.ready.names.lock().push_back(name);
    }

    /// Takes an execution back. Once it is only in the journal, its callers get its result.
    pub(super) fn put(&mut self, execution: Box<Execution>) {
        let name = execution.name.clone();
        if execution.open_round().is_none() && execution.task.is_none() {
            let Some((end, _)) = &execution.history.ended else { return };
            // A caller may have given up.
            let waiters = self.waiters.remove(&name).into_iter().flatten();
            return waiters.for_each(|waiter| drop(waiter.send(end.clone())));
        }
        self.by_name.insert(name, execution);
    }

    /// The execution's changes are in this round.
    pub(super) fn written(&mut self, execution: &mut Execution, round: u64) {
        execution.written(round);
        self.unsettled.insert((round, execution.name.clone()));
    }

    /// Drops the workflows of an entity that this round erases, or lets expire.
    pub(crate) fn erase(&mut self, entity: &str, round: u64) {
        self.by_name
            .extract_if(WorkflowName::range_of(entity), |name, _| name.entity() == entity)
            .for_each(drop);
        self.parked.erase(entity);
        self.erased.insert(entity.to_owned(), round);
    }

    pub(super) fn is_erased(&self, name: &WorkflowName) -> bool {
        self.erased.contains_key(name.entity())
    }

    /// Ends the waits for workflows whose erasure is committed. Their callers then find nothing.
    pub(super) fn settle_erasures(&mut self, is_settled: impl Fn(u64) -> bool) {
        for (entity, _) in self.erased.extract_if(.., |_, round| is_settled(*round)) {
            self.waiters
                .extract_if(WorkflowName::range_of(&entity), |name, _| name.entity() == entity)
                .for_each(drop);
        }
    }

    pub(super) fn forget_gone_waiters(&mut self) {
        self.waiters.retain(|_, waiters| {
            waiters.retain(|waiter| !waiter.is_closed());
            !waiters.is_empty()
        });
    }
}
