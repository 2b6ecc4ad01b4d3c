//! The stores of registers of a node, so that a node that leaves the cluster can give its part in them to others.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use serde_json::{Map, Value, json};
use synod_actors::boxed_join::join_all;
use synod_actors::links::{Greetings, Links};
use synod_protocols::NodeId;
use synod_protocols::paxos::registers::Standing;
use synod_protocols::vec_map::VecMap;
use synod_telemetry::GaugeFamily;
use tokio::time::timeout;

use crate::node::{CopySet, CopyState, Drain, Node, Problem, Service};
use crate::registers::handle::Registers;
use crate::registers::key::PROBE_KEY;
use crate::registers::status::LOST_FOUNDER;

/// How long the read may take that shows whether a store answers.
const PROBE_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a store keeps a member that leaves. One that follows the voters gets a new member meanwhile, and never has fewer.
const LEAVE_DELAY: Duration = Duration::from_secs(4);

/// The stores in which a node takes part, by name.
pub(crate) struct Stores {
    node: NodeId,
    own_name: String,
    links: Arc<Links>,
    greetings: Arc<Greetings>,
    stores: Mutex<VecMap<String, Registers>>,
    /// The stores that this node has begun to restore, each with the reason why it does not run yet.
    restores: Mutex<VecMap<String, Option<String>>>,
    /// Marks of deleted keys, by store.
    pub(super) marks: GaugeFamily,
}

/// The stores that run on a node, by name.
pub(crate) fn register_stores(node: &Node) -> Vec<(String, Registers)> {
    let Some(all) = node.service::<Stores>() else { return Vec::new() };
    let stores = all.stores.lock().clone();
    stores.into_iter().collect()
}

impl Service for Stores {
    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let report = move |(name, registers): (String, Registers)| async move {
            let status = registers.stand().await.ok()?;
            let nodes: BTreeSet<NodeId> = status.members.nodes().collect();
            if nodes.contains(&LOST_FOUNDER) {
                let text = format!(
                    "the registers of {name} do not answer: this node founded them alone and has lost that disk, or found its folder keys damaged (see its log). Put the folder back, or start the store's other members. To begin empty, use another name. For `default`, stop a single node and run `synod recover --config FILE --registers`"
                );
                return Some(Problem::new("registers", text));
            }
            let linked =
                self.links.members().iter().filter(|session| nodes.contains(&session.node())).count();
            let has_majority = linked + 1 > nodes.len() / 2;
            if !nodes.contains(&self.node) || has_majority && status.standing == Some(Standing::Voter) {
                return None;
            }
            // A read that a majority answers writes nothing.
            let answers =
                timeout(PROBE_TIMEOUT, registers.get(PROBE_KEY)).await.is_ok_and(|read| read.is_ok());
            (!answers).then(|| {
                let text = format!("the registers of {name} do not answer: most of their members are down or lost their disks");
                Problem::new("registers", text)
            })
        };
        // The cluster reports founders that wait for each other. The registers wait with them.
        let is_unfounded = self.greetings.with(|it| it.may_hold_back() && it.origin().identity.is_none());
        let stores = if is_unfounded { VecMap::new() } else { self.stores.lock().clone() };
        let waits = |(name, reason): (String, Option<String>)| {
            Some(Problem::new(
                "registers",
                format!("the registers of {name} do not answer on this node: {}", reason?),
            ))
        };
        let waiting: Vec<_> = self.restores.lock().clone().into_iter().map(waits).collect();
        Box::pin(async move {
            join_all(stores.into_iter().map(report)).await.into_iter().chain(waiting).flatten().collect()
        })
    }

    fn facts(&self) -> BoxFuture<'_, Vec<CopySet>> {
        let stores = self.stores.lock().clone();
        Box::pin(join_all(stores.into_iter().map(|(name, registers)| self.facts_of(name, registers))))
    }

    fn status(&self) -> BoxFuture<'_, Option<(&'static str, Value)>> {
        let stores = self.stores.lock().clone();
        Box::pin(async move {
            let mut reports = Map::new();
            for (name, registers) in stores {
                let Ok(status) = registers.status().await else { continue };
                let votes = status.standing == Some(Standing::Voter);
                let report =
                    json!({ "members": status.members, "changing": status.is_changing, "votes": votes });
                reports.insert(name, report);
            }
            (!reports.is_empty()).then_some(("registers", Value::Object(reports)))
        })
    }

    fn drain<'a>(&'a self, drain: &'a Drain) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let places = self.places(&drain.leaving).await;
            if drain.since.elapsed() >= LEAVE_DELAY {
                self.replace_leavers(&drain.leaving).await;
            }
            places == 0
        })
    }
}

