//! The state that only a leader has: its peers' progress, and the reads and changes that wait.
//!
//! A leader's actions are in `replication`, `read` and `election/transfer.rs`.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crate::log::Body;
use crate::raft::configuration::{Duty, Member, Membership};
use crate::raft::hibernation_state::IdlePeriod;
use crate::raft::message::Epoch;
use crate::raft::tracker::lease_promises::Lease;
use crate::raft::tracker::log_growth::Growth;
use crate::raft::tracker::progress::Progress;
use crate::small_code::CollectMap;
use crate::types::{LogIndex, NodeId, StoreId, Timestamp, Token};
use crate::vec_map::VecMap;

/// One term of office.
#[derive(Clone, Debug)]
pub(crate) struct Leadership {
    /// This node and its disk.
    pub(crate) own: (NodeId, StoreId),
    /// The entry with which this term began; once it is committed, the commit index is up to date (dissertation §6.4).
    pub(crate) first: LogIndex,
    /// The other members, and the voters that are being left.
    pub(crate) progress: VecMap<NodeId, Progress>,
    /// Whether there is a witness among them.
    pub(crate) has_witness: bool,
    /// Whether a transfer was abandoned in this term.
    pub(crate) has_failed_transfer: bool,
    /// Who is to send snapshots in this node's stead.
    pub(crate) lender: Option<NodeId>,
    /// Who waits for a change of members.
    pub(crate) changer: Option<Token>,
    /// A change of members that came before the configuration in force was committed.
    pub(crate) postponed: Option<Box<Postponed>>,
    /// Members that speak from another disk than the configuration's, and whether they ask to be taken in anew.
    pub(crate) strangers: BTreeMap<NodeId, Stranger>,
    /// Proposals that came before the application had taken what stood in the log when this term began, in their order.
    pub(crate) early: Vec<(Token, Body)>,
    /// Reads that wait.
    pub(crate) reads: Reads,
    /// What lets reads be answered without a round.
    pub(crate) lease: Lease,
    /// How the log grew; kept for a group with a witness.
    pub(crate) growth: Growth,
    /// How near the group is to sleep.
    pub(crate) lull: IdlePeriod,
    last_epoch: Epoch,
}

/// A change of members that waits until the configuration in force is committed, as it was asked for.
#[derive(Clone, Debug)]
pub(crate) struct Postponed {
    pub(crate) token: Token,
    pub(crate) members: BTreeMap<NodeId, Duty>,
    pub(crate) replace: BTreeSet<NodeId>,
    pub(crate) since: Option<LogIndex>,
}

/// A member's name on another disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stranger {
    pub(crate) store: StoreId,
    pub(crate) rejoin: bool,
}

/// Reads on their way to an answer: fresh, then in a round, then confirmed; or, under a lease, without a round.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reads {
    /// Not part of a round yet.
    pub(crate) fresh: Vec<Token>,
    /// Not part of a round yet, and asked for with one, lease or not.
    pub(crate) insistent: Vec<Token>,
    /// Reads under the lease that wait until the application is that far, lowest index first.
    pub(crate) leased: VecDeque<(LogIndex, Vec<Token>)>,
    /// Rounds that wait for a quorum, oldest first.
    pub(crate) rounds: VecDeque<ReadRound>,
    /// Confirmed reads that wait until the application is that far, lowest index first.
    pub(crate) confirmed: VecDeque<(LogIndex, Vec<Token>)>,
    /// How many reads wait.
    pub(crate) count: usize,
    /// The number of the last round; made by the leader, never by a client (RT-12).
    pub(crate) last_round: u64,
}

/// Reads that share one confirmation.
#[derive(Clone, Debug)]
pub(crate) struct ReadRound {
    pub(crate) number: u64,
    /// The commit index when the round began.
    pub(crate) index: LogIndex,
    pub(crate) tokens: Vec<Token>,
}

impl Leadership {
    /// A term of office that begins with the entry `first`.
    pub(crate) fn new(own: (NodeId, StoreId), first: LogIndex) -> Self {
        Self {
            own,
            first,
            progress: VecMap::default(),
            has_witness: false,
            has_failed_transfer: false,
            lender: None,
            changer: None,
            postponed: None,
            strangers: BTreeMap::new(),
            early: Vec::new(),
            reads: Reads::default(),
            lease: Lease::default(),
            growth: Growth::default(),
            lull: IdlePeriod::since(first),
            last_epoch: Epoch::default(),
        }
    }

    /// Starts a replication to `peer` under a name of its own, also when the peer had one before (RT-22).
    pub(crate) fn add(&mut self, peer: NodeId, member: Member, next: LogIndex, now: Timestamp) {
        self.last_epoch = Epoch(self.last_epoch.0 + 1);
        self.progress.insert(peer, Progress::new(self.last_epoch, member, next, now));
    }

    /// Replicates to the others of `membership` and to nobody else. A peer whose disk or duty is another one is another peer.
    pub(crate) fn track_peers(
        &mut self,
        own: NodeId,
        membership: &Membership,
        next: LogIndex,
        now: Timestamp,
    ) {
        let everyone = membership.everyone();
        self.progress.retain(|peer, _| everyone.contains_key(peer));
        for (peer, member) in everyone.into_iter().filter(|&(peer, _)| peer != own) {
            match self.progress.get_mut(&peer) {
                Some(progress) if progress.is_same_disk(member) => progress.member = member,
                Some(_) | None => self.add(peer, member, next, now),
            }
        }
        self.has_witness = self.progress.values().any(|peer| !peer.member.duty.holds_data());
        self.strangers.retain(|peer, stranger| {
            self.progress.get(peer).is_some_and(|progress| progress.member.store != Some(stranger.store))
        });
    }

    /// Whether the application, which has taken everything up to `applied`, has taken what stood in the log when this term began.
    pub(crate) fn may_propose(&self, applied: LogIndex) -> bool {
        applied >= self.first.previous()
    }

    /// Everyone who waits for this leader, except for proposals that stand in its log.
    pub(crate) fn drain(&mut self) -> Vec<Token> {
        let early = self.early.drain(..).map(|(token, _)| token);
        let postponed = self.postponed.take().map(|postponed| postponed.token);
        self.reads.drain().into_iter().chain(self.changer.take()).chain(postponed).chain(early).collect()
    }

    /// What each peer holds durably.
    pub(crate) fn matched(&self) -> BTreeMap<NodeId, LogIndex> {
        self.progress.iter().map(|(&peer, progress)| (peer, progress.matched)).collect_map()
    }
}

impl Reads {
    /// Whether somebody waits for a flush.
    pub(crate) fn wait(&self) -> bool {
        !self.fresh.is_empty() || !self.insistent.is_empty()
    }

    /// Every token that waits, wherever it is.
    pub(crate) fn drain(&mut self) -> Vec<Token> {
        let mut tokens = std::mem::take(&mut self.fresh);
        tokens.append(&mut self.insistent);
        tokens.extend(self.leased.drain(..).flat_map(|(_, tokens)| tokens));
        tokens.extend(self.rounds.drain(..).flat_map(|round| round.tokens));
        tokens.extend(self.confirmed.drain(..).flat_map(|(_, tokens)| tokens));
        self.count = 0;
        tokens
    }
}
