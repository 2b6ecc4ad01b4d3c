//! Five nodes as an operator starts them, and clients that remember what was acknowledged.
//!
//! a, b and c vote in the first map and keep the registers. c, d and e keep the group and the shards.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use synod::Node;
use synod::node::{Founders, Groups};
use synod::services::entities::{EntityOptions, Kinds};
use synod::services::kv::{Call, Consistency, Kv, KvLimits, Put};
use synod::services::members::Cluster;
use synod::services::registers::Registers;
use synod::services::replicated::Change;
use synod::sim::Simulation;
use synod::storage::{LogOptions, SimDisk};
use synod::transport::PeerName;
use tokio::time::{Instant, sleep, timeout};

use crate::entities::ledger::{Add, Count, Ledger, Ledgers, Note};
use crate::ground::PORT;

pub(super) const NAMES: [&str; 5] = ["a", "b", "c", "d", "e"];
const VOTERS: [&str; 3] = ["a", "b", "c"];
const HOSTS: [&str; 3] = ["c", "d", "e"];
const KINDS: [Kind; 4] = [Kind::Map, Kind::Group, Kind::Registers, Kind::Entities];
pub(super) const TIMEOUT: Duration = Duration::from_secs(60);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// Where a client keeps its data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Map,
    Group,
    Registers,
    Entities,
}

/// What a node starts on.
#[derive(Clone, Copy)]
pub(super) enum Disk {
    Own,
    /// An empty one for good.
    Lost,
    /// An empty one for this start.
    Unmounted,
    /// That of a node that does not run.
    Of(&'static str),
}

/// What a node's file says.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum File {
    Usual,
    /// The same with `members.found_with_majority`.
    Majority,
    /// It is the only founder, and has no address of another node.
    Alone,
    AloneWithAddress,
    Joins,
}

#[derive(Clone)]
struct Member {
    node: Node,
    cluster: Cluster,
    registers: Registers,
    groups: Groups,
}

pub(super) struct Fleet {
    simulation: Simulation,
    members: RefCell<BTreeMap<String, Member>>,
    /// How many writes were sent. Each has its own number.
    sent: Cell<u32>,
    acknowledged: RefCell<BTreeMap<Kind, Vec<u32>>>,
}

fn named(name: &str) -> PeerName {
    PeerName::new(name).expect("a name")
}

impl Fleet {
    pub(super) fn new(simulation: Simulation) -> Self {
        Self { simulation, members: RefCell::default(), sent: Cell::new(0), acknowledged: RefCell::default() }
    }

    /// All five, with data of each kind.
    pub(super) async fn founded(simulation: Simulation) -> Self {
        let fleet = Self::new(simulation);
        fleet.restart(&NAMES, Disk::Own).await;
        let founders = Founders { voters: HOSTS.map(named).to_vec(), witnesses: Vec::new() };
        let groups = fleet.member("a").groups;
        let add = async || groups.add("orders", Some(founders.clone()), TIMEOUT).await.is_ok();
        fleet.eventually("the group is added", add).await;
        fleet.is_well().await;
        fleet
    }

    /// Three voters, of which the first one founded alone.
    pub(super) async fn grown(simulation: Simulation) -> Self {
        let fleet = Self::new(simulation);
        fleet.start("a", File::Alone, Disk::Own).await.unwrap();
        fleet.eventually("it founds", async || fleet.write("a", Kind::Map).await).await;
        for name in ["b", "c"] {
            fleet.start(name, File::Joins, Disk::Own).await.unwrap();
        }
        let map = fleet.member("a").cluster.map().clone();
        fleet.eventually("it grows", async || fleet.change(&map, &VOTERS, &[]).await).await;
        fleet
    }

    pub(super) async fn restart(&self, names: &[&str], disk: Disk) {
        names.iter().for_each(|name| self.kill(name));
        for name in names {
            self.start(name, File::Usual, disk).await.expect("it starts");
        }
    }

    pub(super) fn kill(&self, name: &str) {
        self.members.borrow_mut().remove(name);
        self.simulation.kill(&named(name));
    }

