//! The bytes of adjacent runs as one file. Only their application can join them, for a merge or for a peer. Blocking.

use std::io;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use synod_protocols::LogIndex;
use synod_protocols::log::SnapshotMeta;
use synod_wire::address::MachineId;

use crate::snapshot::format::{CHUNK, Chain};

/// Gives the next bytes, which may be empty, and `None` at the end.
pub type RunPieces = Box<dyn FnMut() -> io::Result<Option<Vec<u8>>> + Send + Sync>;
/// Gives all present runs of a machine, unless it has ended.
pub type RunSource = Arc<dyn Fn() -> Option<RunStream> + Send + Sync>;

/// It keeps its runs open.
#[derive(Clone)]
pub struct RunStream {
    /// The last entry of the runs before these. Zero if there are none.
    pub after: LogIndex,
    /// That of the newest run.
    pub meta: SnapshotMeta,
    /// The sum of the runs' sizes.
    pub bytes: u64,
    /// Each call begins the same bytes anew.
    pub open: Arc<dyn Fn() -> io::Result<RunPieces> + Send + Sync>,
}

/// Gives the frames that a whole snapshot's file would have. A clone begins at the start.
pub(super) struct FramedRuns {
    machine: MachineId,
    stream: RunStream,
    /// `None` before the prologue.
    begun: Option<(Chain, RunPieces)>,
    buffered: BytesMut,
}

impl FramedRuns {
    pub(super) fn new(machine: MachineId, stream: RunStream) -> Self {
        Self { machine, stream, begun: None, buffered: BytesMut::new() }
    }

    /// Reads one piece at most. Gives a frame or no bytes, and whether more follows.
    pub(super) fn step(&mut self) -> io::Result<(Bytes, bool)> {
        let Some((chain, pieces)) = &mut self.begun else {
            let (prologue, chain) = Chain::begin(self.machine, self.stream.meta.index.0);
            self.begun = Some((chain, (self.stream.open)()?));
            return Ok((prologue.into(), true));
        };
        if self.buffered.len() < CHUNK
            && let Some(piece) = pieces()?
        {
            self.buffered.extend_from_slice(&piece);
            return Ok((Bytes::new(), true));
        }
        Ok(match self.buffered.len().min(CHUNK) {
            0 => (chain.manifest(self.stream.meta.clone()).into(), false),
            length => (chain.chunk(&self.buffered.split_to(length)).into(), true),
        })
    }
}

impl Clone for FramedRuns {
    fn clone(&self) -> Self {
        Self::new(self.machine, self.stream.clone())
    }
}
