//! Capabilities that earlier versions lack. A feature that they would misread waits until every member announces it.

/// One thing that earlier versions cannot do. Its number is its bit in greetings, and never changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Capability {
    /// Applies commands of the map that do not count times to live among its leases.
    UncountedLeases = 0,
    /// Routes to named pools of shards, and claims its kinds before it hosts them.
    Pools = 1,
    /// Reads the formats of level 1.
    FormatLevel1 = 2,
    /// Reads the sorted rows of shards, and so collections, indexes and transactions. That is level 2.
    SortedRows = 3,
    /// Reads the formats of level 3, such as the counts of workflow ids.
    FormatLevel3 = 4,
    /// Reports broken links, and keeps duties away from members that are fenced or cannot store.
    Fences = 6,
    /// Pauses the writes of its shards for a backup.
    WritePause = 7,
    /// Reports its delays, and hands no leadership to members that are slow or drained of leaders.
    Demotion = 8,
    /// Reads the formats of level 4, such as the entries by which replicas compare their states.
    FormatLevel4 = 9,
    /// Sends and reads the receipts, losses and values of topics.
    TopicReceipts = 10,
    /// Reads the formats of level 5, such as the key logs of followed collections.
    FormatLevel5 = 15,
}

impl Capability {
    /// The bits of all capabilities of this build. It checks only those of the format levels, and nodes of release 0.4.0 check all.
    pub(crate) const OWN: u64 = Self::UncountedLeases.bit()
        | Self::Pools.bit()
        | Self::FormatLevel1.bit()
        | Self::SortedRows.bit()
        | Self::FormatLevel3.bit()
        | Self::Fences.bit()
        | Self::WritePause.bit()
        | Self::Demotion.bit()
        | Self::FormatLevel4.bit()
        | Self::FormatLevel5.bit()
        | Self::TopicReceipts.bit();

    pub const fn bit(self) -> u64 {
        1 << self as u32
    }
}
