//! A member of a cluster as HTTP shows it: its map, its place in the group, its links.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{FutureExt, StreamExt, stream};
use synod::internal::wire::address::node_id;
use synod::node::{Founders, GroupError, Groups, Listed, Node};
use synod::protocols::small_code::CollectMap;
use synod::protocols::vec_map::VecMap;
use synod::protocols::{LogIndex, NodeId};
use synod::services;
use synod::services::entities::{ClusterEntities, Entities, Pools};
use synod::services::kv::Kv;
use synod::services::members::{Cluster, ClusterMember, ClusterStatus, DepartureError, MemberState};
use synod::services::registers::Registers;
use synod::services::replicated::{Change, NoSuccessor, ReplicaCause, ReplicaError, Unfit};
use synod::services::{Duty, Flaw};
use synod::telemetry::Metrics;
use synod::transport::{PeerName, Transport};
use tokio::time::{Instant, timeout};

use crate::backend::roster::{Members, Roster};
use crate::backend::service::{Answer, Backup, Map, Service, Unchanged};
use crate::backend::status::{Link, Role, Status, Uncounted};

/// A member of a cluster.
#[derive(Clone)]
pub struct Member {
    /// Its name.
    pub node: PeerName,
    /// Its cluster's name.
    pub cluster: String,
    /// The other members, and where clients reach their HTTP, where that is known.
    pub peers: BTreeMap<PeerName, Option<String>>,
    /// The map.
    pub kv: Kv,
    /// The cluster.
    pub members: Cluster,
    /// Its stores of registers, by name.
    pub registers: BTreeMap<String, Registers>,
    /// The groups beside it.
    pub groups: Groups,
    /// What it counts.
    pub metrics: Metrics,
    /// Its links.
    pub transport: Arc<dyn Transport>,
    /// Where its damaged logs are kept.
    pub set_aside: Vec<PathBuf>,
    /// When it started.
    pub started: Instant,
}

