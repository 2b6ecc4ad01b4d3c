//! Simulated nodes with entities, a state machine and a singleton, and requests to all of them and to the first map.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::{LocalBoxFuture, join_all};
use synod::Node;
use synod::node::{LogOptions, NodeBuilder};
use synod::prelude::*;
use synod::services::kv::{Call, Put};
use synod::services::members::{Cluster, MemberState};
use synod::sim::{Simulation, simulate};
use tokio::time::{Instant, sleep};

use crate::counter::Counter;
use crate::repair::site::{FOUNDERS, Name};
use crate::sim_nodes::{PORT, named};

pub(super) const SECOND: Duration = Duration::from_secs(1);

#[derive(Default, Serialize, Deserialize)]
struct Purse(i64);

#[entity("purse")]
impl Purse {
    fn apply(&mut self, cents: i64) {
        self.0 += cents;
    }

    pub(crate) fn pay(purse: &mut Live<Self>, cents: i64) {
        purse.persist(cents);
    }
}

#[derive(Clone, Message, Wire, Serialize, Deserialize)]
#[rtype(result = "String")]
#[wire(id = "test.clerk.Locate")]
struct Locate;

interface!(Clerks = "test.clerks" { Locate });

#[derive(Remote)]
#[remote(Clerks)]
struct Clerk(Name);

impl Actor for Clerk {
    type Context = Context<Self>;
}

impl Handler<Locate> for Clerk {
    type Result = String;

    fn handle(&mut self, _: Locate, _: &mut Context<Self>) -> String {
        self.0.to_owned()
    }
}

pub(super) struct Traffic {
    pub(super) simulation: Simulation,
    pub(super) names: &'static [Name],
    nodes: Rc<RefCell<BTreeMap<Name, Node>>>,
}

impl Traffic {
    pub(super) fn run(seed: u64, names: &'static [Name], test: fn(&Self) -> LocalBoxFuture<'_, ()>) {
        simulate(seed, names, |simulation| async move {
            let traffic = Self { simulation, names, nodes: Rc::default() };
            names.iter().for_each(|name| traffic.start(name, |builder| builder));
            sleep(8 * SECOND).await;
            test(&traffic).await;
        });
    }

    pub(super) fn start(&self, name: Name, adjust: fn(NodeBuilder) -> NodeBuilder) {
        self.simulation.kill(&named(name));
        let builder = Node::builder("test", name).log(LogOptions::sim()).bind(([0, 0, 0, 0], PORT).into());
        let others = FOUNDERS.into_iter().filter(|other| *other != name);
        let builder = adjust(builder.join(others.map(|other| self.simulation.endpoint(&named(other), PORT))));
        let (nodes, names) = (self.nodes.clone(), self.names);
        self.simulation.start(&named(name), |env| async move {
            let node = builder.env(env).start().await.unwrap();
            if FOUNDERS.contains(&name) {
                Cluster::found(&node, FOUNDERS).await.unwrap();
            } else {
                Cluster::join(&node).await.unwrap();
            }
            let options = EntityOptions { shards: names.len() as u32, ..EntityOptions::default() };
            node.host_entities(FOUNDERS, Kinds::default().entity::<Purse>(), options).await.unwrap();
            node.host_state_machine("counter", Counter::default()).unwrap();
            for singleton in names {
                node.singleton(singleton, move |_, _| Clerk(name)).unwrap();
            }
            nodes.borrow_mut().insert(name, node);
        });
    }

    pub(super) fn node(&self, name: Name) -> Node {
        self.nodes.borrow()[name].clone()
    }

    pub(super) fn cluster(&self, name: Name) -> Cluster {
        self.node(name).cluster().unwrap()
    }

    /// The voters, the leader first.
    pub(super) async fn voters(&self) -> [Name; 3] {
        let (leader, mut voters) = (self.cluster("a").status().await.leader, FOUNDERS);
        voters.sort_by_key(|name| leader != Some(named(name)));
        voters
    }

    pub(super) fn cut(&self, one: Name, other: Name) {
        self.simulation.cut_path(&named(one), &named(other));
        self.simulation.cut_path(&named(other), &named(one));
    }

    /// The nodes that know that they are fenced.
    pub(super) fn fenced(&self) -> Vec<Name> {
        self.names.iter().copied().filter(|name| self.cluster(name).is_fenced()).collect()
    }

    /// Checks that all nodes are up, that no request fails at the unfenced ones, and that the others host nothing.
    pub(super) async fn serves(&self) {
        let fenced = self.fenced();
        let check = async |name: Name| {
            assert!(self.cluster(name).view().members.values().all(|it| it.state == MemberState::Up));
            for round in 0..self.names.len() {
                let clerk = self.requests(name, round).await.unwrap_or_else(|it| panic!("at {name}: {it}"));
                assert!(!fenced.contains(&&*clerk), "{clerk} has a singleton");
            }
            for shard in self.node(name).entities().unwrap().shards().await {
                assert!(shard.host.is_some_and(|host| !fenced.contains(&&*host)), "with {fenced:?} fenced");
            }
        };
        join_all(self.names.iter().copied().filter(|name| !fenced.contains(name)).map(check)).await;
    }

    /// Waits while all nodes send requests, which may fail.
    pub(super) async fn load(&self, time: Duration) {
        let client = async |name: Name| {
            for round in 0..usize::MAX {
                let _may_fail = self.requests(name, round).await;
                sleep(4 * SECOND).await;
            }
        };
        let _over = tokio::time::timeout(time, join_all(self.names.iter().copied().map(client))).await;
    }

    /// Checks for some time that these nodes are fenced, and no others.
    pub(super) async fn keeps(&self, fenced: &[Name], time: Duration) {
        let until = Instant::now() + time;
        while Instant::now() < until {
            assert_eq!(self.fenced(), fenced);
            sleep(SECOND / 2).await;
        }
    }

    /// One request of each kind. Gives the node of a singleton.
    async fn requests(&self, name: Name, round: usize) -> Result<String, Box<dyn std::error::Error>> {
        let node = self.node(name);
        let purse =
            |side| node.entities_of::<Purse>().map(|purses| purses.get(format!("{name}{round}{side}")));
        purse(0)?.pay(1).await?;
        node.transact((purse(1)?.pay(-1), purse(2)?.pay(1))).await?;
        node.cluster()?.map().put(Put::new(name, "x"), Call::default()).await?;
        node.state_machine::<Counter>("counter")?.execute(&1, 5 * SECOND).await?;
        Ok(node.named::<Clerks>(self.names[round % self.names.len()]).ask(Locate).await?)
    }
}
