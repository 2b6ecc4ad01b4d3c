//! The turns of a region that wait for rows from the disk.
//!
//! A turn's blocks stay in the cache until it has taken effect, however small the cache is. So each run gets further than the one before.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use synod_actors::entity_name::EntityName;
use synod_cluster::replicated::Replicated;
use synod_protocols::vec_map::VecMap;
use synod_wire::error::Cause;

use crate::limits::quarantine::work::WorkSort;
use crate::model::row_access::{OwnerRows, add_changes};
use crate::model::stored_schema::collection_marks::CollectionMarks;
use crate::model::turn_failure::{Failed, Unhandled};
use crate::model::turn_rows::{FollowedPage, TURN_SCANS_MAX, TurnRows};
use crate::persistence::change::ShardChange;
use crate::persistence::journal::Journal;
use crate::persistence::rows::keys::{RowOrder, RowSpan};
use crate::persistence::rows::layer::RowLayer;
use crate::persistence::rows::scan::RowScan;
use crate::persistence::rows::table::{FetchedBlocks, UnreadRows};

/// Beyond so many pinned bytes, the turns that began to wait last give up their blocks.
const PINNED_BYTES_MAX: usize = 32 << 20;
/// Limits for one turn. Only a handler that reads other keys in each run reaches them.
const TURN_MAX: (usize, usize) = (2 * TURN_SCANS_MAX, 256 << 20);
/// After so many ticks without a run, a turn is taken for abandoned.
const IDLE_TICKS_MAX: u32 = 5;
/// A turn reads ahead once so many of its scans have needed the disk, and again whenever that number has doubled.
const READ_AHEAD_FROM: usize = 64;
/// Maximum number of rows and of bytes that it then reads in each direction.
const READ_AHEAD_MAX: (usize, usize) = (64 << 10, 4 << 20);

/// Those of one tenure.
pub(crate) struct RowWaits {
    pub(super) owned: Arc<OwnerRows>,
    pub(super) marks: CollectionMarks,
    /// Changes that only the next turn sees.
    assumed: RowLayer,
    /// For the next turn, if a live read follows its page.
    pub(super) followed: Option<Arc<FollowedPage>>,
    /// The oldest first.
    waits: Vec<RowWait>,
    /// The entities whose parked messages wait for a read.
    pub(super) reading: BTreeSet<EntityName>,
    /// The entities whose rows a task is converting. They take no turns.
    pub(super) converting: BTreeSet<EntityName>,
    /// For each sender, the size of the answers to the parked messages of its last bundle or stream.
    pub(super) answered: VecMap<u64, usize>,
}

/// An entity and its work. A feature's own scans have no work.
type WaitingTurn = (EntityName, Option<WorkSort>);

#[derive(Default)]
struct RowWait {
    turn: WaitingTurn,
    wanted: Option<UnreadRows>,
    /// The scans that have needed the disk. After a merge, one read fetches the blocks of all of them.
    scans: Vec<RowScan>,
    /// The number of all scans of its last run.
    run_scans: usize,
    reads_ahead: u32,
    pinned: FetchedBlocks,
    bytes: usize,
    has_run: bool,
    has_failed_read: bool,
    idle_ticks: u32,
}

/// A scan to complete, and earlier ones of its turn.
pub(super) type RowRead = (WaitingTurn, UnreadRows, Vec<RowScan>);
pub(super) type RowReadResult = (WaitingTurn, io::Result<FetchedBlocks>);

impl RowWaits {
    pub(super) fn new(journal: Replicated<Journal>) -> Self {
        let (assumed, waits, reading, converting, answered) = Default::default();
        let marks = journal.inspect(|journal| CollectionMarks::stored_in(journal));
        let owned = Arc::new(OwnerRows::new(journal));
        Self { owned, marks, assumed, followed: None, waits, reading, converting, answered }
    }

    /// Lets the next turn see changes that are not gathered yet.
    pub(super) fn assume(&mut self, changes: &[ShardChange]) {
        self.assumed = RowLayer::default();
        add_changes(&mut self.assumed, changes);
    }

    pub(super) fn begin_turn(&mut self) -> TurnRows {
        let mut rows = TurnRows::new(self.owned.clone(), std::mem::take(&mut self.assumed));
        rows.marks = self.marks.clone();
        rows.followed = self.followed.take();
        rows
    }

    /// Notes the rows that a failed turn needs. If it has needed too many, it fails for good.
    pub(super) fn end_turn(&mut self, entity: &str, work: WorkSort, failed: Option<&mut Failed>) {
        let (missed, run_scans) = (self.owned.take_missed(), self.owned.take_scan_count());
        let Some(failed) = failed.filter(|failed| failed.why == Unhandled::Paged) else {
            let own = self.waits.iter_mut().filter(|it| it.turn.1 == Some(work) && *it.turn.0 == *entity);
            return own.for_each(|wait| (wait.has_run, wait.idle_ticks) = (true, 0));
        };
        debug_assert!(missed.is_some(), "a turn that needs the disk has noted its scan");
        let Some(unread) = missed else { return };
        let at = self.want(entity, Some(work), unread);
        self.waits[at].run_scans = run_scans;
        if self.waits[at].scans.len() > TURN_MAX.0 || self.waits[at].bytes > TURN_MAX.1 {
            self.waits.remove(at);
            let reason = "it reads other rows from the disk each time it runs: take the keys from its message or its state";
            (failed.why, failed.reason) = (Cause::TooLarge.into(), Some(reason.to_owned()));
        }
    }