    /// Starts a node in place of the one that runs.
    pub(super) async fn start(&self, name: &str, file: File, disk: Disk) -> Result<(), String> {
        let node = self.boot(name, file, disk).await?;
        let founders: &[&str] = match file {
            File::Usual | File::Majority if VOTERS.contains(&name) => &VOTERS,
            File::Alone | File::AloneWithAddress => &[name],
            File::Usual | File::Majority | File::Joins => &[],
        };
        let cluster = if founders.is_empty() {
            Cluster::join(&node).await
        } else {
            Cluster::found(&node, founders).await
        };
        let cluster = cluster.expect("it enters");
        let registers =
            node.registers("default", cluster.founders().voters.iter().map(PeerName::as_str)).await;
        let registers = registers.expect("the registers start");
        cluster.entrust(&registers);
        let groups = Groups::start(&node, cluster.map().clone(), NAMES.map(named), KvLimits::default());
        let options = EntityOptions { shards: 2, ..EntityOptions::default() };
        if file == File::Usual && HOSTS.contains(&name) {
            let kinds = Kinds::default().with::<Ledger, Ledgers>("ledger");
            node.host_entities(HOSTS, kinds, options).await.expect("it hosts");
        } else {
            node.reach_entities(HOSTS, &options).expect("it reaches entities");
        }
        self.members.borrow_mut().insert(name.to_owned(), Member { node, cluster, registers, groups });
        Ok(())
    }

    async fn boot(&self, name: &str, file: File, disk: Disk) -> Result<Node, String> {
        self.kill(name);
        if matches!(disk, Disk::Lost) {
            assert!(self.simulation.replace_disk(&named(name)));
        }
        let mut env = self.simulation.boot(&named(name));
        match disk {
            Disk::Own | Disk::Lost => {}
            Disk::Unmounted => env.disk = Some(Arc::new(SimDisk::default())),
            Disk::Of(other) => env.disk = self.simulation.boot(&named(other)).disk,
        }
        let seeds = VOTERS.into_iter().filter(|seed| *seed != name && file != File::Alone);
        let builder =
            Node::builder("test", name).env(env).log(LogOptions::sim()).bind(([0, 0, 0, 0], PORT).into());
        let builder = builder.join(seeds.map(|seed| self.simulation.endpoint(&named(seed), PORT)));
        let builder = if file == File::Majority { builder.found_with_majority() } else { builder };
        builder.start().await.map_err(|error| error.to_string())
    }

    /// Gives a node that lost its disk its votes back. Until then another node has to say that it lost its vote in the group.
    pub(super) async fn replace(&self, name: &str) {
        let other = self.member(if name == "c" { "b" } else { "c" });
        if VOTERS.contains(&name) {
            self.eventually("it votes again", async || {
                self.change(other.cluster.map(), &VOTERS, &[name]).await
            })
            .await;
        }
        if HOSTS.contains(&name) {
            let advice = format!("synod member --group orders replace {name}");
            self.eventually(&advice, async || {
                self.problems().await.iter().any(|it| it.text.ends_with(&advice))
            })
            .await;
            let group = other.groups.find("orders", TIMEOUT).await.unwrap().expect("the group");
            self.eventually("it votes in the group", async || self.change(&group, &HOSTS, &[name]).await)
                .await;
        }
    }

    async fn change(&self, map: &Kv, voters: &[&str], replace: &[&str]) -> bool {
        let ids = |names: &[&str]| names.iter().map(|name| synod::address::node_id(&named(name))).collect();
        let change = Change { voters: ids(voters), replace: ids(replace), ..Change::default() };
        map.replicated().expect("a replica").change_members(&change, TIMEOUT / 4).await.is_ok()
    }

    /// Waits until no node reports a problem. Every node then takes writes of each kind, has all earlier ones, and the same identity.
    pub(super) async fn is_well(&self) {
        self.eventually("no problem is left", async || self.problems().await.is_empty()).await;
        for (name, kind) in NAMES.into_iter().flat_map(|name| KINDS.map(|kind| (name, kind))) {
            let serves = async || self.write(name, kind).await && self.read(name, kind).await;
            self.eventually(&format!("{name} serves {kind:?}"), serves).await;
        }
        // Shards and registers fill a new disk by themselves, and the next mishap must not come before that.
        sleep(Duration::from_secs(8)).await;
        assert_eq!(self.problems().await, []);
        let identities: BTreeSet<_> = NAMES.map(|name| self.identity(name)).into();
        assert!(identities.len() == 1 && !identities.contains(&None), "{identities:?}");
    }

