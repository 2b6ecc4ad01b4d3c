//! Keeps the founders of a store from founding it again on empty disks: a row of the first map records the founding.

use std::time::Duration;

use synod_protocols::raft::Restoration;
use tokio::time::sleep;

use crate::services::kv::{Call, Consistency, Kv, KvCause, KvError, Put};
use crate::services::registers::handle::Registers;

/// Below the prefix of groups, whose rows a recovery carries over.
const FOUNDED: &str = "synod/names/founded/registers/";
const PAUSE: Duration = Duration::from_millis(500);
/// The register that is read to see whether a store answers.
pub(super) const PROBE_KEY: &str = "synod-probe";

/// The row of one store.
#[derive(Clone)]
pub(super) struct FoundingRow {
    map: Kv,
    key: String,
}

impl FoundingRow {
    pub(super) fn new(map: Kv, founders: &str, store: &str) -> Self {
        Self { map, key: format!("{FOUNDED}{founders}/{store}") }
    }

    /// Whether the store was founded since the first map was founded or restored. Waits for the map; `None` if it has stopped.
    pub(super) async fn exists(&self) -> Option<bool> {
        loop {
            match self.map.get(&self.key, Consistency::Linearizable).await {
                Ok(read) => {
                    return Some(read.value.is_some_and(|row| !Restoration::parts(row.index, read.index)));
                }
                Err(KvError { cause: KvCause::BadKey(_), .. }) => return Some(false),
                Err(KvError { cause: KvCause::Stopped, .. }) => return None,
                Err(_) => sleep(PAUSE).await,
            }
        }
    }

    /// Writes the row once the store answers: the founding is on the disk then.
    pub(super) async fn write(self, registers: Registers) {
        while self.exists().await == Some(false) {
            if registers.get(PROBE_KEY).await.is_ok()
                && let Ok(_) | Err(KvError { cause: KvCause::BadKey(_), .. }) =
                    self.map.put(Put::new(&self.key, ""), Call::default()).await
            {
                return;
            }
            sleep(PAUSE).await;
        }
    }
}
