//! The answers of a [`PlaceIndex`](super::PlaceIndex): the times that a place covers, and the files that restore one of them.

/// Times without a hole.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct CoveredSpan {
    /// The identity of the cluster.
    pub timeline: String,
    /// The first point, in milliseconds since 1970.
    pub from_ms: u64,
    /// The last point.
    pub to_ms: u64,
    /// The number of points.
    pub points: usize,
}

/// The files of one point. Their names are relative to the place.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RestorePoint {
    /// The identity of the cluster.
    pub timeline: String,
    /// Milliseconds since 1970. A point with a marked base has no later write.
    pub time_ms: u64,
    /// The full backup.
    pub base: String,
    /// Whether it is a point of a continuous backup. Otherwise `base` is a full backup that no segment continues.
    pub is_continuous: bool,
    /// The segments from the base to the point.
    pub segments: Vec<String>,
    /// The full backups and segments that have the erasures after the point.
    pub later: Vec<String>,
    /// The name or pattern of a file that `later` lacks, so that its erasures are unknown.
    pub missing_later: Option<String>,
    /// The time of the newest segment, if this is the last point and newer segments have no base.
    pub unusable_ms: Option<u64>,
}

/// Why a place has no point for a time.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum NoPoint {
    /// It has no point at all.
    Empty,
    /// The time is before the first point.
    TooEarly {
        /// The first point.
        first_ms: u64,
    },
    /// The time is between two spans.
    Hole {
        /// The point before it.
        from_ms: u64,
        /// The point after it.
        to_ms: u64,
    },
    /// A file is missing on the way to the newest segment.
    Missing {
        /// Its name, or a pattern for it.
        name: String,
        /// The last point that restores.
        last_ms: Option<u64>,
    },
}
