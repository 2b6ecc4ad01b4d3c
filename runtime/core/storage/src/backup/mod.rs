//! The files of backups.
//!
//! That of one replicated state is a header, then a snapshot as it stands in a node's directory. That of a whole cluster is an archive of
//! named parts. Who writes one, and who makes directories of it, is not decided here.

mod archive;
mod archive_reader;
mod fault;
mod header;
mod marks;
mod reader;
mod restored_parts;
mod segment;
#[cfg(test)]
mod tests;
mod writer;

pub use archive::{ArchiveContents, ArchiveHeader, ArchivePart};
pub use archive::{ArchiveEncoder, SectionHeader};
pub use archive_reader::{ArchiveReader, is_archive};
pub use archive_reader::{LAST_FRAME_BYTES_MAX, has_last_frame};
pub use fault::BackupFault;
pub use header::BackupHeader;
pub use marks::{GroupMark, LogMarks};
pub use reader::BackupReader;
pub(super) use restored_parts::FileReader;
pub use restored_parts::RestoredPart;
pub(crate) use restored_parts::RestoredParts;
pub use segment::{SegmentHeader, SegmentReader};
pub use segment::{is_segment, put_segment_record};
pub use writer::write_backup;
