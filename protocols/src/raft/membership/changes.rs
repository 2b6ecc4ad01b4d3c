//! Carries out changes of members, on the leader and on its followers (Raft §6; dissertation §4).
//!
//! A configuration is in force from the moment its entry is appended, committed or not. There is at most one that is not committed,
//! and none is appended before the leader has committed an entry of its own term (RT-16). Which step comes next is in
//! `membership/next_step.rs`; any leader goes on where the one before stopped, for the goal stands in the configuration.

use std::collections::{BTreeMap, BTreeSet};

use crate::log::{Body, Entry};
use crate::protocol::Outbox;
use crate::raft::command::{Refusal, Reply};
use crate::raft::configuration::{Duty, Member, MembersError, Membership, Voice, check};
use crate::raft::leader_state::{Leadership, Postponed, Stranger};
use crate::raft::membership::next_step::Knowledge;
use crate::raft::message::Message;
use crate::raft::state::{Raft, RoleState};
use crate::raft::status::Event;
use crate::raft::tracker::configurations::Configurations;
use crate::raft::tracker::progress::{Progress, ReplicationMode};
use crate::types::{LogIndex, NodeId, StoreId, Timestamp, Token};
use crate::vec_map::VecMap;

/// What a leader knows at one moment.
struct LeaderView<'a> {
    lead: &'a Leadership,
    /// Whoever was heard before does not count as there.
    since: Timestamp,
}

impl Knowledge for LeaderView<'_> {
    fn store(&self, node: NodeId) -> Option<StoreId> {
        let (own, store) = self.lead.own;
        if node == own {
            return Some(store).filter(|&store| store != StoreId::ZERO);
        }
        self.lead.progress.get(&node)?.heard
    }

    fn caught_up(&self, node: NodeId) -> bool {
        // A leader on its way out may be told to stay: nobody has more of the log than it.
        node == self.lead.own.0 || self.lead.progress.get(&node).is_some_and(Progress::has_caught_up)
    }

    fn follows(&self, node: NodeId) -> bool {
        let takes_entries =
            |peer: &Progress| peer.pace == ReplicationMode::Replicate && peer.contact >= self.since;
        let is_known = !self.lead.strangers.contains_key(&node);
        node == self.lead.own.0 || is_known && self.lead.progress.get(&node).is_some_and(takes_entries)
    }
}

impl Raft {
    /// A user wants other members.
    pub(crate) fn change_members(
        &mut self,
        now: Timestamp,
        token: Token,
        (members, replace): (&BTreeMap<NodeId, Duty>, &BTreeSet<NodeId>),
        since: Option<LogIndex>,
        out: &mut Outbox<Self>,
    ) {
        if let RoleState::Leader(lead) = &self.standing
            && self.handover.is_none()
            && (!self.has_settled(lead) || self.membership().is_joint())
        {
            out.reached("change of members waits for the configuration in force");
            let postponed = Postponed { token, members: members.clone(), replace: replace.clone(), since };
            return self.postpone_change(postponed, out);
        }
        let goal = match self.admit_change(members, replace) {
            Ok(goal) if since.is_none_or(|since| self.is_reckoned_from(since, &goal)) => goal,
            Ok(_) => return Self::refuse(token, Refusal::ChangeInProgress, out),
            Err(refusal) => return Self::refuse(token, refusal, out),
        };
        if self.membership().is(&goal) && self.membership().goal().is_none() {
            let index = self.configurations.index();
            return out.reply_early(token, Reply::MembersChanged { index });
        }
        let header = self.membership().heading_for(goal);
        let long_ago = self.long_ago(now);
        let RoleState::Leader(lead) = &mut self.standing else { return };
        if let Some(earlier) = lead.changer.replace(token) {
            Self::refuse(earlier, Refusal::Superseded, out);
        }
        // Where no learner has to catch up first, the goal needs no entry of its own.
        let known = LeaderView { lead, since: long_ago };
        let next = header.next_step(&known).unwrap_or(header);
        // Asked for again while it is under way: there is nothing to write.
        if next != *self.membership() {
            self.append_configuration(now, next, out);
        }
    }

