//! Saves the rows of stores in the node's keyed store, so that the node serves them after a restart without a majority.
//!
//! Any write here also makes the identity of the disk durable. Writes of a stopped machine may still arrive, so the records of a dropped store are
//! only marked, and deleted at the next start.

use std::collections::BTreeMap;
use std::io;

use bytes::{Bytes, BytesMut};
use synod::internal::storage::{Change, Keys};
use synod::internal::wire::address::MachineId;
use synod::protocols::{Protocol, StoreId};
use synod::wire::{Form, decode, encode};
use tokio::sync::oneshot;

use crate::catalogue::StoreRow;
use crate::protocol::causal::Causal;
use crate::protocol::quorum::QuorumStore;

/// The key of a record that only exists so that the keyed store has a file. No store has this name.
const MARKER: &str = "";

#[derive(Clone)]
pub(super) struct SavedRows(pub(super) Keys);

impl SavedRows {
    pub(super) fn disk(&self) -> StoreId {
        self.0.store()
    }

    /// A row that this build cannot decode is left out.
    pub(super) async fn load(&self) -> io::Result<BTreeMap<String, StoreRow>> {
        let mut rows = BTreeMap::new();
        for key in self.0.scan(machine(), &[], Some(MARKER.as_bytes()), self.0.len(machine())) {
            let (sender, read) = oneshot::channel();
            self.0.read(machine(), &key, move |result| drop(sender.send(result)));
            let body = read.await.map_err(io::Error::other)?.map_err(io::Error::other)?;
            let name = String::from_utf8_lossy(&key).into_owned();
            match decode(&body.unwrap_or_default(), usize::MAX) {
                Ok(row) => drop(rows.insert(name, row)),
                Err(error) => {
                    tracing::warn!(store = name, %error, "cannot read a saved store: upgrade this node")
                }
            }
        }
        Ok(rows)
    }

    /// `None` deletes the row. The records of `dropped` are marked in the same write.
    pub(super) async fn save(
        &self,
        name: &str,
        row: Option<&StoreRow>,
        dropped: Option<&StoreRow>,
    ) -> io::Result<()> {
        let encoded = row.map(|row| {
            let mut body = BytesMut::new();
            encode(row, Form::Named, &mut body).map(|()| body.freeze()).map_err(io::Error::other)
        });
        let mut changes = vec![change(machine(), name, encoded.transpose()?)];
        changes.extend(dropped.map(|row| change(marks(), &row.machine_name(name), Some(Bytes::new()))));
        // A recovery may bring a dropped store back.
        let kept = row.map(|row| row.machine_name(name)).filter(|it| self.0.contains(marks(), it.as_bytes()));
        changes.extend(kept.map(|name| change(marks(), &name, None)));
        self.write(changes).await
    }

    /// Deletes the records of dropped stores. Call it before any machine is hosted.
    pub(super) async fn delete_dropped(&self) -> io::Result<()> {
        for key in self.0.scan(marks(), &[], None, self.0.len(marks())) {
            let name = String::from_utf8_lossy(&key);
            for protocol in [QuorumStore::NAME, Causal::NAME] {
                let (sender, removed) = oneshot::channel();
                self.0.remove(MachineId::of(protocol, &name), move |result| drop(sender.send(result)));
                removed.await.map_err(io::Error::other)?.map_err(io::Error::other)?;
            }
            self.write(vec![change(marks(), &name, None)]).await?;
        }
        Ok(())
    }

    /// Lets the identity of the disk outlast a restart.
    pub(super) async fn make_durable(&self) -> io::Result<()> {
        self.write(vec![change(machine(), MARKER, Some(Bytes::new()))]).await
    }

    async fn write(&self, changes: Vec<Change>) -> io::Result<()> {
        let (sender, written) = oneshot::channel();
        self.0.write(changes, move |result| drop(sender.send(result)));
        written.await.map_err(io::Error::other)?.map_err(io::Error::other)
    }
}

fn change(machine: MachineId, key: &str, value: Option<Bytes>) -> Change {
    Change { machine, key: Bytes::copy_from_slice(key.as_bytes()), value }
}

/// The owner of the rows.
fn machine() -> MachineId {
    MachineId::of("synod.stores", "catalogue")
}

/// The owner of the names of dropped machines.
fn marks() -> MachineId {
    MachineId::of("synod.stores", "dropped")
}
