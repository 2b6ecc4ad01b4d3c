//! The numbers of a shard's workflows and idempotency keys. The table of records keeps them, so that metrics need no scan.

use crate::services::entities::persistence::side_records::SideRecord;

const COUNTED: [SideRecord; 5] =
    [SideRecord::Open, SideRecord::Runnable, SideRecord::Paused, SideRecord::Ended, SideRecord::Answer];

/// In the order of [`COUNTED`].
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SideCounts([u32; COUNTED.len()]);

impl SideCounts {
    /// A record with this name was added (1) or removed (-1).
    pub(crate) fn change(&mut self, name: &str, by: i32) {
        if let Some(position) = COUNTED.iter().position(|record| name.starts_with(record.prefix())) {
            self.0[position] = self.0[position].saturating_add_signed(by);
        }
    }

    /// The workflows that run, wait, are paused and have ended, and then the keys.
    pub(crate) const fn by_state(self) -> [u32; 5] {
        let [open, running, paused, ended, keys] = self.0;
        [running, open.saturating_sub(running).saturating_sub(paused), paused, ended, keys]
    }
}
