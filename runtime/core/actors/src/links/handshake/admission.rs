//! Decides which members this node links with, when founders may found, and when a node has to stop because it met another cluster.
//!
//! A value without I/O. Both ends of a link check the same two greetings, and refuse or admit alike.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use synod_protocols::vec_map::VecMap;
use synod_protocols::{LogIndex, NodeId};
use synod_transport::{Peer, PeerName};
use synod_wire::address::node_id;

use super::capability::Capability;
use super::closure_epoch::ClosureEpoch;
use super::format_level::{FormatLevel, check_level};
use super::identity::{ClusterIdentity, Greeting};

/// What a node finds in its directory, and in its settings, before it opens a link.
#[derive(Clone, Debug, Default)]
pub struct Origin {
    pub identity: Option<ClusterIdentity>,
    /// Where the log of the first map ends.
    pub last_index: LogIndex,
    /// Whether that log has entries.
    pub has_entries: bool,
    /// A hash of the restored snapshot that it begins with, or zero.
    pub backup: u64,
    /// Whether the founders that answer may found without the others.
    pub founds_with_majority: bool,
    /// The cluster's level, once the node knows it.
    pub level: FormatLevel,
    /// Whether the log has nothing of any service.
    pub is_unused: bool,
    /// Whether the log has data below [`FormatLevel::BASE`]. The node then enters no cluster, and hosts no entities.
    pub needs_migration: bool,
    /// For tests: whether a new cluster begins at [`FormatLevel::BASE`].
    pub founds_unfinished: bool,
    /// For tests: the bits of capabilities that the node does not announce.
    pub hidden_capabilities: u64,
}

/// Why a node must not serve any longer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Eviction {
    /// Its cluster was recovered without it.
    Recovered { peer: PeerName, at: Option<SocketAddr>, successor: ClusterIdentity },
    /// It is a member of another cluster, and founded a second one on an empty or restored directory.
    Duplicate { peer: PeerName, at: Option<SocketAddr>, other: ClusterIdentity },
}

/// What one node knows of its own cluster and of those of its peers.
pub struct Admission {
    name: PeerName,
    origin: Origin,
    pub(super) version: u64,
    /// Whether the node is entering a cluster or has entered one. Other nodes take no identity, and never stop.
    has_entered: bool,
    /// Whether the replica of the first map has got entries since the start.
    is_filled: bool,
    /// The other founders, if this node is one.
    founders: Option<BTreeSet<PeerName>>,
    pub members: BTreeSet<PeerName>,
    pub is_only_voter: bool,
    pub has_leader: bool,
    /// The voters and witnesses of the first map, once a member has named them.
    pub core: Option<BTreeSet<NodeId>>,
    /// The latest greeting of each member that was admitted, with its incarnation.
    greetings: VecMap<PeerName, (u64, Greeting)>,
    eviction: Option<Eviction>,
    /// Whether this node or a peer has seen most founders empty at once.
    is_founding: bool,
    /// The hosts of entities, if this node is one and has no cluster.
    pub fixed_hosts: Vec<PeerName>,
    pub stored_closure: ClosureEpoch,
    /// The level in the first map's row of the identity. A migration leaves it as it was.
    pub row_level: FormatLevel,
}

impl Admission {
    pub(crate) fn new(name: PeerName, origin: Origin) -> Self {
        Self {
            name,
            origin,
            version: 0,
            has_entered: false,
            is_filled: false,
            founders: None,
            members: BTreeSet::new(),
            is_only_voter: false,
            has_leader: false,
            core: None,
            greetings: VecMap::new(),
            eviction: None,
            is_founding: false,
            fixed_hosts: Vec::new(),
            stored_closure: ClosureEpoch::default(),
            row_level: FormatLevel::ZERO,
        }
    }

    pub const fn origin(&self) -> &Origin {
        &self.origin
    }

    /// Grows whenever linked peers need a new greeting. Zero at a node that has entered no cluster.
    pub(crate) const fn version(&self) -> u64 {
        self.version
    }

    pub const fn eviction(&self) -> Option<&Eviction> {
        self.eviction.as_ref()
    }

    /// The node enters a cluster, as a founder if it is one of `founders`.
    pub fn enter(&mut self, mut founders: BTreeSet<PeerName>) {
        self.founders = founders.remove(&self.name).then_some(founders);
        self.has_entered = true;
        self.version += 1;
    }

