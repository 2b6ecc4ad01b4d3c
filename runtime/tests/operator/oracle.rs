//! Compares a cluster's lights with what its users got, and with the faults that were injected. It knows no rule of the verdict.

use std::cell::RefCell;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{join, join_all};
use synod::node::{NodeOperations, ProblemKind};
use synod::services::entities::NodeEntities;
use synod::services::verdict::{Finding, Verdict};
use tokio::time::sleep;

use crate::operator::checks::id;
use crate::operator::clients::Kind;
use crate::operator::fleet::{Fleet, Name};
use crate::operator::traffic::Sample;

/// For so many seconds after a fault, requests may fail.
pub(super) const GRACE: u64 = 20;
/// After so many seconds of failures, `status` has to name their cause.
pub(super) const LASTING: u64 = 30;

pub(super) struct Oracle {
    pub(super) fleet: Fleet,
    /// How many voters the cluster began with.
    pub(super) voters: usize,
    pub(super) faults: RefCell<Faults>,
}

/// What is really wrong.
#[derive(Clone, Debug, Default)]
pub(super) struct Faults {
    /// The paths that carry nothing from the first node to the second.
    pub(super) cuts: Vec<(Name, Name)>,
    /// For how many seconds they are cut, and then work, in turns.
    pub(super) flapping: Option<(u64, u64)>,
    pub(super) full: Vec<Name>,
    /// The members that do not run.
    pub(super) dead: Vec<Name>,
}

/// The requests of some seconds, and each node's verdict at their end.
pub(super) struct Observation {
    samples: Vec<Sample>,
    verdicts: Vec<(Name, Verdict)>,
    faults: Faults,
}

impl Faults {
    fn has_link(&self, one: Name, other: Name) -> bool {
        !self.cuts.contains(&(one, other)) && !self.cuts.contains(&(other, one))
    }
}

impl Oracle {
    /// Runs traffic for `grace` and `seconds`, of which only the latter count.
    pub(super) async fn observe(&self, grace: u64, seconds: u64) -> Observation {
        tracing::info!("second 0 of an observation, which counts from second {grace}");
        let verdicts = async {
            sleep(Duration::from_secs(grace + seconds - 1)).await;
            let running = self.fleet.running().into_iter();
            join_all(running.map(async |(name, member)| (name, member.node.verdict().await))).await
        };
        let (mut samples, verdicts) = join(self.fleet.traffic(grace + seconds), verdicts).boxed_local().await;
        samples.retain(|it| it.second >= grace);
        Observation { samples, verdicts, faults: self.faults.borrow().clone() }
    }

    /// Whether the first map has its first number of voters, and each shard three, on nodes that run and can store.
    pub(super) async fn is_redundant(&self) -> bool {
        let mut able = self.fleet.running();
        able.retain(|name, _| !self.faults.borrow().full.contains(name));
        let Some((_, map)) = self.fleet.leader(Kind::Map).await else { return false };
        let shards = self.fleet.pick(able.values()).node.entities().unwrap().shards().await;
        let replicas: Vec<_> = shards.iter().map(|it| &it.nodes).collect();
        tracing::info!(
            "{:?} can store, {} nodes vote, shards are on {replicas:?}",
            able.keys(),
            map.voters.len()
        );
        able.keys().filter(|name| map.voters.contains(&id(name))).count() >= self.voters
            && shards
                .iter()
                .all(|it| it.nodes.iter().filter(|it| able.contains_key(it.as_str())).count() >= 3)
    }
}

impl Observation {
    /// What holds under any fault, after [`LASTING`] seconds.
    pub(super) fn check_lights(&self) {
        let fails = |name| self.percent_failed(&|it| it.node == name);
        let connected = self.connected();
        let is_whole = connected.len() == self.verdicts.len();
        let has_broken_link = is_whole && !self.faults.cuts.is_empty() && self.faults.flapping.is_none();
        for (name, verdict) in self.verdicts.iter().filter(|(name, _)| connected.contains(name)) {
            if self.names().any(|name| fails(name) > 5.0) {
                let is_named = verdict.findings.iter().any(|it| self.is_cause(it, &connected));
                self.require(is_named && verdict.needs_operator(), "status names the cause", name);
            }
            if has_broken_link {
                let first = verdict.findings.first().filter(|it| it.kind == ProblemKind::Network);
                let is_named = first.is_some_and(|it| it.needs_operator && self.is_cause(it, &connected));
                self.require(is_named, "a broken link comes first", name);
            }
            if is_whole && self.faults.dead.is_empty() {
                let is_lossy = verdict.findings.iter().any(|it| it.to_string().contains("synod recover"));
                self.require(!is_lossy, "no advice loses data while all nodes run", name);
            }
        }
        if self.names().any(|name| fails(name) <= 5.0) {
            // Several nodes behind a partition cannot tell it from the death of all others, after which they have to go on.
            for name in self.names().filter(|it| connected.contains(it) || self.is_alone(it)) {
                let misled = self.count(&|it| it.node == name && it.was_serving && it.has_failed);
                let is_honest = 20 * misled <= self.count(&|it| it.node == name);
                self.require(is_honest, "a node that fails what others serve fails /servingz", name);
            }
        }
    }

