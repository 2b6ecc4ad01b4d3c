//! The marks of a cut: for each replicated group, the last entry that belongs to it.

use serde::{Deserialize, Serialize};
use synod_protocols::LogIndex;

/// One point of a continuous backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogMarks {
    /// A random number that names the chain of segments to which it belongs.
    pub timeline: u64,
    /// When the cut began, in milliseconds since 1970. It has all writes that were acknowledged before.
    pub taken_ms: u64,
    /// The shards, the first map and the declared state machines, sorted by part and section.
    pub groups: Vec<GroupMark>,
}

/// The last entry of one group at such a point.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupMark {
    /// Its part in a full backup.
    pub part: String,
    /// Its section of that part, which is the number of a shard.
    pub section: u32,
    /// The index of the entry.
    pub index: LogIndex,
    /// The CRC-32C of the entry's record, or 0 if no log had it any more. It tells two histories apart that reach the same index.
    pub checksum: u32,
}

impl LogMarks {
    /// The mark of a group, if it has one.
    #[must_use]
    pub fn index_of(&self, part: &str, section: u32) -> Option<LogIndex> {
        let found = self.groups.binary_search_by(|it| (it.part.as_str(), it.section).cmp(&(part, section)));
        found.ok().map(|at| self.groups[at].index)
    }

    /// Whether both have the same groups in the same order.
    pub fn has_groups_of(&self, other: &Self) -> bool {
        let mut pairs = self.groups.iter().zip(&other.groups);
        self.groups.len() == other.groups.len()
            && pairs.all(|(one, two)| one.part == two.part && one.section == two.section)
    }
}
