//! Takes a backup of the whole cluster: reads one part after the other from the members, and encodes them as a stream.

use std::collections::BTreeSet;
use std::time::Duration;
use std::{fmt, io};

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::BoxStream;
use synod_actors::links::ClosureEpoch;
use synod_actors::retry::Backoff;
use synod_cluster::backup_parts::exports::Exports;
use synod_cluster::backup_parts::messages::{ExportPiece, OpenExport};
use synod_cluster::backup_parts::remote_export::{RemoteExports, server};
use synod_cluster::node::{BackupError, DAMAGED, Node, TrialCopy};
use synod_cluster::replicated::{is_stop_at_command, machine_of_part};
use synod_macros::boxed;
use synod_storage::{ArchiveEncoder, ArchiveHeader, SectionHeader};
use synod_wire::error::Cause;
use tokio::time::{Instant, sleep};

use crate::backup::listing::{PartListing, PartSource, ambiguous, is_linked, list};
use crate::health::Verdict;
use crate::health::survey::verdict;

/// The pauses between two rounds of the nodes that know a part.
const BACKOFF: Backoff = Backoff::between(Duration::from_millis(50), Duration::from_secs(1));
/// How long the other replicas have to elect a leader, once a command has stopped one. Usually it stops them too.
const ELECTION_GRACE: Duration = Duration::from_secs(5);
/// Maximum size of the list of losses, which has to fit into the last frame.
const LOSSES_BYTES_MAX: usize = 4 << 20;

/// The settings of [`Node::backup_all`](crate::node::NodeOperations::backup_all).
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ClusterBackupOptions {
    /// Maximum time until some node has prepared a part. Raise it for maps of several gigabytes. Default 60 s.
    pub timeout: Duration,
    /// Parts to leave out, such as `service/stock` after it has lost its majority for good.
    ///
    /// `damaged` leaves out only what shards cannot read. [`ArchiveContents::lost`](synod_storage::ArchiveContents::lost) lists that.
    pub skip: BTreeSet<String>,
}

impl Default for ClusterBackupOptions {
    fn default() -> Self {
        Self { timeout: Duration::from_secs(60), skip: BTreeSet::new() }
    }
}

/// A backup of the whole cluster that is being taken. Dropping it ends the backup.
pub struct ClusterBackup {
    node: Node,
    options: ClusterBackupOptions,
    header: ArchiveHeader,
    first: Option<Bytes>,
    /// `None` after the end, or a failure.
    encoder: Option<ArchiveEncoder>,
    /// The part that is being read, and its pieces.
    reading: Option<(String, BoxStream<'static, io::Result<ExportPiece>>)>,
    listing: PartListing,
    /// The closure for writes under which it began.
    closure: Option<ClosureEpoch>,
    /// From before the snapshot of the first state machine. A later adoption would hide that a snapshot may be wrong.
    verdict: Option<Verdict>,
    /// The lines so far on damaged data that is left out.
    losses: Vec<u8>,
    /// Whether the section that is being read has such lines.
    reads_losses: bool,
}

/// Begins a backup of the whole cluster.
#[boxed]
pub(crate) async fn backup_all(
    node: &Node,
    options: ClusterBackupOptions,
) -> Result<ClusterBackup, BackupError> {
    let cluster = node.cluster().map_err(BackupError::of)?;
    let mut header = ArchiveHeader::default();
    header.id = Exports::new_id(node);
    header.cluster = node.system().core.settings.cluster.clone();
    header.node = node.name().to_string();
    header.program = env!("CARGO_PKG_VERSION").to_owned();
    header.taken_ms = u64::try_from(node.env().clock.wall().as_millis()).unwrap_or(u64::MAX);
    let closure = closure_of(node).await?;
    let listing = list(node, &cluster, &options.skip).await?;
    let (mut encoder, first) = ArchiveEncoder::begin(&header);
    encoder.contents.is_trial_copy = node.service::<TrialCopy>().is_some();
    let (node, first, encoder) = (node.clone(), Some(first), Some(encoder));
    Ok(ClusterBackup {
        node,
        options,
        header,
        first,
        encoder,
        reading: None,
        listing,
        closure,
        verdict: None,
        losses: Vec::new(),
        reads_losses: false,
    })
}

impl ClusterBackup {
    /// Where and when it was taken.
    #[must_use]
    pub fn header(&self) -> &ArchiveHeader {
        &self.header
    }