    /// Keeps a change until the configuration in force is committed; the last one that was asked for counts.
    fn postpone_change(&mut self, postponed: Postponed, out: &mut Outbox<Self>) {
        let RoleState::Leader(lead) = &mut self.standing else { return };
        if let Some(earlier) = lead.postponed.replace(Box::new(postponed)) {
            Self::refuse(earlier.token, Refusal::Superseded, out);
        }
    }

    fn resume_change(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        let RoleState::Leader(lead) = &mut self.standing else { return };
        let Some(postponed) = lead.postponed.take() else { return };
        let Postponed { token, members, replace, since } = *postponed;
        self.change_members(now, token, (&members, &replace), since, out);
    }

    /// Takes the next step of a change, if the one before is committed and there is one to take.
    pub(crate) fn drive_members(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        let RoleState::Leader(lead) = &self.standing else { return };
        if !self.has_settled(lead) || self.is_at_rest(lead) {
            return;
        }
        if lead.postponed.is_some() && !self.membership().is_joint() {
            return self.resume_change(now, out);
        }
        if !self.space || self.is_out() {
            return self.conclude_change(now, out);
        }
        if let Some(goal) = self.goal_with_rejoining(lead) {
            out.reached("lost disk replaced at its node's wish");
            return self.append_configuration(now, self.membership().heading_for(goal), out);
        }
        if let Some(next) = self.membership().next_step(&LeaderView { lead, since: self.long_ago(now) }) {
            return self.append_configuration(now, next, out);
        }
        self.conclude_change(now, out);
    }

    /// Before this moment nobody was heard who is there.
    fn long_ago(&self, now: Timestamp) -> Timestamp {
        Timestamp(now.0.saturating_sub(self.config.election_timeout.as_nanos() as u64))
    }

    /// Whether this node has no voice any more, and nobody waits for it to agree.
    fn is_out(&self) -> bool {
        !self.membership().is_joint() && !self.membership().is_voter(self.config.id)
    }

    /// Whether the configuration in force leads nowhere, names every disk that was heard of, and is not waited for. Asked with every
    /// commit, of which nearly none changes that.
    fn is_at_rest(&self, lead: &Leadership) -> bool {
        let (own, store) = lead.own;
        let membership = self.membership();
        let is_named = |member: Option<Member>| member.is_some_and(|member| member.store.is_some());
        !membership.is_joint()
            && membership.goal().is_none()
            && lead.changer.is_none()
            && lead.postponed.is_none()
            && lead.strangers.is_empty()
            && lead.progress.values().all(|peer| peer.member.store.is_some() || peer.heard.is_none())
            && (store == StoreId::ZERO || is_named(membership.member(own)))
            && membership.is_voter(own)
    }

    /// Takes over the configurations that `entries` carry, which were appended.
    pub(crate) fn adopt_configurations(
        &mut self,
        entries: &[(LogIndex, Membership)],
        out: &mut Outbox<Self>,
    ) {
        for (index, membership) in entries {
            self.configurations.push(*index, membership.clone());
        }
        if !entries.is_empty() {
            self.end_reversion();
            self.tell_membership(out);
        }
    }

    /// Begins anew with the configuration in force at `index`, where the log begins (RT-18).
    pub(crate) fn replace_configurations(
        &mut self,
        index: LogIndex,
        membership: Membership,
        out: &mut Outbox<Self>,
    ) {
        let changed = *self.membership() != membership;
        self.configurations = Configurations::new(index, membership);
        if changed {
            self.end_reversion();
            self.tell_membership(out);
        }
    }

