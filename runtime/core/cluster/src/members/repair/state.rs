//! One node's knowledge of self-repair, for its pools, its status, its problems and its metrics.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::{BoxFuture, ready};
use parking_lot::Mutex;
use serde_json::{Value, json};
use synod_actors::actor::ActorSystem;
use synod_protocols::NodeId;
use synod_protocols::vec_map::VecMap;
use synod_telemetry::Gauge;

use crate::node::{Problem, ProblemKind, Service};

const SERVICE: &str = "repair";
const DEFAULT_DELAY: Duration = Duration::from_secs(600);
/// Maximum number of problems for the groups of one node.
pub(crate) const PROBLEMS_MAX: usize = 8;

pub struct SelfRepair {
    /// How long a member has to be down.
    pub(crate) delay: Mutex<Duration>,
    state: Mutex<State>,
    suspended: Gauge,
    overdue: Gauge,
    pending: Gauge,
}

#[derive(Default)]
struct State {
    /// `None` while the first map does not answer.
    findings: Option<RepairFindings>,
    votes: RepairProgress,
    pools: VecMap<String, RepairProgress>,
}

/// The result of the controller's last round.
pub(crate) struct RepairFindings {
    pub(crate) is_suspended: bool,
    /// The members that are down, each with the time until its repair. `None` once it is overdue.
    pub(crate) down: Vec<(String, Option<Duration>)>,
    /// The members whose shards are to get new replicas.
    pub lost_hosts: BTreeSet<NodeId>,
    /// Whether this node was overdue, and is not stable yet.
    pub has_just_returned: bool,
}

/// What is left to do in the groups that this node leads, or in one pool.
#[derive(Default)]
pub struct RepairProgress {
    /// Votes or replicas on lost members.
    pub pending: usize,
    /// Shards that lack a replica for which there is a host.
    pub short_shards: usize,
    /// For which votes or replicas there is no spare, and what to do.
    pub shortages: Vec<String>,
}

impl Service for SelfRepair {
    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let state = self.state.lock();
        let texts = state.progress().flat_map(|progress| &progress.shortages);
        Box::pin(ready(
            texts.map(|text| Problem::new(SERVICE, text).of_kind(ProblemKind::NoSpareHost)).collect(),
        ))
    }

    fn status(&self) -> BoxFuture<'_, Option<(&'static str, Value)>> {
        let state = self.state.lock();
        let short_shards: usize = state.pools.values().map(|pool| pool.short_shards).sum();
        let findings =
            state.findings.as_ref().filter(|it| it.is_suspended || short_shards > 0 || !it.down.is_empty());
        let status = findings.map(|findings| {
            let down = findings.down.iter().map(|(node, left)| {
                json!({ "node": node, "overdue": left.is_none(), "due_in_s": left.unwrap_or_default().as_secs() })
            });
            json!({
                "suspended": findings.is_suspended,
                "down": Value::from_iter(down),
                "pending_votes": state.votes.pending,
                "pending_replicas": state.pending() - state.votes.pending,
                "short_shards": short_shards,
            })
        });
        Box::pin(ready(status.map(|status| (SERVICE, status))))
    }
}

impl SelfRepair {
    pub(crate) fn new(system: &ActorSystem) -> Self {
        let metrics = system.metrics();
        Self {
            delay: Mutex::new(DEFAULT_DELAY),
            state: Mutex::default(),
            suspended: metrics
                .gauge("synod_repair_suspended", "Whether an operator has suspended self-repair"),
            overdue: metrics.gauge(
                "synod_repair_overdue_members",
                "Members that are down for longer than the delay of self-repair",
            ),
            pending: metrics.gauge(
                "synod_repair_pending_copies",
                "Copies on overdue members, in the pools of this node and the groups that it leads",
            ),
        }
    }

    /// The members whose shards are to get new replicas.
    pub fn lost_hosts(&self) -> BTreeSet<NodeId> {
        self.state.lock().findings.as_ref().map(|it| it.lost_hosts.clone()).unwrap_or_default()
    }

    /// Whether shards may move back to this node, if that is known. They would follow each start of a host that keeps crashing.
    pub fn may_host_again(&self) -> Option<bool> {
        self.state.lock().findings.as_ref().map(|it| !it.has_just_returned)
    }

    /// Gives the number of pending replicas in the report before.
    pub fn report_pool(&self, pool: String, progress: RepairProgress) -> usize {
        self.update(|state| state.pools.insert(pool, progress)).map_or(0, |before| before.pending)
    }

    /// Gives the number of pending votes in the report before.
    pub(crate) fn report_votes(&self, progress: RepairProgress) -> usize {
        self.update(|state| std::mem::replace(&mut state.votes, progress)).pending
    }

    pub(crate) fn report_findings(&self, findings: Option<RepairFindings>) {
        if let Some(RepairFindings { is_suspended, down, .. }) = &findings {
            self.suspended.set(i64::from(*is_suspended));
            self.overdue.set(down.iter().filter(|(_, left)| left.is_none()).count() as i64);
        }
        self.state.lock().findings = findings;
    }

    fn update<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.state.lock();
        let result = change(&mut state);
        self.pending.set(state.pending() as i64);
        result
    }
}

impl State {
    fn progress(&self) -> impl Iterator<Item = &RepairProgress> {
        self.pools.values().chain([&self.votes])
    }

    fn pending(&self) -> usize {
        self.progress().map(|progress| progress.pending).sum()
    }
}
