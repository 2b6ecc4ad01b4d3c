//! The state of a Raft machine, and the operations that all roles need: writing, timers and changes of role.
//!
//! No rule of election or replication stands here; each role's file adds its own to this type.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use crate::exact_growth::GrowExact;
use crate::log::{Entry, MemoryLog};
use crate::prng::Prng;
use crate::protocol::{Outbox, Records};
use crate::raft::command::{Refusal, Reply};
use crate::raft::config::Config;
use crate::raft::configuration::Membership;
use crate::raft::hibernation_state::SleepState;
use crate::raft::leader_state::Leadership;
use crate::raft::message::Epoch;
use crate::raft::record::Record;
use crate::raft::status::{Event, Rejection, Role, Status};
use crate::raft::tracker::configurations::Configurations;
use crate::raft::tracker::log_pin::LogPin;
use crate::raft::tracker::pending_proposals::PendingProposals;
use crate::raft::tracker::pre_vote_rounds::PreVoteRounds;
use crate::raft::tracker::removal_backoff::RemovalBackoff;
use crate::raft::tracker::retained_tail::Tail;
use crate::raft::tracker::takeover::Takeover;
use crate::raft::tracker::votes::Votes;
use crate::timer::Timers;
use crate::types::{LogIndex, LogTime, NodeId, RequestId, Term, Timestamp, Token, WriteId};

/// One member of a Raft group.
#[derive(Clone, Debug)]
pub struct Raft {
    pub(crate) config: Arc<Config>,
    pub(crate) configurations: Configurations,
    /// Whether the founding configuration still has to be written.
    pub(crate) founding: bool,
    pub(crate) prng: Prng,
    pub(crate) timers: Timers<Timer>,
    /// Where the disk has to be told to forget, because the snapshot found there is ahead of the log or contradicts it.
    pub(crate) repair: Option<Box<LogIndex>>,
    pub(crate) started: bool,
    pub(crate) dead: bool,
    pub(crate) space: bool,
    /// Once this disk is known to have lost what it had acknowledged: whether the configuration named it.
    pub(crate) reverted: Option<bool>,

    pub(crate) term: Term,
    pub(crate) vote: Option<NodeId>,
    pub(crate) ballot_write: WriteId,
    pub(crate) standing: RoleState,
    pub(crate) leader: Option<NodeId>,
    pub(crate) leader_contact: Option<Timestamp>,
    /// When this node last promised a leader to help nobody else, or may have done so before it started.
    pub(crate) pledged: Option<Timestamp>,
    /// While no leader is heard.
    pub(crate) rounds: Option<Box<PreVoteRounds>>,
    pub(crate) backoff: RemovalBackoff,
    pub(crate) announced: (Role, Term, Option<NodeId>),

    pub(crate) log: MemoryLog,
    /// The first index that was not handed to the disk.
    pub(crate) unwritten: LogIndex,
    /// The last index each write not known to be durable leaves on the disk.
    pub(crate) writes: VecDeque<(WriteId, LogIndex)>,
    pub(crate) durable_write: WriteId,
    pub(crate) durable: LogIndex,
    /// The last log time known, and when it was learned.
    pub(crate) clock: (LogTime, Timestamp),

    pub(crate) commit: LogIndex,
    pub(crate) applying: Applying,
    pub(crate) snapshots: SnapshotState,
    /// Proposals by index, each for the entry that stands there in this log.
    pub(crate) waiting: PendingProposals,
    pub(crate) waiting_bytes: usize,
    pub(crate) handover: Option<Box<Handover>>,
    /// Of a node with a priority.
    pub(crate) takeover: Option<Box<Takeover>>,
    /// The log time at which the application wants to be called again.
    pub(crate) wake: Option<LogTime>,
    pub(crate) loads: BTreeMap<RequestId, Load>,
    pub(crate) last_request: RequestId,
    pub(crate) rest: SleepState,
}

/// The machine's named timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Timer {
    /// No leader was heard: campaign.
    Election,
    /// Time to speak, and to see whether a quorum is still there.
    Heartbeat,
    /// A transfer of leadership has taken too long.
    Handover,
    /// The fate of a former leader's proposals stays unknown.
    Orphans,
    /// Log time reaches what the application waits for.
    Tick,
    /// Entries could not be read back; try again.
    Reload,
    /// Another leader, or this one, has been left in peace for long: see to priorities.
    Claim,
    /// Write and send what has gathered. Last by name: it takes along what the others did.
    Flush,
}

/// The part played, with what only that part needs.
#[derive(Clone, Debug)]
pub(crate) enum RoleState {
    Follower,
    PreCandidate(Votes),
    Candidate(Votes),
    Leader(Box<Leadership>),
}

/// How far the application is.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Applying {
    /// The last index whose effect was reported.
    pub(crate) applied: LogIndex,
    /// The last index given to the application, and its time.
    pub(crate) issued: LogIndex,
    pub(crate) issued_time: LogTime,
    /// Bytes of entries given to the application since the last snapshot.
    pub(crate) bytes: u64,
    /// Which of them are worth keeping for peers.
    pub(crate) tail: Tail,
}