    /// A disk that returns after it was replaced takes itself for set back. A group that adds it anew relies on nothing that it lacked.
    fn end_reversion(&mut self) {
        if !self.membership().member(self.config.id).is_some_and(|member| member.votes()) {
            self.reverted = self.reverted.map(|_| false);
        }
    }

    /// Tells observers which configuration is in force.
    pub(crate) fn tell_membership(&self, out: &mut Outbox<Self>) {
        let (index, membership) = (self.configurations.index(), self.membership().clone());
        out.emit(Event::MembershipChanged { index, membership: Box::new(membership) });
    }

    /// Notes that a member spoke from a disk that is not the configuration's.
    pub(crate) fn note_stranger(
        &mut self,
        now: Timestamp,
        node: NodeId,
        voice: Voice,
        rejoin: bool,
        out: &mut Outbox<Self>,
    ) {
        let RoleState::Leader(lead) = &mut self.standing else { return };
        let stranger = Stranger { store: voice.store, rejoin };
        let known = lead.strangers.insert(node, stranger);
        if known != Some(stranger) {
            out.emit(Event::Stranger { node, store: voice.store, rejoin });
            self.drive_members(now, out);
        }
    }

    fn admit_change(
        &self,
        members: &BTreeMap<NodeId, Duty>,
        replace: &BTreeSet<NodeId>,
    ) -> Result<VecMap<NodeId, Member>, Refusal> {
        let RoleState::Leader(lead) = &self.standing else {
            return Err(Refusal::NotLeader { leader: self.leader });
        };
        debug_assert!(self.handover.is_some() || self.has_settled(lead), "a change waits until then");
        if self.handover.is_some() {
            return Err(Refusal::Transferring);
        }
        if !self.space {
            return Err(Refusal::NoSpace);
        }
        let mut goal: VecMap<_, _> = members.iter().map(|(&node, &duty)| (node, Member::new(duty))).collect();
        for &node in replace {
            let stranger = lead.strangers.get(&node).map(|stranger| stranger.store);
            // Asked for again while it is under way: the disk is no stranger by then, for it is on its way in.
            let taken_in = || {
                let wanted = self.membership().goal()?.get(&node)?;
                wanted.store.filter(|_| self.membership().members().get(&node) != Some(wanted))
            };
            let Some((member, store)) = goal.get_mut(&node).zip(stranger.or_else(taken_in)) else {
                return Err(Refusal::Members(MembersError::NothingToReplace(node)));
            };
            member.store = Some(store);
        }
        check(&goal).map_err(Refusal::Members)?;
        for (&node, wanted) in &goal {
            if wanted.duty == Duty::JoiningWitness {
                return Err(Refusal::Members(MembersError::OnlyOnTheWay(node)));
            }
            let present = self.membership().members().get(&node).map(|member| member.duty);
            if wanted.store.is_none()
                && present.is_some_and(|duty| duty.holds_data() != wanted.duty.holds_data())
            {
                return Err(Refusal::Members(MembersError::FixedByDisk(node)));
            }
        }
        Ok(goal)
    }

    /// Whether nobody has asked for other members than `goal` since the configuration at `since`: what its author knew holds. Asked for
    /// again, it finds the steps that it led to itself. A leader that notes whose disks are whose changes no members.
    fn is_reckoned_from(&self, since: LogIndex, goal: &VecMap<NodeId, Member>) -> bool {
        let duties = |members: &VecMap<NodeId, Member>| -> Vec<_> {
            members.iter().map(|(&node, member)| (node, member.duty)).collect()
        };
        let header = |it: &Membership| duties(it.goal().unwrap_or(it.members()));
        let present = header(self.membership());
        since == self.configurations.index()
            || present == duties(goal)
            || self.configurations.known_at(since).is_some_and(|then| header(then) == present)
    }

    /// Whether the configuration in force is settled, so that another one may follow.
    fn has_settled(&self, lead: &Leadership) -> bool {
        self.commit >= lead.first && self.commit >= self.configurations.index() && self.handover.is_none()
    }

