//! A leader's state for one peer: the match index, the appends in flight, and the replication mode.
//!
//! Decides nothing about the log and sends nothing.

use std::collections::VecDeque;
use std::time::Duration;

use crate::exact_growth::GrowExact;
use crate::raft::config::Config;
use crate::raft::configuration::{Member, Voice};
use crate::raft::message::Epoch;
use crate::types::{LogIndex, NodeId, StoreId, Timestamp};

/// How a leader feeds a peer (dissertation §10.2.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReplicationMode {
    /// It is not known where the logs part: one append at a time, and while `waiting`, heartbeats that ask.
    Probe {
        /// Whether an answer is awaited.
        waiting: bool,
    },
    /// The logs are known to agree up to what was sent: appends follow each other without waiting.
    Replicate,
    /// The peer needs a snapshot.
    Snapshot {
        /// The last index of the snapshot under way, as far as known; the least it may be while another lends his.
        index: LogIndex,
        /// Who sends it in the leader's stead.
        lender: Option<NodeId>,
        /// When the peer's node had it whole.
        delivered: Option<Timestamp>,
    },
}

/// How often a log is kept for a peer that takes a snapshot, in snapshots of the leader. For a large one, `snapshot::retention` keeps it longer.
const SPARED_MAX: u8 = 4;
/// No loss narrows the window below so many bytes.
const WINDOW_MIN: u32 = 256 << 10;
/// With one more append, it still fits a `u32`.
const WINDOW_MAX: u32 = 1 << 31;
/// So many acknowledged bytes widen the window by one. Each overflow wastes a whole window, so it has to be rare.
const WIDENING_BYTES: u32 = 32;

/// One peer as its leader sees it.
#[derive(Clone, Debug)]
pub(crate) struct Progress {
    /// This replication's name.
    pub(crate) epoch: Epoch,
    /// The peer as the configuration has it.
    pub(crate) member: Member,
    /// The disk from which a peer was heard of which the configuration names none: no other one counts either.
    pub(crate) heard: Option<StoreId>,
    /// How a peer without a voice gains on the log.
    learning: Learning,
    /// What the peer holds durably, for certain.
    pub(crate) matched: LogIndex,
    /// What to send next.
    pub(crate) next: LogIndex,
    /// How to feed it.
    pub(crate) pace: ReplicationMode,
    /// The newest read round the peer confirmed.
    pub(crate) round: u64,
    /// When the peer was heard last.
    pub(crate) contact: Timestamp,
    /// Whether the peer said last that it has no room for further entries.
    pub(crate) full: bool,
    /// When something was said to the peer last.
    pub(crate) spoken: Option<Timestamp>,
    /// Whether entries for it are being read back from the log.
    pub(crate) loading: bool,
    /// How many snapshots were begun.
    pub(crate) attempt: u64,
    /// Whether a snapshot that another was to lend did not help, so that the leader's own is next.
    pub(crate) forsaken: bool,
    /// How often the log was kept for the peer since it was sent a snapshot; `None` once it has caught up.
    spared: Option<u8>,
    inflight: VecDeque<InflightAppend>,
    inflight_bytes: u32,
    /// The limit on `inflight_bytes` that losses have set. The configured one holds too.
    window: u32,
}

/// A round of catching up: what is appended while one lasts is the goal of the next (dissertation §4.2.1).
#[derive(Clone, Copy, Debug)]
struct Learning {
    goal: LogIndex,
    since: Timestamp,
    done: bool,
}

/// An append that is not acknowledged.
#[derive(Clone, Copy, Debug)]
struct InflightAppend {
    last: LogIndex,
    bytes: usize,
}

impl Progress {
    /// A peer of which nothing is known; its leader's log ends before `next`.
    pub(crate) fn new(epoch: Epoch, member: Member, next: LogIndex, now: Timestamp) -> Self {
        Self {
            epoch,
            member,
            heard: None,
            learning: Learning { goal: next.previous(), since: now, done: false },
            matched: LogIndex::ZERO,
            next,
            pace: ReplicationMode::Probe { waiting: false },
            round: 0,
            contact: now,
            full: false,
            spoken: None,
            loading: false,
            attempt: 0,
            forsaken: false,
            spared: None,
            inflight: VecDeque::new(),
            inflight_bytes: 0,
            window: WINDOW_MAX,
        }
    }

