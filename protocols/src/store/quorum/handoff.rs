//! Sends hints and tombstones to all replicas of their keys, in the background.
//!
//! A hint is a record of a partition of which the node is no replica: it stood in for one, or the partition has moved away.

use crate::store::context::Context;
use crate::store::quorum::command::KeyPosition;
use crate::store::quorum::merkle::digest_of;
use crate::store::quorum::record::KeyRange;
use crate::store::quorum::state::{Effects, QuorumStore};
use crate::store::quorum::tasks::{KeyAction, KeyRequest, RequestOrigin, RequestPhase, ScanPurpose};
use crate::store::version::Versions;

/// The next page is read when fewer requests of the sweep are open. So a node that returns is not flooded with hints.
const WINDOW: usize = 32;
/// Maximum number of tombstones that wait for their collection. Further ones wait on the disk.
const CANDIDATES_MAX: usize = 1 << 15;

impl QuorumStore {
    /// Begins a pass over the hints and the tombstones whose replicas all answer, unless one is in progress.
    pub(super) fn begin_sweep(&mut self) {
        let is_idle = self.sweep.ranges.is_empty() && !self.sweep.is_scanning && self.sweep.requests == 0;
        if !is_idle || !self.is_holder || !self.table.is_loaded() {
            return;
        }
        let mut ranges = Vec::new();
        if self.candidates.is_empty() && !self.meta.layout.is_moving() && self.silent.is_empty() {
            let is_first =
                |leaf: &u16| self.replicas.of((leaf >> 8) as u8).new.first() == Some(&self.config.id);
            let leaves = self.table.tree.leaves_with_tombstones().filter(is_first).take(CANDIDATES_MAX);
            ranges.extend(leaves.map(|leaf| KeyRange::of_leaves(leaf, 1)));
        }
        for (partition, set) in self.replicas.iter() {
            let can_go = !self.is_eventual() || set.new.iter().all(|node| !self.silent.contains(node));
            if self.table.tree.partition(partition).records > 0
                && !self.is_replica(partition)
                && can_go
                && !self.is_lost(partition)
            {
                ranges.push(KeyRange::of_partition(partition));
            }
        }
        self.sweep.ranges = ranges;
    }

    pub(super) fn continue_sweep(&mut self, out: &mut Effects) {
        if !self.sweep.is_scanning
            && self.sweep.requests < WINDOW
            && !self.table.is_backlogged()
            && let Some(range) = self.sweep.ranges.pop()
        {
            self.sweep.is_scanning = true;
            self.begin_scan(ScanPurpose::Sweep, range, out);
        }
    }

    pub(super) fn push_page(
        &mut self,
        page: Vec<(KeyPosition, Versions)>,
        rest: Option<KeyRange>,
        out: &mut Effects,
    ) {
        self.sweep.is_scanning = false;
        self.sweep.ranges.extend(rest);
        for (key, versions) in page {
            if self.is_replica(key.partition()) {
                if versions.is_tombstone() && self.candidates.len() < CANDIDATES_MAX {
                    self.push(RequestOrigin::Tombstone, key, versions, out);
                }
            } else if self.is_eventual() {
                self.push(RequestOrigin::Hint, key, versions, out);
            } else {
                // At `quorum`, the present replicas have every completed write.
                let digest = digest_of(&key, &versions);
                self.access(key, KeyAction::Remove { digest, epoch: self.epoch() }, out);
            }
        }
    }

    /// All replicas have made a hint or a tombstone durable.
    pub(super) fn on_pushed(&mut self, request: KeyRequest, out: &mut Effects) {
        self.sweep.requests -= 1;
        let digest = digest_of(&request.key, &request.versions);
        if request.origin == RequestOrigin::Hint {
            out.reached("store: a hint was delivered");
            self.counters.hints_delivered += 1;
            self.access(request.key, KeyAction::Remove { digest, epoch: self.epoch() }, out);
        } else {
            self.add_candidate(request.key, digest, request.versions.stamp());
        }
    }

    fn push(&mut self, origin: RequestOrigin, key: KeyPosition, versions: Versions, out: &mut Effects) {
        let request = KeyRequest {
            w: self.replica_set(&key).new.len().max(1),
            phase: RequestPhase::Writing { context: Context::default(), after: out.last_write() },
            versions,
            ..KeyRequest::new(
                origin,
                key,
                self.meta.generation,
                self.now.after(10 * self.config.retry_interval),
            )
        };
        self.sweep.requests += 1;
        let id = self.next_id();
        self.advance(id, request, out);
    }
}
