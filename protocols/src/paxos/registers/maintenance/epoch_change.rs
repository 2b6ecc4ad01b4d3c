//! Begins the next epoch. Its future members report their state, and a quorum of the present members chooses it.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::paxos::registers::cell::{Change, Condition};
use crate::paxos::registers::known_members::Standing;
use crate::paxos::registers::members::Members;
use crate::paxos::registers::message::{Message, Refusal, Reply};
use crate::paxos::registers::record::MEMBERS;
use crate::paxos::registers::state::Registers;
use crate::paxos::registers::tracker::maintenance::{
    MaintenanceTask, Presence, Purpose, ScanKind, Transition,
};
use crate::paxos::registers::tracker::pending_operations::KeyOperation;
use crate::protocol::Outbox;
use crate::quorum::Tally;
use crate::small_code::CollectMap;
use crate::types::{NodeId, Outcome, StoreId, Timestamp, Token};

/// How often a node is asked before the members may change without its answer.
const TRIES: u32 = 3;

impl Registers {
    /// Lets the next epoch begin. What a user wants comes before what this node wants by itself.
    pub(crate) fn begin_transition(&mut self, now: Timestamp, purpose: Purpose, out: &mut Outbox<Self>) {
        if let Purpose::Wanted { token, nodes } = &purpose
            && nodes.is_empty()
        {
            return self.refuse(*token, Refusal::NoQuorum(Outcome::NotExecuted), out);
        }
        let earlier = self.maintenance.transition.as_ref().map(|earlier| &earlier.purpose);
        if matches!(earlier, Some(Purpose::Wanted { .. })) {
            if let Purpose::Wanted { token, .. } = purpose {
                self.refuse(token, Refusal::Changing, out);
            }
            return;
        }
        self.maintenance.transition = Some(Transition {
            purpose,
            present: BTreeMap::new(),
            is_choosing: false,
            began: now,
            again_at: now,
            until: now.after(self.config.patience),
        });
        self.go_on_with_transition(now, out);
    }

    /// Asks the nodes that have not answered, and gives up in the end.
    pub(crate) fn go_on_with_transition(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        let knows_members = self.knows_members();
        let Some(transition) = &mut self.maintenance.transition else { return };
        if transition.until <= now {
            return self.give_up_transition(out);
        }
        if transition.again_at > now {
            return;
        }
        transition.again_at = now.after(self.config.retry);
        if knows_members && !transition.is_choosing {
            let silent = self.everyone().into_iter().filter(|node| !self.is_present(*node));
            for node in silent.collect::<Vec<_>>() {
                self.say(node, Message::Probe { epoch: self.members.epoch() }, out);
            }
            self.consider_transition(now, out);
        }
    }

    /// The present members and the next ones.
    fn everyone(&self) -> BTreeSet<NodeId> {
        self.members.nodes().chain(self.wanted()).collect()
    }

    /// The members of the next epoch.
    fn wanted(&self) -> BTreeSet<NodeId> {
        match self.maintenance.transition.as_ref().map(|transition| &transition.purpose) {
            Some(Purpose::Wanted { nodes, .. }) => nodes.clone(),
            Some(Purpose::Return | Purpose::Clean) | None => self.members.nodes().collect(),
        }
    }

    fn is_present(&self, node: NodeId) -> bool {
        self.maintenance.transition.as_ref().is_some_and(|transition| transition.present.contains_key(&node))
    }

    /// Whether the members decide alone, and a majority of them has begun this epoch. If earlier ones stopped before that, nobody could tell it
    /// to the others, who still ask them.
    pub(crate) fn is_settled(&self) -> bool {
        let arrived = |node: NodeId| self.maintenance.arrived.contains(&node).then_some(true);
        !self.members.is_changing() && self.quorum.tally(arrived) == Tally::Won
    }

    /// Asks the members that may not have begun this epoch.
    pub(crate) fn ask_for_arrivals(&mut self, out: &mut Outbox<Self>) {
        if !self.is_settled() {
            let epoch = self.members.epoch();
            let missing = self.voters.iter().copied().filter(|node| !self.maintenance.arrived.contains(node));
            for node in missing.collect::<Vec<_>>() {
                self.say(node, Message::Probe { epoch }, out);
            }
        }
    }

