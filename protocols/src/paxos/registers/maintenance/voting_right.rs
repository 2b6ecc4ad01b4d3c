//! Decides whether this node votes. An acceptor whose disk lost its promises would let two values be chosen.
//!
//! From the second epoch on, the members are chosen with their disks. In the first one they remember each other's disks: one with an empty
//! disk asks the others. If none of them knew it by another disk, it is new and votes from then on. If one did, the disk was lost.

use bytes::Bytes;

use crate::paxos::registers::known_members::{Introductions, KnownMembers, Standing};
use crate::paxos::registers::members::Members;
use crate::paxos::registers::message::{Event, Message};
use crate::paxos::registers::record::Record;
use crate::paxos::registers::state::Registers;
use crate::protocol::Outbox;
use crate::quorum::Tally;
use crate::types::{NodeId, StoreId, Timestamp, WriteId};

impl Registers {
    /// Whether this node votes; `None` while that is not known, or if it is no member.
    #[must_use]
    pub fn standing(&self) -> Option<Standing> {
        let (me, kept) = (self.config.id, self.introductions.kept.as_ref()?);
        let listed = self.members.disk(me);
        if self.members.epoch() == 0 {
            return listed.map(|_| kept.standing);
        }
        let votes = self.members.counts(me, self.config.store);
        if votes { Some(Standing::Voter) } else { listed.map(|_| Standing::DiskLost) }
    }

    /// The disk by which this node will know another one also after a crash.
    #[must_use]
    pub fn disk_of(&self, node: NodeId) -> Option<StoreId> {
        let kept = self.introductions.kept.as_ref().filter(|_| self.introductions.write <= self.durable)?;
        if self.members.epoch() > 0 { self.members.disk(node) } else { kept.stores.get(&node).copied() }
    }

    /// Goes on from what the disk says of the members.
    pub(crate) fn remember(
        &mut self,
        now: Timestamp,
        kept: Option<KnownMembers>,
        out: &mut Outbox<Registers>,
    ) {
        let is_empty = kept.is_none();
        let founders = self.config.members.clone();
        let kept = kept.unwrap_or_else(|| KnownMembers { members: founders, ..KnownMembers::default() });
        if is_empty {
            // A disk on which nothing was written may have another identity after a crash.
            self.introductions.write = out.put(Bytes::new(), Record::Acquaintances(kept.clone()));
        } else if kept.members != self.config.members && kept.roster.is_none() {
            // Majorities of other members might not meet those that have decided before.
            out.emit_early(Event::OtherMembers);
        }
        self.follow(kept.roster.clone().unwrap_or_else(|| Members::founders(&kept.members)));
        self.introductions.kept = Some(kept);
        self.introductions.since = now;
        self.introduce(now, out);
        // These links came up before the epoch was read from the disk.
        for peer in self.maintenance.linked.clone() {
            self.say(peer, Message::Epoch(self.members.epoch()), out);
        }
        self.consider_admission(now, out);
        self.maintenance.look_at = Some(now);
        self.begin_maintenance(now, out);
        for key in self.pending_by_key.keys().cloned().collect::<Vec<_>>() {
            self.with_pending(now, &key, out, |_, _, _| {});
        }
    }

    /// Tells the members that may not know this node's disk which one it has.
    pub(crate) fn introduce(&mut self, now: Timestamp, out: &mut Outbox<Registers>) {
        let me = self.config.id;
        self.introductions.again_at = None;
        if self.members.epoch() > 0 || self.members.disk(me).is_none() {
            return;
        }
        for &peer in self.voters.iter().filter(|&&peer| peer != me && !self.introductions.met.contains(&peer))
        {
            out.send_after(peer, Message::Introduce { store: self.config.store }, self.introductions.write);
            self.introductions.again_at = Some(now.after(self.config.retry * 5));
        }
    }

    /// A member says which disk it has.
    pub(crate) fn on_introduce(&mut self, from: NodeId, store: StoreId, out: &mut Outbox<Registers>) {
        let introductions = &mut self.introductions;
        // It asks again.
        let Some(kept) = &mut introductions.kept else { return };
        if self.members.epoch() > 0 {
            let members = Message::Members(self.members.clone());
            return self.say(from, members, out);
        }
        if self.members.disk(from).is_none() {
            // Early: it promises nothing about the disk.
            return out.send_early(from, Message::Known { store: StoreId::ZERO });
        }
        let known = *kept.stores.entry(from).or_insert_with(|| {
            out.reached("member met for the first time");
            StoreId::ZERO
        });
        if known == StoreId::ZERO {
            kept.stores.insert(from, store);
            introductions.write = out.put(Bytes::new(), Record::Acquaintances(kept.clone()));
        }
        let known = if known == StoreId::ZERO { store } else { known };
        out.send_after(from, Message::Known { store: known }, introductions.write);
    }

    /// A member says by which disk it knows this node.
    pub(crate) fn on_known(
        &mut self,
        now: Timestamp,
        from: NodeId,
        store: StoreId,
        out: &mut Outbox<Registers>,
    ) {
        let is_founding = self.members.epoch() == 0 && self.members.disk(from).is_some();
        let Some(kept) = self.introductions.kept.as_mut().filter(|_| is_founding) else { return };
        if store == self.config.store {
            self.introductions.met.insert(from);
            return self.consider_admission(now, out);
        }
        if kept.standing == Standing::Newcomer {
            out.reached("lost disk noticed");
            let is_stranger = store == StoreId::ZERO;
            kept.standing = if is_stranger { Standing::Stranger } else { Standing::DiskLost };
            self.introductions.write = out.put(Bytes::new(), Record::Acquaintances(kept.clone()));
            out.emit_early(if is_stranger { Event::Stranger } else { Event::DiskLost });
            self.begin_maintenance(now, out);
        }
    }

    /// Lets a newcomer vote that nobody knows by another disk: all others said so, or a majority did and the rest was silent for long.
    pub(crate) fn consider_admission(&mut self, now: Timestamp, out: &mut Outbox<Registers>) {
        let me = self.config.id;
        let Introductions { kept: Some(kept), met, since, .. } = &mut self.introductions else { return };
        let is_founder = self.members.epoch() == 0 && self.members.disk(me).is_some();
        if kept.standing != Standing::Newcomer || !is_founder {
            return;
        }
        let knows = |node: NodeId| (node == me || met.contains(&node)).then_some(true);
        let all = self.voters.iter().all(|&node| knows(node).is_some());
        let waited = now.since(*since) >= self.config.introduction;
        if all || (waited && self.quorum.tally(knows) == Tally::Won) {
            kept.standing = Standing::Voter;
            kept.is_used = true;
            self.introductions.write = out.put(Bytes::new(), Record::Acquaintances(kept.clone()));
            self.begin_maintenance(now, out);
        }
    }

    /// Whether it is known which members decide: a node that starts reads that first.
    pub(crate) const fn knows_members(&self) -> bool {
        self.introductions.kept.is_some()
    }

    /// The write after which an acceptor's answer counts: not before it is durable that this node votes.
    pub(crate) fn admitted_with(&self) -> Option<WriteId> {
        (self.standing() == Some(Standing::Voter)).then_some(self.introductions.write)
    }
}