    pub fn identify(&mut self, identity: ClusterIdentity) {
        self.origin.level = self.origin.level.max(identity.level);
        self.origin.identity = Some(identity);
        self.origin.has_entries |= self.is_filled;
        self.version += 1;
    }

    /// Takes a later epoch from another copy of this cluster's identity.
    pub fn learn_closure(&mut self, other: &ClusterIdentity) {
        let own = self.origin.identity.as_mut();
        if let Some(own) = own.filter(|own| own.number == other.number && own.closure < other.closure) {
            own.closure = other.closure;
            self.version += u64::from(self.has_entered);
        }
    }

    /// The node's replica of the first map has entries now. A restored node counts as empty until it has an identity, because only its backup
    /// tells it from the old cluster until then.
    pub fn fill(&mut self) {
        self.is_filled = true;
        self.origin.has_entries |= self.origin.backup == 0 || self.origin.identity.is_some();
        self.version += 1;
    }

    pub(crate) fn greeting(&self, receiver: &PeerName) -> Greeting {
        Greeting {
            version: self.version,
            identity: self.origin.identity.clone(),
            is_empty: !self.origin.has_entries,
            backup: self.origin.backup,
            lists_receiver: self.members.contains(receiver),
            has_leader: self.has_leader,
            capabilities: self.capabilities(),
            level: self.origin.level,
            is_unused: self.origin.is_unused,
            is_founding: self.is_founding(),
            stored_closure: self.stored_closure,
        }
    }

    const fn capabilities(&self) -> u64 {
        Capability::OWN & !self.origin.hidden_capabilities
    }

    /// The latest greeting of this process of a peer.
    pub fn greeting_of(&self, peer: &Peer) -> Option<&Greeting> {
        let (incarnation, greeting) = self.greetings.get(&peer.name)?;
        (*incarnation == peer.incarnation).then_some(greeting)
    }

    /// Checks a member's greeting. The node may take its identity, or find that it has to stop.
    ///
    /// # Errors
    /// Which two clusters met.
    pub(crate) fn check(
        &mut self,
        peer: &Peer,
        at: Option<SocketAddr>,
        theirs: Greeting,
    ) -> Result<(), String> {
        let theirs = match self.greeting_of(peer) {
            Some(known) if known.version > theirs.version => known.clone(),
            Some(_) | None => theirs,
        };
        let ours = self.greeting(&peer.name);
        let mismatch = is_mismatch(&ours, &theirs).then(|| {
            format!(
                "{} belongs to {}, but {} belongs to {}",
                self.name,
                cluster(&ours),
                peer.name,
                cluster(&theirs)
            )
        });
        if mismatch.is_none() {
            check_level(&self.name, ours.capabilities, theirs.level)?;
            // Before this node takes the peer's identity, after which its level would finish the peer's upgrade.
            self.check_finished(&peer.name, &theirs)?;
        }
        if self.has_entered
            && let Some(other) = &theirs.identity
        {
            if let Some(eviction) = self.eviction_by(&peer.name, at, other, &theirs) {
                self.eviction.get_or_insert(eviction);
            } else if self.is_succeeded_by(other) && (theirs.has_leader || !self.origin.has_entries)
                || mismatch.is_none() && self.adopts(&peer.name, &theirs)
            {
                self.identify(other.clone());
            }
        }
        if let Some(mismatch) = mismatch {
            return Err(mismatch);
        }
        check_level(&peer.name, theirs.capabilities, self.origin.level)?;
        theirs.identity.iter().for_each(|other| self.learn_closure(other));
        if self.greetings.get(&peer.name).is_none_or(|(known, _)| *known <= peer.incarnation) {
            self.greetings.insert(peer.name.clone(), (peer.incarnation, theirs));
            self.learn_level(peer);
        }
        Ok(())
    }

    /// Whether this node is an empty founder that other empty founders could elect, or the other way round.
    pub fn may_hold_back(&self) -> bool {
        !self.origin.has_entries && self.founders.as_ref().is_some_and(|others| !others.is_empty())
    }