    /// A node asks how this one stands.
    pub(crate) fn on_probe(&mut self, now: Timestamp, from: NodeId, epoch: u64, out: &mut Outbox<Self>) {
        if epoch != self.members.epoch() {
            return self.on_epoch(now, from, epoch, out);
        }
        let Some(kept) = &self.introductions.kept else { return };
        if self.standing() == Some(Standing::Newcomer) {
            // It will vote soon. As one that does not, it would weaken the members before.
            return;
        }
        let (store, is_clean) = (self.config.store, !kept.is_used);
        let votes = self.standing() == Some(Standing::Voter);
        let present = Message::Present { epoch, store, votes, is_clean };
        self.tell(from, present, self.introductions.write, out);
    }

    /// A node says how it stands.
    pub(crate) fn on_present(
        &mut self,
        now: Timestamp,
        (from, epoch): (NodeId, u64),
        (store, votes, is_clean): (StoreId, bool, bool),
        out: &mut Outbox<Self>,
    ) {
        if epoch != self.members.epoch() {
            return;
        }
        self.maintenance.arrived.insert(from);
        if let Some(transition) = &mut self.maintenance.transition {
            if votes || is_clean {
                transition.present.insert(from, Presence { store, votes });
            }
            self.consider_transition(now, out);
        }
    }

    /// Has the members of the next epoch chosen once enough is known.
    fn consider_transition(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        let Some(transition) = &self.maintenance.transition else { return };
        let waited = now.since(transition.began) >= self.config.retry * TRIES;
        let are_all_there = self.everyone().into_iter().all(|node| self.is_present(node));
        if self.members.is_changing() || transition.is_choosing || !(are_all_there || waited) {
            return;
        }
        // Tombstones need the consent of all members. What else there is to clean does not.
        let can_clean = transition.present.values().all(|presence| presence.votes)
            && (are_all_there || !self.maintenance.unused.is_empty());
        if matches!(transition.purpose, Purpose::Clean) && !can_clean {
            self.maintenance.transition = None;
            return;
        }
        let Some(now_voting) = self.next_disks() else { return };
        let Some(before) = self.present_disks() else { return };
        let next = match transition.purpose {
            Purpose::Clean => self.members.next(now_voting, before).without_marks(self.maintenance.top_mark),
            Purpose::Wanted { .. } | Purpose::Return => self.members.next(now_voting, before),
        };
        self.choose(now, next, out);
        if let Some(transition) = &mut self.maintenance.transition {
            transition.is_choosing = true;
        }
    }

    /// The disks of the next members, once a majority and all new ones have answered. A silent member stays with its last known disk.
    fn next_disks(&self) -> Option<BTreeMap<NodeId, StoreId>> {
        let transition = self.maintenance.transition.as_ref()?;
        let wanted = self.wanted();
        let lacks_vote = |node: &NodeId| transition.present.get(node).is_some_and(|presence| !presence.votes);
        let will_copy = !self.members.nodes().eq(wanted.iter().copied()) || wanted.iter().any(lacks_vote);
        let disk = |node: NodeId| match (transition.present.get(&node), self.members.disk(node)) {
            (Some(presence), _) => Some(presence.store),
            // A founder whose disk no epoch names. It does not count among the members before, so a wrong disk is safe here.
            // With a wrong or zero disk it deletes its registers later, so the others have to copy theirs.
            (None, Some(StoreId::ZERO)) => {
                (will_copy && node != self.config.id).then(|| self.disk_of(node).unwrap_or(StoreId::ZERO))
            }
            (None, chosen) => chosen,
        };
        let present = wanted.iter().filter(|node| transition.present.contains_key(node)).count();
        let disks: Option<BTreeMap<_, _>> = wanted.iter().map(|node| Some((*node, disk(*node)?))).collect();
        // Without a majority they could not take over, and the present ones could not go on without them.
        disks.filter(|disks| present > disks.len() / 2)
    }

    /// The disks with which the present members vote, if a majority of them does. Zero for one that does not.
    fn present_disks(&self) -> Option<BTreeMap<NodeId, StoreId>> {
        let transition = self.maintenance.transition.as_ref()?;
        let disk = |node: NodeId| match (transition.present.get(&node), self.members.disk(node)) {
            (Some(presence), _) if presence.votes => presence.store,
            (None, Some(store)) => store,
            (Some(_) | None, _) => StoreId::ZERO,
        };
        let disks = self.members.nodes().map(|node| (node, disk(node))).collect_map();
        let voting = disks.values().filter(|store| **store != StoreId::ZERO).count();
        (voting > disks.len() / 2).then_some(disks)
    }