impl Member {
    /// How it stands, given how its replica stands.
    fn describe(&self, replica: &services::Status) -> Status {
        Status {
            node: self.node.to_string(),
            cluster: self.cluster.clone(),
            pid: std::process::id(),
            role: role(replica),
            leader: replica.leader.and_then(|leader| self.find_name(leader)),
            term: replica.term.0,
            commit_index: replica.commit.0,
            applied_index: replica.applied.0,
            members: sorted(replica.membership.members().keys().map(|&node| self.name_of(node))),
            disk_full: !replica.space,
            set_aside: self.set_aside.iter().map(|aside| aside.display().to_string()).collect(),
            uncounted: self.uncounted(replica),
            uptime_ms: u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX),
            links: self.everybody().into_iter().map(|(peer, http)| self.link(&peer, http)).collect(),
        }
    }

    /// The other nodes, and where clients reach the HTTP of each: as this node was told, or as they have told themselves.
    fn everybody(&self) -> BTreeMap<PeerName, Option<String>> {
        let view = self.members.view();
        let mut everybody = view
            .members
            .iter()
            .filter(|(name, member)| **name != self.node && member.state != MemberState::Removed)
            .map(|(name, member)| (name.clone(), Some(member.http.clone()).filter(|http| !http.is_empty())))
            .collect_map();
        for (peer, http) in &self.peers {
            let known = everybody.entry(peer.clone()).or_default();
            *known = http.clone().or_else(|| known.take());
        }
        everybody
    }

    /// Who the members are, given how its replica stands.
    fn roll(&self, replica: &services::Status) -> Members {
        let membership = &replica.membership;
        let leaving = membership.outgoing().into_iter().flat_map(VecMap::keys);
        let disk = |(&node, member): (&NodeId, &services::Member)| {
            Some((self.name_of(node), member.store?.to_string()))
        };
        Members {
            index: replica.membership_index.0,
            members: self.roster(membership.members()),
            leaving: sorted(leaving.map(|&node| self.name_of(node))),
            goal: membership.goal().map(|goal| self.roster(goal)),
            disks: membership.members().iter().filter_map(disk).collect_map(),
            uncounted: self.uncounted(replica),
        }
    }

    fn uncounted(&self, replica: &services::Status) -> Vec<Uncounted> {
        let told = replica.flaws.iter().map(|(&node, flaw)| uncounted(self.name_of(node), *flaw));
        told.collect()
    }

    fn roster(&self, members: &VecMap<NodeId, services::Member>) -> Roster {
        let with = |duties: &[Duty]| {
            let nodes = members.iter().filter(|(_, member)| duties.contains(&member.duty));
            sorted(nodes.map(|(&node, _)| self.name_of(node)))
        };
        let (voters, learners) = (with(&[Duty::Voter]), with(&[Duty::Learner]));
        // A witness on its way in is told as what it will be: the list, sent back as a change, undoes nothing.
        let witnesses = with(&[Duty::Witness, Duty::JoiningWitness]);
        Roster { voters, witnesses, learners, ..Roster::default() }
    }

    fn name_of(&self, node: NodeId) -> String {
        self.find_name(node).unwrap_or_else(|| node.to_string())
    }

    /// The name of a node that this one was told of, or has met.
    fn find_name(&self, node: NodeId) -> Option<String> {
        let told = self.peers.keys().chain([&self.node]).find(|name| node_id(name) == node).cloned();
        told.or_else(|| self.kv.replicated()?.name_of(node)).map(|name| name.to_string())
    }

    /// The numbers of names, which have to be this node's, those of its peers, or of `members`.
    fn change(
        &self,
        wanted: &Roster,
        members: &VecMap<NodeId, services::Member>,
    ) -> Result<Change, ReplicaError> {
        let number = |name: &String| {
            let member =
                PeerName::new(name).map(|name| node_id(&name)).filter(|node| members.contains_key(node));
            let stranger = || Unfit::Stranger { name: name.clone(), asked: self.node.to_string() };
            let number = member.or_else(|| self.number_of(name));
            number.ok_or_else(|| ReplicaError::not_executed(ReplicaCause::Members(stranger())))
        };
        let numbers = |names: &[String]| names.iter().map(number).collect::<Result<_, _>>();
        Ok(Change {
            voters: numbers(&wanted.voters)?,
            witnesses: numbers(&wanted.witnesses)?,
            learners: numbers(&wanted.learners)?,
            replace: numbers(&wanted.replace)?,
            since: wanted.since.map(LogIndex),
        })
    }

    fn number_of(&self, name: &str) -> Option<NodeId> {
        PeerName::new(name).map(|name| node_id(&name)).filter(|&node| self.find_name(node).is_some())
    }

    /// The number of who shall lead.
    fn successor(&self, name: String) -> Result<NodeId, ReplicaError> {
        let number = self.number_of(&name);
        let unknown = || NoSuccessor::Unknown { name, asked: self.node.to_string() };
        number.ok_or_else(|| ReplicaError::not_executed(ReplicaCause::Successor(unknown())))
    }

    fn link(&self, peer: &PeerName, http: Option<String>) -> Link {
        let link = self.transport.link(peer);
        let connected = link.as_ref().filter(|link| link.connection().is_some());
        let microseconds = |link: &Arc<dyn synod::transport::Link>| {
            u64::try_from(link.round_trip().as_micros()).unwrap_or(u64::MAX)
        };
        Link {
            peer: peer.to_string(),
            connected: connected.is_some(),
            round_trip_us: connected.map(microseconds),
            queued_bytes: link.as_ref().map_or(0, |link| link.queued() as u64),
            http,
        }
    }
}

impl Service for Member {
    fn map(&self) -> &dyn Map {
        &self.kv
    }

    fn status(&self) -> Answer<Status, String> {
        let member = self.clone();
        async move {
            let replica = member.kv.status().await.map_err(|error| error.to_string())?;
            Ok(member.describe(&replica))
        }
        .boxed_local()
    }

    fn backup(&self, deadline: Duration) -> Answer<Backup> {
        let (kv, cluster) = (self.kv.clone(), self.cluster.clone());
        async move {
            let backup = kv.backup(&cluster, deadline).await?;
            let (index, length) = (backup.index(), backup.length());
            let pieces = stream::try_unfold(backup, |mut backup| async move {
                let piece = backup.next().await.map_err(io::Error::other)?;
                Ok(piece.map(|piece| (piece, backup)))
            });
            Ok(Backup { index, length, pieces: pieces.boxed_local() })
        }
        .boxed_local()
    }

    fn snapshot(&self) -> Answer<LogIndex> {
        let kv = self.kv.clone();
        async move { kv.snapshot().await }.boxed_local()
    }

