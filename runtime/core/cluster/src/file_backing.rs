//! The hooks of a state machine that keeps reading its snapshot's file, so that it need not fit into memory.

use std::any::Any;
use std::io;

use synod_storage::{RunStream, SnapshotContent};

use crate::driver::Frozen;

/// Only this crate can make one.
pub struct FileBacking<S> {
    /// In place of `StateMachine::restore`. Blocks.
    pub open: fn(&mut SnapshotContent) -> io::Result<S>,
    /// In place of `StateMachine::snapshot`.
    pub merge: fn(&mut S) -> (Frozen, ReadMerged<S>),
    /// Its stored runs as one whole snapshot.
    pub runs: fn(&S) -> Option<RunStream>,
}

/// Reads a new snapshot back before it replaces the old one. Blocks.
pub type ReadMerged<S> = Box<dyn FnOnce(&mut SnapshotContent) -> io::Result<Rebase<S>> + Send>;
/// Tells the state that the new snapshot is durable. A peer's snapshot may have replaced the state meanwhile.
/// The result is dropped outside the state's lock, because closing a large deleted file takes long.
pub(crate) type Rebase<S> = Box<dyn FnOnce(&mut S) -> Box<dyn Any> + Send>;
