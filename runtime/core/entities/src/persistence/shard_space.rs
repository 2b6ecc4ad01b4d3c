//! Decides from the sizes of shards which merges free disk space, and how much room merges need.

/// A smaller gain is worth no merge.
pub(super) const GAIN_BYTES_MIN: u64 = 64 << 10;

/// Estimates for one replica, in bytes on the disk.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ShardSpace {
    /// Its snapshot.
    pub(crate) stored: u64,
    /// The part of it that is removed, replaced or expired.
    pub(crate) dead: u64,
    /// The records and rows that only the log has.
    pub(crate) unmerged: u64,
}

impl ShardSpace {
    /// Whether a merge frees a quarter of the snapshot. Such merges write at most three bytes for each one that they free.
    pub(crate) fn is_wasteful(self) -> bool {
        self.dead >= self.unmerged + GAIN_BYTES_MIN.max(self.stored / 4)
    }

    /// Whether a merge frees any snapshot or log, and may fit. It allows for an error of the estimate.
    pub(crate) const fn can_make_room(self, free_bytes: u64) -> bool {
        self.dead + self.unmerged > 0 && (self.live() + self.unmerged) / 8 * 7 < free_bytes
    }

    /// The free bytes with which all of these can merge, one after the other.
    pub(crate) fn room_for(all: &[Self]) -> u64 {
        all.iter().map(|it| it.live()).max().unwrap_or(0) + all.iter().map(|it| it.unmerged).sum::<u64>()
    }

    const fn live(self) -> u64 {
        self.stored.saturating_sub(self.dead)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn mib(stored: u64, dead: u64, unmerged: u64) -> ShardSpace {
        ShardSpace { stored: stored << 20, dead: dead << 20, unmerged: unmerged << 20 }
    }

    #[test]
    fn a_merge_has_to_free_a_quarter_or_to_fit_a_full_disk() {
        for (space, is_wasteful, makes_room) in [
            (mib(0, 0, 0), false, false),
            (mib(100, 24, 0), false, false),
            (mib(100, 25, 0), true, false),
            (mib(100, 90, 0), true, true),
            (mib(100, 90, 90), false, false),
            (mib(10, 0, 1), false, true),
            (mib(10, 0, 0), false, false),
        ] {
            assert_eq!(
                (space.is_wasteful(), space.can_make_room(20 << 20)),
                (is_wasteful, makes_room),
                "{space:?}"
            );
        }
    }

    #[test]
    fn merges_need_the_largest_live_part_and_all_changes() {
        assert_eq!(ShardSpace::room_for(&[mib(100, 90, 1), mib(30, 0, 2)]), 33 << 20);
    }
}
