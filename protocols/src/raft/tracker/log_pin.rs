//! The pin by which a reader outside the group, such as a backup, keeps entries in a replica's log.

use crate::types::LogIndex;

/// Which entries a replica keeps although its snapshot contains them. A full disk overrides it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct LogPin {
    /// The entries after this one stay. It must not be before the log that the disk had at the start, or absent entries count for the bound.
    pub after: LogIndex,
    /// Maximum size of those entries. Beyond it, the log is compacted as if there were no pin.
    pub bytes_max: u64,
    /// The entries up to this one go once a snapshot contains them, even if the reader or a peer needs them.
    pub purged: LogIndex,
}
