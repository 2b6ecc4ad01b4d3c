//! Finds a node's cluster: through the configured founders, the saved members, or the members that it reaches.

use std::collections::BTreeSet;
use std::time::Duration;

use synod_actors::actor::ActorSystem;
use synod_macros::boxed;
use synod_protocols::small_code::CollectMap;
use synod_transport::PeerName;
use synod_wire::address::node_id;
use tokio::time::{Instant, sleep};

use crate::kv::{Kv, KvLimits, Map};
use crate::members::founding::{has_lost_its_cluster, prepare};
use crate::members::handle::Cluster;
use crate::members::messages::{MapMembers, MembersReply};
use crate::members::migration_check::check_migrated;
use crate::members::saved_members::{SavedMembers, recall};
use crate::members::server::ask as known_by;
use crate::members::tasks::identification::check_first_map;
use crate::node::{Founders, KV, Node, Profile};
use crate::replicated::{Group, ProgramChecks};
use crate::service_error::ServiceError;

/// How long to wait between two rounds of questions.
const PAUSE: Duration = Duration::from_millis(200);
/// How often the log tells that nobody has answered yet.
const LOG_INTERVAL: Duration = Duration::from_secs(10);
/// How long a founder tries only the addresses of its file.
const FALLBACK_DELAY: Duration = Duration::from_secs(3);

/// How a node becomes a member of its cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Entry {
    /// Who founds the cluster's first map, the same on every founder. A node without founders joins a cluster that exists.
    pub founders: Founders,
    /// Other nodes that this one was told of.
    pub others: Vec<PeerName>,
    /// The limits of the first map's handle.
    pub limits: KvLimits,
    /// What the node tells the others of itself.
    pub profile: Profile,
}

impl Cluster {
    /// Founds a cluster with these nodes, of which `node` is one. Each of them calls this with the same names, after every start.
    ///
    /// It returns at once. A new cluster begins to work when all founders run, unless the node was started with
    /// `NodeBuilder::found_with_majority`.
    ///
    /// # Errors
    /// [`ServiceError`]; the node is no member then.
    pub async fn found(
        node: &Node,
        founders: impl IntoIterator<Item = impl AsRef<str>>,
    ) -> Result<Self, ServiceError> {
        let name = |name: &str| PeerName::new(name).ok_or_else(|| ServiceError::Name(name.to_owned()));
        let voters =
            founders.into_iter().map(|founder| name(founder.as_ref())).collect::<Result<Vec<_>, _>>()?;
        if !voters.contains(node.name()) {
            return Err(ServiceError::NotMember(node.name().to_string()));
        }
        let founders = Founders { voters, witnesses: Vec::new() };
        Self::enter(node, Entry { founders, ..Entry::default() }).await
    }

    /// Lets `node` join the cluster of the nodes that it reaches: `NodeBuilder::join` gives it their addresses. Waits until one of them
    /// answers. After a restart it also finds the members that it knew before. A node without a directory can join, and founds nothing.
    ///
    /// # Errors
    /// [`ServiceError`]; the node is no member then.
    pub async fn join(node: &Node) -> Result<Self, ServiceError> {
        Self::enter(node, Entry::default()).await
    }

    /// Whether the node's directory says that it was a member before.
    #[doc(hidden)]
    pub async fn is_remembered_by(node: &Node) -> bool {
        recall(node).await.is_some()
    }

    /// Makes `node` a member: a founder, or one that joins. One that joins waits until a member answers.
    ///
    /// # Errors
    /// [`ServiceError`]; the node is no member then.
    #[boxed]
    pub async fn enter(node: &Node, entry: Entry) -> Result<Self, ServiceError> {
        let Entry { founders, others, limits, profile } = entry;
        profile.check().map_err(ServiceError::Settings)?;
        check_migrated(node.system())?;
        let memory = recall(node).await;
        prepare(node.system(), &founders, memory.as_ref());
        let joins = founders.voters.is_empty() || has_lost_its_cluster(node, &founders).await?;
        let fallback = memory.clone().filter(|_| !joins);
        let (founders, others) = if joins {
            let memory = match memory {
                Some(memory) => memory,
                None => ask(node).await,
            };
            memory.connect(node.system());
            (memory.others_than(node.name())?, memory.everybody())
        } else {
            (founders, others)
        };
        let map = if joins && node.drivers().is_none() {
            // It cannot hold the map, and uses it as clients do.
            let holders: BTreeSet<&PeerName> = founders.voters.iter().chain(&others).collect();
            let holders = holders.into_iter().filter(|name| *name != node.name());
            Kv::remote(node.remote(KV, holders.map(PeerName::as_str))?, limits)
        } else {
            let group = group(node.name(), &founders, others);
            Kv::new(
                node.start_recorded_replica(KV, &group, Map::default(), ProgramChecks::default()).await?,
                limits,
            )
        };
        check_first_map(node, &map).await?;
        let cluster = Self::begin(node, map, founders, profile).await?;
        if let Some(memory) = fallback {
            let local = cluster.local.clone();
            // The other founders may be gone for good.
            cluster.spawn_task(async move {
                sleep(FALLBACK_DELAY).await;
                if local.view().number == 0 {
                    memory.connect(&local.system);
                }
            });
        }
        Ok(cluster)
    }
}