/// What is known of snapshots.
#[derive(Clone, Debug)]
pub(crate) struct SnapshotState {
    /// The last index of the newest snapshot.
    pub(crate) index: LogIndex,
    /// How many bytes the last one had that was taken here; 0 before the first.
    pub(crate) bytes: u64,
    /// Estimated bytes of the applied entries that are still in the log.
    pub(crate) log_bytes: u64,
    /// The last index of the snapshot from which this machine started.
    pub(crate) first_index: LogIndex,
    /// In a box, because most of a node's thousands of groups have none.
    pub(crate) pin: Option<Box<LogPin>>,
    /// Whether the pin has changed since the last timeout.
    pub(crate) has_pin_moved: bool,
    /// From where the policy counts entries.
    pub(crate) counted_from: LogIndex,
    /// From which log time on it counts.
    pub(crate) counted_since: LogTime,
    /// Whether more of the log was kept than the policy says, for peers that take one.
    pub(crate) spares: bool,
    /// Whether one is being written.
    pub(crate) taking: bool,
    /// Whether one was asked for.
    pub(crate) wanted: bool,
    /// The last index of the one being installed.
    pub(crate) installing: Option<LogIndex>,
    /// In a box, because most groups never get one.
    pub(crate) requests: Option<Box<SnapshotRequests>>,
}

/// The requests of callers and of the leader for a snapshot.
#[derive(Clone, Debug, Default)]
pub(crate) struct SnapshotRequests {
    /// The callers that wait for the next one.
    pub(crate) askers: Vec<Token>,
    /// Those that this node sends in its leader's stead, by whom they are for.
    pub(crate) loans: BTreeMap<NodeId, Loan>,
}

/// A snapshot that this node sends in its leader's stead; of the term in which it was asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Loan {
    /// Who asked.
    pub(crate) leader: NodeId,
    /// The borrower's replication.
    pub(crate) epoch: Epoch,
    /// The leader's attempt.
    pub(crate) attempt: u64,
    /// How it ended; `None` while it is under way.
    pub(crate) ended: Option<Option<LogIndex>>,
}

/// A transfer of leadership that was not answered.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Handover {
    /// Who waits for it; nobody when a node with a higher priority asked.
    pub(crate) token: Option<Token>,
    pub(crate) to: NodeId,
}

/// For whom entries are read back.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Load {
    Peer(NodeId, LogIndex),
    Apply(LogIndex),
    Puller(NodeId, LogIndex),
}

impl Raft {
    /// How the machine stands.
    #[must_use]
    pub fn status(&self) -> Status {
        Status {
            id: self.config.id,
            role: self.role(),
            term: self.term,
            leader: self.leader,
            vote: self.vote,
            commit: self.commit,
            applied: self.applying.applied,
            last_index: self.log.last().index,
            first_index: self.log.base().index.next(),
            snapshot_index: self.snapshots.index,
            durable_index: self.durable,
            space: self.space,
            membership: self.membership().clone(),
            membership_index: self.configurations.index(),
            voters: self.voters(),
            match_index: match &self.standing {
                RoleState::Leader(lead) => lead.matched(),
                RoleState::Follower | RoleState::PreCandidate(_) | RoleState::Candidate(_) => BTreeMap::new(),
            },
            flaws: self.flaws(),
        }
    }

    /// The part played.
    #[must_use]
    pub fn role(&self) -> Role {
        match self.standing {
            RoleState::Follower => Role::Follower,
            RoleState::PreCandidate(_) => Role::PreCandidate,
            RoleState::Candidate(_) => Role::Candidate,
            RoleState::Leader(_) => Role::Leader,
        }
    }

    /// An entry of the log, if it is in memory.
    #[must_use]
    pub fn entry(&self, index: LogIndex) -> Option<&Entry> {
        self.log.entry(index)
    }

    /// The term of an entry of the log or of the last compacted position, in memory or not; `None` outside.
    #[must_use]
    pub fn term_at(&self, index: LogIndex) -> Option<Term> {
        self.log.term_at(index)
    }

    /// The voters of the configuration in force, of both sets while it is joint.
    #[must_use]
    pub fn voters(&self) -> BTreeSet<NodeId> {
        self.membership().voters()
    }

    /// The configuration in force: the newest of the log, committed or not.
    #[must_use]
    pub fn membership(&self) -> &Membership {
        self.configurations.current()
    }

    /// Whether this node keeps positions and no data.
    #[must_use]
    pub fn is_witness(&self) -> bool {
        self.config.witness
    }

    /// Whether a failed write has ended the machine.
    #[must_use]
    pub fn is_dead(&self) -> bool {
        self.dead
    }

    pub(crate) fn is_leader(&self) -> bool {
        matches!(self.standing, RoleState::Leader(_))
    }

    /// The other voters.
    pub(crate) fn peers(&self) -> impl Iterator<Item = NodeId> {
        let own = self.config.id;
        self.voters().into_iter().filter(move |&peer| peer != own)
    }

