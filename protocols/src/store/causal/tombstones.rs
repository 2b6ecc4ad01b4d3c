//! Removes the tombstones of last-writer-wins, which exist to defeat concurrent writes with lower stamps.
//!
//! The first member removes one by an ordinary write, so replicas converge whenever that happens. It waits until all replicas have the
//! tombstone, and it has all that they wrote before.

use bytes::Bytes;

use crate::protocol::Outbox;
use crate::store::causal::execution::has_tombstone;
use crate::store::causal::peer::SILENCE_TICKS;
use crate::store::causal::record::{MARK, Update, listed_keys, listing_start, stored_key, winner};
use crate::store::causal::state::{Causal, KeyTask, ReadPurpose, union};
use crate::store::version::{Dot, Sibling};

/// The number of intervals between two sweeps.
const SWEEP_TICKS: u64 = SILENCE_TICKS;
/// The number of marks in one listing.
const SWEEP_KEYS: usize = 256;

impl Causal {
    pub(super) fn begin_sweep(&mut self) {
        let is_due =
            self.status.tombstones > 0 && self.tick.is_multiple_of(SWEEP_TICKS) && !self.sweep.is_listing;
        if !is_due || !self.peers.values().all(|peer| peer.is_alive(self.tick)) {
            return;
        }
        let common = self.durable.dots().iter().map(|dot| {
            let counters = self.peers.values().map(|peer| peer.clock.counter(dot.actor));
            Dot { actor: dot.actor, counter: counters.fold(dot.counter, u64::min) }
        });
        let candidate = (common.collect::<Vec<_>>().into(), union(self.peers.values()));
        let (everywhere, anywhere) = std::mem::replace(&mut self.sweep.candidate, candidate);
        if self.applied.includes(&anywhere) {
            self.sweep.stable = everywhere;
            self.sweep.next.get_or_insert_with(|| listing_start(MARK, None));
        }
    }

    pub(super) fn continue_sweep(&mut self, out: &mut Outbox<Self>) {
        let has_time = self.has_room() && self.tasks.len() < SWEEP_KEYS;
        if let Some(start) = self.sweep.next.take_if(|_| has_time) {
            self.sweep.is_listing = true;
            out.list(self.read_for(ReadPurpose::Marks), start, SWEEP_KEYS);
        }
    }

    pub(super) fn on_marks(&mut self, listed: &[Bytes]) {
        let keys = listed_keys(MARK, listed);
        self.sweep.is_listing = false;
        self.sweep.next = keys.last().filter(|_| keys.len() == SWEEP_KEYS).map(|key| stored_key(MARK, key));
        keys.into_iter().for_each(|key| self.queue(KeyTask::Collect(key)));
    }

    pub(super) fn collect(&mut self, key: Bytes, out: &mut Outbox<Self>) {
        let siblings = self.siblings(&key);
        if !has_tombstone(siblings) {
            // A crash left the mark, or it was deleted after the listing.
            out.delete(stored_key(MARK, &key));
            return;
        }
        let is_first = self.config.members.first().is_none_or(|first| *first == self.config.id);
        if !is_first || !self.has_room() || !siblings.iter().all(|it| self.sweep.stable.covers(it.dot)) {
            return;
        }
        // An admitted write has passed the test for late writes already.
        if self.tasks.iter().any(|task| matches!(task, KeyTask::Apply(update) if update.key == key)) {
            return;
        }
        let winner = winner(siblings);
        let stays = |sibling: &&Sibling| Some(*sibling) == winner && sibling.value.is_some();
        let replaces = siblings.iter().filter(|sibling| !stays(sibling)).map(|sibling| sibling.dot).collect();
        out.reached("causal: a tombstone is removed");
        let dot = self.next_dot();
        self.originate(Update { dot, key, replaces, adds: None }, out);
    }

    /// A crash may leave the count too high by one, until the next start.
    pub(super) fn unmark(&mut self, key: &Bytes, out: &mut Outbox<Self>) {
        self.status.tombstones = self.status.tombstones.saturating_sub(1);
        out.delete(stored_key(MARK, key));
    }
}