    /// Has the members of the next epoch chosen, unless others were meanwhile.
    pub(crate) fn choose(&mut self, now: Timestamp, next: Members, out: &mut Outbox<Self>) {
        let condition = match self.members.epoch() {
            0 => Condition::Absent,
            epoch => Condition::Version(epoch),
        };
        let change = Change { condition, value: Some(next.encode()) };
        self.send_for(
            now,
            MaintenanceTask::Choose(next),
            Bytes::from_static(MEMBERS),
            KeyOperation::Change(change),
            out,
        );
    }

    /// Asks something for this node itself.
    pub(crate) fn send_for(
        &mut self,
        now: Timestamp,
        task: MaintenanceTask,
        key: Bytes,
        operation: KeyOperation,
        out: &mut Outbox<Self>,
    ) {
        self.maintenance.last_task += 1;
        // Tokens of users begin at the other end.
        let token = Token(u64::MAX - self.maintenance.last_task);
        self.maintenance.tasks.insert(token, task);
        self.take_on(now, token, key, operation, out);
    }

    /// The answer to a request of this node itself.
    pub(crate) fn on_task_done(
        &mut self,
        now: Timestamp,
        task: MaintenanceTask,
        reply: Reply,
        out: &mut Outbox<Self>,
    ) {
        match (task, reply) {
            (MaintenanceTask::Copy { epoch, .. }, _) if epoch != self.members.epoch() => {}
            (MaintenanceTask::Copy { key, .. }, Reply::Refused(_)) => self.copy(now, key, out),
            (MaintenanceTask::Copy { .. }, _) => self.end_one(now, out),
            (MaintenanceTask::Choose(next), Reply::Changed { .. }) => self.begin_epoch(now, next, out),
            (MaintenanceTask::Choose(_) | MaintenanceTask::Look, Reply::Holds(register)) => {
                let chosen = register.value.as_deref().and_then(Members::decode);
                if let Some(chosen) = chosen.filter(|chosen| chosen.epoch() > self.members.epoch()) {
                    out.reached("epoch found that others have chosen");
                    self.begin_epoch(now, chosen, out);
                }
            }
            (MaintenanceTask::Look, _) => self.maintenance.look_at = Some(now.after(self.config.patience)),
            (MaintenanceTask::Choose(_), _) => {}
        }
        let is_choosing =
            self.maintenance.tasks.values().any(|task| matches!(task, MaintenanceTask::Choose(_)));
        if let Some(transition) = &mut self.maintenance.transition {
            transition.is_choosing = is_choosing;
        }
    }

    /// Begins an epoch whose members were chosen, and tells the others.
    fn begin_epoch(&mut self, now: Timestamp, members: Members, out: &mut Outbox<Self>) {
        let cleans = matches!(&self.maintenance.transition, Some(Transition { purpose: Purpose::Clean, .. }));
        let before = self.voters.clone();
        self.adopt(now, members, out);
        self.announce(before, out);
        if cleans && !self.members.is_changing() {
            self.begin_scan(now, ScanKind::Collect, out);
        }
    }

    /// Another epoch has begun: it may be the one that was wanted.
    pub(crate) fn resume_transition(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        let Some(transition) = &mut self.maintenance.transition else { return };
        transition.present.clear();
        (transition.is_choosing, transition.again_at) = (false, now);
        let is_done = match &transition.purpose {
            Purpose::Wanted { nodes, .. } => self.members.nodes().eq(nodes.iter().copied()),
            Purpose::Return => self.members.counts(self.config.id, self.config.store),
            Purpose::Clean => true,
        };
        if is_done
            && let Some(Purpose::Wanted { token, .. }) =
                self.maintenance.transition.take().map(|it| it.purpose)
        {
            let status = self.status();
            self.reply(token, Reply::Status(Box::new(status)), out);
        }
    }

    fn give_up_transition(&mut self, out: &mut Outbox<Self>) {
        let missing = self.next_disks().is_none();
        let missing = self.wanted().into_iter().find(|node| missing && !self.is_present(*node));
        let Some(Transition { purpose, is_choosing, .. }) = self.maintenance.transition.take() else {
            return;
        };
        let Purpose::Wanted { token, .. } = purpose else { return };
        let refusal = match missing {
            _ if self.members.is_changing() => Refusal::Changing,
            Some(node) => Refusal::Missing(node),
            None if is_choosing => Refusal::NoQuorum(Outcome::Unknown),
            None => Refusal::NoQuorum(Outcome::NotExecuted),
        };
        self.refuse(token, refusal, out);
    }
}
