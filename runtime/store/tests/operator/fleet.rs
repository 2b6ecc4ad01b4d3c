//! The nodes of a cluster in one of the manual's layouts, and the program that they run.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::error::Error;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use synod::Node;
use synod::internal::cluster::members::SlowCause;
use synod::internal::storage::SimDisk;
use synod::node::{Founders, Group, Groups, LogOptions, NodeBuilder, NodeOperations, RaftConfig};
use synod::protocols::prng::Prng;
use synod::services::entities::{EntityOptions, Kinds, NodeEntities};
use synod::services::kv::{Consistency, Kv, KvLimits};
use synod::services::members::{Cluster, Entry};
use synod::services::queues::ReliableSender;
use synod::services::verdict::Verdict;
use synod::sim::Simulation;
use synod_bft::{BftClient, Byzantine};
use synod_store::{Level, StoreDefinition, Stores};
use tokio::time::{Instant, sleep, timeout};

use crate::operator::ledger::{Ledger, Ledgers};
use crate::operator::machine::Machine;
use crate::operator::services::{Audit, Bookings, Received, open_audit, open_queue};
use crate::world::{FIVE, FOUR, THREE, peer, seconds};

pub(super) type Name = &'static str;

pub(super) const GROUP: &str = "orders";
pub(super) const TIMEOUT: Duration = seconds(90);
/// So short that self-repair often runs while the operator acts.
const REPAIR_DELAY: Duration = seconds(8);
const PORT: u16 = 7000;

#[derive(Clone, Copy, Debug)]
pub(super) struct Layout {
    pub(super) nodes: &'static [Name],
    voters: &'static [Name],
    witnesses: &'static [Name],
    /// The founders of the shards, the group and the program's own service.
    hosts: &'static [Name],
    /// Only the hosts run a named pool. Every node with data runs the pool `default`.
    pool: &'static str,
    /// The members of the Byzantine group, which needs four.
    pub(super) auditors: &'static [Name],
}

impl Layout {
    pub(super) const THREE: Self =
        Self { nodes: &THREE, voters: &THREE, witnesses: &[], hosts: &THREE, pool: "default", auditors: &[] };
    pub(super) const ONE_VOTER_AND_POOL: Self =
        Self { nodes: &FOUR, voters: &["a"], hosts: &["b", "c", "d"], pool: "stock", ..Self::THREE };
    pub(super) const ALL: [Self; 7] = [
        Self::THREE,
        Self { nodes: &FOUR, auditors: &FOUR, ..Self::THREE },
        Self { voters: &["a", "b"], witnesses: &["c"], hosts: &["a", "b"], ..Self::THREE },
        Self { auditors: &FOUR, ..Self::ONE_VOTER_AND_POOL },
        Self { nodes: &FIVE, hosts: &["c", "d", "e"], pool: "stock", auditors: &FOUR, ..Self::THREE },
        Self { nodes: &FIVE, voters: &FIVE, hosts: &FIVE, auditors: &FIVE, ..Self::THREE },
        Self { nodes: &["a"], voters: &["a"], hosts: &["a"], ..Self::THREE },
    ];

    fn founders(&self, voters: &[Name]) -> Founders {
        let peers = |names: &[Name]| names.iter().copied().map(peer).collect();
        Founders { voters: peers(voters), witnesses: peers(self.witnesses) }
    }
}

#[derive(Clone)]
pub(super) struct Member {
    pub(super) node: Node,
    pub(super) cluster: Cluster,
    pub(super) groups: Groups,
    pub(super) service: Kv,
    pub(super) queue: Rc<ReliableSender<u32>>,
    pub(super) received: Received,
    pub(super) auditor: Option<Byzantine<Audit>>,
    pub(super) audit: Option<BftClient<Audit>>,
}

pub(super) struct Fleet {
    simulation: Simulation,
    pub(super) layout: Layout,
    pub(super) machines: BTreeMap<Name, Arc<Machine>>,
    started: Rc<RefCell<BTreeMap<Name, Result<Member, String>>>>,
    received: Received,
    rng: RefCell<Prng>,
}

impl Fleet {
    /// Starts all nodes, and creates the group and a store of each level.
    pub(super) async fn found(simulation: Simulation, layout: Layout) -> Self {
        let machines = layout.nodes.iter().map(|name| (*name, Arc::default())).collect();
        let rng = RefCell::new(Prng::fork(simulation.seed(), 8));
        let fleet =
            Self { simulation, layout, machines, started: Rc::default(), received: Rc::default(), rng };
        layout.nodes.iter().for_each(|name| fleet.start(name));
        for name in layout.nodes {
            fleet.until(&format!("{name} is ready"), TIMEOUT, async || fleet.is_ready(name).await).await;
        }
        let Member { node, groups, .. } = &fleet.running()["a"];
        crate::world::until_up(node, layout.nodes.len()).await;
        groups.add(GROUP, Some(layout.founders(layout.hosts)), TIMEOUT).await.unwrap();
        let n = (layout.nodes.len() - layout.witnesses.len()).min(3) as u8;
        for level in Level::ALL {
            let (plain, has_ring) =
                (StoreDefinition::new(level), [Level::Quorum, Level::Eventual].contains(&level));
            let definition = if has_ring { plain.n(n) } else { plain };
            Stores::of(node).unwrap().create(level.as_str(), definition).await.unwrap();
        }
        fleet
    }

    pub(super) fn pick<T: Clone>(&self, from: impl IntoIterator<Item = T>) -> T {
        let from = Vec::from_iter(from);
        self.rng.borrow_mut().pick(&from).expect("there is a choice").clone()
    }