    /// Whether some nodes pass `/servingz`, and under 1 % of their requests fail.
    fn is_served(&self) -> bool {
        self.serving() > 0 && self.percent_failed(&|it| it.was_serving) < 1.0
    }

    pub(super) fn check_majority_serves(&self) {
        self.require(self.is_served(), "under 1 % fail at the nodes that serve", "");
        self.require(2 * self.serving() > self.verdicts.len(), "most nodes serve", "");
    }

    /// If users were served `before` some nodes stopped, they still are, at each of the other nodes.
    pub(super) fn check_as_served_as(&self, before: &Self) {
        let is_open = |seen: &Self, name: Name| seen.count(&|it| it.node == name && !it.was_serving) == 0;
        if before.is_served() {
            self.require(self.is_served(), "nothing fails after may-stop", "");
            for name in self.names().filter(|name| is_open(before, *name)) {
                self.require(is_open(self, name), "may-stop closes no other node", name);
            }
        }
    }

    pub(super) fn check_healthy(&self) {
        self.require(self.count(&|it| it.has_failed || !it.was_serving) == 0, "a healthy cluster serves", "");
        for (name, verdict) in &self.verdicts {
            self.require(!verdict.needs_operator(), "a healthy cluster needs nobody", name);
        }
    }

    fn require(&self, holds: bool, rule: &str, at: &str) {
        let describe = |(name, verdict): &(Name, Verdict)| {
            let failed = self.samples.iter().filter(|it| it.node == *name && it.has_failed);
            let failed: Vec<_> = failed.map(|it| (it.second, it.work)).collect();
            let serving = self.count(&|it| it.node == *name && it.was_serving);
            let findings: Vec<_> = verdict.findings.iter().map(ToString::to_string).collect();
            format!("\n{name} served for {serving} s, failed {failed:?}, and reports {findings:?}")
        };
        let nodes = self.verdicts.iter().map(describe);
        assert!(holds, "broken rule: {rule} {at}\n{:?}{}", self.faults, nodes.collect::<String>());
    }

    fn is_cause(&self, finding: &Finding, connected: &[Name]) -> bool {
        let Faults { cuts, full, .. } = &self.faults;
        finding.nodes.iter().map(String::as_str).any(|node| match finding.kind {
            ProblemKind::Network => cuts.iter().any(|(from, to)| [*from, *to].contains(&node)),
            ProblemKind::DiskFull => full.contains(&node),
            ProblemKind::NodeDown => !connected.contains(&node),
            _ => false,
        })
    }

    /// The largest set of running nodes with paths between them.
    fn connected(&self) -> Vec<Name> {
        let is_linked = |a, b| self.faults.has_link(a, b);
        let around = |first| {
            let mut found = vec![first];
            while let Some(next) =
                self.names().find(|it| !found.contains(it) && found.iter().any(|near| is_linked(*it, *near)))
            {
                found.push(next);
            }
            found
        };
        self.names().map(around).max_by_key(Vec::len).expect("a node runs")
    }

    fn is_alone(&self, name: Name) -> bool {
        self.names().all(|other| other == name || !self.faults.has_link(name, other))
    }

    fn names(&self) -> impl Iterator<Item = Name> {
        self.verdicts.iter().map(|(name, _)| *name)
    }

    /// How many nodes passed `/servingz` in the worst second.
    fn serving(&self) -> usize {
        let beside = |one: &Sample| self.count(&|it| it.second == one.second && it.was_serving);
        self.samples.iter().map(beside).min().expect("there was traffic")
    }

    fn count(&self, pick: &dyn Fn(&Sample) -> bool) -> usize {
        self.samples.iter().filter(|it| pick(it)).count()
    }

    fn percent_failed(&self, pick: &dyn Fn(&Sample) -> bool) -> f64 {
        100.0 * self.count(&|it| pick(it) && it.has_failed) as f64 / self.count(pick).max(1) as f64
    }
}