impl Stores {
    /// Those of a node.
    pub(crate) fn of(node: &Node) -> Arc<Self> {
        node.service::<Self>().unwrap_or_else(|| {
            let help = "Marks of deleted registers on the disk of this node, by store";
            let marks = node.metrics().gauges("synod_register_marks", help);
            let stores = Arc::new(Self {
                node: node.id(),
                own_name: node.name().to_string(),
                links: node.system().core.links.clone(),
                greetings: node.system().core.greetings.clone(),
                stores: Mutex::default(),
                restores: Mutex::default(),
                marks,
            });
            node.add_service(stores.clone());
            stores
        })
    }

    pub(super) fn add(&self, name: &str, registers: Registers) {
        self.stores.lock().insert(name.to_owned(), registers);
    }

    pub(super) fn get(&self, name: &str) -> Option<Registers> {
        self.stores.lock().lookup(name).cloned()
    }

    pub(super) fn names(&self) -> Vec<String> {
        self.stores.lock().keys().cloned().collect()
    }

    /// Whether this is the first start of the store on this node. A second one would delete the import of the first.
    pub(super) fn begin_restore(&self, name: &str) -> bool {
        self.get(name).is_none() && self.restores.lock().insert(name.to_owned(), None).is_none()
    }

    /// Sets the reason that is reported for a store which does not run yet.
    pub(super) fn report_restore(&self, name: &str, reason: Option<String>) {
        self.restores.lock().insert(name.to_owned(), reason);
    }

    async fn facts_of(&self, name: String, registers: Registers) -> CopySet {
        let mut set = CopySet::new("registers", format!("the register store {name}"));
        let Ok(status) = registers.stand().await else {
            return CopySet { own: Some(CopyState::Failed), ..set };
        };
        let name_of = |id: NodeId| match self.links.name_of(id) {
            _ if id == self.node => self.own_name.clone(),
            name => name.map_or_else(|| id.to_string(), |name| name.to_string()),
        };
        let votes = status.standing == Some(Standing::Voter);
        if status.members.nodes().all(|id| id != LOST_FOUNDER) {
            set.add_majority(status.members.nodes().map(name_of).collect());
        }
        set.epoch = (status.members.epoch(), votes.into());
        // During a change the former members are needed too, and any node may be one of them.
        let is_changing = status.members.is_changing();
        set.own = Some(if votes && !is_changing { CopyState::Current } else { CopyState::Behind });
        set.recovery_advice = CopySet::of_first_map().recovery_advice;
        set
    }

    /// The number of stores in which this node has a part.
    async fn places(&self, going: &BTreeSet<NodeId>) -> usize {
        let (stores, mut places) = (self.stores.lock().clone(), 0);
        for registers in stores.values() {
            let Ok(status) = registers.stand().await else { continue };
            let nodes: BTreeSet<NodeId> = status.members.nodes().collect();
            // A store that has never begun, or cannot, keeps no node here.
            let is_changing = !status.is_settled && status.members.epoch() > 0;
            places += usize::from(nodes.contains(&self.node) || is_changing);
            if !nodes.is_disjoint(going) && !nodes.contains(&self.node) {
                // Only a request tells this node who the next members are, and only while some present ones answer.
                let _unanswered = timeout(PROBE_TIMEOUT, registers.get(PROBE_KEY)).await;
            }
        }
        places
    }

    /// Lets the other members go on without nodes that go. Only members ask for that: other nodes may know members that are out of date.
    async fn replace_leavers(&self, going: &BTreeSet<NodeId>) {
        let stores = self.stores.lock().clone();
        for (name, registers) in stores {
            let Ok(status) = registers.stand().await else { continue };
            let nodes: BTreeSet<NodeId> = status.members.nodes().collect();
            let stay: BTreeSet<NodeId> = nodes.difference(going).copied().collect();
            if nodes.contains(&self.node) && stay.len() < nodes.len() && !stay.is_empty() && status.is_settled
            {
                tracing::info!(store = name, "the store goes on without members that leave the cluster");
                if let Err(error) = registers.begin_replacement(stay).await {
                    tracing::warn!(store = name, %error, "the members of the store stay as they are");
                }
            }
        }
    }
}
