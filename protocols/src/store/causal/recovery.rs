//! Checkpoints, the trimming of the log, and the start from both.
//!
//! A write goes to the log before its key, and a checkpoint follows the keys that it covers. So the keys may be ahead of the checkpoint,
//! and applying the rest of the log again in order puts them right.

use bytes::Bytes;

use crate::protocol::Outbox;
use crate::store::causal::peer::SnapshotMerge;
use crate::store::causal::record::{
    CHECKPOINT, CausalRecord, LOG, MARK, PAGE, ReplicaCheckpoint, Update, VALUES,
};
use crate::store::causal::state::{Causal, KeyTask, ReadPurpose, ReplicaPhase};
use crate::store::causal::update_log::LoggedUpdate;
use crate::types::WriteId;

/// The number of keys in one listing at the start.
const INVENTORY_KEYS: usize = 4_096;

impl Causal {
    pub(super) fn write_checkpoint(&mut self, out: &mut Outbox<Self>) -> WriteId {
        self.is_checkpoint_due = false;
        let checkpoint = ReplicaCheckpoint {
            actor: self.resumption.as_ref().map_or(self.actor, |it| it.last.actor),
            applied: self.applied.clone(),
            stamp: self.stamp,
            floor: self.log.floor.clone(),
            first: self.log.first,
            merging: self.merge.as_ref().filter(|it| it.check.is_none()).map(|merge| merge.clock.clone()),
        };
        out.put(CHECKPOINT, CausalRecord::Checkpoint(checkpoint))
    }

    /// Drops the entries that all replicas have, and those beyond the size of the log.
    pub(super) fn trim_log(&mut self, out: &mut Outbox<Self>) {
        let trimmed = self.log.trim(|dot, bytes| {
            let is_needed = || self.peers.values().any(|peer| !peer.clock.covers(dot));
            self.applied.covers(dot) && (bytes > self.config.log_bytes || !is_needed())
        });
        if self.is_checkpoint_due || !trimmed.is_empty() {
            self.write_checkpoint(out);
        }
        for key in trimmed {
            out.delete(key);
        }
    }

    pub(super) fn resume(&mut self, checkpoint: Option<ReplicaCheckpoint>, out: &mut Outbox<Self>) {
        let Some(checkpoint) = checkpoint else {
            // Without a checkpoint, the next start would not look for a log.
            self.write_checkpoint(out);
            return self.redo_from(0, out);
        };
        let ReplicaCheckpoint { actor, applied, stamp, floor, first, merging } = checkpoint;
        (self.actor, self.stamp, self.log.floor, self.log.first) = (actor, stamp, floor, first);
        (self.admitted, self.durable, self.applied) = (applied.clone(), applied.clone(), applied);
        if let Some(clock) = merging {
            out.reached("causal: a merge resumes after a crash");
            self.merge = Some(SnapshotMerge { clock, ..SnapshotMerge::default() });
        }
        out.list(self.read_for(ReadPurpose::Inventory), CHECKPOINT, INVENTORY_KEYS);
    }

    /// Rebuilds the index of the log and the counts, and deletes what a crash left behind.
    pub(super) fn take_inventory(&mut self, keys: &[Bytes], out: &mut Outbox<Self>) {
        for key in keys {
            match key.first().copied() {
                Some(VALUES) => self.status.keys += 1,
                Some(MARK) => self.status.tombstones += 1,
                Some(PAGE) if self.merge.is_some() => self.pages += 1,
                Some(LOG)
                    if let Some(entry) = LoggedUpdate::from_key(key)
                        && entry.index >= self.log.first =>
                {
                    self.log.append(entry.dot, entry.bytes);
                }
                _ => {
                    out.delete(key.clone());
                }
            }
        }
        match keys.last().filter(|_| keys.len() == INVENTORY_KEYS) {
            Some(last) => out.list(self.read_for(ReadPurpose::Inventory), last.clone(), INVENTORY_KEYS),
            None => self.redo_from(0, out),
        }
    }

    pub(super) fn redo(&mut self, position: usize, update: Update, out: &mut Outbox<Self>) {
        out.reached("causal: a write is applied again after a crash");
        self.admitted.add(update.dot);
        self.queue(KeyTask::Redo(update));
        self.redo_from(position + 1, out);
    }

    fn redo_from(&mut self, position: usize, out: &mut Outbox<Self>) {
        let entries = &self.log.entries;
        match (position..entries.len()).find(|at| !self.admitted.covers(entries[*at].dot)) {
            Some(at) => {
                let key = entries[at].key();
                out.get(self.read_for(ReadPurpose::Redo(at)), key);
            }
            None => {
                self.begin_resumption();
                self.recent.fill(self.admitted.clone());
                (self.phase, self.has_news) = (ReplicaPhase::Running, true);
            }
        }
    }
}
