//! The names of segments and of the markers of bases. A listing alone shows from them which points restore.
//!
//! Numbers give the order, so a clock that is set back does not change it. Two writers may use one number, so the time is part of an id.

use std::fmt;

/// The folder of these files in a place. Earlier releases neither list nor prune it.
pub const SEGMENT_FOLDER: &str = "segments/";
/// The beginning of the name of the empty file that identifies a place with segments.
pub const PLACE_FILE: &str = ".segments.";
/// The beginning of the names of the empty files with the settings of each node's schedule.
pub const SCHEDULE_FILE: &str = ".schedule.";
/// The end of the name of the empty file that marks a scheduled backup as incomplete.
pub const INCOMPLETE_SUFFIX: &str = ".incomplete";
/// The beginning of the names of the empty files that order the clusters of a place.
pub(super) const CLUSTER_FILE: &str = ".cluster.";
/// The number of a segment has ten digits.
pub(super) const NUMBER_END: u64 = 10_000_000_000;
const LATE: &str = ".late";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SegmentId {
    /// The identity of the cluster, which each restore and recovery changes.
    pub(super) timeline: u64,
    pub(super) number: u64,
    /// When its cut had ended. It has no later write.
    pub(super) time_ms: u64,
}

/// `TIMELINE.NUMBER.TIME.PARENT_TIME.segment`, or `….late.segment`
#[derive(Clone, Copy)]
pub(super) struct SegmentName {
    pub(super) id: SegmentId,
    /// 0 in the first segment of a chain.
    pub(super) parent_ms: u64,
    /// Whether its writes waited for long. Otherwise a long time after its parent means that the cluster was idle.
    pub(super) is_late: bool,
}

/// `TIMELINE.NUMBER.TIME.END_TIME.BASE.base`
pub(super) struct BaseMarker {
    /// A segment that was stored before the base began.
    pub(super) after: SegmentId,
    /// The base has no later write.
    pub(super) ended_ms: u64,
    pub(super) base: String,
}

impl SegmentName {
    pub(super) fn parse(name: &str) -> Option<Self> {
        let (id, rest) = parse_id(name.strip_suffix(".segment")?)?;
        let parent_ms = rest.trim_end_matches(LATE).parse().ok()?;
        let parsed = Self { id, parent_ms, is_late: rest.ends_with(LATE) };
        (parsed.path().strip_prefix(SEGMENT_FOLDER) == Some(name)).then_some(parsed)
    }

    /// Its name in the place.
    pub(super) fn path(&self) -> String {
        let late = if self.is_late { LATE } else { "" };
        format!("{SEGMENT_FOLDER}{}.{:013}{late}.segment", self.id, self.parent_ms)
    }

    pub(super) fn parent(&self) -> Option<SegmentId> {
        let number = self.id.number.checked_sub(1)?;
        (self.parent_ms != 0).then_some(SegmentId { number, time_ms: self.parent_ms, ..self.id })
    }
}

impl BaseMarker {
    pub(super) fn parse(name: &str) -> Option<Self> {
        let (after, rest) = parse_id(name.strip_suffix(".base")?)?;
        let (ended_ms, base) = rest.split_once('.')?;
        Some(Self { after, ended_ms: ended_ms.parse().ok()?, base: base.to_owned() })
    }

    /// Its name in the place.
    pub(super) fn path(&self) -> String {
        format!("{SEGMENT_FOLDER}{}.{:013}.{}.base", self.after, self.ended_ms, self.base)
    }
}

impl fmt::Display for SegmentId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}.{:010}.{:013}", self.timeline, self.number, self.time_ms)
    }
}

/// The number of a cluster's identity.
pub(super) fn timeline_of(identity: &str) -> Option<u64> {
    u64::from_str_radix(identity, 16).ok()
}

/// The identity and the time in the name of a scheduled backup, `NODE.IDENTITY.TIME.backup`.
#[must_use]
pub fn split_backup_name(name: &str) -> Option<(&str, &str)> {
    let (rest, time) = name.strip_suffix(".backup")?.rsplit_once('.')?;
    let (_node, identity) = rest.rsplit_once('.')?;
    timeline_of(identity).map(|_| (identity, time))
}

/// The timeline of a scheduled backup.
pub(super) fn timeline_of_backup(name: &str) -> Option<u64> {
    let (identity, _time) = split_backup_name(name)?;
    timeline_of(identity).filter(|_| identity.len() == 16)
}

/// The number in the name of a segment, a marker or a partial file.
pub(super) fn number_of(name: &str) -> Option<u64> {
    name.split('.').nth(1)?.parse().ok()
}

/// The segment of which a killed writer has left this partial file.
pub(super) fn parse_partial(name: &str) -> Option<SegmentId> {
    let (whole, _random) = name.strip_suffix(".part")?.rsplit_once('.')?;
    SegmentName::parse(whole).map(|it| it.id)
}

/// The id at the beginning of a name, and the rest after its dot.
fn parse_id(name: &str) -> Option<(SegmentId, &str)> {
    let mut parts = name.splitn(4, '.');
    let timeline = timeline_of(parts.next()?)?;
    let number = parts.next()?.parse().ok()?;
    let time_ms = parts.next()?.parse().ok()?;
    Some((SegmentId { timeline, number, time_ms }, parts.next()?))
}
