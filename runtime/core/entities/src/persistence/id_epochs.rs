//! The epoch of a kind in a shard, which enters the keys of its workflows' calls. It needs a finished upgrade.
//!
//! All keys differ after the epoch has advanced, so the shard then drops the kind's counts of [used ids](super::side_records::SideRecord::Uses).
//! Only removed entities advance it, because a restore from before an advance gives a workflow other keys.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_protocols::LogTime;
use synod_wire::{decode, encode_body};

use crate::persistence::change::{EntityAction, ShardChange};
use crate::persistence::outbox::later;
use crate::persistence::table::record_table::RecordTable;
use crate::persistence::table::view::TableView;

/// How the names of the records begin. The kind follows.
pub(super) const ID_EPOCHS: &str = "#:tu/";

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct IdEpoch {
    pub(crate) number: u64,
    /// The time of the last advance, or of the kind's first removal.
    since: LogTime,
}

impl IdEpoch {
    /// `None` before the kind's first removal.
    pub(crate) fn find(table: &TableView, kind: &str) -> Option<Self> {
        decode(table.pinned(&[ID_EPOCHS, kind].concat())?.read().0?, usize::MAX).ok()
    }

    /// The epoch after a removal at the log time `now`, if that is another one. An epoch lasts at least `for_ms`.
    pub(crate) fn next(table: &TableView, kind: &str, now: LogTime, for_ms: u64) -> Option<Self> {
        let Some(last) = Self::find(table, kind) else { return Some(Self { number: 0, since: now }) };
        (later(last.since, for_ms) <= now).then_some(Self { number: last.number + 1, since: now })
    }
}

/// The change that says that entities of the kind were removed.
pub(crate) fn note_of_removals(kind: &str, for_ms: u64) -> ShardChange {
    ShardChange::Entity {
        name: [ID_EPOCHS, kind].concat(),
        deed: EntityAction::Keep { value: Bytes::new(), for_ms },
    }
}

/// Applies [`note_of_removals`].
pub(super) fn advance_epoch(table: &mut RecordTable, record: &str, now: LogTime, for_ms: u64) {
    let kind = &record[ID_EPOCHS.len()..];
    let Some(next) = IdEpoch::next(table, kind, now, for_ms) else { return };
    table.save(record, &encode_body(&next));
    if next.number > 0 {
        table.remove_used_ids(kind);
    }
}
