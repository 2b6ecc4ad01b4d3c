//! Snapshots: when to take one, what to forget afterwards, and how a follower takes over its leader's (Raft §7).
//!
//! Not their bytes or their transport, which are the driver's.

use crate::log::{MemoryLog, SnapshotMeta};
use crate::prng::Prng;
use crate::protocol::Outbox;
use crate::raft::command::{Refusal, Reply};
use crate::raft::config::Config;
use crate::raft::configuration::Membership;
use crate::raft::message::{AppendResult, Message};
use crate::raft::replication::follower::LeaderHeader;
use crate::raft::snapshot::retention::SILENCE_MAX;
use crate::raft::state::{Raft, RoleState, SnapshotState};
use crate::raft::status::{Event, Rejection};
use crate::raft::tracker::progress::Progress;
use crate::types::{LogIndex, LogTime, NodeId, Timestamp, Token};

/// How many times the entries after which a snapshot is taken are applied at most before a large one is written again.
const ENTRIES_MAX: u64 = 10;

/// Members take their snapshots at different times once this many bytes of entries follow the last one.
const STAGGERED_BYTES_MIN: u64 = 16 << 20;

/// The size of a short log, in sizes of the snapshot.
const SHORT_LOG_RATIO: u64 = 16;

/// Callers that may wait for a snapshot at a time.
const ASKERS_MAX: usize = 1 << 10;

impl SnapshotState {
    /// Nothing is under way, and the state is that of a snapshot up to `index`, or of none.
    pub(crate) fn after(index: LogIndex, time: LogTime) -> Self {
        Self {
            index,
            bytes: 0,
            log_bytes: 0,
            first_index: index,
            pin: None,
            has_pin_moved: false,
            counted_from: index,
            counted_since: time,
            spares: false,
            taking: false,
            wanted: false,
            installing: None,
            requests: None,
        }
    }

    pub(crate) fn take_askers(&mut self) -> Vec<Token> {
        self.requests.as_mut().map(|it| std::mem::take(&mut it.askers)).unwrap_or_default()
    }

    pub(crate) fn clear_loans(&mut self) {
        if let Some(requests) = &mut self.requests {
            requests.loans.clear();
        }
    }
}

impl Raft {
    /// A user wants a snapshot. One that contains everything applied is as good as another.
    pub(crate) fn ask_snapshot(&mut self, token: Token, out: &mut Outbox<Self>) {
        if self.config.witness {
            return Self::refuse(token, Refusal::SnapshotFailed, out);
        }
        let askers = &mut self.snapshots.requests.get_or_insert_default().askers;
        if askers.len() >= ASKERS_MAX {
            return Self::refuse(token, Refusal::Busy, out);
        }
        askers.push(token);
        self.snapshots.wanted = true;
        self.consider_snapshot(out);
    }

    /// Takes a snapshot when it is time and the application is between two batches of entries. Asked again whenever either
    /// changes, so that a trigger met while one is being written is not lost (RT-40).
    pub(crate) fn consider_snapshot(&mut self, out: &mut Outbox<Self>) {
        let applied = self.applying.applied;
        if self.snapshots.taking || self.snapshots.installing.is_some() {
            return;
        }
        if applied <= self.snapshots.index {
            return self.answer_askers(out);
        }
        if !self.is_snapshot_due() || self.applying.issued != applied {
            return;
        }
        let Some(term) = self.log.term_at(applied) else { return };
        // The configuration is the one in force at the snapshot's last index, whatever followed it (RT-19). Who did not found the group
        // and is given the log from its first entry on does not know it before the first one comes.
        let Some(membership) = self.configurations.known_at(applied) else {
            out.reached("no snapshot before a configuration is known");
            return self.on_snapshot_failed(out);
        };
        let configuration = membership.encode();
        self.snapshots.taking = true;
        self.snapshots.wanted = false;
        self.snapshots.counted_from = applied;
        self.snapshots.counted_since = self.applying.issued_time;
        self.applying.bytes = 0;
        let time = self.applying.issued_time;
        out.take_snapshot(SnapshotMeta { index: applied, term, time, configuration });
    }

    /// A snapshot is durable: forget what it contains, but for a tail that spares peers a snapshot.
    pub(crate) fn on_snapshot_taken(
        &mut self,
        now: Timestamp,
        meta: &SnapshotMeta,
        bytes: u64,
        out: &mut Outbox<Self>,
    ) {
        self.snapshots.taking = false;
        self.snapshots.bytes = bytes;
        if meta.index > self.snapshots.index {
            self.snapshots.index = meta.index;
            self.forget_contained(now, out);
        }
        if !self.snapshots.wanted {
            self.answer_askers(out);
        }
        self.consider_snapshot(out);
    }

