//! Receiving a snapshot from a peer.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use synod_protocols::log::SnapshotMeta;
use synod_protocols::{LogIndex, NodeId};
use synod_wire::address::MachineId;
use tokio::sync::oneshot;

use crate::disk::DiskFile;
use crate::snapshot::fault::SnapshotFault;
use crate::snapshot::format::{Chain, FormatFault};
use crate::snapshot::inventory::{ReceivedSnapshot, SnapshotInventory};
use crate::snapshot::names::directory;
use crate::snapshot::partial::Partial;
use crate::snapshot::reassembler::Reassembler;

/// How many bytes may be lost with the power of what has come.
const UNSYNCED: u64 = 16 << 20;

/// Takes a peer's snapshot piece by piece, however the stream was cut, and verifies it. Dropping it forgets what came, unless the node
/// goes down.
pub struct SnapshotReceiver {
    inventory: Arc<SnapshotInventory>,
    machine: MachineId,
    from: NodeId,
    path: PathBuf,
    /// `None` after a fault and at the end.
    arriving: Option<Arriving>,
    finished: bool,
}

/// What a job works on, moved there and back.
#[derive(Default)]
struct Arriving {
    reassembler: Reassembler,
    file: Option<Box<dyn DiskFile>>,
    offset: u64,
    /// How much of it is durable.
    synced: u64,
}

impl SnapshotReceiver {
    pub(super) fn new(inventory: Arc<SnapshotInventory>, machine: MachineId, from: NodeId) -> Self {
        let path = inventory.part(machine);
        Self { inventory, machine, from, path, arriving: Some(Arriving::default()), finished: false }
    }

    /// What had come when the node went down, to be gone on with.
    pub(super) fn resumed(inventory: Arc<SnapshotInventory>, machine: MachineId, partial: Partial) -> Self {
        let Partial { path, number: _, chain, end } = partial;
        let arriving =
            Arriving { reassembler: Reassembler::after(chain), file: None, offset: end, synced: end };
        // Whose it is is said when it goes on.
        Self { inventory, machine, from: NodeId(0), path, arriving: Some(arriving), finished: false }
    }

    /// Takes the next bytes of the stream.
    ///
    /// # Errors
    /// The bytes are not those of a snapshot, or the disk refused them; nothing can be received here any more.
    pub async fn write(&mut self, bytes: Bytes) -> Result<(), SnapshotFault> {
        let mut arriving = self.arriving.take().ok_or_else(|| self.broken())?;
        let (sender, receiver) = oneshot::channel();
        let (inventory, path, machine) = (Arc::clone(&self.inventory), self.path.clone(), self.machine);
        self.inventory.submit_transfer(Box::new(move || {
            let written = arriving.write(&inventory, &path, machine, &bytes);
            // Whoever dropped the future does not want to know.
            drop(sender.send(written.map(|()| arriving)));
        }));
        self.arriving = Some(receiver.await.unwrap_or(Err(SnapshotFault::Stopped))?);
        Ok(())
    }

    /// Makes what came durable, to be installed or dropped; replaces what was received from that peer before.
    ///
    /// # Errors
    /// The stream was not whole, or the disk refused; what came is forgotten.
    pub async fn finish(mut self) -> Result<SnapshotMeta, SnapshotFault> {
        let arriving = self.arriving.take().ok_or_else(|| self.broken())?;
        let (sender, receiver) = oneshot::channel();
        let (inventory, path) = (Arc::clone(&self.inventory), self.path.clone());
        let (machine, from) = (self.machine, self.from);
        self.finished = true;
        self.inventory.submit_transfer(Box::new(move || {
            let finished = arriving.finish(&inventory, &path, machine, from);
            if finished.is_err() {
                inventory.remove_part(&path);
            }
            // Whoever dropped the future does not want to know.
            drop(sender.send(finished));
        }));
        receiver.await.unwrap_or(Err(SnapshotFault::Stopped))
    }

