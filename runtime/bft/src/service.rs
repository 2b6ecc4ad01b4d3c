//! The groups of a node as one service: readiness, problems, status, metrics, drain and backup.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use serde_json::Value;
use synod::internal::wire::address::node_id;
use synod::node::{BackupError, BackupPart, CopySet, Drain, Problem, ProblemKind, Service};
use synod::prelude::{ActorSystem, Node};
use synod::protocols::prng::Prng;
use synod::protocols::vec_map::VecMap;
use synod::telemetry::{CounterFamily, GaugeFamily};
use tokio::time::Instant;

use crate::client::peers::Peers;
use crate::member::local::LocalMember;
use crate::member::status::GroupStatus;
use crate::protocol::Genesis;
use crate::setup::key::SecretKey;
use crate::setup::roster::Participant;

pub(crate) const NAME: &str = "bft";
/// A drain that has not asked for this time was called off.
const DRAIN_SILENCE: Duration = Duration::from_secs(5);

/// The name and help of a gauge, and its value.
type GaugeRow = (&'static str, &'static str, fn(&GroupStatus) -> u64);

const GAUGES: [GaugeRow; 10] = [
    ("synod_bft_votes", "1 if this node votes in the group", |it| it.votes.into()),
    ("synod_bft_epoch", "Changes of members or clients", |it| it.epoch),
    ("synod_bft_view", "Leaders replaced in this epoch", |it| it.view),
    ("synod_bft_executed_height", "The last block executed here", |it| it.executed),
    ("synod_bft_checkpoint_height", "The last certified checkpoint", |it| it.checkpoint),
    ("synod_bft_pending_requests", "Requests that wait", |it| it.pending as u64),
    ("synod_bft_held_bytes", "Blocks, snapshots, requests and votes in memory", |it| it.held_bytes as u64),
    ("synod_bft_throttled_messages", "Messages dropped because their sender sent too many", |it| {
        it.throttled
    }),
    ("synod_bft_evidence", "Keys that were caught lying", |it| it.evidence as u64),
    ("synod_bft_diverged", "1 if the states of honest members have differed", |it| {
        it.diverged.is_some().into()
    }),
];

pub(crate) struct BftService {
    system: ActorSystem,
    /// From the section `[bft]`.
    pub(crate) configured: OnceLock<Participant>,
    members: Mutex<VecMap<String, Arc<LocalMember>>>,
    /// Registered with the first handle.
    metrics: OnceLock<(CounterFamily, Vec<GaugeFamily>)>,
    handles: AtomicU64,
    /// When this node was last asked to leave the cluster.
    drained: Mutex<Option<Instant>>,
}

impl BftService {
    /// The node's service, which is added at its first use.
    pub(crate) fn of(node: &Node) -> Arc<Self> {
        node.service().unwrap_or_else(|| {
            let (configured, members, metrics, handles, drained) = Default::default();
            node.add_service(Arc::new(Self {
                system: node.system().clone(),
                configured,
                members,
                metrics,
                handles,
                drained,
            }));
            // If two threads add one, both use the first.
            node.service().expect("it was just added")
        })
    }

    pub(crate) fn peers(&self, genesis: &Genesis, key: SecretKey) -> Arc<Peers> {
        let (wrong_replies, _) = self.metrics.get_or_init(|| {
            let metrics = self.system.metrics();
            let wrong = metrics
                .counters("synod_bft_wrong_replies", "Forged or outvoted replies that clients ignored");
            (wrong, GAUGES.iter().map(|(name, help, _)| metrics.gauges(name, help)).collect())
        });
        let counter = wrong_replies.get_or_create_owned(&vec![("group", genesis.name.clone())]);
        let seed =
            Prng::fork(self.system.env().seed, self.handles.fetch_add(1, Ordering::Relaxed)).next_u64();
        Arc::new(Peers::new(self.system.clone(), genesis, key, counter, seed))
    }