    /// Takes every instant out: what happened happened at [`Timestamp::ZERO`].
    pub(crate) fn forget_time(&mut self) {
        self.contact = Timestamp::ZERO;
        self.spoken = self.spoken.map(|_| Timestamp::ZERO);
        self.learning.since = Timestamp::ZERO;
        if let ReplicationMode::Snapshot { delivered: Some(when), .. } = &mut self.pace {
            *when = Timestamp::ZERO;
        }
    }

    /// Takes out who lends the snapshot under way.
    pub(crate) fn take_lender(&mut self) -> Option<NodeId> {
        let ReplicationMode::Snapshot { lender, .. } = &mut self.pace else { return None };
        lender.take()
    }

    /// Whether this is the peer's word; the first disk it comes from is the only one.
    pub(crate) fn accepts(&mut self, voice: Voice) -> bool {
        let known = self.member.store.or(self.heard);
        let accepted = self.member.recognises(voice) && known.is_none_or(|store| store == voice.store);
        if accepted && voice.store != StoreId::ZERO {
            self.heard = Some(voice.store);
        }
        accepted
    }

    /// Whether a configuration's member is the peer as it is known: nothing contradicts that its disk and what it keeps are the same.
    pub(crate) fn is_same_disk(&self, member: Member) -> bool {
        let known = self.member.store.or(self.heard);
        self.member.duty.holds_data() == member.duty.holds_data()
            && (known.is_none() || member.store.is_none() || known == member.store)
    }

    /// Notes how long the peer took to come to where the log ended when a round began. A round shorter than `timeout` shows
    /// that it keeps up; it is caught up from then on. So does having all of the log: the next round would last no time, and where
    /// nothing is proposed no answer would come to end it.
    pub(crate) fn learn(&mut self, last: LogIndex, now: Timestamp, timeout: Duration) {
        let Learning { goal, since, done } = self.learning;
        if self.matched >= goal && !done {
            let keeps_up = now.since(since) <= timeout || self.matched >= last;
            let done = keeps_up && self.pace == ReplicationMode::Replicate;
            self.learning = Learning { goal: last, since: now, done };
        }
    }

    /// Whether the peer keeps up with the log.
    pub(crate) fn has_caught_up(&self) -> bool {
        self.learning.done
    }

    /// Starts over from what is certain, or from `next` if that is further on.
    pub(crate) fn probe(&mut self, next: LogIndex, waiting: bool) {
        self.forsaken |= matches!(self.pace, ReplicationMode::Snapshot { lender: Some(_), .. });
        self.pace = ReplicationMode::Probe { waiting };
        self.next = next.max(self.matched.next());
        self.loading = false;
        self.inflight.clear();
        self.inflight_bytes = 0;
    }

    /// Notes that a snapshot is under way.
    pub(crate) fn send_snapshot(&mut self, index: LogIndex, lender: Option<NodeId>) {
        self.probe(self.next, true);
        self.attempt += 1;
        self.spared = Some(0);
        self.pace = ReplicationMode::Snapshot { index, lender, delivered: None };
    }

    /// After which entry a log that begins after `base` has to go on, and not only after `upto`, for a peer that was sent a snapshot and has
    /// not caught up since. Only so often: a peer that is too slow for that has to start over, or the log would grow without end.
    pub(crate) fn spare(&mut self, base: LogIndex, upto: LogIndex) -> Option<LogIndex> {
        let held = match self.pace {
            ReplicationMode::Snapshot { index, .. } => index,
            ReplicationMode::Probe { .. } | ReplicationMode::Replicate => self.matched,
        };
        let times =
            self.spared.as_mut().filter(|times| **times < SPARED_MAX && (base..upto).contains(&held))?;
        *times += 1;
        Some(held)
    }

    /// Whether the log goes on for the peer after a snapshot that it was sent.
    pub(crate) fn is_spared(&self) -> bool {
        self.spared.is_some()
    }

    /// Notes that all there is was sent to the peer.
    pub(crate) fn has_everything(&mut self) {
        if self.pace == ReplicationMode::Replicate {
            self.spared = None;
        }
    }

    /// Notes that the peer's node has the snapshot up to `index` whole, or that it will not have it.
    pub(crate) fn snapshot_ended(&mut self, now: Timestamp, delivered: Option<LogIndex>) {
        let ReplicationMode::Snapshot { lender, delivered: None, .. } = self.pace else { return };
        match delivered {
            Some(index) => self.pace = ReplicationMode::Snapshot { index, lender, delivered: Some(now) },
            None => self.probe(LogIndex::ZERO, true),
        }
    }

