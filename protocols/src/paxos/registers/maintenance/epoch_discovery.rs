//! Learns the epoch of the other nodes and begins it.

use bytes::Bytes;

use crate::paxos::registers::known_members::Standing;
use crate::paxos::registers::members::Members;
use crate::paxos::registers::message::{Event, Message};
use crate::paxos::registers::recent_cache::RecentCache;
use crate::paxos::registers::record::Record;
use crate::paxos::registers::state::Registers;
use crate::protocol::Outbox;
use crate::types::{NodeId, Timestamp};

impl Registers {
    /// A link to a node came up.
    pub(crate) fn greet(&mut self, now: Timestamp, peer: NodeId, out: &mut Outbox<Self>) {
        self.maintenance.linked.insert(peer);
        if self.knows_members() {
            self.introduce(now, out);
            self.say(peer, Message::Epoch(self.members.epoch()), out);
        }
    }

    /// A node says in which epoch it is.
    pub(crate) fn on_epoch(&mut self, now: Timestamp, from: NodeId, epoch: u64, out: &mut Outbox<Self>) {
        let mine = self.members.epoch();
        if !self.knows_members() || epoch == mine {
            return;
        }
        if epoch < mine {
            self.say(from, Message::Members(self.members.clone()), out);
            return self.ask_again_soon(now, out);
        }
        // Each of its requests says so. One question is enough.
        let asked = self.maintenance.asked.get(&from).copied();
        if asked.is_none_or(|at| now.since(at) >= self.config.retry / 2) {
            self.maintenance.asked.insert(from, now);
            self.say(from, Message::Epoch(mine), out);
        }
    }

    /// A node that had not heard of the epoch leaves requests unanswered. It answers them now.
    fn ask_again_soon(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        let soon = now.after(self.config.backoff);
        for key in self.pending_by_key.keys().cloned().collect::<Vec<_>>() {
            self.with_pending(now, &key, out, |_, pending, _| pending.hurry(soon));
        }
    }

    /// Begins an epoch, if it is a later one.
    pub(crate) fn adopt(&mut self, now: Timestamp, members: Members, out: &mut Outbox<Self>) {
        if members.epoch() <= self.members.epoch() || !self.knows_members() {
            return;
        }
        out.reached(if members.is_changing() { "members change" } else { "epoch begun" });
        out.emit_early(Event::Members(members.clone()));
        self.follow(members);
        (self.introductions.again_at, self.maintenance.look_at) = (None, None);
        let votes = self.standing() == Some(Standing::Voter);
        let Some(kept) = &mut self.introductions.kept else { return };
        kept.roster = Some(self.members.clone());
        kept.is_used |= votes;
        self.introductions.write = out.put(Bytes::new(), Record::Acquaintances(kept.clone()));
        // Quorums of earlier epochs have promised them.
        self.leads = RecentCache::new(self.config.cache_bytes);
        self.give_up_unused(votes, out);
        self.begin_maintenance(now, out);
        self.resume_transition(now, out);
        for key in self.pending_by_key.keys().cloned().collect::<Vec<_>>() {
            self.with_pending(now, &key, out, |_, pending, _| pending.begin_again());
        }
    }

    /// Tells the members, `others` and all linked nodes that an epoch has begun.
    pub(crate) fn announce(&mut self, others: impl IntoIterator<Item = NodeId>, out: &mut Outbox<Self>) {
        let mut nodes: Vec<NodeId> =
            self.voters.iter().chain(&self.maintenance.linked).copied().chain(others).collect();
        nodes.sort_unstable();
        nodes.dedup();
        for node in nodes.into_iter().filter(|node| *node != self.config.id) {
            out.send_early(node, Message::Members(self.members.clone()));
        }
    }
}