    /// Whether this node or `sender` is known to have no vote in the first map. Its replica of that map stays empty for good.
    pub(crate) fn involves_outsider(&self, sender: NodeId) -> bool {
        self.core.as_ref().is_some_and(|core| !core.contains(&node_id(&self.name)) || !core.contains(&sender))
    }

    /// Whether this node ignores the messages that `sender` has for its replicas. Two empty founders would found a cluster with them.
    pub(crate) fn holds_back(&self, sender: &Peer, linked: &[Peer]) -> bool {
        let may_found = self.origin.identity.is_none() && self.missing_founders(linked).is_empty();
        // A node that enters no cluster would never say that it has entries.
        let has_entered = self.greeting_of(sender).is_some_and(|theirs| theirs.version > 0);
        self.may_hold_back() && has_entered && self.is_as_empty(sender) && !may_found
    }

    /// The founders that have not confirmed that they are empty too. Restored founders need no confirmation: a lost disk is not restored.
    pub fn missing_founders(&self, linked: &[Peer]) -> Vec<PeerName> {
        if !self.may_hold_back() || self.origin.backup != 0 {
            return Vec::new();
        }
        let is_missing = |founder: &&PeerName| match linked.iter().find(|peer| peer.name == **founder) {
            Some(peer) => !self.is_as_empty(peer),
            None => !self.origin.founds_with_majority,
        };
        self.founders.iter().flatten().filter(is_missing).cloned().collect()
    }

    fn is_as_empty(&self, peer: &Peer) -> bool {
        self.greeting_of(peer).is_some_and(|theirs| theirs.is_empty && theirs.backup == self.origin.backup)
    }

    /// A node with entries learns its identity from them. A founder ignores a cluster that has nothing to do with it.
    fn adopts(&self, peer: &PeerName, theirs: &Greeting) -> bool {
        let is_related = match &self.founders {
            None => true,
            // Its snapshot makes it the only voter, so it would lead a second cluster under that identity.
            Some(others) if others.is_empty() && self.origin.backup != 0 => false,
            Some(others) => theirs.lists_receiver || others.contains(peer),
        };
        self.origin.identity.is_none() && !self.origin.has_entries && is_related
    }

    fn is_succeeded_by(&self, other: &ClusterIdentity) -> bool {
        self.origin.identity.as_ref().is_some_and(|own| other.predecessors.contains(&own.number))
    }

    fn eviction_by(
        &self,
        peer: &PeerName,
        at: Option<SocketAddr>,
        other: &ClusterIdentity,
        theirs: &Greeting,
    ) -> Option<Eviction> {
        let Origin { identity, last_index, has_entries, .. } = &self.origin;
        if identity.as_ref().is_some_and(|own| own.number == other.number) {
            return None;
        }
        // A cluster of an earlier version may be recovered before it has an identity.
        let is_unnamed_successor = (identity.is_none() || other.predecessors.is_empty())
            && other.is_later_than(identity.as_ref().map_or(*last_index, |own| own.index));
        if self.is_succeeded_by(other) || is_unnamed_successor && other.lost.contains(&node_id(&self.name)) {
            // A recovery may have been rolled back, and only a node without a vote remembers it.
            let is_lost = theirs.has_leader && *has_entries && other.lost.contains(&node_id(&self.name));
            return is_lost.then(|| Eviction::Recovered { peer: peer.clone(), at, successor: other.clone() });
        }
        let own = identity.as_ref()?;
        let is_predecessor = own.predecessors.contains(&other.number) || own.lost.contains(&node_id(peer));
        // One forgotten node of a dead cluster must not stop the voters of a new one.
        let is_younger = *has_entries && theirs.has_leader && other.since_ms < own.since_ms;
        let is_duplicate = theirs.lists_receiver && !self.members.contains(peer) && !is_predecessor;
        (is_duplicate && (self.is_only_voter || is_younger)).then(|| Eviction::Duplicate {
            peer: peer.clone(),
            at,
            other: other.clone(),
        })
    }
}

/// The rules for the format level.
impl Admission {
    pub fn raise_level(&mut self, level: FormatLevel) {
        if level > self.origin.level {
            self.origin.level = level;
            self.version += u64::from(self.has_entered);
        }
    }

    pub const fn is_founding(&self) -> bool {
        self.is_founding && self.origin.identity.is_none()
    }

