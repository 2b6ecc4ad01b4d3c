//! [`Groups`]: creates, finds and removes groups.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use synod_actors::env::spawn_boxed;
use synod_macros::boxed;
use synod_protocols::raft::{Config, Duty};
use synod_protocols::{LogIndex, NodeId};
use synod_transport::PeerName;
use synod_wire::address::node_id;
use tokio::time::{Instant, timeout_at};

use crate::groups::candidates::Candidates;
use crate::groups::controller::GroupController;
use crate::groups::directory::{Directory, Listed};
use crate::groups::error::GroupError;
use crate::groups::readiness::GroupReadiness;
use crate::groups::running::{RunningGroups, StartedGroup};
use crate::kv::{Call, Kv, KvCause, KvError, KvLimits, Query, Range, receives_changes};
use crate::node::{Founders, Node};

/// The groups of a cluster beside its first map, on one node; clones are the same. Every node that shall run them has one, and any of
/// them may be asked.
#[derive(Clone, Debug)]
pub struct Groups {
    first: Kv,
    own: PeerName,
    candidates: Candidates,
    directory: Directory,
    running: Arc<RunningGroups>,
}

impl Groups {
    /// Lets `node` run every group that the list in the `first` map has, as long as it lives. The node and `peers` are everybody who may be a
    /// member; `limits` are those of each group's handle.
    #[must_use]
    pub fn start(
        node: &Node,
        first: Kv,
        peers: impl IntoIterator<Item = PeerName>,
        limits: KvLimits,
    ) -> Self {
        Self::start_among(node, first, peers.into_iter().collect(), limits)
    }

    /// Not generic, so that callers do not compile the controller.
    fn start_among(node: &Node, first: Kv, peers: Vec<PeerName>, limits: KvLimits) -> Self {
        let own = node.name().clone();
        let told = peers.into_iter().chain([own.clone()]).collect();
        let candidates = Candidates::new(told, node.cluster().ok());
        let (directory, running) = (Directory::new(first.clone()), Arc::<RunningGroups>::default());
        node.add_service(running.clone());
        let readiness = Arc::new(GroupReadiness {
            catch_up: node.replicas().catch_up.clone(),
            services: OnceLock::new(),
        });
        node.add_service(readiness.clone());
        let controller = GroupController {
            readiness,
            node: node.clone(),
            first: first.clone(),
            directory: directory.clone(),
            candidates: candidates.clone(),
            limits,
            running: running.clone(),
        };
        let keep = move || drop(spawn_boxed(controller.keep()));
        node.env().spawner.start_at(0, Box::new(keep));
        Self { first, own, candidates, directory, running }
    }

    /// Makes a group, and waits until it answers. Without `founders` it is founded by the voters and witnesses of the first map, as this
    /// node knows them. Gives the group, and whether it was not there; asking again does no harm.
    ///
    /// # Errors
    /// [`GroupError`]. The group may be there, or come to be, when the outcome is unknown.
    #[boxed]
    pub async fn add(
        &self,
        name: &str,
        founders: Option<Founders>,
        deadline: Duration,
    ) -> Result<(Listed, bool), GroupError> {
        let until = Instant::now() + deadline;
        if PeerName::new(name).is_none() {
            return Err(GroupError::Name(name.to_owned()));
        }
        let founders = match founders {
            Some(founders) => self.checked(founders)?,
            // One that is there is what was asked for, whoever has founded it.
            None => match self.listed(name, until).await? {
                Some(group) => group.founders,
                None => self.present(until).await?,
            },
        };
        let (group, made) = self.directory.add(name, &founders, within(until)).await?;
        self.running.ask();
        match timeout_at(until, self.running.begun(&group)).await {
            Ok(StartedGroup { kv: Some(kv), .. }) if serves(&kv, until).await => {
                if made {
                    // Otherwise the controllers of its founders do that a little later.
                    let _ = self.directory.mark_founded(&group, within(until)).await;
                }
                Ok((group, made))
            }
            Ok(_) | Err(_) => Err(GroupError::Silent(name.to_owned())),
        }
    }

    /// Removes a group with everything in it, from every node: from those that are down when they are back. Says whether there was one. With
    /// an `index`, that of [`Listed`], only the group that has it is removed, and none that has taken its name since: for whoever may
    /// ask twice.
    ///
    /// # Errors
    /// [`GroupError`].
    #[boxed]
    pub async fn remove(
        &self,
        name: &str,
        index: Option<LogIndex>,
        deadline: Duration,
    ) -> Result<bool, GroupError> {
        let until = Instant::now() + deadline;
        let listed = self.listed(name, until).await?;
        let is_meant = |group: &Listed| index.is_none_or(|index| index == group.index);
        let Some(group) = listed.filter(is_meant) else { return Ok(false) };
        // A founder may be a peer of others only.
        let founders = group.founders.voters.iter().chain(&group.founders.witnesses);
        let nodes: BTreeSet<PeerName> = self.candidates.names().iter().chain(founders).cloned().collect();
        // One that has its name by now is another group, and not to be removed.
        let removed = self.directory.remove(&group, &nodes, within(until)).await?;
        if removed {
            self.running.ask();
            // Whoever asks here afterwards does not find it; late or not, it is out of the list.
            let _ = timeout_at(until, self.running.gone(&group)).await;
        }
        Ok(removed)
    }