    pub(super) fn kill(&self, name: Name) {
        self.machines[name].lose_power(self.rng.borrow_mut().next_u64());
        self.simulation.kill(&peer(name));
        self.started.borrow_mut().remove(name);
    }

    pub(super) fn start(&self, name: Name) {
        // Few heartbeats keep a seed cheap. Early and slow snapshots stand for much data.
        let raft = RaftConfig {
            heartbeat: Duration::from_millis(200),
            election_timeout: Duration::from_millis(800),
            snapshot_entries: 16,
            keep_entries: 4,
            snapshot_rate: 8_000,
            ..RaftConfig::default()
        };
        let others = self.layout.nodes.iter().filter(|other| **other != name);
        let builder =
            Node::builder("sim", name).log(LogOptions::sim()).raft(raft).bind(([0, 0, 0, 0], PORT).into());
        let builder = builder.join(others.map(|other| self.simulation.endpoint(&peer(other), PORT)));
        let (layout, started, machine) = (self.layout, self.started.clone(), self.machines[name].clone());
        let (key_number, received) = (*machine.key_number.lock(), self.received.clone());
        self.simulation.start(&peer(name), |env| {
            let builder = builder.env(machine.env(env));
            async move {
                let member = Box::pin(program(builder, name, layout, key_number, received)).await;
                started.borrow_mut().insert(name, member.map_err(|error| error.to_string()));
            }
        });
    }

    /// Zero makes that part of the node quick again.
    pub(super) fn slow_down(&self, name: Name, cause: SlowCause, delay: Duration) {
        let (simulation, node) = (&self.simulation, peer(name));
        match cause {
            SlowCause::Link => {
                simulation.names().iter().for_each(|it| simulation.distance(&node, it, delay / 2))
            }
            SlowCause::Disk => simulation.disk_speed(&node).set_sync_time(delay),
            _ => simulation.delay_wakes(&node, delay),
        }
    }

    /// Restarts a node on this disk, and returns the one that it had.
    pub(super) fn restart_on(&self, name: Name, disk: SimDisk) -> SimDisk {
        self.kill(name);
        let before = std::mem::replace(&mut *self.machines[name].disk.lock(), disk);
        self.start(name);
        before
    }

    pub(super) fn running(&self) -> BTreeMap<Name, Member> {
        let started = self.started.borrow().clone().into_iter();
        started
            .map(|(name, it)| (name, it.unwrap_or_else(|error| panic!("{name} did not start: {error}"))))
            .collect()
    }

    /// The verdict of any node.
    pub(super) async fn verdict(&self) -> Verdict {
        self.pick(self.running().into_values()).node.verdict().await
    }

    /// What `/readyz` answers.
    pub(super) async fn is_ready(&self, name: Name) -> bool {
        let Some(Member { node, cluster, .. }) = self.running().remove(name) else { return false };
        let read = cluster.map().get("ready", Consistency::Linearizable);
        timeout(seconds(1), read).await.is_ok_and(|it| it.is_ok()) && node.readiness().await.is_ok()
    }

    pub(super) async fn until(&self, what: &str, limit: Duration, holds: impl AsyncFn() -> bool) {
        assert!(
            within(limit, holds).await,
            "not within {limit:?}: {what}\n{}",
            Box::pin(self.describe()).await
        );
    }

    async fn describe(&self) -> String {
        let mut lines =
            Vec::from_iter(self.verdict().await.findings.iter().map(|it| format!("{:?}: {it}", it.kind)));
        for (name, member) in self.running() {
            lines.push(format!("{name}: {:?}", member.node.readiness().await));
        }
        lines.join("\n")
    }
}

/// Whether the condition comes true in time.
pub(super) async fn within(limit: Duration, holds: impl AsyncFn() -> bool) -> bool {
    let begun = Instant::now();
    while !Box::pin(holds()).await {
        if begun.elapsed() >= limit {
            return false;
        }
        sleep((begun.elapsed() / 3).clamp(Duration::from_millis(200), seconds(2))).await;
    }
    true
}

async fn program(
    builder: NodeBuilder,
    name: Name,
    layout: Layout,
    key_number: u8,
    received: Received,
) -> Result<Member, Box<dyn Error>> {
    let Layout { nodes, voters, witnesses, hosts, pool, auditors } = layout;
    let (node, mut entry) = (builder.start().await?, Entry::default());
    if voters.contains(&name) || witnesses.contains(&name) {
        entry.founders = layout.founders(voters);
    }
    let cluster = Cluster::enter(&node, entry).await?;
    cluster.set_repair_delay(REPAIR_DELAY);
    cluster.entrust(&node.registers("default", voters).await?);
    let groups = Groups::start(&node, cluster.map().clone(), [], KvLimits::default());
    Stores::start(&node).await?;
    if hosts.contains(&name) || pool == "default" && !witnesses.contains(&name) {
        let options = EntityOptions { shards: 2, ..EntityOptions::default() };
        let kinds = Kinds::default().with::<Ledger, Ledgers>("ledger").entity::<Bookings>();
        node.host_pool(pool, hosts, kinds, options).await?;
    } else {
        let _pools = node.reach_pools();
    }
    let others = nodes.iter().filter(|other| !hosts.contains(other) && !witnesses.contains(other));
    let service = node.kv_by("prices", &Group::of(hosts).witnesses(witnesses).others(others)).await?;
    let queue = Rc::new(open_queue(&node, received.clone()).await?);
    let (auditor, audit) = open_audit(&node, auditors, key_number).await?;
    Ok(Member { node, cluster, groups, service, queue, received, auditor, audit })
}