    /// The highest level that a node has announced. `None` if it is not linked.
    pub fn level_read_by(&self, node: &PeerName, linked: &[Peer]) -> Option<FormatLevel> {
        if *node == self.name {
            return Some(FormatLevel::read_by(self.capabilities()));
        }
        let peer = linked.iter().find(|peer| peer.name == *node)?;
        Some(FormatLevel::read_by(self.greeting_of(peer).map_or(0, |it| it.capabilities)))
    }

    /// The level at which a new cluster begins: the highest that all nodes read which this one has met.
    pub fn founding_level(&self, linked: &[Peer]) -> FormatLevel {
        let present = linked.iter().map(|peer| &peer.name).chain([&self.name]);
        let present = present.filter_map(|node| self.level_read_by(node, linked));
        let met = self.greetings.iter().map(|(_, (_, it))| FormatLevel::read_by(it.capabilities));
        present.chain(met).min().filter(|_| !self.origin.founds_unfinished).unwrap_or(FormatLevel::BASE)
    }

    /// Refuses a peer of an earlier release whose data is below [`FormatLevel::BASE`]. Later releases do not start on such data.
    fn check_finished(&self, peer: &PeerName, theirs: &Greeting) -> Result<(), String> {
        let has_data = theirs.identity.is_some() || self.fixed_hosts.contains(peer) && !theirs.is_unused;
        let read = FormatLevel::read_by(theirs.capabilities);
        if has_data && theirs.level < FormatLevel::BASE && read <= FormatLevel::BASE {
            return Err(format!(
                "the cluster of {peer} has not finished its upgrade to 0.4.0: run `synod upgrade finish` there while all nodes run 0.4.0"
            ));
        }
        Ok(())
    }

    /// Hosts without a cluster take each other's level. They are new if all of them started on unused logs.
    pub fn follow_fixed_hosts(&mut self) {
        let others = self.fixed_hosts.iter().filter(|host| **host != self.name);
        let greetings: Vec<_> = others.map(|host| self.greetings.get(host).map(|(_, it)| it)).collect();
        let is_new = self.origin.is_unused && greetings.iter().all(|it| it.is_some_and(|it| it.is_unused));
        let founding = if is_new { self.founding_level(&[]) } else { FormatLevel::ZERO };
        let level = greetings.iter().flatten().map(|it| it.level).fold(founding, Ord::max);
        self.raise_level(level);
    }

    fn learn_level(&mut self, peer: &Peer) {
        if !self.fixed_hosts.is_empty() {
            return self.follow_fixed_hosts();
        }
        let Some(theirs) = self.greeting_of(peer) else { return };
        match (&self.origin.identity, &theirs.identity) {
            (Some(_), Some(_)) => self.raise_level(theirs.level),
            (Some(_), None) | (None, Some(_)) => {}
            (None, None) => self.is_founding |= theirs.is_founding || self.are_most_founders_empty(),
        }
    }

    fn are_most_founders_empty(&self) -> bool {
        let is_empty = |founder: &&PeerName| {
            let greeting = self.greetings.get(*founder);
            greeting.is_some_and(|(_, it)| it.version > 0 && it.is_empty && it.backup == 0)
        };
        let others = || self.founders.iter().flatten();
        self.may_hold_back()
            && self.origin.backup == 0
            && 2 * others().filter(is_empty).count() >= others().count()
    }
}

/// Whether two nodes are known to belong to different clusters.
fn is_mismatch(one: &Greeting, other: &Greeting) -> bool {
    let restored = |it: &Greeting| (it.is_empty && it.backup != 0).then_some(it.backup);
    match (&one.identity, &other.identity) {
        (Some(one), Some(other)) => one.number != other.number,
        (Some(known), None) => restored(other).is_some_and(|backup| backup != known.backup),
        (None, Some(known)) => restored(one).is_some_and(|backup| backup != known.backup),
        (None, None) => restored(one).zip(restored(other)).is_some_and(|(one, other)| one != other),
    }
}

/// The sender's cluster in words.
fn cluster(greeting: &Greeting) -> String {
    match &greeting.identity {
        Some(identity) => format!("cluster {identity}"),
        None => format!("a new cluster from backup {:016x}", greeting.backup),
    }
}

#[cfg(test)]
#[path = "admission_tests.rs"]
mod tests;
