//! The state with which a replica starts, and its form in a row of the first map.
//!
//! A replica without a snapshot applies all commands to it again, so it has to be the same in every program.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use synod_protocols::LogIndex;

use crate::driver::Frozen;
use crate::node::Node;
use crate::replicated::{Group, ProgramChecks};
use crate::service_error::ServiceError;
use crate::state_machine::StateMachine;

/// A recovery carries these rows over, and a restore outdates them.
pub const INITIAL_STATE_KEYS: &str = "synod/names/synod-state_machines/initial/";
const STORED_BYTES_MAX: usize = 256 << 10;

/// Hides the type of the state.
pub trait InitialState: Send + Sync {
    fn freeze(&self) -> Frozen;

    /// Becomes the state in a snapshot.
    fn replace_by(&mut self, snapshot: &[u8]) -> io::Result<()>;

    fn start_replica(
        self: Box<Self>,
        node: Node,
        service: String,
        group: Group,
        checks: ProgramChecks,
    ) -> BoxFuture<'static, Result<(), ServiceError>>;
}

impl<S: StateMachine + Sync> InitialState for S {
    fn freeze(&self) -> Frozen {
        self.snapshot()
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
        checks: ProgramChecks,
    ) -> BoxFuture<'static, Result<(), ServiceError>> {
        Box::pin(async move { node.start_recorded_replica(&service, &group, *self, checks).await.map(drop) })
    }
}

impl dyn InitialState {
    /// The value of its row. `None` if its snapshot fails or is too large.
    pub fn to_row(&self) -> Option<Bytes> {
        let mut out = io::Cursor::new(vec![0; STORED_BYTES_MAX].into_boxed_slice());
        catch_unwind(AssertUnwindSafe(|| self.freeze().write_to(&mut out))).ok()?.ok()?;
        Some(Bytes::copy_from_slice(&out.get_ref()[..out.position() as usize]))
    }

    /// Becomes the state in a row. It stays as it is after an error.
    pub(super) fn take_row(&mut self, row: &[u8]) -> io::Result<()> {
        let replaced = catch_unwind(AssertUnwindSafe(|| self.replace_by(row)));
        replaced.unwrap_or_else(|_| Err(io::Error::other("its code panicked")))
    }
}