    /// Which snapshot it is and how much of it has come, whole pieces only; `None` before the first and after a fault.
    #[must_use]
    pub fn verified(&self) -> Option<(LogIndex, u64)> {
        let arriving = self.arriving.as_ref()?;
        Some((arriving.reassembler.chain()?.index(), arriving.offset))
    }

    /// Whether all of it has come.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        self.arriving.as_ref().is_some_and(|arriving| arriving.reassembler.is_whole())
    }

    /// The same without what has come of a piece that is not whole, so that another stream may go on behind the last one that is.
    /// Nobody knows when: the file is closed meanwhile.
    #[must_use]
    pub fn rewound(mut self) -> Self {
        if let Some(arriving) = &mut self.arriving {
            arriving.reassembler.rewind();
            arriving.file = None;
        }
        self
    }

    /// The same, as what comes from this peer now.
    #[must_use]
    pub fn from(mut self, from: NodeId) -> Self {
        self.from = from;
        self
    }

    fn broken(&self) -> SnapshotFault {
        SnapshotFault::format(&self.path)(FormatFault::Manifest)
    }
}

impl Arriving {
    fn write(
        &mut self,
        inventory: &SnapshotInventory,
        path: &Path,
        machine: MachineId,
        bytes: &[u8],
    ) -> Result<(), SnapshotFault> {
        let verified = self.reassembler.take(bytes).map_err(SnapshotFault::format(path))?;
        if self.reassembler.chain().map(Chain::machine).is_some_and(|found| found != machine) {
            let reason = "this is a snapshot of another machine".to_owned();
            return Err(SnapshotFault::Damaged { path: path.to_owned(), reason });
        }
        for piece in verified {
            if self.file.is_none() {
                let file = inventory.disk.open(path, true).map_err(SnapshotFault::io("make", path))?;
                // Behind what verified there may be what did not.
                file.set_length(self.offset).map_err(SnapshotFault::io("cut", path))?;
                self.file = Some(file);
            }
            let Some(file) = &self.file else { continue };
            file.write_at(self.offset, &piece).map_err(SnapshotFault::io("write", path))?;
            self.offset += piece.len() as u64;
        }
        self.secure(inventory, path)
    }

    /// Makes what has come durable from time to time, so that not all of it has to come again after the power has gone.
    fn secure(&mut self, inventory: &SnapshotInventory, path: &Path) -> Result<(), SnapshotFault> {
        let Some(file) = self.file.as_ref().filter(|_| self.offset - self.synced >= UNSYNCED) else {
            return Ok(());
        };
        file.sync().map_err(SnapshotFault::io("sync", path))?;
        if self.synced == 0 {
            inventory.disk.sync_directory(directory()).map_err(SnapshotFault::io("sync", directory()))?;
        }
        self.synced = self.offset;
        Ok(())
    }

    fn finish(
        self,
        inventory: &SnapshotInventory,
        path: &Path,
        machine: MachineId,
        from: NodeId,
    ) -> Result<SnapshotMeta, SnapshotFault> {
        let manifest = self.reassembler.finish().map_err(SnapshotFault::format(path))?;
        let file = self.file.ok_or(SnapshotFault::Missing)?;
        file.sync().map_err(SnapshotFault::io("sync", path))?;
        inventory.bytes.inc_by(self.offset);
        let received = ReceivedSnapshot { path: path.to_owned(), meta: manifest.meta.clone() };
        if let Some(replaced) = inventory.keep(machine, from, received) {
            inventory.remove_part(&replaced.path);
        }
        Ok(manifest.meta)
    }
}

impl Drop for SnapshotReceiver {
    fn drop(&mut self) {
        if !self.finished && !self.inventory.is_ending() {
            let (inventory, path) = (Arc::clone(&self.inventory), self.path.clone());
            self.inventory.submit_transfer(Box::new(move || inventory.remove_part(&path)));
        }
    }
}
