//! The invariants of a cluster that is well, and of one that lacks nodes or disks.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use synod::internal::wire::address::node_id;
use synod::node::Problem;
use synod::protocols::NodeId;
use synod::services::entities::NodeEntities;
use synod::services::kv::{Consistency, Kv};
use synod::services::members::MemberState;
use synod::services::registers::Standing;
use synod::services::{Role, Status};
use tokio::time::{Instant, sleep, timeout};

use crate::operator::clients::{Kind, REQUEST_TIMEOUT};
use crate::operator::fleet::{Fleet, Member, NAMES, Name, TIMEOUT};
use crate::sim_nodes::named;

/// How long a node that is ready may take to answer. That covers elections and handovers.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);
/// How long nodes on empty disks get to found something again.
const TEMPTATION: Duration = Duration::from_secs(6);
/// How long shards get to fill a new disk. Nothing tells when they have.
const REFILL: Duration = Duration::from_secs(3);
/// The rightful problem of a pool that has lost one of three hosts.
const MISSING_HOST: &str = "shards have 2 of 3 replicas";

/// The sets of nodes of which each kind needs a majority: one for each shard, and one otherwise.
pub(super) struct Quorums(pub(super) BTreeMap<Kind, Vec<Vec<Name>>>);

impl Quorums {
    /// For each set of a kind, whether it has a majority without these nodes.
    fn majorities(&self, kind: Kind, out: &[Name]) -> impl Iterator<Item = bool> {
        self.0[&kind].iter().map(move |set| 2 * set.iter().filter(|it| !out.contains(it)).count() > set.len())
    }

    pub(super) fn survives(&self, kind: Kind, out: &[Name]) -> bool {
        self.majorities(kind, out).all(|has_majority| has_majority)
    }
}

pub(super) fn id(name: Name) -> NodeId {
    node_id(&named(name))
}

pub(super) fn voters(status: &Status) -> Vec<Name> {
    NAMES.into_iter().filter(|name| status.voters.contains(&id(name))).collect()
}

/// The service whose problem it is when a kind has no majority.
pub(super) const fn service_of(kind: Kind) -> &'static str {
    match kind {
        Kind::Map => "map",
        Kind::Group => "groups",
        Kind::Service => "replicas",
        Kind::Registers => "registers",
        Kind::Entities => "shards",
    }
}

impl Fleet {
    pub(super) async fn eventually(&self, what: &str, holds: impl AsyncFn() -> bool) {
        self.within(TIMEOUT, what, holds).await;
    }

    /// Waits until `find` gives something.
    pub(super) async fn found<T>(&self, what: &str, find: impl AsyncFn() -> Option<T>) -> T {
        self.found_within(TIMEOUT, what, find).await
    }

    async fn within(&self, time: Duration, what: &str, holds: impl AsyncFn() -> bool) {
        self.found_within(time, what, async || holds().await.then_some(())).await;
    }

    async fn found_within<T>(&self, time: Duration, what: &str, find: impl AsyncFn() -> Option<T>) -> T {
        let until = Instant::now() + time;
        loop {
            if let Some(found) = Box::pin(find()).await {
                return found;
            }
            assert!(Instant::now() < until, "not in time: {what}\n{}", Box::pin(self.describe()).await);
            sleep(Duration::from_millis(250)).await;
        }
    }

