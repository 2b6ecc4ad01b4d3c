//! Snapshots as files: written in checked chunks beside the log, given a name when they are whole and durable.
//!
//! What a snapshot holds is the application's business. A file and the stream that carries it to a peer are the same bytes.
//! Runs of changes may follow a whole snapshot, in files of the same form. A peer gets them as one whole snapshot.

mod body;
mod content;
mod cursor;
mod fault;
mod files;
mod format;
mod index_file;
mod inventory;
mod job_throttle;
mod names;
mod open_file;
mod partial;
mod reader;
mod reassembler;
mod receiver;
mod run_lists;
mod run_stream;
mod run_writing;
pub(crate) mod survey;
mod workers;
mod writer;

pub use body::SnapshotBody;
pub use content::{ReadBack, SnapshotContent};
pub use fault::SnapshotFault;
pub use files::Snapshots;
pub(super) use format::{Chain, FRAME_HEADER, FormatFault, PROLOGUE, SnapshotFrame, VERSION};
pub use job_throttle::{JobPauses, RunThrottle};
pub(super) use names::{directory, snapshot_path};
pub use open_file::{SnapshotCheck, SnapshotFile};
pub use reader::SnapshotReader;
pub use receiver::SnapshotReceiver;
pub use run_stream::{RunPieces, RunSource, RunStream};
pub use run_writing::{OlderRuns, OnWritten};
pub(super) use survey::{SnapshotSurvey, survey};
pub use workers::SnapshotLane;
pub(super) use writer::SnapshotWriter;
