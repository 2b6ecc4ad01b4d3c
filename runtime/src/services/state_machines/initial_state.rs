//! The state with which a replica starts, and its form in a row of the first map.
//!
//! A replica without a snapshot applies all commands to it again, so it has to be the same in every program.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use synod_protocols::LogIndex;

use crate::address::stable_hash;
use crate::driver::Frozen;
use crate::node::Node;
use crate::services::error::ServiceError;
use crate::services::replicated::Group;
use crate::services::state_machine::StateMachine;

/// A recovery carries these rows over, and a restore outdates them.
pub(crate) const INITIAL_STATE_KEYS: &str = "synod/names/synod-machines/initial/";
const STORED_BYTES_MAX: usize = 256 << 10;
/// Begins the row of a larger state, which has only a checksum. MessagePack never uses the first byte.
const CHECKSUM_MARK: &[u8] = b"\xC1checksum";

/// Hides the type of the state.
pub(super) trait InitialState: Send + Sync {
    fn freeze(&self) -> Frozen;

    /// Whether the program has said that its snapshots hold only a value in memory.
    fn verifies_snapshots(&self) -> bool;

    /// Becomes the state in a snapshot.
    fn replace_by(&mut self, snapshot: &[u8]) -> io::Result<()>;

    fn start_replica(
        self: Box<Self>,
        node: Node,
        service: String,
        group: Group,
    ) -> BoxFuture<'static, Result<(), ServiceError>>;
}

impl<S: StateMachine + Sync> InitialState for S {
    fn freeze(&self) -> Frozen {
        self.snapshot()
    }

    fn verifies_snapshots(&self) -> bool {
        S::VERIFIES_SNAPSHOTS
    }

    fn replace_by(&mut self, mut snapshot: &[u8]) -> io::Result<()> {
        let mut stored = S::restore(&mut snapshot)?;
        stored.restored(LogIndex::ZERO);
        stored.adopt(self);
        *self = stored;
        Ok(())
    }

    fn start_replica(
        self: Box<Self>,
        node: Node,
        service: String,
        group: Group,
    ) -> BoxFuture<'static, Result<(), ServiceError>> {
        Box::pin(async move { node.replicated_by(&service, &group, *self).await.map(drop) })
    }
}

impl dyn InitialState {
    /// The value of its row. `None` if it writes no snapshot, or a large one that may come from the program's own files.
    pub(super) fn to_row(&self) -> Option<Bytes> {
        let write = |out: &mut dyn io::Write| {
            catch_unwind(AssertUnwindSafe(|| self.freeze().write_to(out).ok())).ok().flatten()
        };
        let mut small = io::Cursor::new(vec![0; STORED_BYTES_MAX].into_boxed_slice());
        if write(&mut small).is_some() {
            return Some(Bytes::copy_from_slice(&small.get_ref()[..small.position() as usize]));
        }
        if !self.verifies_snapshots() {
            return None;
        }
        let mut large = Vec::new();
        write(&mut large)?;
        Some([CHECKSUM_MARK, &unordered_checksum(&large).to_le_bytes()].concat().into())
    }

    /// Becomes the state in a row that differs from its own. The error says why it cannot.
    pub(super) fn take_row(&mut self, row: &[u8]) -> Result<(), String> {
        if row.starts_with(CHECKSUM_MARK) {
            return Err("it has changed, and exceeds the 256 KiB that are stored".to_owned());
        }
        let replaced = catch_unwind(AssertUnwindSafe(|| self.replace_by(row)));
        replaced
            .unwrap_or_else(|_| Err(io::Error::other("its code panicked")))
            .map_err(|error| format!("this program cannot read the stored one ({error})"))
    }
}

/// It ignores the order of the bytes, because that of a hash map differs between processes.
fn unordered_checksum(bytes: &[u8]) -> u64 {
    let mut counts = [0_u64; 256];
    for byte in bytes {
        counts[usize::from(*byte)] += 1;
    }
    stable_hash(counts.map(u64::to_le_bytes).as_flattened())
}