    /// The goal that takes in those who know that they have lost their disk; `None` when nobody asks for it.
    fn goal_with_rejoining(&self, lead: &Leadership) -> Option<VecMap<NodeId, Member>> {
        // Asked with every commit: nothing is copied while nobody wishes it.
        if self.membership().is_joint() || !lead.strangers.values().any(|stranger| stranger.rejoin) {
            return None;
        }
        let mut goal = self.membership().goal().unwrap_or(self.membership().members()).clone();
        let before = goal.clone();
        for (node, stranger) in lead.strangers.iter().filter(|(_, stranger)| stranger.rejoin) {
            if let Some(member) = goal.get_mut(node) {
                member.store = Some(stranger.store);
            }
        }
        (goal != before).then_some(goal)
    }

    fn append_configuration(&mut self, now: Timestamp, membership: Membership, out: &mut Outbox<Self>) {
        self.append(now, Body::Configuration(membership.encode()));
        self.configurations.push(self.log.last().index, membership);
        let (own, next) = (self.config.id, self.log.last().index);
        let Self { standing: RoleState::Leader(lead), configurations, .. } = self else { return };
        lead.track_peers(own, configurations.current(), next, now);
        self.tell_membership(out);
        // Those who have answered may be a quorum of the members that count from here on.
        self.confirm_reads(now, out);
    }

    /// The configuration in force is committed: answers whoever asked for it, if it leads nowhere else. A leader that is no longer a voter
    /// hands over, and whoever follows sees to the rest.
    fn conclude_change(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        let index = self.configurations.index();
        let leads_on = self.membership().is_joint() || self.membership().goal().is_some();
        let is_out = self.is_out();
        let RoleState::Leader(lead) = &mut self.standing else { return };
        if !leads_on && let Some(token) = lead.changer.take() {
            // Early: what is answered is durable on a quorum.
            out.reply_early(token, Reply::MembersChanged { index });
        }
        if is_out {
            out.reached("leader that is no voter stepped down");
            self.retire(now, out);
        }
    }

    /// Leaves office for good: asks whoever is furthest to campaign, after telling everyone that the change is committed.
    fn retire(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        let last = self.log.last();
        let Some((lead, sender)) = self.sender(now) else { return };
        let round = lead.reads.last_round;
        for (&peer, progress) in &mut lead.progress {
            sender.heartbeat(peer, progress, round, out);
        }
        let voters = lead.progress.iter().filter(|(_, peer)| peer.member.duty == Duty::Voter);
        let successor = voters.max_by_key(|(_, peer)| (!peer.full, peer.matched)).map(|(&peer, _)| peer);
        if let Some(successor) = successor {
            // Early, as every wish of a leader.
            out.send_early(successor, Message::TimeoutNow { term: self.term, last });
        }
        self.step_down(now, None, out);
    }
}

/// The configurations among `entries`, by index.
///
/// # Errors
/// One of them cannot be read.
#[inline]
pub(crate) fn configurations_of(entries: &[Entry]) -> Result<Vec<(LogIndex, Membership)>, Unreadable> {
    let carries = |entry: &Entry| matches!(entry.body, Body::Configuration(_));
    // Asked with every append: nearly always none does.
    if entries.iter().any(carries) { read_configurations(entries) } else { Ok(Vec::new()) }
}

fn read_configurations(entries: &[Entry]) -> Result<Vec<(LogIndex, Membership)>, Unreadable> {
    let carried = entries.iter().filter_map(|entry| match &entry.body {
        Body::Configuration(bytes) => Some((entry.index, bytes)),
        Body::Noop | Body::Command { .. } | Body::Withheld => None,
    });
    carried.map(|(index, bytes)| Ok((index, Membership::decode(bytes).ok_or(Unreadable)?))).collect()
}

/// A configuration cannot be read.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Unreadable;
