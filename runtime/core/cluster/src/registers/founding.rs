//! Keeps the founders of a store from founding it again on empty disks: a row of the first map records the founding.
//!
//! The row is empty, unless the store was founded in a restored cluster. It then lists the disks with which the store began.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_protocols::raft::Restoration;
use synod_protocols::{LogIndex, NodeId, StoreId};
use synod_wire::{decode, encode_body};
use tokio::time::sleep;

use crate::kv::{Consistency, Kv, KvCause, KvError, Read};
use crate::registers::handle::Registers;
use crate::registers::key::PROBE_KEY;
use crate::row_requests::{compare_and_set, list};

/// Below the prefix of groups, whose rows a recovery carries over.
pub const REGISTER_KEYS: &str = "synod/names/founded/registers/";
const PAUSE: Duration = Duration::from_millis(500);
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// A restored or recovered first map begins at a multiple of this.
const RESTORE_STRIDE: u64 = 1 << 40;

/// The row of one store.
#[derive(Clone)]
pub(super) struct FoundingRow {
    map: Kv,
    key: String,
}

/// What the row says. A row from before the last restore counts as absent.
pub(super) enum StoreFounding {
    /// No row, in a cluster that was never restored or recovered.
    New,
    /// The store exists.
    Recorded,
    /// In a restored cluster. Without a row, no founder has imported anything yet.
    Restored(RestoredFounders),
}

/// The value of a row in a restored cluster. New fields go last and have defaults.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct RestoredFounders {
    /// The version of all imported registers. Later versions are greater.
    pub(super) floor: u64,
    /// The founders that have a complete import, and their disks.
    pub(super) disks: BTreeMap<NodeId, StoreId>,
    /// Whether the store has begun with these disks. The row does not change any more then.
    pub(super) has_begun: bool,
}

impl StoreFounding {
    /// `row` is the value with the index of its write. `index` is that of the map when the row was read.
    fn of(row: Option<(&Bytes, LogIndex)>, index: LogIndex) -> Self {
        let floor = index.0 - index.0 % RESTORE_STRIDE;
        match row.filter(|(_, written)| !Restoration::parts(*written, index)) {
            Some((value, _)) => decode(value, usize::MAX).map_or(Self::Recorded, Self::Restored),
            None if floor == 0 => Self::New,
            None => Self::Restored(RestoredFounders { floor, ..RestoredFounders::default() }),
        }
    }

    pub(super) const fn has_begun(&self) -> bool {
        match self {
            Self::New => false,
            Self::Recorded => true,
            Self::Restored(founders) => founders.has_begun,
        }
    }
}

impl FoundingRow {
    pub(super) fn new(map: Kv, founders: &str, store: &str) -> Self {
        Self { map, key: format!("{REGISTER_KEYS}{founders}/{store}") }
    }

    /// What the row says, and the index at which it was written. Waits for the map; `None` if it has stopped.
    pub(super) async fn read(&self) -> Option<(StoreFounding, Option<LogIndex>)> {
        loop {
            match self.map.get(&self.key, Consistency::Linearizable).await {
                Ok(Read { value, index }) => {
                    let row = value.as_ref().map(|row| (&row.value, row.index));
                    return Some((StoreFounding::of(row, index), row.map(|(_, written)| written)));
                }
                Err(KvError { cause: KvCause::BadKey(_), .. }) => return Some((StoreFounding::New, None)),
                Err(KvError { cause: KvCause::Stopped, .. }) => return None,
                Err(_) => sleep(PAUSE).await,
            }
        }
    }

    /// Writes the row if it was last written at `before`. Without `founders` it only records that the store exists.
    pub(super) async fn replace(
        &self,
        before: Option<LogIndex>,
        founders: Option<&RestoredFounders>,
    ) -> Result<bool, KvError> {
        let value = founders.map_or_else(Bytes::new, encode_body);
        compare_and_set(&self.map, &self.key, before, Some(value), WRITE_TIMEOUT).await
    }

    /// Whether other founders have begun a store of this name. Waits for the map; `None` if it has stopped.
    pub(super) async fn has_namesake(&self, store: &str) -> Option<bool> {
        loop {
            match rows_with(&self.map, StoreFounding::has_begun).await {
                Ok(keys) => {
                    return Some(keys.iter().any(|key| *key != self.key && store_of(key) == Some(store)));
                }
                Err(KvError { cause: KvCause::Stopped, .. }) => return None,
                Err(_) => sleep(PAUSE).await,
            }
        }
    }

    /// Writes the row once the founding is on the disk. That is so if `unproven` answers, or is absent because this node has data.
    pub(super) async fn write(self, unproven: Option<Registers>) {
        while let Some((_, before)) = self.read().await.filter(|(founding, _)| !founding.has_begun()) {
            let is_founded = match &unproven {
                Some(registers) => registers.get(PROBE_KEY).await.is_ok(),
                None => true,
            };
            if is_founded
                && let Ok(true) | Err(KvError { cause: KvCause::BadKey(_), .. }) =
                    self.replace(before, None).await
            {
                return;
            }
            sleep(PAUSE).await;
        }
    }
}

/// The names of the stores whose rows pass `filter`.
pub(super) async fn stores_with(
    map: &Kv,
    filter: fn(&StoreFounding) -> bool,
) -> Result<BTreeSet<String>, KvError> {
    Ok(rows_with(map, filter).await?.iter().filter_map(|key| store_of(key).map(str::to_owned)).collect())
}

/// The keys of the rows that pass `filter`.
async fn rows_with(map: &Kv, filter: fn(&StoreFounding) -> bool) -> Result<Vec<String>, KvError> {
    let rows = list(map, REGISTER_KEYS).await?;
    let index = map.get(REGISTER_KEYS, Consistency::Linearizable).await?.index;
    let rows = rows.iter().filter(|row| filter(&StoreFounding::of(Some((&row.value, row.index)), index)));
    Ok(rows.map(|row| row.key.clone()).collect())
}

fn store_of(key: &str) -> Option<&str> {
    Some(key.strip_prefix(REGISTER_KEYS)?.split_once('/')?.1)
}