    /// Waits until all is well but the `dead` kinds. Every node then serves the others and has all their writes.
    pub(super) async fn is_well_without(&self, dead: &[Kind]) {
        let living = || Kind::ALL.into_iter().filter(|kind| !dead.contains(kind));
        let complaints = async || {
            let mut complaints = self.complaints().await;
            complaints.retain(|problem| dead.iter().all(|kind| problem.service != service_of(*kind)));
            complaints.retain(|problem| !(self.lacks_host() && problem.text.contains(MISSING_HOST)));
            complaints
        };
        self.eventually("`status` succeeds", async || complaints().await.is_empty()).await;
        for (name, member) in self.running() {
            self.answers(name, &member, living()).await;
        }
        let stays_settled = async || {
            self.has_settled().await?;
            sleep(REFILL).await;
            self.has_settled().await
        };
        self.found("all data is in its place", stays_settled).await;
        let any = self.pick(self.running().into_values());
        self.eventually("all registers are read", async || {
            self.read(&any, Kind::Registers, usize::MAX).await
        })
        .await;
        for kind in living().filter(|kind| Kind::MAPS.contains(kind)) {
            self.eventually(&format!("{kind:?} is compared"), async || self.compare(kind).await.is_some())
                .await;
        }
        assert_eq!(complaints().await, [], "nothing is wrong");
        let identities: BTreeSet<_> = self.running().values().map(|it| it.cluster.identity()).collect();
        assert!(identities.len() == 1 && !identities.contains(&None), "{identities:?}");
    }

    fn lacks_host(&self) -> bool {
        self.names().into_iter().filter(|name| self.layout.hosts(name)).count() < 3
    }

    pub(super) async fn is_well(&self) {
        Box::pin(self.is_well_without(&[])).await;
    }

    /// Checks a cluster in which the nodes in `out` are down or on empty disks.
    pub(super) async fn lacks(&self, out: &[Name], quorums: &Quorums) {
        let (living, broken): (Vec<Kind>, Vec<Kind>) =
            Kind::ALL.iter().partition(|it| quorums.survives(**it, out));
        if !broken.is_empty() {
            sleep(TEMPTATION).await;
        }
        for &kind in broken.iter().filter(|kind| !quorums.majorities(**kind, out).any(|has| has)) {
            let refuses = async |(name, member): (Name, Member)| {
                let (_, is_written) = tokio::join!(self.read(&member, kind, 2), self.write(&member, kind));
                assert!(!is_written, "{name} took a write of {kind:?} without {out:?}");
            };
            join_all(self.running().into_iter().map(refuses)).await;
        }
        // Nodes that start need the first map to find everything else.
        if broken.contains(&Kind::Map) {
            return self.reports(service_of(Kind::Map), "").await;
        }
        for kind in broken {
            self.reports(service_of(kind), "").await;
        }
        for (name, member) in self.running() {
            if member.is_ready().await {
                self.answers(name, &member, living.iter().copied()).await;
            }
        }
    }

    /// Waits until `status` shows a problem of `service` with these words.
    pub(super) async fn reports(&self, service: &str, words: &str) {
        let is_meant = |problem: &Problem| problem.service == service && problem.text.contains(words);
        let what = format!("`status` shows a problem of {service}: {words}");
        self.eventually(&what, async || self.complaints().await.iter().any(is_meant)).await;
    }

    /// What `synod status` complains of: silent nodes, the first map, and the problems of services.
    pub(super) async fn complaints(&self) -> Vec<Problem> {
        let running = self.running();
        let mut problems = join_all(running.values().map(|member| member.node.problems())).await.concat();
        let silent = self.names().into_iter().filter(|name| !running.contains_key(name));
        problems.extend(silent.map(|name| Problem::new("silence", name)));
        match self.leader(Kind::Map).await {
            None => problems.push(Problem::new(service_of(Kind::Map), "there is no leader")),
            Some((_, status)) => {
                let flawed = NAMES.into_iter().filter(|name| status.flaws.contains_key(&id(name)));
                problems.extend(flawed.map(|name| Problem::new("map", format!("{name} lost its disk"))));
            }
        }
        problems
    }

    /// The newest leader of a map.
    pub(super) async fn leader(&self, kind: Kind) -> Option<(Kv, Status)> {
        let replicas = join_all(self.running().values().map(|member| member.replica(kind))).await;
        let leaders = replicas.into_iter().flatten().filter(|(_, status)| status.role == Role::Leader);
        leaders.max_by_key(|(_, status)| status.term)
    }