    pub(crate) fn add(&self, member: Arc<LocalMember>) {
        self.members.lock().insert(member.peers.name.clone(), member);
    }

    pub(crate) fn member(&self, group: &str) -> Option<Arc<LocalMember>> {
        self.members.lock().lookup(group).cloned()
    }

    pub(crate) async fn statuses(&self) -> Vec<GroupStatus> {
        join_all(self.all().iter().map(|member| member.status())).await
    }

    fn all(&self) -> Vec<Arc<LocalMember>> {
        self.members.lock().values().cloned().collect()
    }

    fn owner(&self, part: &str) -> Option<Arc<LocalMember>> {
        self.all().into_iter().find(|member| member.part_name() == part)
    }
}

impl Service for BftService {
    fn readiness(&self) -> BoxFuture<'_, Result<(), Problem>> {
        let found = self.all().iter().find_map(|it| Some(problem(&it.peers.name, &it.obstacle()?)));
        let behind = self.all().into_iter().find(|it| !it.has_caught_up());
        let behind = behind.map(|it| {
            problem(&it.peers.name, "this node's member is catching up").of_kind(ProblemKind::CopyBehind)
        });
        Box::pin(async { found.or(behind).map_or(Ok(()), Err) })
    }

    fn facts(&self) -> BoxFuture<'_, Vec<CopySet>> {
        Box::pin(async { join_all(self.all().iter().map(|member| member.facts(NAME))).await })
    }

    /// Also sets the gauges, because the node asks for problems before it renders metrics.
    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        Box::pin(async {
            let mut problems = Vec::new();
            for member in self.all() {
                let status = member.own_status().await;
                problems.extend(
                    member
                        .clock_problem()
                        .map(|text| problem(&status.name, &text).of_kind(ProblemKind::ClockOffset)),
                );
                let gauges = self.metrics.get().into_iter().flat_map(|(_, gauges)| gauges);
                for (gauge, (.., value)) in gauges.zip(GAUGES) {
                    gauge.get_or_create(&vec![("group", status.name.clone())]).set(value(&status) as i64);
                }
                problems.extend(status.problems.iter().map(|text| problem(&status.name, text)));
                if status.votes && self.drained.lock().is_some_and(|at| at.elapsed() < DRAIN_SILENCE) {
                    let text = "this node cannot leave until the members approve a roster without it";
                    problems.push(problem(&status.name, text));
                }
            }
            problems
        })
    }

    fn status(&self) -> BoxFuture<'_, Option<(&'static str, Value)>> {
        Box::pin(async {
            let groups = Some(self.statuses().await).filter(|groups| !groups.is_empty())?;
            Some((NAME, serde_json::to_value(groups).ok()?))
        })
    }

    /// Only the members can agree to do without this node.
    fn drain<'a>(&'a self, drain: &'a Drain) -> BoxFuture<'a, bool> {
        let is_leaving = drain.leaving.contains(&node_id(self.system.name()));
        *self.drained.lock() = is_leaving.then(Instant::now);
        Box::pin(async { !self.all().iter().any(|member| member.is_listed()) })
    }

    fn backup_parts(&self) -> BoxFuture<'_, Result<Vec<String>, BackupError>> {
        Box::pin(async { Ok(self.all().iter().map(|member| member.part_name()).collect()) })
    }

    fn backup<'a>(&'a self, part: &'a str) -> BoxFuture<'a, Result<Vec<BackupPart>, BackupError>> {
        Box::pin(async { Ok(vec![self.owner(part).ok_or(BackupError::Elsewhere)?.backup().await?]) })
    }

    fn has_restored<'a>(&'a self, part: &'a str) -> BoxFuture<'a, bool> {
        Box::pin(async {
            let Some(member) = self.owner(part) else { return false };
            member.has_restored().await
        })
    }

    fn end(&self) {
        self.all().iter().for_each(|member| member.end());
    }
}

fn problem(group: &str, text: &str) -> Problem {
    Problem::new(NAME, format!("Byzantine group {group}: {text}"))
}