    fn members(&self) -> Answer<Members, String> {
        let member = self.clone();
        async move {
            let replica = member.kv.status().await.map_err(|error| error.to_string())?;
            Ok(member.roll(&replica))
        }
        .boxed_local()
    }

    fn change_members(&self, wanted: Roster, deadline: Duration) -> Answer<LogIndex, Unchanged> {
        let member = self.clone();
        async move {
            let present = member.kv.status().await.map(|replica| replica.membership.members().clone());
            let change = member.change(&wanted, &present.unwrap_or_default());
            let change = match (change, member.kv.replicated()) {
                (Ok(change), Some(replicated)) => replicated.change_members(&change, deadline).await,
                (Err(error), _) => Err(error),
                (Ok(_), None) => Err(ReplicaError::not_executed(ReplicaCause::Stopped)),
            };
            change.map_err(|error| Unchanged::new(error, |node| member.name_of(node)))
        }
        .boxed_local()
    }

    fn transfer(&self, to: Option<String>, deadline: Duration) -> Answer<String, Unchanged> {
        let to = to.map(|name| self.successor(name)).transpose();
        let member = self.clone();
        async move {
            let leader = match (to, member.kv.replicated()) {
                (Ok(to), Some(replicated)) => replicated.transfer(to, deadline).await,
                (Err(error), _) => Err(error),
                (Ok(_), None) => Err(ReplicaError::not_executed(ReplicaCause::Stopped)),
            };
            let leader = leader.map(|leader| member.name_of(leader));
            leader.map_err(|error| Unchanged::new(error, |node| member.name_of(node)))
        }
        .boxed_local()
    }

    fn group(&self, name: String, deadline: Duration) -> Answer<Option<Arc<dyn Service>>, GroupError> {
        let member = self.clone();
        async move {
            let kv = member.groups.find(&name, deadline).await?;
            Ok(kv.map(|kv| Arc::new(Self { kv, ..member }) as Arc<dyn Service>))
        }
        .boxed_local()
    }

    fn groups(&self) -> Answer<Vec<Listed>, GroupError> {
        let groups = self.groups.clone();
        async move { groups.list().await }.boxed_local()
    }

    fn add_group(
        &self,
        name: String,
        founders: Option<Founders>,
        deadline: Duration,
    ) -> Answer<(Listed, bool), GroupError> {
        let groups = self.groups.clone();
        async move { groups.add(&name, founders, deadline).await }.boxed_local()
    }

    fn remove_group(
        &self,
        name: String,
        index: Option<LogIndex>,
        deadline: Duration,
    ) -> Answer<bool, GroupError> {
        let groups = self.groups.clone();
        async move { groups.remove(&name, index, deadline).await }.boxed_local()
    }

    fn registers(&self, store: &str) -> Option<Registers> {
        self.registers.get(store).cloned()
    }

    fn entities(&self) -> Option<Arc<Entities>> {
        self.members.entities()
    }

    fn pools(&self) -> Option<Arc<Pools>> {
        self.members.pools()
    }

    fn nodes(&self, after: u64, deadline: Duration) -> Answer<ClusterStatus, Infallible> {
        let members = self.members.clone();
        async move {
            let mut views = members.views();
            // Without news, the answer is what it was.
            let _ = timeout(deadline, views.wait_for(|view| after == 0 || view.number > after)).await;
            Ok(members.status().await)
        }
        .boxed_local()
    }

    fn drain_node(&self, name: String) -> Answer<ClusterMember, DepartureError> {
        let members = self.members.clone();
        async move { members.drain(&name).await }.boxed_local()
    }

    fn remove_node(&self, name: String) -> Answer<ClusterMember, DepartureError> {
        let members = self.members.clone();
        async move { members.remove(&name).await }.boxed_local()
    }

    fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    fn node(&self) -> Option<Node> {
        self.members.node()
    }
}

/// The part a replica plays. Who is no member plays none, a witness always the same one, and one without a vote only learns, whatever it
/// takes itself for.
fn role(replica: &services::Status) -> Role {
    let member = replica.membership.members().get(&replica.id);
    match replica.role {
        // Also while it leads the group to members among which it is not.
        services::Role::Leader => Role::Leader,
        _ if member.is_none() => Role::Outsider,
        _ if member.is_some_and(|member| !member.duty.holds_data()) => Role::Witness,
        _ if member.is_some_and(|member| !member.votes()) => Role::Learner,
        services::Role::Follower => Role::Follower,
        services::Role::PreCandidate | services::Role::Candidate => Role::Candidate,
    }
}