    /// Checks that data of these kinds takes no writes and gives no wrong reads, and that `service` is reported.
    pub(super) async fn refuses(&self, kinds: &[Kind], service: &str) {
        sleep(Duration::from_secs(10)).await;
        let running: Vec<String> = self.members.borrow().keys().cloned().collect();
        for (name, &kind) in running.iter().flat_map(|name| kinds.iter().map(move |kind| (name, kind))) {
            self.read(name, kind).await;
            assert!(!self.write(name, kind).await, "{name} took a write of {kind:?} without a majority");
        }
        let problems = self.problems().await;
        assert!(problems.iter().any(|problem| problem.service == service), "{service}: {problems:?}");
    }

    /// Says whether a write was acknowledged.
    pub(super) async fn write(&self, name: &str, kind: Kind) -> bool {
        let (member, number) = (self.member(name), self.sent.replace(self.sent.get() + 1));
        let key = number.to_string();
        let write = async {
            match kind {
                Kind::Map | Kind::Group => {
                    member.map(kind).await?.put(Put::new(&key, "x"), Call::default()).await.ok().map(drop)
                }
                Kind::Registers => member.registers.put(&key, "x").await.ok().map(drop),
                Kind::Entities => {
                    member.ledger(&key).ask(Add(Note { writer: 0, number })).await.ok().map(drop)
                }
            }
        };
        let is_acknowledged = timeout(REQUEST_TIMEOUT, write).await.is_ok_and(|done| done.is_some());
        self.acknowledged.borrow_mut().entry(kind).or_default().extend(is_acknowledged.then_some(number));
        is_acknowledged
    }

    /// Reads all acknowledged writes, until a read fails. Says whether none did, and panics if one finds nothing.
    pub(super) async fn read(&self, name: &str, kind: Kind) -> bool {
        let (member, numbers) = (self.member(name), self.acknowledged.borrow().get(&kind).cloned());
        for key in numbers.into_iter().flatten().map(|number| number.to_string()) {
            let read = async {
                Some(match kind {
                    Kind::Map | Kind::Group => member
                        .map(kind)
                        .await?
                        .get(&key, Consistency::Linearizable)
                        .await
                        .ok()?
                        .value
                        .is_some(),
                    Kind::Registers => member.registers.get(&key).await.ok()?.value.is_some(),
                    Kind::Entities => member.ledger(&key).ask(Count).await.ok()? == 1,
                })
            };
            let Ok(Some(is_there)) = timeout(REQUEST_TIMEOUT, read).await else { return false };
            assert!(is_there, "seed {}: {name} has lost write {key} of {kind:?}", self.simulation.seed());
        }
        true
    }

    pub(super) async fn eventually(&self, what: &str, holds: impl AsyncFn() -> bool) {
        let until = Instant::now() + TIMEOUT;
        while !holds().await {
            let seed = self.simulation.seed();
            assert!(Instant::now() < until, "seed {seed}: not in time: {what}; {:?}", self.problems().await);
            sleep(Duration::from_millis(250)).await;
        }
    }

    async fn problems(&self) -> Vec<synod::node::Problem> {
        let members: Vec<Member> = self.members.borrow().values().cloned().collect();
        futures_util::future::join_all(members.iter().map(|member| member.node.problems())).await.concat()
    }

    pub(super) fn node(&self, name: &str) -> Node {
        self.member(name).node
    }

    pub(super) fn identity(&self, name: &str) -> Option<String> {
        self.member(name).cluster.identity()
    }

    fn member(&self, name: &str) -> Member {
        self.members.borrow()[name].clone()
    }
}

impl Member {
    async fn map(&self, kind: Kind) -> Option<Kv> {
        if kind == Kind::Map {
            Some(self.cluster.map().clone())
        } else {
            self.groups.find("orders", TIMEOUT).await.ok()?
        }
    }

    fn ledger(&self, id: &str) -> synod::actor::ActorRef<Ledgers> {
        self.node.entity("ledger", id).expect("a proper id")
    }
}
