//! Reads the entries between two cuts from replicas that still have them, and encodes them as a segment.

use std::collections::VecDeque;
use std::time::Duration;
use std::{fmt, io};

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::BoxStream;
use synod_actors::boxed_join::join_all;
use synod_cluster::backup_parts::messages::{EntriesAnswer, OpenEntries};
use synod_cluster::backup_parts::remote_export::{RemoteExports, server};
use synod_cluster::node::{BackupError, Node};
use synod_macros::boxed;
use synod_storage::{ArchiveEncoder, GroupMark, SegmentHeader};

use crate::backup::log_cut::{MemberProgress, other_history, service_of};

/// How long a member may take to open the entries of a group.
const OPEN_TIMEOUT: Duration = Duration::from_secs(3);

/// The result of one round of a continuous backup.
#[derive(Debug)]
#[non_exhaustive]
pub enum LogCut {
    /// Nothing was written since the last segment.
    Unchanged,
    /// The next segment.
    Segment(BackupSegment),
    /// No segment can follow the last one, for this reason. Begin another chain, and take a full backup.
    NeedsBase(String),
}

/// A segment that is being taken. Dropping it ends that.
pub struct BackupSegment(Box<SegmentStream>);

struct SegmentStream {
    header: SegmentHeader,
    first: Option<Bytes>,
    /// `None` after the end, or a failure.
    encoder: Option<ArchiveEncoder>,
    exports: RemoteExports,
    /// The positions of the groups that are still to be read, each with the member that has opened it.
    groups: VecDeque<(usize, String)>,
    reading: Option<BoxStream<'static, io::Result<Bytes>>>,
}

impl BackupSegment {
    /// Where it was taken, and which entries it has.
    #[must_use]
    pub fn header(&self) -> &SegmentHeader {
        &self.0.header
    }

    /// The next bytes of the file; `None` after the last. Do not cancel the call and go on.
    ///
    /// # Errors
    /// [`BackupError`] names the member that failed. The bytes so far are no segment, so take another.
    #[boxed]
    pub async fn next(&mut self) -> Result<Option<Bytes>, BackupError> {
        let stream = &mut *self.0;
        if let Some(first) = stream.first.take() {
            return Ok(Some(first));
        }
        let Some(mut encoder) = stream.encoder.take() else { return Ok(None) };
        let data = match &mut stream.reading {
            Some(reading) => reading.next().await.transpose().map_err(BackupError::of)?,
            None => None,
        };
        let bytes = if let Some(data) = data {
            encoder.data(&data)
        } else if let Some((position, member)) = stream.groups.pop_front() {
            stream.reading = Some(stream.exports.data(&member, position as u64).boxed());
            encoder.section(&stream.header.marks.groups[position].section_header())
        } else {
            return Ok(Some(encoder.finish()));
        };
        stream.encoder = Some(encoder);
        Ok(Some(bytes))
    }
}

impl fmt::Debug for BackupSegment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BackupSegment").field("header", self.header()).finish_non_exhaustive()
    }
}

/// Opens all ranges of a header, so that a hole is known before the first byte. It fills in the checksums of the marks.
pub(super) async fn open_segment(
    node: &Node,
    progress: &MemberProgress,
    mut header: SegmentHeader,
) -> Result<LogCut, BackupError> {
    let exports = RemoteExports::new(node, progress.0.iter().map(|(member, _)| member.clone()).collect());
    let is_first = header.after.taken_ms == 0;
    let (mut positions, mut openings) = (Vec::new(), Vec::new());
    for (position, (from, to)) in header.after.groups.iter().zip(&mut header.marks.groups).enumerate() {
        to.checksum = from.checksum;
        if is_first || from.index < to.index {
            positions.push(position);
            openings.push(open_range(node, progress, request(exports.id, position, from, to)));
        }
    }
    let mut groups = VecDeque::new();
    for (position, opened) in positions.into_iter().zip(join_all(openings).await) {
        let group = &mut header.marks.groups[position];
        let service = service_of(group);
        match opened {
            Some((member, EntriesAnswer::Opened { checksum })) => {
                group.checksum = checksum;
                groups.extend((!is_first).then_some((position, member)));
            }
            Some((_, EntriesAnswer::Dropped)) => {
                let causes = "they exceeded the bound, a disk was full, or a purge could not wait";
                return Ok(LogCut::NeedsBase(format!("{service} has dropped unsaved entries: {causes}")));
            }
            Some((_, EntriesAnswer::Diverged)) => return Ok(LogCut::NeedsBase(other_history(group))),
            None => return Err(BackupError::Failed(format!("no replica of {service} gave its entries"))),
        }
    }
    if is_first {
        header.after.groups.clone_from(&header.marks.groups);
    }
    let (encoder, first) = ArchiveEncoder::begin_segment(&header);
    let (first, encoder) = (Some(first), Some(encoder));
    let stream = SegmentStream { header, first, encoder, exports, groups, reading: None };
    Ok(LogCut::Segment(BackupSegment(Box::new(stream))))
}

fn request(id: u64, position: usize, from: &GroupMark, to: &GroupMark) -> OpenEntries {
    let (service, after, upto) = (service_of(to), from.index.0, to.index.0);
    OpenEntries { id, slot: position as u64, service, after, upto, checksum: from.checksum }
}

/// Asks the replicas in turn. One that began from a snapshot lacks entries that the others still have.
async fn open_range(
    node: &Node,
    progress: &MemberProgress,
    request: OpenEntries,
) -> Option<(String, EntriesAnswer)> {
    let mut last = None;
    for (member, _) in progress.of(&request.service) {
        let server = server(node.system(), member);
        let Ok(Some(answer)) = server.ask(request.clone()).deadline(OPEN_TIMEOUT).await else { continue };
        last = Some((member.to_owned(), answer));
        if answer != EntriesAnswer::Dropped {
            break;
        }
    }
    last
}
