//! Reading the newest snapshot for a peer.

use std::sync::Arc;

use bytes::Bytes;
use synod_protocols::log::SnapshotMeta;
use synod_wire::address::MachineId;
use tokio::sync::oneshot;

use crate::snapshot::cursor::Cursor;
use crate::snapshot::fault::SnapshotFault;
use crate::snapshot::format::SnapshotFrame;
use crate::snapshot::inventory::SnapshotInventory;
use crate::snapshot::names::directory;
use crate::snapshot::run_stream::FramedRuns;

/// Gives a snapshot piece by piece, each verified, as [`crate::snapshot::receiver::SnapshotReceiver`] takes them. A newer snapshot does not
/// disturb it.
pub struct SnapshotReader {
    inventory: Arc<SnapshotInventory>,
    machine: MachineId,
    meta: SnapshotMeta,
    length: u64,
    /// `None` after the last piece and after a fault.
    cursor: Option<FrameSource>,
    begun: bool,
    /// The bytes given or skipped so far.
    offset: u64,
}

#[derive(Clone)]
enum FrameSource {
    File(Cursor),
    Runs(Box<FramedRuns>),
}

impl SnapshotReader {
    pub(super) async fn open(
        inventory: Arc<SnapshotInventory>,
        machine: MachineId,
    ) -> Result<Self, SnapshotFault> {
        let (sender, receiver) = oneshot::channel();
        let opener = Arc::clone(&inventory);
        // Whoever dropped the future does not want to know.
        inventory.submit_transfer(Box::new(move || drop(sender.send(open(&opener, machine)))));
        let (cursor, meta, length) = receiver.await.unwrap_or(Err(SnapshotFault::Stopped))?;
        Ok(Self { inventory, machine, meta, length, cursor: Some(cursor), begun: false, offset: 0 })
    }

    /// A second reader of the same snapshot. This one must not have begun.
    pub fn duplicate(&self) -> Self {
        let (inventory, meta, cursor) = (Arc::clone(&self.inventory), self.meta.clone(), self.cursor.clone());
        Self { inventory, meta, cursor, ..*self }
    }

    /// What the snapshot says of itself.
    #[must_use]
    pub fn meta(&self) -> &SnapshotMeta {
        &self.meta
    }

    /// Whose snapshot it is.
    #[must_use]
    pub fn machine(&self) -> MachineId {
        self.machine
    }

    /// How many bytes the whole stream has. For a large shard of entities, it is an estimate.
    #[must_use]
    pub fn length(&self) -> u64 {
        self.length
    }

    /// Goes on at an offset at which a piece begins.
    ///
    /// # Errors
    /// No piece begins there, or the file cannot be read; nothing can be read any more then.
    pub async fn skip_to(&mut self, offset: u64) -> Result<(), SnapshotFault> {
        // Runs have no stored offsets, so they are joined again up to there.
        while matches!(self.cursor, Some(FrameSource::Runs(_))) && self.offset <= offset {
            if self.offset == offset {
                return Ok(());
            }
            self.next().await?;
        }
        let Some(FrameSource::File(mut cursor)) = self.cursor.take() else {
            return Err(SnapshotFault::Different);
        };
        let (sender, receiver) = oneshot::channel();
        self.inventory.submit_transfer(Box::new(move || {
            // Whoever dropped the future does not want to know.
            drop(sender.send(cursor.skip_to(offset).map(|()| FrameSource::File(cursor))));
        }));
        self.cursor = Some(receiver.await.unwrap_or(Err(SnapshotFault::Stopped))?);
        (self.begun, self.offset) = (true, offset);
        Ok(())
    }

    /// The next piece of the stream; `None` after the last.
    ///
    /// # Errors
    /// The snapshot is damaged or cannot be read; nothing changed.
    pub async fn next(&mut self) -> Result<Option<Bytes>, SnapshotFault> {
        while let Some(cursor) = self.cursor.take() {
            let piece = self.step(cursor).await?;
            self.offset += piece.len() as u64;
            if !piece.is_empty() {
                return Ok(Some(piece));
            }
        }
        Ok(None)
    }

    async fn step(&mut self, mut cursor: FrameSource) -> Result<Bytes, SnapshotFault> {
        let (sender, receiver) = oneshot::channel();
        let begun = std::mem::replace(&mut self.begun, true);
        let inventory = Arc::clone(&self.inventory);
        self.inventory.submit_transfer(Box::new(move || {
            let read = read(&mut cursor, begun).inspect_err(|fault| inventory.count(fault));
            // Whoever dropped the future does not want to know.
            drop(sender.send(read.map(|(piece, more)| (piece, more.then_some(cursor)))));
        }));
        let (piece, cursor) = receiver.await.unwrap_or(Err(SnapshotFault::Stopped))?;
        self.cursor = cursor;
        Ok(piece)
    }
}

fn open(
    inventory: &SnapshotInventory,
    machine: MachineId,
) -> Result<(FrameSource, SnapshotMeta, u64), SnapshotFault> {
    if !inventory.runs.of(machine).is_empty() {
        let source = inventory.runs.with(machine, |list| list.source.clone());
        let stream = source.and_then(|source| source()).ok_or(SnapshotFault::Missing)?;
        let (meta, length) = (stream.meta.clone(), stream.bytes);
        return Ok((FrameSource::Runs(Box::new(FramedRuns::new(machine, stream))), meta, length));
    }
    let (cursor, meta) = inventory.cursor(machine)?;
    let length = cursor.length()?;
    Ok((FrameSource::File(cursor), meta, length))
}

/// The next piece, which may be empty, and whether there is another one.
fn read(source: &mut FrameSource, begun: bool) -> Result<(Bytes, bool), SnapshotFault> {
    let cursor = match source {
        FrameSource::File(cursor) => cursor,
        FrameSource::Runs(runs) => return runs.step().map_err(SnapshotFault::io("join runs", directory())),
    };
    if !begun {
        return Ok((cursor.prologue()?, true));
    }
    let (raw, frame) = cursor.next()?;
    Ok((raw, matches!(frame, SnapshotFrame::Chunk(_))))
}
