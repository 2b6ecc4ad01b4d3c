//! The data that was read for a [view](crate::keyspace::view): rows, their dates, and lists of keys.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use synod::services::kv::Leased;

use crate::protocol::glob::Pattern;
use crate::protocol::refusal::Refusal;

/// Keys as the map had them at one moment.
pub(crate) type Rows = HashMap<String, Option<Leased>>;
/// The keys that matched patterns of scripts.
pub(crate) type Listings = HashMap<Pattern, Result<Arc<[Bytes]>, Refusal>>;

/// What a view begins with.
pub(crate) struct ReadSet {
    /// With the [markers](markers) of their leases.
    pub(crate) rows: Rows,
    pub(crate) listings: Listings,
    /// Whether the leases say what is left of them at this moment.
    pub(crate) has_clock: bool,
    /// The largest value, in bytes.
    pub(crate) value_bytes: usize,
    /// The time since 1970.
    pub(crate) now: Duration,
}

impl ReadSet {
    /// The date on which a row ends, if it was given one.
    pub(crate) fn date(&self, row: &Leased) -> Option<Duration> {
        let marker = self.rows.get(&marker(row)?)?.as_ref()?;
        Some(Duration::from_millis(std::str::from_utf8(&marker.value).ok()?.parse().ok()?))
    }

    /// The row of a key, unless its date has passed. The map may not have removed it yet.
    pub(crate) fn live(&self, key: &str) -> Option<&Leased> {
        self.rows.get(key)?.as_ref().filter(|row| self.date(row).is_none_or(|date| self.now < date))
    }
}

/// The keys that would hold the dates of these rows, and are not among them.
pub(crate) fn markers(rows: &Rows) -> Vec<String> {
    let mut markers: Vec<_> = rows.values().flatten().filter_map(marker).collect();
    markers.sort_unstable();
    markers.dedup();
    markers.retain(|marker| !rows.contains_key(marker));
    markers
}

fn marker(row: &Leased) -> Option<String> {
    row.lease.filter(|lease| lease.is_granted && lease.keys > 1).map(|lease| lease.id.expiry_key())
}
