//! The state of one node in a store of registers.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;

use crate::paxos::ballot::{Ballot, ProposerId};
use crate::paxos::registers::config::Config;
use crate::paxos::registers::known_members::Introductions;
use crate::paxos::registers::members::{Members, epoch_of};
use crate::paxos::registers::message::{Message, Refusal, Reply, Request};
use crate::paxos::registers::recent_cache::RecentCache;
use crate::paxos::registers::status::Status;
use crate::paxos::registers::tracker::cache::AcceptorCache;
use crate::paxos::registers::tracker::maintenance::{Maintenance, MaintenanceTask};
use crate::paxos::registers::tracker::pending_operations::{Lead, PendingOperations};
use crate::paxos::registers::tracker::pending_writes::PendingWrites;
use crate::prng::Prng;
use crate::protocol::Outbox;
use crate::quorum::Joint;
use crate::types::{NodeId, Timestamp, Token, WriteId};

/// One node's part in a store of registers: a proposer for its users, and an acceptor if it is a member.
#[derive(Clone, Debug)]
pub struct Registers {
    pub(crate) config: Config,
    pub(crate) members: Members,
    /// The nodes that may vote, and whose agreement decides.
    pub(crate) voters: Vec<NodeId>,
    pub(crate) quorum: Joint,
    pub(crate) rng: Prng,
    pub(crate) introductions: Introductions,
    pub(crate) acceptors: AcceptorCache,
    /// This life of the proposer, and the greatest round of which it knows.
    pub(crate) proposer: ProposerId,
    pub(crate) round: u64,
    /// What is to be done for each key.
    pub(crate) pending_by_key: BTreeMap<Bytes, PendingOperations>,
    /// The keys that this node changed last and that nobody else has changed since, as far as it knows.
    pub(crate) leads: RecentCache<Lead>,
    /// When something is due for a key.
    pub(crate) alarms: BTreeSet<(Timestamp, Bytes)>,
    /// The number of the last question to acceptors.
    pub(crate) last_question: u64,
    /// What this node says to itself, now and after writes.
    pub(crate) local: VecDeque<Message>,
    pub(crate) local_after: BTreeMap<(WriteId, u64), Message>,
    /// The answers to its own requests.
    pub(crate) returned: VecDeque<(MaintenanceTask, Reply)>,
    pub(crate) maintenance: Maintenance,
    pub(crate) durable: WriteId,
    pub(crate) unwritten: PendingWrites,
    pub(crate) has_begun: bool,
    pub(crate) has_failed: bool,
    pub(crate) has_space: bool,
}

impl Registers {
    pub(crate) fn new(config: Config, seed: u64) -> Self {
        let mut rng = Prng::new(seed);
        let members = Members::founders(&config.members);
        Self {
            quorum: members.quorum(),
            voters: members.voters().collect(),
            members,
            proposer: ProposerId(rng.next_u64() | 1),
            rng,
            introductions: Introductions::default(),
            acceptors: AcceptorCache::new(config.cache_bytes),
            round: 0,
            pending_by_key: BTreeMap::new(),
            leads: RecentCache::new(config.cache_bytes),
            alarms: BTreeSet::new(),
            last_question: 0,
            local: VecDeque::new(),
            local_after: BTreeMap::new(),
            returned: VecDeque::new(),
            maintenance: Maintenance::default(),
            durable: WriteId::ZERO,
            unwritten: PendingWrites::default(),
            has_begun: false,
            has_failed: false,
            has_space: true,
            config,
        }
    }

    /// How this node's part stands.
    #[must_use]
    pub fn status(&self) -> Status {
        Status {
            members: self.members.clone(),
            is_settled: self.is_settled(),
            standing: self.standing(),
            busy: self.pending_by_key.len(),
            leads: self.leads.len(),
            cached: self.acceptors.len(),
            marks: self.maintenance.marks,
        }
    }

    /// Goes by other members from now on.
    pub(crate) fn follow(&mut self, members: Members) {
        self.quorum = members.quorum();
        self.voters = members.voters().collect();
        self.members = members;
    }

    /// A ballot of this epoch that is greater than all of which this node knows.
    pub(crate) fn next_ballot(&mut self) -> Ballot {
        self.round = self.round.max(self.members.first_round()).saturating_add(1);
        Ballot { round: self.round, proposer: self.proposer }
    }

    /// Notes a ballot of another proposer, so that the next one is greater.
    pub(crate) fn note_round(&mut self, ballot: Ballot) {
        if epoch_of(ballot) == self.members.epoch() {
            self.round = self.round.max(ballot.round);
        }
    }

    /// Asks all acceptors about a key.
    pub(crate) fn ask_all(&mut self, key: &Bytes, request: &Request, out: &mut Outbox<Self>) {
        self.ask(self.voters.clone(), key, request, out);
    }

    /// Asks acceptors about a key. Early: a question promises nothing about this node's disk.
    pub(crate) fn ask(
        &mut self,
        acceptors: impl IntoIterator<Item = NodeId>,
        key: &Bytes,
        request: &Request,
        out: &mut Outbox<Self>,
    ) {
        let epoch = self.members.epoch();
        for acceptor in acceptors {
            self.say(acceptor, Message::Ask { epoch, key: key.clone(), request: request.clone() }, out);
        }
    }

    /// Says something that promises nothing about this node's disk.
    pub(crate) fn say(&mut self, to: NodeId, message: Message, out: &mut Outbox<Self>) {
        if to == self.config.id {
            self.local.push_back(message);
        } else {
            out.send_early(to, message);
        }
    }

    /// Says something once a write is durable.
    pub(crate) fn tell(&mut self, to: NodeId, message: Message, after: WriteId, out: &mut Outbox<Self>) {
        if to != self.config.id {
            out.send_after(to, message, after);
        } else if after <= self.durable {
            self.local.push_back(message);
        } else {
            self.last_question += 1;
            self.local_after.insert((after, self.last_question), message);
        }
    }

    /// Lets what this node says to itself come, for which the writes are durable.
    pub(crate) fn note_durable(&mut self, upto: WriteId) {
        self.durable = self.durable.max(upto);
        self.unwritten.settle(upto);
        let later = self.local_after.split_off(&(self.durable.next(), 0));
        let ready = std::mem::replace(&mut self.local_after, later);
        self.local.extend(ready.into_values());
    }

    /// Answers a user. Early: what was chosen is on the disks of a majority, and the rest promises nothing.
    pub(crate) fn reply(&mut self, token: Token, reply: Reply, out: &mut Outbox<Self>) {
        match self.maintenance.tasks.remove(&token) {
            Some(task) => self.returned.push_back((task, reply)),
            None => out.reply_early(token, reply),
        }
    }

    /// Tells a user that there is no answer.
    pub(crate) fn refuse(&mut self, token: Token, refusal: Refusal, out: &mut Outbox<Self>) {
        self.reply(token, Reply::Refused(refusal), out);
    }
}
