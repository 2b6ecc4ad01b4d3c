//! The rows of a restored first map that name the parts whose services have not started yet.
//!
//! While a part has its row, its service begins from the part or not at all. So a node that was not restored founds nothing empty.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use synod_protocols::raft::Restoration;
use synod_protocols::small_code::CollectMap;
use synod_storage::{ArchiveHeader, ArchivePart};
use synod_wire::{decode, encode_body};
use tokio::time::sleep;

use crate::kv::{Call, Consistency, Expect, Kv, KvCause, KvError, Operation, Read};
use crate::row_requests::list;

/// Below the rows that a recovery carries over. The row with this very key names the backup, and stays.
const PREFIX: &str = "synod/names/founded/restored/";
const PAUSE: Duration = Duration::from_millis(200);

/// The value of a row. New fields go last and have defaults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingPart {
    backup: u64,
    floor: u64,
    pub sections: u32,
}

impl PendingPart {
    /// Whether a directory with this header was restored like the first map.
    pub const fn is_of(&self, header: &ArchiveHeader) -> bool {
        self.backup == header.id && self.floor == header.floor
    }
}

/// The steps that write the rows into a restored first map.
pub fn restore_rows(header: &ArchiveHeader, parts: &[ArchivePart]) -> Vec<Operation> {
    let row = |name: &str, sections| {
        let value = encode_body(&PendingPart { backup: header.id, floor: header.floor, sections });
        Operation::Put { key: format!("{PREFIX}{name}"), value, lease: None }
    };
    parts.iter().map(|part| row(&part.name, part.sections)).chain([row("", 0)]).collect()
}

/// The row of a part. Waits for the map, and fails only if that has stopped.
pub async fn pending_part(map: &Kv, name: &str) -> Result<Option<PendingPart>, KvError> {
    loop {
        match read_pending_row(map, name).await {
            Err(KvError { cause, .. }) if cause != KvCause::Stopped => sleep(PAUSE).await,
            read => return read,
        }
    }
}

/// One attempt to read the row of a part, or with an empty name that of the backup.
pub async fn read_pending_row(map: &Kv, name: &str) -> Result<Option<PendingPart>, KvError> {
    let Read { value, index } = match map.get(&format!("{PREFIX}{name}"), Consistency::Linearizable).await {
        Err(KvError { cause: KvCause::BadKey(_), .. }) => return Ok(None),
        read => read?,
    };
    // A backup that was taken during a restore has the rows of that one.
    let row = value.filter(|row| !Restoration::parts(row.index, index));
    Ok(row.and_then(|row| decode(&row.value, usize::MAX).ok()))
}

/// The rows of all parts.
pub async fn pending_parts(map: &Kv) -> Result<BTreeMap<String, PendingPart>, KvError> {
    let rows = list(map, PREFIX).await?;
    let index = map.get(PREFIX, Consistency::Linearizable).await?.index;
    let rows = rows.into_iter().filter(|row| row.key != PREFIX && !Restoration::parts(row.index, index));
    Ok(rows
        .filter_map(|row| Some((row.key[PREFIX.len()..].to_owned(), decode(&row.value, usize::MAX).ok()?)))
        .collect_map())
}

/// Deletes the row of a part whose service has its data.
pub async fn finish(map: &Kv, name: &str) -> Result<(), KvError> {
    map.delete(&format!("{PREFIX}{name}"), Expect::Any, Call::default()).await.map(drop)
}