/// A member's flaw in words, and the command against it.
fn uncounted(member: String, flaw: Flaw) -> Uncounted {
    let replace = Some(format!("synod member replace {member}"));
    let (reason, mend) = match flaw {
        Flaw::OtherDisk { rejoins: false } => (
            "has no vote: it speaks from another disk than the group knows, as after the loss of its own",
            replace,
        ),
        Flaw::OtherDisk { rejoins: true } => {
            ("has no vote: its damaged log was replaced, and its leader is taking it in again", None)
        }
        Flaw::OtherDuty => (
            "has no vote: the group and members.witnesses in its configuration differ about whether it is a witness",
            None,
        ),
        Flaw::SetBack => (
            "lacks entries that it acknowledged, because its disk was set back: stop it, empty its data directory, start it, and take it in again",
            replace,
        ),
    };
    Uncounted { member, reason: reason.to_owned(), mend }
}

fn sorted(names: impl Iterator<Item = String>) -> Vec<String> {
    let mut names: Vec<String> = names.collect();
    names.sort_unstable();
    names
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use synod::protocols::{LogIndex, Term};

    use super::*;

    fn replica(role: services::Role, voters: &[u64]) -> services::Status {
        let voters: BTreeSet<_> = voters.iter().copied().map(NodeId).collect();
        services::Status {
            membership_index: LogIndex(1),
            membership: services::Membership::founding(&voters, &BTreeSet::new()),
            id: NodeId(1),
            role,
            term: Term(2),
            leader: None,
            vote: None,
            commit: LogIndex(3),
            applied: LogIndex(3),
            last_index: LogIndex(3),
            first_index: LogIndex(1),
            snapshot_index: LogIndex::ZERO,
            durable_index: LogIndex(3),
            space: true,
            voters,
            match_index: BTreeMap::new(),
            flaws: BTreeMap::new(),
        }
    }

    #[test]
    fn the_part_of_a_node_follows_from_its_duty() {
        let mut learner = replica(services::Role::Follower, &[2, 3]);
        assert_eq!(role(&learner), Role::Outsider);
        let mut members = learner.membership.members().clone();
        members.insert(NodeId(1), services::Member::new(Duty::Learner));
        learner.membership = services::Membership::new(members.clone());
        assert_eq!(role(&learner), Role::Learner);
        for duty in [Duty::Witness, Duty::JoiningWitness] {
            members.insert(NodeId(1), services::Member::new(duty));
            learner.membership = services::Membership::new(members.clone());
            assert_eq!(role(&learner), Role::Witness);
        }
        assert_eq!(
            role(&replica(services::Role::Leader, &[2, 3])),
            Role::Leader,
            "until the others are on their own"
        );
        assert_eq!(role(&replica(services::Role::Follower, &[1, 2, 3])), Role::Follower);
        assert_eq!(role(&replica(services::Role::PreCandidate, &[1, 2])), Role::Candidate);
        assert_eq!(role(&replica(services::Role::Leader, &[1])), Role::Leader);
    }

    #[test]
    fn who_counts_for_nothing_is_told_with_what_mends_it() {
        let mend = |flaw| uncounted("node-3".to_owned(), flaw).mend;
        let replace = Some("synod member replace node-3".to_owned());
        assert_eq!(
            [Flaw::OtherDisk { rejoins: false }, Flaw::SetBack].map(mend),
            [(); 2].map(|()| replace.clone())
        );
        assert_eq!([Flaw::OtherDisk { rejoins: true }, Flaw::OtherDuty].map(mend), [None, None]);
    }

    #[test]
    fn a_refused_change_calls_nodes_by_their_names() {
        let told = |node: NodeId| format!("node-{}", node.0);
        let refused = |unfit| ReplicaError::not_executed(ReplicaCause::Members(unfit));
        let replaced = refused(Unfit::NothingToReplace(NodeId(2)));
        assert_eq!(replaced.to_string(), "node 2 has no other disk that is known");
        assert_eq!(Unchanged::new(replaced, told).to_string(), "node-2 has no other disk that is known");
        let fixed = Unchanged::new(refused(Unfit::FixedByDisk(NodeId(3))), told).to_string();
        assert!(fixed.starts_with("node-3 cannot change between witness and holder of data"), "{fixed}");
    }
}
