//! Reads a feed from the journal of the shard's owner, which has only committed changes.
//!
//! A reader that begins again copies the states page by page, in the order of the record table. Its offset has the last id that it copied.
//! It gets the events of entities up to that id. Whenever it has read all events, it gets the next page as of that same moment.
//! So the owner keeps nothing for a reader, and a copy goes on after a failover.

use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;

use synod_actors::actor::ActorSystem;
use synod_actors::entity_name::id_of;
use synod_cluster::replicated::{Audience, LeaderRequest, Proof, Replicated, Watched};
use synod_protocols::shard::OwnerEpoch;

use crate::features::feeds::offset::FeedOffset;
use crate::features::feeds::records::{FeedHead, offset_name, read_entry};
use crate::limits::quarantine::state::WorkQuarantine;
use crate::limits::quarantine::work::UserWork;
use crate::messages::feeds::{EncodedChange, EncodedEntry, ResetReason};
use crate::model::kinds::registry::Kinds;
use crate::model::turn_failure::TurnRefusal;
use crate::persistence::annotations::{count_in, counter_of};
use crate::persistence::feed_segments::{is_erased, length_of, segment_name, segments_of, span_of};
use crate::persistence::journal::Journal;
use crate::persistence::pages::Pages;
use crate::persistence::record::EntityRecord;
use crate::persistence::table::format::rank_of;
use crate::persistence::table::view::TableView;
use crate::persistence::tombstones::{SegmentErasures, stores_tombstones};

/// A batch takes no further segment, or no further state, once these have so many bytes.
const BATCH_BYTES: u64 = 256 << 10;
/// Maximum number of states in a batch.
const STATES_MAX: usize = 256;

/// One feed in one tenure.
pub(crate) struct FeedReader {
    pub(crate) system: ActorSystem,
    pub(crate) kinds: Kinds,
    pub(crate) pages: Arc<Pages>,
    pub(crate) quarantine: Arc<WorkQuarantine>,
    pub(crate) journal: Replicated<Journal>,
    pub(crate) kind: String,
    pub(crate) shard: u32,
    pub(crate) tenure: OwnerEpoch,
    /// Changes when the journal may have more of the feed. Its value is the feed's end, committed or not.
    pub(crate) news: Watched<u64>,
    /// How much of the feed the shard keeps.
    pub(crate) kept_bytes: u64,
}

pub(crate) struct EncodedBatch {
    pub(crate) reset: Option<ResetReason>,
    pub(crate) offset: FeedOffset,
    pub(crate) entries: Vec<EncodedEntry>,
}

#[derive(Debug)]
pub(crate) enum FeedFailure {
    /// The tenure has ended, or its first round is not committed yet.
    NotOwner,
    Failed(String),
}

/// The records for one batch, as they were at one moment.
struct Extract {
    reset: Option<ResetReason>,
    from: FeedOffset,
    to: FeedOffset,
    /// Each with its position.
    segments: Vec<(u64, EntityRecord)>,
    /// The table from which `states` are still to be read.
    table: Option<TableView>,
    /// Each with its id, and the number of events that its saved state replaces.
    states: Vec<(String, EntityRecord, u64)>,
}

impl FeedReader {
    /// Whether the journal has all that any reader has seen. A replaced owner would take a newer offset for that of another history.
    pub(crate) async fn confirm(&self) -> Result<(), FeedFailure> {
        let proof = self.journal.replica().answer(Audience::Members, LeaderRequest::ReadIndex(Proof::Either));
        proof.await.map(drop).map_err(|_| FeedFailure::NotOwner)
    }

    /// The batch that follows an offset. It has the same offset if there is nothing new.
    pub(crate) async fn read(
        self: &Arc<Self>,
        after: Option<&FeedOffset>,
    ) -> Result<EncodedBatch, FeedFailure> {
        self.read_at_most(after, usize::MAX).await
    }

    /// The same with a maximum number of entries, which is 1 or more.
    pub(crate) async fn read_at_most(
        self: &Arc<Self>,
        after: Option<&FeedOffset>,
        most: usize,
    ) -> Result<EncodedBatch, FeedFailure> {
        if let Some(batch) = self.read_from(after.ok_or(ResetReason::New), most).await? {
            return Ok(batch);
        }
        self.read_from(Err(ResetReason::Restored), most).await?.ok_or(FeedFailure::NotOwner)
    }