    /// Who was asked to send it a snapshot, and has not said how that ended.
    pub(crate) fn awaited_lender(&self) -> Option<NodeId> {
        let ReplicationMode::Snapshot { lender, delivered: None, .. } = self.pace else { return None };
        lender
    }

    /// Notes an append of entries up to `last`. While probing, what comes next is decided by the answer.
    pub(crate) fn sent(&mut self, last: LogIndex, bytes: usize) {
        if let ReplicationMode::Probe { waiting } = &mut self.pace {
            *waiting = true;
            return;
        }
        self.inflight.make_room();
        self.inflight.push_back(InflightAppend { last, bytes });
        self.inflight_bytes += bytes as u32;
        self.next = last.next();
    }

    /// Probes no further back than where the log begins: what the peer lacks below that only a snapshot brings.
    pub(crate) fn probe_within(&mut self, base: LogIndex) {
        if let ReplicationMode::Probe { waiting } = &mut self.pace
            && self.next <= base
        {
            *waiting = true;
            self.next = base.next();
        }
    }

    /// Notes that the peer holds everything up to `index`; a late answer moves nothing back.
    pub(crate) fn acknowledge(&mut self, index: LogIndex) {
        if index < self.matched {
            return;
        }
        self.matched = index;
        while self.inflight.front().is_some_and(|sent| sent.last <= index) {
            if let Some(sent) = self.inflight.pop_front() {
                self.inflight_bytes -= sent.bytes as u32;
                self.window = WINDOW_MAX.min(self.window + sent.bytes as u32 / WIDENING_BYTES);
            }
        }
        match self.pace {
            ReplicationMode::Replicate => self.next = self.next.max(index.next()),
            ReplicationMode::Probe { .. } => self.replicate(),
            ReplicationMode::Snapshot { index: awaited, .. } if index >= awaited => self.replicate(),
            ReplicationMode::Snapshot { .. } => {}
        }
    }

    /// Whether a conflict speaks of what was sent last, and not of something long settled.
    pub(crate) fn is_current_conflict(&self, rejected: LogIndex, now: Timestamp, timeout: Duration) -> bool {
        match self.pace {
            _ if rejected <= self.matched => false,
            ReplicationMode::Replicate => true,
            ReplicationMode::Probe { .. } => rejected == self.next.previous(),
            ReplicationMode::Snapshot { delivered: None, .. } => false,
            // The peer's node has the snapshot; give its machine time to install it before sending it again.
            ReplicationMode::Snapshot { delivered: Some(when), .. } => now.since(when) >= timeout,
        }
    }

    /// Notes that an append was lost. A link with a full queue drops appends, and then carries all later ones in vain.
    pub(crate) fn narrow_window(&mut self) {
        if self.inflight_bytes > WINDOW_MIN {
            self.window = WINDOW_MIN.max(self.inflight_bytes / 4);
        }
    }

    /// Gives back room that is not used.
    pub(crate) fn shrink(&mut self) {
        self.inflight.shrink_to_fit();
    }

    /// Whether another append may be sent.
    pub(crate) fn open(&self, config: &Config) -> bool {
        match self.pace {
            ReplicationMode::Probe { waiting } => !waiting && !self.loading,
            ReplicationMode::Replicate => {
                !self.loading
                    && self.inflight.len() < config.max_inflight_appends
                    && (self.inflight_bytes as usize) < config.max_inflight_bytes.min(self.window as usize)
            }
            ReplicationMode::Snapshot { .. } => false,
        }
    }

    /// The index up to which the peer's log is presumed to agree but not known to; `None` when there is nothing to ask.
    pub(crate) fn doubt(&self) -> Option<LogIndex> {
        match self.pace {
            ReplicationMode::Snapshot { delivered: None, .. } => None,
            ReplicationMode::Snapshot { index, .. } => Some(index),
            ReplicationMode::Probe { .. } => Some(self.next.previous()),
            ReplicationMode::Replicate => Some(self.next.previous()).filter(|&sent| sent > self.matched),
        }
    }

    fn replicate(&mut self) {
        self.pace = ReplicationMode::Replicate;
        self.next = self.matched.next();
        self.loading = false;
        self.forsaken = false;
        self.inflight.clear();
        self.inflight_bytes = 0;
    }
}
