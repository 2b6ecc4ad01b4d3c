//! The bytes that the next flush adds to a shard's stored rows, and those that a merge drops.

use std::io;

use bytes::Bytes;

use crate::persistence::block_sample::BlockSample;
use crate::persistence::rows::keys::{RowSpan, is_one_key};
use crate::persistence::rows::runs::RowRun;
use crate::persistence::rows::scan::RowView;

impl RowView {
    pub(crate) fn unmerged_bytes(&self) -> usize {
        self.active.row_bytes + self.merging.row_bytes
    }

    pub(crate) fn file_bytes(&self) -> u64 {
        self.runs().iter().map(|run| run.file.disk_bytes).sum()
    }

    /// About how many bytes of the runs are removed, replaced or tombstones. Blocks.
    pub(crate) fn estimate_dead(&self) -> io::Result<u64> {
        let (layers, mut sample, mut dead) =
            ([&self.active, &self.merging], BlockSample::new(self.file_bytes()), 0);
        for (depth, RowRun { file, .. }) in self.runs().iter().enumerate() {
            let is_dead =
                |key: &Bytes| self.hides(key) || self.runs()[..depth].iter().any(|it| may_hide(it, key));
            for (number, weight) in sample.choose(&mut file.block_lengths()) {
                let span = file.span_of(number);
                if self.runs().len() == 1 && !layers.iter().any(|it| it.touches(&span)) {
                    continue;
                }
                if is_one_key(&span.start, &span.end) || layers.iter().any(|it| it.covers(&span)) {
                    dead += weight * u64::from(is_dead(&span.start));
                    continue;
                }
                let (block, mut all, mut hidden) = (file.read(number)?, 0_u64, 0_u64);
                for (key, value) in &block.rows {
                    let bytes = (key.len() + value.len()) as u64;
                    all += bytes;
                    hidden += if file.value_of(value).is_none() || is_dead(key) { bytes } else { 0 };
                }
                dead += weight * hidden / all.max(1);
            }
        }
        Ok(dead)
    }
}

/// It trusts the run's filter.
fn may_hide(RowRun { file, .. }: &RowRun, key: &Bytes) -> bool {
    file.cleared.hides(key) || file.blocks_in(&RowSpan::of_key(key)).any(|block| file.may_contain(block, key))
}
