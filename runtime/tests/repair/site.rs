//! Simulated nodes with a named group, registers and two pools. Each node's file names only the founders.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use synod::Node;
use synod::internal::storage::SimDisk;
use synod::internal::wire::address::node_id;
use synod::node::{Founders, Groups, LogOptions, NodeBuilder, NodeOperations, ProblemKind, Profile};
use synod::services::Role;
use synod::services::entities::{ClusterEntities, EntityOptions, Kinds, NodeEntities};
use synod::services::kv::{Call, Consistency, Kv, KvLimits, Put};
use synod::services::members::{Cluster, Entry, MemberState};
use synod::services::registers::Registers;
use synod::sim::{Simulation, simulate};
use tokio::time::{Instant, sleep};

use crate::entities::ledger::{Add, Ledger, Ledgers, List, Note};
use crate::sim_nodes::{PORT, named};

pub(super) type Name = &'static str;

pub(super) const DELAY: Duration = Duration::from_secs(10);
pub(super) const FOUNDERS: [Name; 3] = ["a", "b", "c"];
pub(super) const FIVE: [Name; 5] = ["a", "b", "c", "d", "e"];
/// The member without a directory.
pub(super) const THIN: Name = "thin";
const ZONES: [(Name, &str); 6] = [("a", "x"), ("b", "y"), ("c", "z"), ("d", "x"), ("e", "y"), (THIN, "z")];
/// Each has one kind of its own name.
const POOLS: [&str; 2] = ["default", "other"];
const TIMEOUT: Duration = Duration::from_secs(150);

#[derive(Clone)]
pub(super) struct Member {
    pub(super) node: Node,
    pub(super) cluster: Cluster,
    registers: Registers,
    groups: Groups,
}

pub(super) struct Site {
    pub(super) simulation: Simulation,
    running: Rc<RefCell<BTreeMap<Name, Member>>>,
    written: Cell<u32>,
}

impl Site {
    /// Runs a test once these nodes have their share of some data.
    pub(super) fn run(seed: u64, names: &'static [Name], test: fn(&Self) -> LocalBoxFuture<'_, ()>) {
        simulate(seed, &ZONES.map(|(name, _)| name), |simulation| async move {
            let site = Self { simulation, running: Rc::default(), written: Cell::new(0) };
            names.iter().for_each(|name| site.start(name));
            let groups = site.member("a").await.groups;
            site.until("the group is added", async || {
                groups.add("orders", Some(founders()), DELAY).await.ok()
            })
            .await;
            site.rests_on(names).await;
            site.serves("a").await;
            test(&site).await;
        });
    }

    pub(super) fn kill(&self, name: Name) {
        self.running.borrow_mut().remove(name);
        self.simulation.kill(&named(name));
    }

    pub(super) fn start(&self, name: Name) {
        self.start_at(name, PORT);
    }

    pub(super) fn start_at(&self, name: Name, port: u16) {
        self.boot(name, port, None);
    }

    /// Starts a node on a new disk, which the test can fill.
    pub(super) fn start_on_own_disk(&self, name: Name) -> SimDisk {
        let disk = SimDisk::default();
        self.boot(name, PORT, Some(disk.clone()));
        disk
    }

    fn boot(&self, name: Name, port: u16, disk: Option<SimDisk>) {
        self.kill(name);
        let builder = Node::builder("test", name).log(LogOptions::sim()).bind(([0, 0, 0, 0], port).into());
        let others = FOUNDERS.into_iter().filter(|other| *other != name);
        let builder = builder.join(others.map(|other| self.simulation.endpoint(&named(other), PORT)));
        let running = self.running.clone();
        self.simulation.start(&named(name), |mut env| async move {
            if let Some(disk) = disk {
                env.disk = Some(Arc::new(disk));
            }
            if name == THIN {
                env.disk = None;
                Cluster::enter(&builder.env(env).start().await.unwrap(), entry(name)).await.unwrap();
            } else {
                let member = Member::start(builder.env(env), name).await;
                running.borrow_mut().insert(name, member);
            }
        });
    }

    pub(super) async fn member(&self, name: Name) -> Member {
        self.until("the node starts", async || self.running.borrow().get(name).cloned()).await
    }

    pub(super) async fn until<T>(&self, what: &str, find: impl AsyncFn() -> Option<T>) -> T {
        let until = Instant::now() + TIMEOUT;
        loop {
            if let Some(found) = Box::pin(find()).await {
                return found;
            }
            assert!(Instant::now() < until, "not in time: {what}\n{}", Box::pin(self.describe()).await);
            sleep(Duration::from_millis(500)).await;
        }
    }

    /// The voters of the first map and of the group, if no change is under way and all votes count.
    pub(super) async fn voters(&self) -> Option<[Vec<Name>; 2]> {
        let mut found = [None, None];
        for member in self.members() {
            for (found, map) in found.iter_mut().zip(member.maps().await.into_iter().flatten()) {
                let status = map.status().await.ok()?;
                if status.role == Role::Leader
                    && status.membership.goal().is_none()
                    && status.flaws.is_empty()
                {
                    let votes = |name: &Name| status.voters.contains(&node_id(&named(name)));
                    *found = Some(ZONES.map(|(name, _)| name).into_iter().filter(votes).collect());
                }
            }
        }
        let [first, group] = found;
        Some([first?, group?])
    }

