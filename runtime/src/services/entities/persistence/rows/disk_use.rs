//! The bytes that the next merge adds to a shard's stored rows, and those that it drops.

use std::io;

use crate::services::entities::persistence::rows::keys::RowSpan;
use crate::services::entities::persistence::rows::scan::RowView;

impl RowView {
    pub(crate) fn unmerged_bytes(&self) -> usize {
        self.active.row_bytes + self.merging.row_bytes
    }

    /// About how many bytes of the file are removed or replaced. Blocks.
    pub(crate) fn estimate_dead(&self) -> io::Result<u64> {
        let Some(file) = &self.file else { return Ok(0) };
        let (layers, mut dead) = ([&self.active, &self.merging], 0);
        for (number, weight) in file.sample() {
            let span = file.span_of(number);
            if !layers.iter().any(|it| it.touches(&span)) {
                continue;
            }
            if span == RowSpan::of_key(&span.start) || layers.iter().any(|it| it.covers(&span)) {
                dead += weight;
                continue;
            }
            let (block, mut all, mut hidden) = (file.read(number)?, 0_u64, 0_u64);
            for (key, value) in &block.rows {
                let bytes = (key.len() + value.len()) as u64;
                all += bytes;
                hidden += if layers.iter().any(|it| it.hides(key)) { bytes } else { 0 };
            }
            dead += weight * hidden / all.max(1);
        }
        Ok(dead)
    }
}