    /// The next bytes of the file; `None` after the last. Do not cancel the call and go on.
    ///
    /// # Errors
    /// [`BackupError`] names the part that no node gave in time, or whose node failed. The bytes so far are no backup, so take another.
    #[boxed]
    pub async fn next(&mut self) -> Result<Option<Bytes>, BackupError> {
        if let Some(first) = self.first.take() {
            return Ok(Some(first));
        }
        let Some(mut encoder) = self.encoder.take() else { return Ok(None) };
        loop {
            let Some((part, pieces)) = &mut self.reading else {
                let Some((part, sources)) = self.listing.parts.pop_front() else {
                    let stayed_closed =
                        self.closure.is_some() && self.closure == closure_of(&self.node).await?;
                    let PartListing { mut left_out, silent, queues, .. } = std::mem::take(&mut self.listing);
                    left_out.retain(|part| !encoder.contains(part));
                    let contents = &mut encoder.contents;
                    contents.is_final = stayed_closed && silent.is_empty();
                    contents.lost.extend(String::from_utf8_lossy(&self.losses).lines().map(str::to_owned));
                    // Earlier releases do not read that list.
                    left_out.extend((!contents.lost.is_empty()).then(|| DAMAGED.to_owned()));
                    contents.left_out = left_out;
                    contents.silent = silent;
                    contents.queues = queues;
                    return Ok(Some(encoder.finish()));
                };
                if let Some(machine) = machine_of_part(&part)
                    && self.differs(machine).await
                {
                    encoder.contents.differing.push(machine.to_owned());
                }
                let pieces = self.open(&sources).await.map_err(|error| failed(&part, &error))?;
                self.reading = Some((part, pieces));
                continue;
            };
            let bytes = match pieces.next().await.transpose().map_err(|error| failed(part, &error))? {
                Some(ExportPiece::Section { part, .. })
                    if part == DAMAGED && self.options.skip.contains(DAMAGED) =>
                {
                    self.reads_losses = true;
                    continue;
                }
                Some(ExportPiece::Data { bytes }) if self.reads_losses => {
                    self.note_losses(&bytes);
                    continue;
                }
                Some(ExportPiece::Section { part: name, section: 0, .. }) if encoder.contains(&name) => {
                    return Err(failed(part, &format!("two services give a part called {name}")));
                }
                Some(ExportPiece::Section { part, section, is_moment }) => {
                    self.reads_losses = false;
                    encoder.contents.is_moment |= is_moment;
                    encoder.section(&SectionHeader { part, section })
                }
                Some(ExportPiece::Data { bytes }) if bytes.is_empty() => continue,
                Some(ExportPiece::Data { bytes }) => encoder.data(&bytes),
                Some(ExportPiece::Silent { mut members }) => {
                    members.retain(|member| !self.listing.silent.contains(member));
                    self.listing.silent.extend(members);
                    continue;
                }
                Some(ExportPiece::End) | None => {
                    self.reading = None;
                    continue;
                }
            };
            self.encoder = Some(encoder);
            return Ok(Some(bytes));
        }
    }

    fn note_losses(&mut self, lines: &[u8]) {
        if self.losses.len() < LOSSES_BYTES_MAX {
            self.losses.extend_from_slice(lines);
            if self.losses.len() >= LOSSES_BYTES_MAX {
                self.losses.extend_from_slice(b"\nmore than can be listed");
            }
        }
    }

    /// Whether the replicas of a declared state machine differ. The members are asked once, because a silent one takes seconds.
    async fn differs(&mut self, machine: &str) -> bool {
        if self.verdict.is_none() {
            self.verdict = Some(verdict(&self.node).await);
        }
        self.verdict.as_ref().is_some_and(|verdict| verdict.differs(machine))
    }

