//! The names and positions of a feed's segments, which the journal needs for erasures. `feeds::records` describes their content.

use serde::Deserialize;
use serde::de::IgnoredAny;
use synod_actors::entity_name::kind_of;
use synod_wire::decode;

use crate::persistence::record::EntityRecord;
use crate::persistence::table::view::TableView;

pub(crate) const FEEDS: &str = "#:f/";
/// The bytes that a record adds to each of its parts.
const LENGTH_BYTES: usize = 4;

pub(crate) fn segment_name(kind: &str, start: u64) -> String {
    format!("{FEEDS}{kind}/{start:016x}")
}

/// The kind of the feed to which a segment belongs.
pub(crate) fn kind_of_segment(name: &str) -> Option<&str> {
    name.strip_prefix(FEEDS).map(kind_of)
}

/// The positions at which the segments of a feed begin, in order, and at which the last one ends.
pub(crate) fn segments_of(table: &TableView, kind: &str) -> (Vec<u64>, u64) {
    let prefix = format!("{FEEDS}{kind}/");
    let start_of = |name: &str| u64::from_str_radix(&name[prefix.len()..], 16).ok();
    let mut starts: Vec<u64> = table.names_in_memory(&prefix, None).filter_map(start_of).collect();
    starts.sort_unstable();
    let last = starts.last().copied().unwrap_or_default();
    (starts, last + table.pinned(&segment_name(kind, last)).map_or(0, length_of))
}

/// The positions that a segment takes.
pub(crate) fn length_of(segment: &EntityRecord) -> u64 {
    (segment.bytes().len() + segment.paged_bytes() - LENGTH_BYTES) as u64
}

/// The positions that an entry takes.
pub(crate) const fn span_of(entry: &[u8]) -> u64 {
    (LENGTH_BYTES + entry.len()) as u64
}

/// The kind and the position in the name of a segment.
pub(crate) fn split_segment(name: &str) -> Option<(&str, u64)> {
    let (kind, start) = name.strip_prefix(FEEDS)?.split_once('/')?;
    Some((kind, u64::from_str_radix(start, 16).ok()?))
}

/// The era within which the positions of a feed count.
pub(crate) fn era_of(table: &TableView, kind: &str) -> Option<u64> {
    #[derive(Deserialize)]
    struct StoredHead(IgnoredAny, u64, IgnoredAny);
    let StoredHead(_, era, _) =
        decode(table.pinned(&format!("{FEEDS}{kind}"))?.read().0?, usize::MAX).ok()?;
    Some(era)
}

/// The id of the entity in an entry. `None` if the entry is erased.
pub(crate) fn id_in_entry(entry: &[u8]) -> Option<&str> {
    let (length, rest) = entry.get(16..).filter(|_| !is_erased(entry))?.split_first_chunk()?;
    std::str::from_utf8(rest.get(..u32::from_le_bytes(*length) as usize)?).ok()
}

pub(crate) fn is_erased(entry: &[u8]) -> bool {
    entry.iter().all(|byte| *byte == 0)
}
