//! A witness, which holds no data: it records where its log begins, and drops committed entries.
//!
//! A witness votes and acknowledges like any voter, by the same positions; it applies nothing, takes no snapshots, and never leads.
//! Its log begins at an anchor: a committed position, in a cell of its disk. And its leader tells it of no entry too early.

use crate::log::{MemoryLog, SnapshotMeta};
use crate::protocol::Outbox;
use crate::raft::configuration::{Duty, Member, Membership};
use crate::raft::leader_state::Leadership;
use crate::raft::message::AppendResult;
use crate::raft::record::Record;
use crate::raft::replication::follower::LeaderHeader;
use crate::raft::state::{Raft, RoleState};
use crate::raft::status::Rejection;
use crate::raft::tracker::progress::Progress;
use crate::types::{LogIndex, LogTime, NodeId, Timestamp};
use crate::vec_map::VecMap;

impl Raft {
    /// The leader's log begins later than this one ends: begin there.
    pub(crate) fn on_anchor(
        &mut self,
        now: Timestamp,
        header: LeaderHeader,
        meta: SnapshotMeta,
        out: &mut Outbox<Self>,
    ) {
        if !self.accept_leader(now, header, out) {
            return;
        }
        let membership = Membership::decode(&meta.configuration);
        let Some(membership) = membership.filter(|_| self.config.witness && meta.term <= header.term) else {
            return self.reject(header.from, Rejection::BadSnapshot, out);
        };
        let index = meta.index;
        if index > self.commit && !self.log.holds(meta.position()) {
            self.clamp_writes(self.commit);
            self.log = MemoryLog::new(meta.position(), meta.time);
            self.unwritten = index.next();
            self.commit = index;
            self.replace_configurations(index, membership, out);
            self.settle(meta, out);
            out.truncate(LogIndex(1));
            let id = out.compact(index);
            self.writes.push_back((id, index));
        } else if index > self.commit {
            self.commit = index;
            self.forget_committed(out);
        }
        let held = self.log.last().index;
        self.answer(header, AppendResult::Matched(index.max(self.commit).min(held)), out);
    }

    /// Forgets what is committed, once it is as much as a member with data would put into a snapshot.
    pub(crate) fn forget_committed(&mut self, out: &mut Outbox<Self>) {
        let upto = self.commit.min(self.durable);
        if upto.0.saturating_sub(self.log.base().index.0) < self.config.snapshot_entries {
            return;
        }
        let Some(term) = self.log.term_at(upto) else { return };
        let Some(membership) = self.configurations.known_at(upto) else { return };
        let configuration = membership.encode();
        self.settle(SnapshotMeta { index: upto, term, time: LogTime::ZERO, configuration }, out);
        self.log.compact(upto);
        self.configurations.compact(upto);
        out.compact(upto);
    }

    /// How far witnesses may be told of the log: no further than so many voters hold the data that one of them is left when a minority
    /// dies, lest a witness be left with the longest log, and nobody could win. While two sets have to agree, in either.
    pub(crate) fn witnessed(&self, now: Timestamp) -> LogIndex {
        let RoleState::Leader(lead) = &self.standing else { return LogIndex::ZERO };
        if !lead.has_witness {
            return self.log.last().index;
        }
        let incoming = self.held_by(lead, self.membership().members(), now);
        let outgoing = self.membership().outgoing().map(|voters| self.held_by(lead, voters, now));
        outgoing.map_or(incoming, |outgoing| outgoing.min(incoming))
    }

    /// How far enough of these members hold the data. Who does not keep up with the log, being silent or far behind, without room, on a
    /// disk that stands still or waiting for a snapshot, is not waited for.
    fn held_by(&self, lead: &Leadership, members: &VecMap<NodeId, Member>, now: Timestamp) -> LogIndex {
        let (own, timeout) = (self.config.id, self.config.election_timeout);
        let level = lead.growth.end_before(now, timeout);
        let keeps_up = |peer: &&Progress| {
            // Nobody was asked while the group slept.
            let heard = peer.contact.max(lead.lull.woken);
            peer.matched >= level && !peer.full && now.since(heard) < timeout
        };
        let with_data = || members.iter().filter(|(_, member)| member.duty == Duty::Voter);
        let others = || with_data().filter_map(|(node, _)| lead.progress.get(node));
        let leads_itself = with_data().any(|(&node, _)| node == own);
        let mut held: Vec<_> = others().filter(keeps_up).map(|peer| peer.matched).collect();
        if held.is_empty() {
            // Whoever is left alone has what its disk has.
            let furthest = others().map(|peer| peer.matched).max().unwrap_or_default();
            return if leads_itself { self.durable } else { furthest };
        }
        held.extend(leads_itself.then_some(self.log.last().index));
        held.sort_unstable_by(|one, other| other.cmp(one));
        let voters = members.values().filter(|member| member.votes()).count();
        // More than one, so that no entry is told of that only this node has, and perhaps not on its disk yet.
        let enough = voters.div_ceil(2).max(2).min(held.len());
        held[enough - 1]
    }

    /// Notes how the log of a leader grows that has witnesses to feed.
    pub(crate) fn note_end(&mut self, now: Timestamp) {
        let Self { standing: RoleState::Leader(lead), log, config, .. } = self else { return };
        if lead.has_witness {
            lead.growth.note(now, log.last().index, config.election_timeout);
        }
    }

    /// Writes where the log begins before anything below is forgotten: a crash in between finds both.
    fn settle(&mut self, anchor: SnapshotMeta, out: &mut Outbox<Self>) {
        self.snapshots.index = anchor.index;
        out.persist(vec![Record::Anchor(anchor)]);
    }
}