    /// The next read fetches these rows. Gives the turn's position.
    pub(super) fn want(&mut self, entity: &str, work: Option<WorkSort>, unread: UnreadRows) -> usize {
        let turn = (EntityName::from(entity), work);
        let at = self.waits.iter().position(|wait| wait.turn == turn).unwrap_or_else(|| {
            self.waits.push(RowWait { turn, ..RowWait::default() });
            self.waits.len() - 1
        });
        let wait = &mut self.waits[at];
        if !wait.scans.contains(unread.scan()) {
            wait.scans.push(unread.scan().clone());
        }
        (wait.wanted, wait.has_run, wait.idle_ticks) = (Some(unread), work.is_none(), 0);
        at
    }

    /// Whether some turn waits for a read to begin.
    pub(super) fn needs_read(&self) -> bool {
        self.waits.iter().any(|wait| wait.wanted.is_some())
    }

    /// Whether the last run of some turn of this entity has missed rows.
    pub(super) fn is_awaited_by(&self, entity: &str) -> bool {
        self.waits.iter().any(|wait| !wait.has_run && *wait.turn.0 == *entity)
    }

    /// Whether the disk has just failed for some turn.
    pub(super) fn has_failed_read(&self) -> bool {
        self.waits.iter().any(|wait| wait.wanted.is_some() && wait.has_failed_read)
    }

    pub(super) fn begin_reads(&mut self) -> Vec<RowRead> {
        let mut ahead = Vec::new();
        let begin = |wait: &mut RowWait| {
            let unread = wait.wanted.take()?;
            wait.read_ahead(&unread, &mut ahead);
            let is_pinned = wait.scans.len() == 1 || unread.shares_file(&wait.pinned);
            Some((wait.turn.clone(), unread, if is_pinned { Vec::new() } else { wait.scans.clone() }))
        };
        let mut reads: Vec<RowRead> = self.waits.iter_mut().filter_map(begin).collect();
        reads.append(&mut ahead);
        reads
    }

    pub(super) fn end_reads(&mut self, journal: &Replicated<Journal>, results: Vec<RowReadResult>) {
        for (turn, mut result) in results {
            if let Ok(blocks) = &mut result {
                journal.inspect(|journal| journal.rows().note_read(blocks));
            }
            let Some(wait) = self.waits.iter_mut().find(|wait| wait.turn == turn) else { continue };
            (wait.has_failed_read, wait.idle_ticks) = (result.is_err(), 0);
            if let Ok(blocks) = result {
                wait.pinned.add(blocks);
                wait.bytes = wait.pinned.memory_bytes();
            }
        }
        let mut before = 0;
        for wait in &mut self.waits {
            if before > PINNED_BYTES_MAX {
                (wait.pinned, wait.bytes) = Default::default();
            }
            before += wait.bytes;
        }
    }

    /// A turn of this entity has taken effect. A transaction may repeat one that has only run.
    pub(super) fn release(&mut self, entity: &[u8]) {
        self.waits.retain(|wait| !wait.has_run || wait.wanted.is_some() || wait.turn.0.as_bytes() != entity);
    }

    /// `senders` are those of the parked messages.
    pub(super) fn tick(&mut self, senders: impl Iterator<Item = u64>) {
        let senders = BTreeSet::from_iter(senders);
        self.answered.retain(|sender, _| senders.contains(sender));
        self.waits.retain_mut(|wait| {
            wait.idle_ticks += u32::from(!self.reading.contains(&wait.turn.0));
            wait.idle_ticks <= IDLE_TICKS_MAX
        });
    }
}

impl RowWait {
    /// Each run repeats all earlier scans. So a turn with many also fetches its entity's rows around the missing one.
    fn read_ahead(&mut self, unread: &UnreadRows, reads: &mut Vec<RowRead>) {
        if self.scans.len().min(self.run_scans) < (READ_AHEAD_FROM << self.reads_ahead) {
            return;
        }
        self.reads_ahead += 1;
        for order in [RowOrder::Ascending, RowOrder::Descending] {
            let span = RowSpan::of_collections(&self.turn.0).after(&unread.scan().span.start, order);
            let scan = RowScan { span, order, rows_max: READ_AHEAD_MAX.0, bytes_max: READ_AHEAD_MAX.1 };
            // Without a turn, the blocks are cached and not pinned.
            reads.push((WaitingTurn::default(), unread.with_scan(scan), Vec::new()));
        }
    }
}

/// Leaves out the last turns if the first ones need much. Those ask again. Blocks.
pub(super) fn read_blocks(reads: Vec<RowRead>) -> Vec<RowReadResult> {
    let (mut results, mut bytes) = (Vec::new(), 0);
    for (turn, unread, earlier) in reads {
        if bytes > PINNED_BYTES_MAX {
            break;
        }
        let result = unread.read(&earlier).map(|(_, blocks)| blocks);
        bytes += result.as_ref().map_or(0, FetchedBlocks::memory_bytes);
        results.push((turn, result));
    }
    results
}