    /// Makes the machine write and send what has gathered once its driver has nothing more for it.
    pub(crate) fn flush_soon(&mut self, now: Timestamp) {
        self.timers.set(Timer::Flush, now);
    }

    /// Starts to wait for a leader anew, for a time drawn from `[t, 2t)`, or as the spread says. Who has never promised anything to anybody
    /// takes the group for new and waits for less than `t`: if somebody leads after all, the question before the vote unseats nobody.
    pub(crate) fn arm_election(&mut self, now: Timestamp) {
        let timeout = self.config.election_timeout;
        let (least, most) = if self.founding && self.config.pre_vote {
            (timeout / 16, timeout)
        } else {
            (timeout, timeout + self.config.election_spread.unwrap_or(timeout))
        };
        let wait = self.prng.duration(least, most.saturating_sub(std::time::Duration::from_nanos(1)));
        self.timers.set(Timer::Election, now.after(wait));
    }

    /// Writes term and vote as one record, which is durable before anything sent after it (RT-02). Before the first one stands what the
    /// group was founded as: whoever has promised anything knows that after a restart too, also when the write tore (RT-46).
    pub(crate) fn persist_ballot(&mut self, out: &mut Outbox<Self>) {
        let mut records = Vec::with_capacity(2);
        if std::mem::take(&mut self.founding) {
            let founding = Membership::founding(&self.config.voters, &self.config.witnesses);
            records.push(Record::Founding(founding.encode()));
        }
        records.push(Record::Ballot { term: self.term, vote: self.vote });
        self.ballot_write = out.persist(records);
    }

    /// Hands every entry that the disk has not seen to it, in one write.
    pub(crate) fn persist_entries(&mut self, out: &mut Outbox<Self>) {
        let last = self.log.last().index;
        if self.unwritten > last {
            return;
        }
        let entries = self.log.range(self.unwritten, last, usize::MAX, usize::MAX);
        let entries = entries.expect("entries stay in memory until they are durable");
        debug_assert_eq!(entries.last().map(|entry| entry.index), Some(last), "all of them do");
        self.unwritten = last.next();
        let id = out.persist(Records::shared(entries, Record::Entry));
        self.writes.make_room();
        self.writes.push_back((id, last));
    }

    /// Notes that the log up to `before` is all that writes under way leave of what they wrote (RT-06): whatever they
    /// report later, nothing at or above was theirs to confirm.
    pub(crate) fn clamp_writes(&mut self, before: LogIndex) {
        self.durable = self.durable.min(before);
        for (_, last) in &mut self.writes {
            *last = (*last).min(before);
        }
    }

    /// Notes that writes up to `id` are durable; reports that come late or twice change nothing (RT-07).
    pub(crate) fn note_durable(&mut self, id: WriteId) {
        self.durable_write = self.durable_write.max(id);
        while let Some(&(write, last)) = self.writes.front().filter(|(write, _)| *write <= id) {
            debug_assert!(write <= self.durable_write);
            self.durable = last;
            self.writes.pop_front();
        }
        self.trim_cache();
    }

    /// Drops entries from memory that can be read back, while too many bytes are held.
    pub(crate) fn trim_cache(&mut self) {
        self.log.evict(self.durable, self.config.cache_bytes);
    }

    /// The log time at this moment: that of the last entry, plus the local time since it was learned.
    pub(crate) fn log_time(&self, now: Timestamp) -> LogTime {
        let (time, learned) = self.clock;
        time.after(now.since(learned)).max(self.log.last_time())
    }

    /// A request id that was never used.
    pub(crate) fn new_request(&mut self) -> RequestId {
        self.last_request = self.last_request.next();
        self.last_request
    }

    /// Answers proposals at and above `from`, whose entries are gone or whose result will not be known.
    pub(crate) fn orphan_waiting(&mut self, from: LogIndex, refusal: Refusal, out: &mut Outbox<Self>) {
        for waiting in self.waiting.split_off(from) {
            self.waiting_bytes -= waiting.bytes;
            Self::refuse(waiting.token, refusal, out);
        }
        if self.waiting.is_empty() {
            self.timers.clear(Timer::Orphans);
        }
    }

    /// Refuses at once: a refusal promises nothing about this node's disk.
    pub(crate) fn refuse(token: Token, refusal: Refusal, out: &mut Outbox<Self>) {
        out.reply_early(token, Reply::Refused(refusal));
    }

    /// Reports a peer that broke the rules.
    pub(crate) fn reject(&self, from: NodeId, reason: Rejection, out: &mut Outbox<Self>) {
        out.emit(Event::Rejected { from, reason });
    }

    /// Tells observers when role, term or leader differ from what they were told last.
    pub(crate) fn announce(&mut self, out: &mut Outbox<Self>) {
        let current = (self.role(), self.term, self.leader);
        if current != self.announced {
            self.announced = current;
            let (role, term, leader) = current;
            out.emit(Event::RoleChanged { role, term, leader });
        }
    }
}