    /// A snapshot could not be written. The policy starts to count anew, so that a broken disk is not tried without end.
    pub(crate) fn on_snapshot_failed(&mut self, out: &mut Outbox<Self>) {
        self.snapshots.taking = false;
        self.snapshots.wanted = false;
        for token in self.snapshots.take_askers() {
            Self::refuse(token, Refusal::SnapshotFailed, out);
        }
    }

    /// While the disk has no room, gives some back: first what is kept for peers, which costs nothing; then, when the driver says again that
    /// there is none, what another snapshot contains.
    pub(crate) fn make_room(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        if self.space || self.config.witness || self.forget_contained(now, out) {
            return;
        }
        if self.applying.applied > self.snapshots.index {
            out.reached("snapshot for want of room");
            self.snapshots.wanted = true;
            self.consider_snapshot(out);
        }
    }

    /// The transfer of a snapshot to a peer has ended. Its acknowledgement comes from the peer's machine; until then the peer
    /// is asked with heartbeats.
    pub(crate) fn on_snapshot_sent(
        &mut self,
        now: Timestamp,
        to: NodeId,
        index: LogIndex,
        delivered: bool,
        out: &mut Outbox<Self>,
    ) {
        let delivered = delivered.then_some(index);
        let RoleState::Leader(lead) = &mut self.standing else {
            return self.loan_ended(to, delivered, out);
        };
        let Some(progress) = lead.progress.get_mut(&to) else { return };
        if progress.awaited_lender().is_none() {
            progress.snapshot_ended(now, delivered);
        }
    }

    /// A whole snapshot has come: take it over, unless it is of a past leader or tells nothing that is not known (RT-20, RT-41).
    pub(crate) fn on_snapshot_received(
        &mut self,
        now: Timestamp,
        from: NodeId,
        message: Message,
        meta: SnapshotMeta,
        out: &mut Outbox<Self>,
    ) {
        if self.is_beyond_reach(&message) {
            out.drop_snapshot(from);
            return self.reject(from, Rejection::TermBeyondReach, out);
        }
        let Message::Snapshot { leader, term, epoch } = message else {
            out.drop_snapshot(from);
            return self.reject(from, Rejection::BadSnapshot, out);
        };
        let header = LeaderHeader { from: leader, term, epoch };
        if !self.accept_leader(now, header, out) {
            out.reached("snapshot of a past leader dropped");
            return out.drop_snapshot(from);
        }
        let Some(membership) =
            Membership::decode(&meta.configuration).filter(|_| meta.term <= term && !self.config.witness)
        else {
            out.drop_snapshot(from);
            return self.reject(from, Rejection::BadSnapshot, out);
        };
        if meta.index <= self.commit {
            if self.log.term_at(meta.index).is_some_and(|term| term != meta.term) {
                out.drop_snapshot(from);
                return self.reject(from, Rejection::ContradictsCommit, out);
            }
            // This log has what the snapshot tells.
            out.reached("snapshot behind the commit index dropped");
            out.drop_snapshot(from);
            return self.answer(header, AppendResult::Matched(self.commit.min(self.log.last().index)), out);
        }
        if self.log.holds(meta.position()) {
            out.reached("snapshot of entries already held dropped");
            out.drop_snapshot(from);
            let index = meta.index;
            self.commit = index;
            self.apply_committed(out);
            return self.answer(header, AppendResult::Matched(index), out);
        }
        self.install(now, header, from, meta, membership, out);
    }

    /// The application's state is the snapshot's.
    pub(crate) fn on_snapshot_installed(&mut self, meta: &SnapshotMeta, out: &mut Outbox<Self>) {
        if self.snapshots.installing != Some(meta.index) {
            return;
        }
        self.snapshots.installing = None;
        self.snapshots.index = meta.index;
        self.snapshots.log_bytes = 0;
        self.snapshots.counted_from = meta.index;
        self.snapshots.counted_since = meta.time;
        self.applying.applied = meta.index;
        self.applying.issued = meta.index;
        self.applying.issued_time = meta.time;
        self.applying.bytes = 0;
        out.emit(Event::SnapshotInstalled { index: meta.index });
        self.consider_snapshot(out);
        self.apply_committed(out);
    }

    /// Whether somebody asked for a snapshot, or entries, their bytes or log time make it worth one. A large state is not written again
    /// for a few entries: snapshots write at most a third more bytes than the log does, unless entries are many and small.
    fn is_snapshot_due(&self) -> bool {
        let Config { snapshot_entries, snapshot_bytes, snapshot_interval, .. } = *self.config;
        let SnapshotState { counted_from, counted_since, wanted, bytes: last, .. } = self.snapshots;
        let counts = [self.applying.applied.0.saturating_sub(counted_from.0), self.applying.bytes];
        let (percent, snapshot_bytes) = (self.snapshot_percent(), self.for_state_size(snapshot_bytes));
        let [entries, bytes] = counts.map(|count| count.saturating_mul(100) / percent);
        let pays = bytes >= last || entries >= snapshot_entries.saturating_mul(ENTRIES_MAX);
        wanted
            || (pays && (entries >= snapshot_entries || bytes >= snapshot_bytes))
            || (!snapshot_interval.is_zero()
                && self.applying.issued_time >= counted_since.after(snapshot_interval))
    }

