//! Snapshots as files: written in checked chunks beside the log, given a name when they are whole and durable.
//!
//! What a snapshot holds is the application's business. A file and the stream that carries it to a peer are the same bytes.

mod body;
mod content;
mod cursor;
mod fault;
mod files;
mod format;
mod inventory;
mod partial;
mod reader;
mod reassembler;
mod receiver;
mod survey;
mod writer;

pub use body::SnapshotBody;
pub(crate) use content::{ReadBack, SnapshotContent, SnapshotFile};
pub use fault::SnapshotFault;
pub use files::Snapshots;
pub(super) use format::{Chain, FRAME_HEADER, FormatFault, PROLOGUE, SnapshotFrame, VERSION};
pub(super) use inventory::{directory, snapshot_path};
pub use reader::SnapshotReader;
pub use receiver::SnapshotReceiver;
pub(super) use survey::{SnapshotSurvey, set_aside, survey};
pub(super) use writer::SnapshotWriter;