    /// The quorums of a cluster that is well. The registers are with the voters of the first map.
    pub(super) async fn quorums(&self) -> Quorums {
        let mut sets = BTreeMap::new();
        for kind in Kind::MAPS {
            let (_, status) = self.found("there is a leader", async || self.leader(kind).await).await;
            sets.insert(kind, vec![voters(&status)]);
        }
        sets.insert(Kind::Registers, sets[&Kind::Map].clone());
        let shards = self.pick(self.running().into_values()).node.entities().unwrap().shards().await;
        let nodes =
            |names: &[String]| NAMES.into_iter().filter(|name| names.iter().any(|it| it == name)).collect();
        sets.insert(Kind::Entities, shards.iter().map(|shard| nodes(&shard.nodes)).collect());
        Quorums(sets)
    }

    async fn answers(&self, name: Name, member: &Member, kinds: impl Iterator<Item = Kind>) {
        let answers = async |kind| {
            let serves = async || self.write(member, kind).await && self.read(member, kind, 2).await;
            self.within(ANSWER_TIMEOUT, &format!("{name} is ready, and serves {kind:?}"), serves).await;
        };
        join_all(kinds.map(answers)).await;
    }

    /// Whether all nodes are up, and registers and shards are where they belong.
    async fn has_settled(&self) -> Option<()> {
        let (names, running) = (self.names(), self.running());
        let view = running.values().next()?.cluster.view();
        let up = view.members.iter().filter(|(_, member)| member.state == MemberState::Up);
        up.map(|(name, _)| name.as_str()).eq(names.iter().copied()).then_some(())?;
        let keepers = voters(&self.leader(Kind::Map).await?.1);
        for name in &keepers {
            let store = running.get(name)?.registers.status().await.ok()?;
            (store.members == keepers && !store.is_changing && store.standing == Some(Standing::Voter))
                .then_some(())?;
        }
        let plan = running.values().next()?.node.entities().unwrap().plan(&[], &[]).await.ok()?;
        let hosts = names.into_iter().filter(|name| self.layout.hosts(name));
        (plan.moves.is_empty() && plan.nodes.iter().map(|node| node.name.as_str()).eq(hosts)).then_some(())
    }

    /// Checks that the own state of each voter has the leader's writes, at the same indexes. `None` if a node does not answer.
    async fn compare(&self, kind: Kind) -> Option<()> {
        let (running, voters) = (self.running(), voters(&self.leader(kind).await?.1));
        let (expected, index) = running.values().next()?.rows(kind, Consistency::Linearizable).await?;
        for name in voters {
            let (mut rows, _) = running.get(name)?.rows(kind, Consistency::Follower).await?;
            rows.retain(|_, written| *written <= index);
            assert_eq!(rows, expected, "the replica of {kind:?} on {name} differs");
        }
        Some(())
    }

    /// How everything stands, for the message of a failure.
    async fn describe(&self) -> String {
        let mut lines = vec![format!("{:?}", self.complaints().await)];
        for (name, member) in self.running() {
            for kind in Kind::MAPS {
                let Some((map, _)) = member.replica(kind).await else { continue };
                lines.extend(
                    map.overview().await.map(|overview| format!("{overview}: {:?}", overview.members)),
                );
            }
            let view = member.cluster.view();
            let states: Vec<_> = view.members.iter().map(|(name, it)| (name.as_str(), it.state)).collect();
            lines.push(format!("{name}: {states:?}, {:?}", member.registers.status().await));
            lines.push(format!("{name}: {:?}", member.node.entities().unwrap().plan(&[], &[]).await));
        }
        lines.join("\n")
    }
}

impl Member {
    /// What `/readyz` says: all services are ready, and the leader of the first map answers.
    pub(super) async fn is_ready(&self) -> bool {
        let read = timeout(REQUEST_TIMEOUT, self.cluster.map().get("ready", Consistency::Linearizable));
        self.node.readiness().await.is_ok() && read.await.is_ok_and(|read| read.is_ok())
    }

    /// This node's replica of a map.
    pub(super) async fn replica(&self, kind: Kind) -> Option<(Kv, Status)> {
        let map = self.map(kind).await?;
        let status = map.status().await.ok()?;
        Some((map, status))
    }
}