    /// The bytes of log that stay below a snapshot. The state may be large as long as this node has taken no snapshot of it.
    pub(crate) fn kept_bytes(&self) -> u64 {
        let is_size_unknown = self.snapshots.bytes == 0 && self.snapshots.index > LogIndex::ZERO;
        if is_size_unknown { self.config.keep_bytes } else { self.for_state_size(self.config.keep_bytes) }
    }

    /// Lowers a limit on bytes of log if the last snapshot was small.
    fn for_state_size(&self, limit: u64) -> u64 {
        limit.min(self.snapshots.bytes.saturating_mul(SHORT_LOG_RATIO).max(self.config.short_log_bytes))
    }

    /// At what percentage of the limits the next snapshot is due. It differs between members, so that a majority rarely writes one at once.
    fn snapshot_percent(&self) -> u64 {
        if self.applying.bytes < STAGGERED_BYTES_MIN {
            return 100;
        }
        Prng::fork(self.snapshots.counted_from.0, self.config.id.0).between(75, 100)
    }

    /// Forgets what the newest snapshot contains, but for the tail that may stay while there is room. Says whether it was anything.
    pub(crate) fn forget_contained(&mut self, now: Timestamp, out: &mut Outbox<Self>) -> bool {
        let index = self.snapshots.index;
        let upto = if self.space {
            let few = LogIndex(index.0.saturating_sub(self.config.keep_entries));
            self.spare_newcomers(now, few.max(self.applying.tail.before()).min(index), out)
        } else {
            index
        };
        let upto = self.within_pin(upto);
        let forgets = upto > self.log.base().index && self.snapshots.installing.is_none();
        if forgets {
            self.snapshots.log_bytes = self.log_bytes_after(upto);
            self.log.compact(upto);
            self.configurations.compact(upto);
            out.compact(upto);
        }
        forgets
    }

    /// What may be forgotten of the log up to `upto`, while peers take a snapshot or what follows one. A peer that needs longer for that than
    /// this node for its next snapshot would be sent one after the other, and never follow.
    fn spare_newcomers(&mut self, now: Timestamp, upto: LogIndex, out: &mut Outbox<Self>) -> LogIndex {
        let (base, timeout) = (self.log.base().index, self.config.election_timeout);
        let by_size = self.needed_by_peers(now, upto);
        let RoleState::Leader(lead) = &mut self.standing else { return upto };
        let there = lead.progress.iter_mut().filter(|(_, peer)| now.since(peer.contact) < timeout);
        let needed = there.filter_map(|(_, peer)| peer.spare(base, upto)).chain(by_size).min();
        self.snapshots.spares = needed.is_some();
        if self.snapshots.spares {
            out.reached("log kept for a peer that takes a snapshot");
        }
        needed.unwrap_or(upto)
    }

    /// Gives back what was kept of the log for peers that have caught up since, or are gone.
    pub(crate) fn spare_nobody(&mut self, now: Timestamp, out: &mut Outbox<Self>) {
        let RoleState::Leader(lead) = &self.standing else { return };
        let is_awaited = |peer: &Progress| peer.is_spared() && now.since(peer.contact) < SILENCE_MAX;
        if self.snapshots.spares && !lead.progress.values().any(is_awaited) {
            self.forget_contained(now, out);
        }
    }

    fn answer_askers(&mut self, out: &mut Outbox<Self>) {
        self.snapshots.wanted = false;
        let index = self.snapshots.index;
        for token in self.snapshots.take_askers() {
            // Early: the snapshot is durable.
            out.reply_early(token, Reply::SnapshotTaken { index });
        }
    }

    /// Replaces log and configuration by the snapshot's (RT-18, RT-20). The application follows when it is durable; until then
    /// nothing is applied, while entries after the snapshot are taken and acknowledged in the order of writes.
    fn install(
        &mut self,
        now: Timestamp,
        header: LeaderHeader,
        sender: NodeId,
        meta: SnapshotMeta,
        membership: Membership,
        out: &mut Outbox<Self>,
    ) {
        self.orphan_waiting(LogIndex::ZERO, Refusal::LeadershipLost, out);
        self.clamp_writes(self.commit);
        self.log = MemoryLog::new(meta.position(), meta.time);
        self.clock = (meta.time, now);
        self.unwritten = meta.index.next();
        self.commit = meta.index;
        self.replace_configurations(meta.index, membership, out);
        self.loads.clear();
        self.snapshots.installing = Some(meta.index);
        self.applying.issued = self.applying.applied;
        let index = meta.index;
        let id = out.install_snapshot(sender, meta);
        self.writes.push_back((id, index));
        self.answer(header, AppendResult::Matched(index), out);
    }
}