    /// The offset that the shard's log has for a projection.
    pub(crate) async fn recorded(&self, projection: &str) -> Result<Option<FeedOffset>, FeedFailure> {
        let name = offset_name(&self.kind, projection);
        let Some(record) = self.journal.inspect(|journal| journal.records().pinned(&name).cloned()) else {
            return Ok(None);
        };
        let record = self.pages.on_reader(move || whole(&record)).await.ok_or(FeedFailure::NotOwner)??;
        Ok(record.read().0.and_then(|text| std::str::from_utf8(text).ok()?.parse().ok()))
    }

    pub(crate) fn name_of(&self, id: &str) -> String {
        format!("{}/{id}", self.kind)
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.system.env().clock.wall().as_millis() as u64
    }

    /// `None` if the offset points into the middle of an entry.
    async fn read_from(
        self: &Arc<Self>,
        after: Result<&FeedOffset, ResetReason>,
        most: usize,
    ) -> Result<Option<EncodedBatch>, FeedFailure> {
        let extract = self.journal.inspect(|it| self.extract(it, after)).ok_or(FeedFailure::NotOwner)?;
        let reads_tombstones =
            !extract.segments.is_empty() && self.journal.inspect(|it| stores_tombstones(it.table()));
        let has_pages = extract.segments.iter().any(|(_, record)| record.paged_bytes() > 0);
        if extract.table.is_none() && !has_pages && !reads_tombstones {
            return self.batch_of(extract, most);
        }
        // Reading pages blocks, and replaying events may take long.
        let reader = self.clone();
        self.pages.on_reader(move || reader.batch_of(extract, most)).await.ok_or(FeedFailure::NotOwner)?
    }

    fn extract(&self, journal: &mut Journal, after: Result<&FeedOffset, ResetReason>) -> Option<Extract> {
        let is_owner = journal.succession().tenure() == self.tenure;
        let table = &*journal.table();
        let head =
            FeedHead::find(table, &self.kind).filter(|head| is_owner && head.tenure == self.tenure.0)?;
        let (reset, from) = match after.and_then(|offset| self.locate(table, head, offset)) {
            Ok(from) => (None, from),
            Err(reason) => {
                let (starts, position) = segments_of(table, &self.kind);
                (Some(reason), FeedOffset { era: head.era, segment: *starts.last()?, position, copied: None })
            }
        };
        let mut extract =
            Extract { reset, to: from.clone(), from, segments: Vec::new(), table: None, states: Vec::new() };
        let mut start = extract.from.segment;
        while let Some(record) = table.pinned(&segment_name(&self.kind, start)).filter(|it| length_of(it) > 0)
        {
            if extract.to.position - extract.from.position >= BATCH_BYTES {
                return Some(extract);
            }
            let end = start + length_of(record);
            if end > extract.to.position {
                extract.segments.push((start, record.clone()));
                (extract.to.segment, extract.to.position) = (start, end);
            }
            start = end;
        }
        if reset.is_some() || extract.from.is_copying() {
            extract.table = Some(table.freeze());
        }
        Some(extract)
    }

    /// The same offset with a segment that the feed has.
    fn locate(
        &self,
        table: &TableView,
        head: FeedHead,
        offset: &FeedOffset,
    ) -> Result<FeedOffset, ResetReason> {
        if offset.era != head.era {
            return Err(head.reason);
        }
        let find = |start| table.pinned(&segment_name(&self.kind, start));
        match find(offset.segment) {
            Some(record) if offset.position <= offset.segment + length_of(record) => Ok(offset.clone()),
            Some(_) => Err(ResetReason::Restored),
            None if find(offset.position).is_some() => {
                Ok(FeedOffset { segment: offset.position, ..offset.clone() })
            }
            None => Err(ResetReason::Behind),
        }
    }

    /// Blocks.
    fn add_states(&self, table: &TableView, extract: &mut Extract) -> io::Result<()> {
        let (prefix, mut bytes) = (format!("{}/", self.kind), 0);
        let last = extract.from.copied.as_ref().map(|id| format!("{prefix}{id}"));
        let next = table.scan(&prefix, last.as_deref(), &mut |found| {
            if extract.states.len() == STATES_MAX || bytes >= BATCH_BYTES {
                return Ok(ControlFlow::Break(()));
            }
            let (record, saved) = (found.record()?, table.read(&counter_of(found.name))?);
            bytes += length_of(&record);
            extract.states.push((id_of(found.name).to_owned(), record, saved.as_ref().map_or(0, count_in)));
            Ok(ControlFlow::Continue(()))
        })?;
        extract.to.copied = next.and(extract.states.last()).map(|(id, ..)| id.clone());
        Ok(())
    }