    /// This node's handle of a group, if there is one of the name. One that was made a moment ago is waited for.
    ///
    /// # Errors
    /// [`GroupError`].
    pub async fn find(&self, name: &str, deadline: Duration) -> Result<Option<Kv>, GroupError> {
        let until = Instant::now() + deadline;
        let begun = match self.running.named(name) {
            Some(begun) => begun,
            None => {
                let Some(group) = self.listed(name, until).await? else { return Ok(None) };
                self.running.ask();
                let begun = timeout_at(until, self.running.begun(&group)).await;
                begun.map_err(|_late| KvError::not_executed(KvCause::Timeout))?
            }
        };
        begun.kv.map(Some).ok_or_else(|| GroupError::NotBegun(name.to_owned()))
    }

    /// All groups, in the order of their names.
    ///
    /// # Errors
    /// [`GroupError::List`].
    #[boxed]
    pub async fn list(&self) -> Result<Vec<Listed>, GroupError> {
        Ok(self.directory.groups().await?)
    }

    async fn listed(&self, name: &str, until: Instant) -> Result<Option<Listed>, GroupError> {
        if PeerName::new(name).is_none() {
            return Ok(None);
        }
        Ok(by(until, self.directory.find(name)).await?)
    }

    /// Founders that can be a group, in order.
    fn checked(&self, mut founders: Founders) -> Result<Founders, GroupError> {
        let fault = |words: String| Err(GroupError::Founders(words));
        founders.voters.sort_unstable();
        founders.witnesses.sort_unstable();
        let (mut seen, candidates) = (BTreeSet::new(), self.candidates.names());
        for name in founders.voters.iter().chain(&founders.witnesses) {
            if !candidates.contains(name) {
                return fault(format!("{name} is neither {} nor one of its peers", self.own));
            }
            if !seen.insert(node_id(name)) {
                return fault(format!("{name} is named twice"));
            }
        }
        let witnesses: BTreeSet<NodeId> = founders.witnesses.iter().map(node_id).collect();
        let first = seen.first().copied().unwrap_or_default();
        let mut config = Config::lan(first, seen);
        (config.witness, config.witnesses) = (witnesses.contains(&first), witnesses);
        if config.voters.is_empty() {
            return fault("a group needs founders".to_owned());
        }
        match config.validate() {
            Ok(()) => Ok(founders),
            Err(error) => fault(error.to_string()),
        }
    }

    /// The voters and witnesses of the first map.
    async fn present(&self, until: Instant) -> Result<Founders, KvError> {
        let status = by(until, self.first.status()).await?;
        // The replica of a node without a vote knows only the founders, which may have left long ago.
        if !receives_changes(&status)
            && let Some(electors) = by(until, async { Ok(self.candidates.electors().await) }).await?
            && !electors.voters.is_empty()
        {
            return Ok(electors);
        }
        let membership = status.membership;
        let candidates = self.candidates.names();
        let with = |duty: Duty| {
            let has = |name: &&PeerName| {
                membership.members().get(&node_id(name)).is_some_and(|member| member.duty == duty)
            };
            candidates.iter().filter(has).cloned().collect()
        };
        Ok(Founders { voters: with(Duty::Voter), witnesses: with(Duty::Witness) })
    }
}

/// Whether a map answers by then. A node that is no member knows no leader, and finds out by asking.
async fn serves(kv: &Kv, until: Instant) -> bool {
    let nothing = Query::Range(Range { prefix: String::new(), after: None, limit: 0 });
    let Some(replicated) = kv.replicated() else { return false };
    replicated.query(&nothing, until.saturating_duration_since(Instant::now())).await.is_ok()
}

/// An answer to a question that changes nothing, if it comes by then.
async fn by<T>(until: Instant, answer: impl Future<Output = Result<T, KvError>>) -> Result<T, KvError> {
    timeout_at(until, answer).await.unwrap_or(Err(KvError::not_executed(KvCause::Timeout)))
}

/// A request that may take until then.
fn within(until: Instant) -> Call {
    Call { deadline: until.saturating_duration_since(Instant::now()), ..Call::default() }
}
