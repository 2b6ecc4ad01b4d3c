//! A client's cache of a service's members and of its last leader.
//!
//! It may be stale: a node that does not lead rejects the request.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use synod_protocols::raft::Role;
use synod_protocols::{NodeId, Term};
use tokio::time::{Instant, sleep_until};

use crate::replicated::leader_status::LeaderStatus;
use crate::replicated::watched::{Watched, WatchedReceiver};

/// Maximum number of earlier members that are still asked.
const FORMER_MEMBERS_MAX: usize = 8;

/// The beliefs of one handle and its clones.
pub(crate) struct LeaderCache {
    members: RwLock<Vec<NodeId>>,
    standing: Watched<LeaderStatus>,
    /// The node that last executed a request or returned one as busy, and when.
    last_answer: Mutex<Option<(NodeId, Instant)>>,
    /// How many searches have begun with it.
    begun: AtomicUsize,
}

impl LeaderCache {
    /// Nothing but the members, of whom there has to be one.
    pub(crate) fn new(members: Vec<NodeId>) -> Self {
        assert!(!members.is_empty(), "a service has members");
        Self {
            members: RwLock::new(members),
            standing: Watched::new(standing(None)),
            last_answer: Mutex::default(),
            begun: AtomicUsize::new(0),
        }
    }

    /// Learns who the members are by now. Those before may still know them, and are asked last.
    pub(crate) fn meet(&self, members: &BTreeSet<NodeId>) {
        let mut known = self.members.write();
        let before = known.iter().filter(|node| !members.contains(node));
        // One that has not been a member for long is of no use.
        *known = members.iter().chain(before.take(FORMER_MEMBERS_MAX)).copied().collect();
    }

    /// Takes a node for the leader, for it has answered as such.
    pub(crate) fn learn(&self, leader: NodeId) {
        if self.leader() != Some(leader) {
            self.standing.set(standing(Some(leader)));
        }
    }

    /// A node has executed a request, or has returned one because it is busy.
    pub(crate) fn note_answer(&self, node: NodeId) {
        *self.last_answer.lock() = Some((node, Instant::now()));
    }

    /// Completes when a node has answered no request for the time `silence`, counted from now at the earliest.
    ///
    /// An overloaded leader may take longer for one command, and it keeps answering other requests meanwhile.
    pub(crate) async fn until_silent(&self, node: NodeId, silence: Duration) {
        let mut since = Instant::now();
        loop {
            sleep_until(since + silence).await;
            match *self.last_answer.lock() {
                Some((answerer, time)) if answerer == node && time > since => since = time,
                Some(_) | None => return,
            }
        }
    }

    /// Takes a node for the leader that answered as such while this node's replica knew `known`: it may believe in another one still.
    pub(crate) fn learn_beside(&self, leader: NodeId, known: LeaderStatus) {
        let instead = known.leader.map_or(Term::ZERO, |_| known.term);
        self.standing.set(LeaderStatus { term: instead, ..standing(Some(leader)) });
    }

    /// Who is to be asked though this node's replica knows `known`: another one if that names nobody, or names whom this one was found instead of.
    pub(crate) fn leader_beside(&self, known: LeaderStatus) -> Option<NodeId> {
        let found = self.standing.get();
        found.leader.filter(|_| known.leader.is_none() || found.term == known.term)
    }

    /// Takes a node for the leader no longer, for it did not answer.
    pub(crate) fn doubt(&self, node: NodeId) {
        if self.leader() == Some(node) {
            self.standing.set(standing(None));
        }
    }

    /// Takes nobody for the leader.
    pub(crate) fn forget(&self) {
        if self.leader().is_some() {
            self.standing.set(standing(None));
        }
    }

    /// Who is taken for the leader.
    pub(crate) fn leader(&self) -> Option<NodeId> {
        self.standing.get().leader
    }

    /// Who is taken for the leader, and changes of that.
    pub(crate) fn standing(&self) -> WatchedReceiver<LeaderStatus> {
        self.standing.watch()
    }

    /// The round in which a search begins: not all with the same member, which may be the one that is not there.
    pub(crate) fn begin(&self) -> usize {
        self.begun.fetch_add(1, Ordering::Relaxed)
    }

    /// The member whose turn it is, but for those to be avoided unless there is no other.
    pub(crate) fn next(&self, round: &mut usize, avoided: impl Fn(NodeId) -> bool) -> NodeId {
        let members = self.members.read();
        for _ in 0..members.len() {
            let member = members[*round % members.len()];
            *round += 1;
            if !avoided(member) {
                return member;
            }
        }
        *round += 1;
        members[*round % members.len()]
    }
}

/// A client takes no part, so of role and term it knows nothing. A node with a replica keeps the term in which it asked others.
const fn standing(leader: Option<NodeId>) -> LeaderStatus {
    LeaderStatus { role: Role::Follower, term: Term::ZERO, leader, has_stopped: false }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_node_that_is_taken_for_the_leader_is_doubted() {
        let cache = LeaderCache::new([1, 2].map(NodeId).to_vec());
        cache.learn(NodeId(2));
        cache.doubt(NodeId(1));
        assert_eq!(cache.standing().get().leader, Some(NodeId(2)));
        cache.doubt(NodeId(2));
        assert_eq!(cache.standing().get().leader, None);
    }

    #[test]
    fn members_that_came_later_are_asked_and_those_before_are_not_forgotten() {
        let cache = LeaderCache::new([1, 2].map(NodeId).to_vec());
        cache.meet(&[3, 2].map(NodeId).into());
        let mut round = 0;
        assert_eq!([(); 3].map(|()| cache.next(&mut round, |_| false).0), [2, 3, 1]);
    }

    #[test]
    fn every_member_has_its_turn_but_those_to_be_avoided() {
        let cache = LeaderCache::new([1, 2, 3].map(NodeId).to_vec());
        let mut round = 0;
        let turns: Vec<u64> = (0..5).map(|_| cache.next(&mut round, |node| node.0 == 2).0).collect();
        assert_eq!(turns, [1, 3, 1, 3, 1]);
        let mut all: Vec<u64> = (0..3).map(|_| cache.next(&mut round, |_| true).0).collect();
        all.sort_unstable();
        assert_eq!(all, [1, 2, 3], "when there is no other, all have their turn too");
    }
}