/// The group of the first map. A node that joins is no founder, whatever became of it since.
fn group(own: &PeerName, founders: &Founders, others: Vec<PeerName>) -> Group {
    let founds = |name: &PeerName| founders.voters.contains(name) || founders.witnesses.contains(name);
    let others: BTreeSet<PeerName> =
        others.into_iter().chain([own.clone()]).filter(|name| !founds(name)).collect();
    Group::of(founders.voters.iter().map(PeerName::as_str))
        .witnesses(founders.witnesses.iter().map(PeerName::as_str))
        .others(others.iter().map(PeerName::as_str))
}

/// Asks the members that this node reaches until one answers.
async fn ask(node: &Node) -> SavedMembers {
    let (system, begun) = (node.system(), Instant::now());
    let mut reminder = begun + LOG_INTERVAL;
    loop {
        for peer in system.members() {
            // One without a view is about to join too.
            let reply = known_by(system, &peer, 0).await.filter(|reply| reply.number > 0);
            if let Some(reply) = reply {
                tracing::info!(node = %node.name(), %peer, members = reply.members.len(), "found the cluster");
                return SavedMembers::of(&reply);
            }
        }
        if Instant::now() >= reminder {
            reminder = Instant::now() + LOG_INTERVAL;
            let obstacle = system.core.links.obstacle().map(|refusal| refusal.to_string());
            tracing::warn!(
                node = %node.name(), obstacle = obstacle.unwrap_or_default(), linked = system.members().len(),
                "still looking for a member of the cluster to join"
            );
        }
        sleep(PAUSE).await;
    }
}

impl SavedMembers {
    /// What one member told.
    fn of(reply: &MembersReply) -> Self {
        let founders = if reply.founders.voters.is_empty() { &reply.core } else { &reply.founders };
        let reached =
            |(name, member): (&String, &super::view::ClusterMember)| (name.clone(), member.endpoint.clone());
        Self {
            founders: founders.clone(),
            core: reply.core.clone(),
            endpoints: reply.members.iter().map(reached).collect_map(),
        }
    }

    /// The founders as a node takes them that founds nothing, whatever it was before: with an empty disk, it must not found a second map.
    fn others_than(&self, own: &PeerName) -> Result<Founders, ServiceError> {
        let without = |core: &MapMembers| {
            let Founders { voters, witnesses } = core.founders();
            let others =
                |names: Vec<PeerName>| names.into_iter().filter(|name| name != own).collect::<Vec<_>>();
            Some(Founders { voters: others(voters), witnesses: others(witnesses) })
                .filter(|founders| !founders.voters.is_empty())
        };
        let nobody =
            || ServiceError::Settings(format!("no other node than {own} holds the cluster's first map"));
        without(&self.founders).or_else(|| without(&self.core)).ok_or_else(nobody)
    }

    /// Keeps links to those it tells of.
    fn connect(&self, system: &ActorSystem) {
        for (name, endpoint) in &self.endpoints {
            if let Some(name) = PeerName::new(name).filter(|name| name != system.name()) {
                system.core.links.learn(&name, endpoint);
            }
        }
    }

    fn everybody(&self) -> Vec<PeerName> {
        let names = self.core.voters.iter().chain(&self.core.witnesses).chain(self.endpoints.keys());
        let mut numbers = BTreeSet::new();
        names.filter_map(|name| PeerName::new(name)).filter(|name| numbers.insert(node_id(name))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_joins_is_no_founder() {
        let core = |voters: &[&str]| MapMembers {
            voters: voters.iter().map(ToString::to_string).collect(),
            witnesses: Vec::new(),
        };
        let founders = |founders: &[&str], present: &[&str]| {
            let memory =
                SavedMembers { founders: core(founders), core: core(present), ..SavedMembers::default() };
            let others = memory.others_than(&PeerName::new("a").unwrap()).ok()?;
            Some(others.voters.iter().map(ToString::to_string).collect::<Vec<_>>().join(" "))
        };
        assert_eq!(founders(&["a", "b", "c"], &["d"]).as_deref(), Some("b c"));
        assert_eq!(founders(&["a"], &["a", "d"]).as_deref(), Some("d"));
        assert_eq!(founders(&["a"], &["a"]), None);
    }
}