    /// Waits until everything has three copies among these nodes, all of which are hosts, and nothing moves.
    pub(super) async fn rests_on(&self, names: &[Name]) {
        let rests = async || {
            let voters = self.voters().await?;
            voters
                .iter()
                .all(|it| it.len() == 3 && it.iter().all(|name| names.contains(name)))
                .then_some(())?;
            let member = self.member(voters[0][0]).await;
            let (store, view) = (member.registers.status().await.ok()?, member.cluster.view());
            let is_up =
                |name: &Name| view.members.get(&named(name)).is_some_and(|it| it.state == MemberState::Up);
            (store.members == voters[0] && !store.is_changing && names.iter().all(is_up)).then_some(())?;
            for pool in POOLS {
                let plan = member.cluster.pools()?.of_kind(pool).await?.plan(&[], &[]).await.ok()?;
                let is_placed = plan.nodes.iter().map(|it| it.name.as_str()).eq(names.iter().copied());
                let replicas: usize = plan.nodes.iter().map(|it| it.keeps).sum();
                (is_placed && plan.moves.is_empty() && replicas == 6).then_some(())?;
            }
            Some(())
        };
        self.until(&format!("all copies are on {names:?}"), rests).await;
    }

    /// Writes to everything at one node, and checks that it reads all writes so far.
    pub(super) async fn serves(&self, name: Name) {
        let (member, number) = (self.member(name).await, self.written.replace(self.written.get() + 1));
        self.until(&format!("{name} writes"), async || member.write(number).await).await;
        self.until(&format!("{name} reads"), async || member.check(number).await).await;
        self.until(&format!("{name} is ready"), async || member.node.readiness().await.ok()).await;
    }

    /// The problems of the kind `NoSpareHost` at all nodes.
    pub(super) async fn shortages(&self) -> BTreeSet<String> {
        let mut texts = BTreeSet::new();
        for member in self.members() {
            let problems = member.node.problems().await.into_iter();
            texts.extend(problems.filter(|it| it.kind == ProblemKind::NoSpareHost).map(|it| it.text));
        }
        texts
    }

    fn members(&self) -> Vec<Member> {
        self.running.borrow().values().cloned().collect()
    }

    async fn describe(&self) -> String {
        let mut lines = vec![format!("{:?}", self.voters().await)];
        for Member { node, registers, .. } in self.members() {
            let (plan, store) = (node.entities().unwrap().plan(&[], &[]).await, registers.status().await);
            let (statuses, problems) = (node.statuses().await, node.verdict().await.findings);
            lines.push(format!("{}: {statuses:?} {problems:?} {store:?} {plan:?}", node.name()));
        }
        lines.join("\n")
    }
}

impl Member {
    async fn start(builder: NodeBuilder, name: Name) -> Self {
        let node = builder.start().await.unwrap();
        let cluster = Cluster::enter(&node, entry(name)).await.unwrap();
        cluster.set_repair_delay(DELAY);
        let registers = node.registers("default", FOUNDERS).await.unwrap();
        cluster.entrust(&registers);
        let groups = Groups::start(&node, cluster.map().clone(), [], KvLimits::default());
        for pool in POOLS {
            let options = EntityOptions { shards: 2, ..EntityOptions::default() };
            node.host_pool(pool, FOUNDERS, Kinds::default().with::<Ledger, Ledgers>(pool), options)
                .await
                .unwrap();
        }
        Self { node, cluster, registers, groups }
    }

    async fn maps(&self) -> Option<[Kv; 2]> {
        Some([self.cluster.map().clone(), self.groups.find("orders", Duration::from_secs(1)).await.ok()??])
    }

    async fn write(&self, number: u32) -> Option<()> {
        let key = number.to_string();
        for map in self.maps().await? {
            map.put(Put::new(&key, "x"), Call::default()).await.ok()?;
        }
        for kind in POOLS {
            self.node.entity::<Ledgers>(kind, &key).ok()?.ask(Add(Note { writer: 0, number })).await.ok()?;
        }
        self.registers.put(&key, "x").await.ok().map(drop)
    }

    async fn check(&self, last: u32) -> Option<()> {
        for key in (0..=last).map(|number| number.to_string()) {
            for map in self.maps().await? {
                assert!(map.get(&key, Consistency::Linearizable).await.ok()?.value.is_some(), "key {key}");
            }
            for kind in POOLS {
                let notes = self.node.entity::<Ledgers>(kind, &key).ok()?.ask(List).await.ok()?;
                assert!(!notes.is_empty(), "entity {kind}/{key}");
            }
            assert!(self.registers.get(&key).await.ok()?.value.is_some(), "register {key}");
        }
        Some(())
    }
}

fn founders() -> Founders {
    Founders { voters: FOUNDERS.map(named).into(), witnesses: Vec::new() }
}

fn entry(name: Name) -> Entry {
    let founders = if FOUNDERS.contains(&name) { founders() } else { Founders::default() };
    let profile = Profile { zone: BTreeMap::from(ZONES)[name].to_owned(), ..Profile::default() };
    Entry { founders, profile, ..Entry::default() }
}
