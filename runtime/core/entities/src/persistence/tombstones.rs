//! The lasting records of erasures. Segments of feeds may be on the disk, so readers, snapshots and purges clear the entries that a tombstone covers.
//!
//! Release 0.4.0 has all tombstones in memory. Once an upgrade is finished, [`tombstone_mark`] turns them into ordinary records.
//! A replica must not read the disk to apply an entry, so a further erasure of an entity appends to its record.

use std::io;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_actors::entity_name::kind_of;
use synod_wire::{decode, encode_body};

use crate::persistence::change::{EntityAction, ShardChange};
use crate::persistence::feed_segments::{era_of, id_in_entry, segments_of, span_of};
use crate::persistence::record::EntityRecord;
use crate::persistence::table::lookup::RecordLookup;
use crate::persistence::table::record_table::RecordTable;
use crate::persistence::table::view::TableView;

/// How the names begin of the changes that erase, and of tombstones in memory. The entity's name follows.
pub(crate) const TOMBSTONES: &str = "#:x/";
/// How the names of tombstones begin that may be on the disk only.
const STORED_TOMBSTONES: &str = "#:y/";
/// The record with the log index of the shard's last erasure.
pub(crate) const LAST: &str = "#:x";
/// A shard with this record has only stored tombstones.
pub(super) const TOMBSTONE_MARK: &str = "#:ty";

/// The last erasure of an entity.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct ErasureTombstone {
    /// Milliseconds since 1970. It grows with each erasure of the entity, whatever the clocks do.
    pub(crate) erased_ms: u64,
    /// The era of the kind's feed, and the position at which it ended.
    era: Option<u64>,
    position: u64,
}

/// The tombstones that may cover the entries of a whole segment, as they were at one moment.
pub(crate) struct SegmentErasures<'a> {
    segment: &'a EntityRecord,
    position: u64,
    era: Option<u64>,
    /// The number of an entry, and the name and the lookup of its entity's tombstone.
    tombstones: Vec<(usize, String, RecordLookup)>,
}

impl ErasureTombstone {
    /// The last erasure in the record of a tombstone.
    pub(crate) fn of(record: &EntityRecord) -> Option<Self> {
        let (state, events) = record.read();
        let erasures = state.into_iter().chain(events).filter_map(|part| decode(part, usize::MAX).ok());
        erasures.reduce(Self::followed_by)
    }

    /// Blocks.
    pub(crate) fn read(table: &TableView, entity: &str) -> io::Result<Option<Self>> {
        let (name, lookup) = look_up(table, entity);
        Ok(lookup.read(&name)?.as_ref().and_then(Self::of))
    }

    /// `None` also if the shard stores its tombstones. Then read [`stored_tombstone`].
    pub(crate) fn in_memory(table: &TableView, entity: &str) -> Option<Self> {
        Self::of(table.pinned(&[TOMBSTONES, entity].concat())?)
    }

    fn followed_by(self, next: Self) -> Self {
        Self { erased_ms: next.erased_ms.max(self.erased_ms.saturating_add(1)), ..next }
    }
}

impl<'a> SegmentErasures<'a> {
    /// It reads nothing from the disk.
    pub(crate) fn look_up(
        table: &TableView,
        (kind, position): (&str, u64),
        segment: &'a EntityRecord,
    ) -> Self {
        let mut tombstones = Vec::new();
        let has_erasures = table.pinned(LAST).is_some();
        let entries = segment.read().1.enumerate().take_while(|_| has_erasures);
        for (number, id) in entries.filter_map(|(number, entry)| Some((number, id_in_entry(entry)?))) {
            let (name, lookup) = look_up(table, &[kind, "/", id].concat());
            if lookup.exists() != Some(false) {
                tombstones.push((number, name, lookup));
            }
        }
        let era = tombstones.first().and_then(|_| era_of(table, kind));
        Self { segment, position, era, tombstones }
    }

    /// The segment with zeros in place of erased entries, so that all positions stay. `None` if that changes nothing. Blocks.
    pub(crate) fn cleared(self) -> io::Result<Option<EntityRecord>> {
        self.cleared_despite(&Err)
    }

    /// The same, but it also clears an entry whose tombstone cannot be read if `on_fault` succeeds.
    pub(crate) fn cleared_despite(
        self,
        on_fault: &dyn Fn(io::Error) -> io::Result<()>,
    ) -> io::Result<Option<EntityRecord>> {
        let Self { segment, mut position, era, tombstones } = self;
        if tombstones.is_empty() {
            return Ok(None);
        }
        let mut tombstones = tombstones.into_iter().peekable();
        let (mut cleared, mut is_changed) = (EntityRecord::default(), false);
        for (number, entry) in segment.read().1.enumerate() {
            let covers = |it: ErasureTombstone| it.era == era && position < it.position;
            let is_erased = match tombstones.next_if(|it| it.0 == number).map(|(_, name, it)| it.read(&name))
            {
                Some(Ok(record)) => record.as_ref().and_then(ErasureTombstone::of).is_some_and(covers),
                Some(Err(fault)) => on_fault(fault).map(|()| true)?,
                None => false,
            };
            if is_erased {
                cleared.push(&vec![0; entry.len()]);
                is_changed = true;
            } else {
                cleared.push(entry);
            }
            position += span_of(entry);
        }
        Ok(is_changed.then_some(cleared))
    }
}

/// The name of an entity's tombstone in a shard that stores them.
pub(crate) fn stored_tombstone(entity: &str) -> String {
    [STORED_TOMBSTONES, entity].concat()
}

/// The entity of a tombstone's record.
pub(crate) fn erased_entity(record: &str) -> Option<&str> {
    record.strip_prefix(TOMBSTONES).or_else(|| record.strip_prefix(STORED_TOMBSTONES))
}

/// How the names of this shard's tombstones begin.
pub(crate) fn tombstone_prefix(table: &TableView) -> &'static str {
    if stores_tombstones(table) { STORED_TOMBSTONES } else { TOMBSTONES }
}

pub(crate) fn stores_tombstones(table: &TableView) -> bool {
    table.pinned(TOMBSTONE_MARK).is_some()
}

/// The change after which a shard stores its tombstones.
pub(crate) fn tombstone_mark() -> ShardChange {
    ShardChange::Entity { name: TOMBSTONE_MARK.to_owned(), deed: EntityAction::State(Bytes::new()) }
}

/// Applies [`tombstone_mark`].
pub(super) fn store_tombstones(table: &mut RecordTable) {
    table.save(TOMBSTONE_MARK, &[]);
    for name in Vec::from_iter(table.names_in_memory(TOMBSTONES, None).map(str::to_owned)) {
        let record = table.pinned(&name).expect("memory has the name").clone();
        table.remove(&name);
        table.put(&stored_tombstone(&name[TOMBSTONES.len()..]), record, None);
    }
}

pub(super) fn add_tombstone(table: &mut RecordTable, entity: &str, erased_ms: u64) {
    let era = era_of(table, kind_of(entity));
    let position = era.map_or(0, |_| segments_of(table, kind_of(entity)).1);
    let new = ErasureTombstone { erased_ms, era, position };
    if stores_tombstones(table) {
        return table.push(&stored_tombstone(entity), &encode_body(&new));
    }
    let tombstone = ErasureTombstone::in_memory(table, entity).map_or(new, |last| last.followed_by(new));
    table.save(&[TOMBSTONES, entity].concat(), &encode_body(&tombstone));
}

fn look_up(table: &TableView, entity: &str) -> (String, RecordLookup) {
    let name = [tombstone_prefix(table), entity].concat();
    let lookup = table.lookup(&name);
    (name, lookup)
}