    /// Asks the nodes in turn until one has prepared the part.
    async fn open(
        &mut self,
        sources: &[PartSource],
    ) -> Result<BoxStream<'static, io::Result<ExportPiece>>, BackupError> {
        let (node, until) = (self.node.clone(), Instant::now() + self.options.timeout);
        let (mut pauses, mut failure) = (node.system().pauses(BACKOFF), BackupError::Elsewhere);
        let mut stop = None::<(Instant, String)>;
        while Instant::now() < until {
            let mut stopped = 0;
            for source in sources {
                let is_short = until.saturating_duration_since(Instant::now()) < self.options.timeout / 2;
                match open_at(&node, source, until).await {
                    Ok(Some(exports)) => {
                        for other in sources.iter().filter(|other| other.1 != source.1) {
                            if matches!(open_at(&node, other, until).await, Ok(Some(_))) {
                                let (one, two) = (&source.0, &other.0);
                                return Err(BackupError::Failed(ambiguous(one, two)));
                            }
                        }
                        return Ok(exports.pieces(&source.0, 0).boxed());
                    }
                    // The deadline has cut this attempt short, and an earlier one has found the cause.
                    Ok(None) if is_short && !matches!(failure, BackupError::Elsewhere) => {}
                    Ok(None) => {
                        failure = BackupError::Failed(format!("{} did not prepare it in time", source.0))
                    }
                    Err(BackupError::Elsewhere) => {}
                    Err(BackupError::Failed(reason)) if is_stop_at_command(&reason) => {
                        stopped += 1;
                        stop.get_or_insert((Instant::now(), reason));
                    }
                    Err(error) => failure = error,
                }
            }
            let is_stopped = stop.as_ref().is_some_and(|(since, _)| since.elapsed() >= ELECTION_GRACE);
            if 2 * stopped > sources.len() || (is_stopped && failure == BackupError::Elsewhere) {
                break;
            }
            sleep(pauses.take()).await;
        }
        match (failure, stop) {
            (BackupError::Elsewhere, Some((_, reason))) => Err(BackupError::Failed(reason)),
            (failure, Some((_, reason))) => Err(BackupError::Failed(format!("{failure}, and {reason}"))),
            (failure, None) => Err(failure),
        }
    }
}

impl fmt::Debug for ClusterBackup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClusterBackup").field("header", &self.header).finish_non_exhaustive()
    }
}

async fn closure_of(node: &Node) -> Result<Option<ClosureEpoch>, BackupError> {
    let cluster = node.cluster().map_err(BackupError::of)?;
    cluster.confirmed_closure().await.map_err(BackupError::of)
}

/// `None` if the node has not answered by `until`.
pub(super) async fn open_at(
    own: &Node,
    (node, part): &PartSource,
    until: Instant,
) -> Result<Option<RemoteExports>, BackupError> {
    let left = until.saturating_duration_since(Instant::now());
    if left.is_zero() || !is_linked(own, node) {
        return Err(BackupError::Elsewhere);
    }
    let exports = RemoteExports::new(own, [node.clone()].into());
    let request = OpenExport { id: exports.id, part: part.clone() };
    match server(own.system(), node).ask(request).deadline(left).await {
        Ok(Ok(true)) => Ok(Some(exports)),
        Ok(Ok(false)) => Err(BackupError::Elsewhere),
        Ok(Err(reason)) => Err(BackupError::Failed(format!("{reason} (reported by {node})"))),
        Err(error) if error.outcome == synod_protocols::Outcome::NotExecuted => Err(BackupError::Elsewhere),
        Err(error) if error.cause == Cause::Timeout => Ok(None),
        Err(error) => Err(BackupError::Failed(format!("{node} did not prepare it: {}", error.cause))),
    }
}

fn failed(part: &str, cause: &dyn fmt::Display) -> BackupError {
    BackupError::Failed(format!("cannot back up {part}: {cause}"))
}
