//! Removes a tombstone when all replicas have it and nothing can carry a value that it replaced.
//!
//! No clock decides that. The holders count generations, as in epoch-based reclamation (Fraser, "Practical Lock-Freedom", 2004, §5.2.3).
//! A generation ends when each holder has reported that it has no hint and no request from an earlier one. Replicas refuse versions from
//! requests that are two generations old.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::store::quorum::command::KeyPosition;
use crate::store::quorum::message::MessageBody;
use crate::store::quorum::record::Horizon;
use crate::store::quorum::state::{Effects, QuorumStore};
use crate::store::quorum::tasks::{KeyAction, RequestPhase, TombstoneCandidate};
use crate::store::version::{Conflicts, Stamp};
use crate::types::NodeId;

/// If all replicas have a tombstone in generation g, requests with an older value are from g + 1 at most, and leave hints until g + 2.
/// Those are sent until g + 3, which replicas refuse from g + 5 on.
const GENERATIONS: u64 = 5;
/// Maximum number of tombstones in a message.
const BATCH_KEYS: usize = 512;

impl QuorumStore {
    /// All replicas have this tombstone.
    pub(super) fn add_candidate(&mut self, key: KeyPosition, digest: u64, stamp: Stamp) {
        self.candidates.push_back(TombstoneCandidate {
            generation: self.meta.generation,
            key,
            digest,
            stamp,
        });
    }

    /// Ends the generation if tombstones wait for that, and tells their replicas to remove those that are old enough.
    pub(super) fn collect_tombstones(&mut self, out: &mut Effects) {
        let is_over = self.meta.layout.holders().iter().all(|holder| self.clean.contains(&holder.node));
        let generation = self.meta.generation.saturating_add((is_over && !self.candidates.is_empty()).into());
        let (mut batches, mut floor) = (BTreeMap::<NodeId, Vec<_>>::new(), Stamp::default());
        let age = |it: &TombstoneCandidate| generation.saturating_sub(it.generation.max(self.meta.relayed));
        while let Some(it) = self.candidates.pop_front_if(|it| age(it) >= GENERATIONS) {
            if self.config.replication.conflicts == Conflicts::LastWriterWins {
                floor = floor.max(it.stamp);
            }
            for node in &self.replica_set(&it.key).new {
                batches.entry(*node).or_default().push((it.key.key(), it.digest));
            }
        }
        self.raise(generation, floor, out);
        for (node, tombstones) in batches {
            for batch in tombstones.chunks(BATCH_KEYS) {
                self.send_early(node, MessageBody::Collect { tombstones: batch.to_vec() }, out);
            }
        }
    }

    /// The message has raised this node's generation and floor, which are written before the deletions.
    pub(super) fn on_collect(&mut self, tombstones: Vec<(Bytes, u64)>, out: &mut Effects) {
        out.reached("store: tombstones were collected");
        for (key, digest) in tombstones {
            if let Some(key) = KeyPosition::of(&key).filter(|_| !self.table.is_backlogged()) {
                self.access(key, KeyAction::Remove { digest, epoch: self.epoch() }, out);
            }
        }
    }

    /// A request of this generation carries values of a hint, whose age is unknown. So the wait of all tombstones begins again.
    pub(super) fn note_relay(&mut self, generation: u64, out: &mut Effects) {
        if generation > self.meta.relayed {
            self.meta.relayed = generation;
            self.store_meta(out);
        }
    }

    /// Adopts a later generation of this epoch, and a higher floor.
    pub(super) fn raise(&mut self, generation: u64, floor: Stamp, out: &mut Effects) {
        let is_later = generation > self.meta.generation;
        if !is_later && floor <= self.meta.floor {
            return;
        }
        (self.meta.generation, self.meta.floor) =
            (generation.max(self.meta.generation), floor.max(self.meta.floor));
        if is_later && self.is_holder {
            self.meta.horizon = Some(Horizon(self.epoch(), generation));
        }
        self.store_meta(out);
        if is_later {
            self.clean.clear();
        }
        // Generations do not wait for a node outside the ring, so its requests have to keep up.
        if is_later && !self.is_holder {
            for id in self.request_ids() {
                if self.requests.get(&id).is_some_and(|request| request.phase == RequestPhase::Reading)
                    && let Some(request) = self.take(id)
                {
                    self.read_again(request, out);
                }
            }
        }
    }

    /// Tells all holders that this node is alive, and whether it is clean.
    pub(super) fn report(&mut self, out: &mut Effects) {
        let is_clean = self.is_holder
            && self.table.is_loaded()
            && self.hints().0 == 0
            && self.requests.values().all(|request| request.generation >= self.meta.generation);
        for node in self.peers().into_iter().chain(self.is_holder.then_some(self.config.id)) {
            let awaits_comparison = self.uncompared.contains(&node);
            self.send(node, MessageBody::Report { is_clean, awaits_comparison }, out.last_write(), out);
        }
    }

    pub(super) fn on_report(&mut self, from: NodeId, generation: u64, is_clean: bool, out: &mut Effects) {
        if self.meta.layout.holders().iter().all(|holder| holder.node != from) {
            // A node outside the ring gets reports only in return.
            if self.own_entry().is_some() {
                self.send_early(from, MessageBody::Report { is_clean: false, awaits_comparison: true }, out);
            }
        } else if is_clean && generation == self.meta.generation {
            self.clean.insert(from);
        }
    }
}