    /// Blocks if records are on the disk.
    fn batch_of(&self, mut extract: Extract, most: usize) -> Result<Option<EncodedBatch>, FeedFailure> {
        if let Some(table) = extract.table.take() {
            self.add_states(&table, &mut extract).map_err(unreadable)?;
        }
        let (Extract { reset, from, to, segments, states, .. }, mut entries) = (extract, Vec::new());
        let rank = |id: &str| rank_of(self.name_of(id));
        let copied = from.copied.as_deref().map(rank);
        for (segment, record) in segments {
            let (record, mut position) = (whole(&record)?, segment);
            let erasures = self
                .journal
                .inspect(|it| SegmentErasures::look_up(it.table(), (&self.kind, position), &record));
            let record = erasures.cleared().map_err(unreadable)?.unwrap_or(record);
            for stored in record.read().1 {
                let start = position;
                position += span_of(stored);
                if position <= from.position {
                    continue;
                } else if start < from.position {
                    return Ok(None);
                } else if is_erased(stored) {
                    continue;
                }
                let unknown = || FeedFailure::Failed("a later version wrote the feed".to_owned());
                let mut entry = read_entry(stored).ok_or_else(unknown)?;
                if copied.as_ref().is_some_and(|copied| rank(&entry.id) > *copied) {
                    // Its state follows. A sink that gets batches again may have it already, and needs the deletion.
                    entry.changes.retain(|(_, change)| *change == EncodedChange::Deleted);
                }
                // An earlier version may have imported it.
                if let [(number, EncodedChange::State(state))] = &entry.changes[..] {
                    let woken =
                        self.admitted_state(entry.id.clone(), &EntityRecord::of_state(state), *number)?;
                    entry.changes = woken.map(|it| it.changes).unwrap_or_default();
                }
                entries.push(entry);
                if entries.len() == most {
                    let offset = FeedOffset { segment, position, ..from.clone() };
                    return Ok(Some(EncodedBatch { reset, offset, entries }));
                }
            }
        }
        for (id, record, saved) in states {
            if entries.len() == most {
                let offset = FeedOffset { copied: entries.last().map(|last| last.id.clone()), ..to };
                return Ok(Some(EncodedBatch { reset, offset, entries }));
            }
            entries.extend(self.admitted_state(id, &record, saved)?);
        }
        Ok(Some(EncodedBatch { reset, offset: to, entries }))
    }

    /// `None` if an operator has skipped the entity.
    fn admitted_state(
        &self,
        id: String,
        record: &EntityRecord,
        saved: u64,
    ) -> Result<Option<EncodedEntry>, FeedFailure> {
        let name = self.name_of(&id);
        match self.quarantine.admit(&name, UserWork::WAKE) {
            Ok(_running) => self.state_of(id, record, saved).map(Some),
            Err(TurnRefusal::Skipped) => Ok(None),
            Err(_) => Err(FeedFailure::Failed("an entity cannot wake: it is set aside".to_owned())),
        }
    }

    fn state_of(&self, id: String, record: &EntityRecord, saved: u64) -> Result<EncodedEntry, FeedFailure> {
        let failed = |reason| FeedFailure::Failed(format!("{}/{id} cannot wake: {reason}", self.kind));
        let kind = self.kinds.find(&self.kind).expect("a host has the kinds of its feeds");
        let state = kind.wake(Some(record)).map_err(failed)?.encoded();
        let state = state.ok_or_else(|| failed("its state cannot be encoded".to_owned()))?.freeze();
        let number = record.read().0.map_or(0, |_| saved) + u64::from(record.unsaved().0);
        Ok(EncodedEntry { id, time_ms: self.now_ms(), changes: vec![(number, EncodedChange::State(state))] })
    }
}

fn whole(record: &EntityRecord) -> Result<EntityRecord, FeedFailure> {
    record.whole().map_err(unreadable)
}

fn unreadable(error: io::Error) -> FeedFailure {
    FeedFailure::Failed(format!("the host cannot read its disk: {error}"))
}
