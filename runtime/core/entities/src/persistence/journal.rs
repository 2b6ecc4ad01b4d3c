//! The replicated state of a shard: who owns it, and what happened to its entities.

use std::io::{self, BufRead, BufReader, Read};
use std::sync::{Arc, Weak};

use synod_cluster::file_backing::{FileBacking, ReadMerged};
use synod_cluster::replicated::Watched;
use synod_cluster::{Applied, Frozen, Objection, StateMachine, decode_command};
use synod_protocols::shard::{Admission, OwnerEpoch, OwnershipHistory, Receipts};
use synod_protocols::{LogIndex, LogTime};
use synod_storage::SnapshotContent;
use synod_wire::{decode, encode_body};

use crate::persistence::annotations::{count_in, date_in, is_counter, trace_in};
use crate::persistence::change::{EntityAction, ShardChange, ShardCommand, ShardCommandResult};
use crate::persistence::erased_answers::ErasedAnswers;
use crate::persistence::erasure::{AT_ERASURE, EXPIRED, erase_records, expire_records};
use crate::persistence::far_reminders::{FAR_BYTES_MAX, FAR_DELAY, FAR_MARK, FarReminder, far_name, is_far};
use crate::persistence::id_epochs::{ID_EPOCHS, advance_epoch};
use crate::persistence::merge_policy::RunLimits;
use crate::persistence::outbox::{Outbox, OutboxMessage, later};
use crate::persistence::packed_changes::{PackedChange, read_changes, read_command};
use crate::persistence::record::EntityRecord;
use crate::persistence::rows::scan::RowView;
use crate::persistence::rows::table::RowTable;
use crate::persistence::side_records::{FAR_REMINDERS, SideRecord, expiry_after, split_owner};
use crate::persistence::snapshot::{FrozenJournal, JournalHead, read_notes, read_start, stream_of};
use crate::persistence::table::file_layout::JournalStart;
use crate::persistence::table::record_table::RecordTable;
use crate::persistence::table::runs::TableRuns;
use crate::persistence::table::slot::SlotUsage;
use crate::persistence::table::table_file::TableFile;
use crate::persistence::table::view::TableView;
use crate::persistence::tombstones::{TOMBSTONE_MARK, TOMBSTONES, store_tombstones};

/// One replica of it.
pub struct Journal {
    succession: OwnershipHistory,
    /// How many shards there are; zero before the first claim.
    shards: u32,
    table: RecordTable,
    rows: RowTable,
    receipts: Receipts,
    /// Empty between two entries.
    erased_answers: ErasedAnswers,
    outbox: Outbox,
    /// The time of the last entry on this replica.
    time: LogTime,
    /// When [`FAR_MARK`] was last written, if the table has it.
    far_marked: Option<LogTime>,
    /// Counts what the owner on this node has to hear of: tenures that begin, and reminders that are due.
    news: Watched<u64>,
    /// Each copy of records holds a clone, because it keeps their pages on the disk.
    copies: Arc<()>,
    /// Without them, each snapshot is whole.
    pub(crate) run_limits: Option<RunLimits>,
}

impl Default for Journal {
    fn default() -> Self {
        Self {
            succession: OwnershipHistory::default(),
            shards: 0,
            table: RecordTable::default(),
            rows: RowTable::default(),
            receipts: Receipts::default(),
            erased_answers: ErasedAnswers::default(),
            outbox: Outbox::default(),
            time: LogTime::default(),
            far_marked: None,
            news: Watched::new(0),
            copies: Arc::default(),
            run_limits: None,
        }
    }
}

impl Journal {
    /// Who owns the shard.
    pub(crate) const fn succession(&self) -> &OwnershipHistory {
        &self.succession
    }

    /// The answers to messages that changed something.
    pub(crate) const fn receipts(&self) -> &Receipts {
        &self.receipts
    }

    pub(crate) fn records(&self) -> &TableView {
        &self.table
    }

    /// The records, for paging and caching. That changes where they are, and never what they say.
    pub(crate) const fn table(&mut self) -> &mut RecordTable {
        &mut self.table
    }

    pub(crate) fn row_view(&self) -> &RowView {
        &self.rows
    }

    /// The sorted rows, for scans through their cache.
    pub(crate) const fn rows(&mut self) -> &mut RowTable {
        &mut self.rows
    }

    /// The memory of records and rows.
    pub(crate) fn usage(&self) -> SlotUsage {
        let (mut usage, [changes, cached, pinned]) = (self.table.usage(), self.rows.usage());
        usage.changes += changes;
        usage.cached += cached;
        usage.pinned += pinned;
        usage
    }

    /// Keeps this share of the cached records and rows.
    pub(crate) fn shrink_caches(&mut self, share: f64) {
        let [_, rows, _] = self.rows.usage();
        self.rows.shrink_cache((rows as f64 * share) as usize);
        self.table.shrink_cache((self.table.usage().cached as f64 * share) as usize);
    }

    /// How many entities have something that is kept.
    pub(crate) fn len(&self) -> usize {
        self.table.counts().kinds().map(|(_, count)| count).sum()
    }

    /// The messages that its entities have sent.
    pub(crate) const fn outbox(&self) -> &Outbox {
        &self.outbox
    }

    /// Gives further messages numbers above this one. Only for a journal that does not run.
    pub(crate) fn skip_sends_to(&mut self, number: u64) {
        self.outbox.skip_to(number);
    }

    /// Only for a journal that does not run.
    pub const fn outbox_mut(&mut self) -> &mut Outbox {
        &mut self.outbox
    }

    /// Applies changes as one round. Outside this file, call it only for a journal that does not run.
    pub fn amend(&mut self, at: Applied, changes: Vec<ShardChange>) {
        changes.into_iter().for_each(|change| self.change(at, change));
        self.erased_answers.replace_in(&mut self.receipts, at.time);
    }

    /// The number of shards in its pool. Zero before the first claim.
    pub(crate) const fn shards(&self) -> u32 {
        self.shards
    }

    pub(crate) const fn time(&self) -> LogTime {
        self.time
    }

    /// When the last scan for far reminders began. `None` if the shard stores none.
    pub(crate) const fn far_marked(&self) -> Option<LogTime> {
        self.far_marked
    }

    /// Changes when a tenure begins or a reminder is due.
    pub(crate) const fn news(&self) -> &Watched<u64> {
        &self.news
    }

    /// A copy that shares the records and the reminders until they change.
    pub(crate) fn freeze(&self) -> FrozenJournal {
        let head = (self.succession.clone(), self.receipts.clone(), self.outbox.clone());
        FrozenJournal::new(self.shards, head, self.table.freeze(), self.row_view().clone(), self.note_copy())
    }

    /// Hold the result for as long as a copy of records.
    pub(crate) fn note_copy(&self) -> Arc<()> {
        self.copies.clone()
    }

    /// The result cannot be upgraded once all copies so far are gone.
    pub(crate) fn copies_so_far(&mut self) -> Weak<()> {
        Arc::downgrade(&std::mem::take(&mut self.copies))
    }

    fn tell(&self) {
        self.news.set(self.news.get() + 1);
    }

    fn change(&mut self, at: Applied, change: ShardChange) {
        match change {
            ShardChange::Entity { name, deed: action } => self.happen(at, &name, action),
            ShardChange::Arrived(number) => self.outbox.answered(number),
            ShardChange::Row(change) => self.rows.apply(change),
            ShardChange::Answered { letter, first, answer } => {
                self.erased_answers.note_receipt(letter, &answer);
                self.receipts.keep(at.time, letter, first, answer);
            }
        }
    }

    fn happen(&mut self, at: Applied, entity: &str, action: EntityAction) {
        match action {
            EntityAction::Event(event) => self.table.push(entity, &event),
            EntityAction::State(_) if entity == FAR_MARK => {
                self.far_marked = Some(at.time);
                self.table.save(entity, &at.time.0.to_le_bytes());
            }
            EntityAction::State(_) if entity == TOMBSTONE_MARK => store_tombstones(&mut self.table),
            EntityAction::State(state) if entity.starts_with(FAR_REMINDERS) => {
                self.load_reminder(entity, &state)
            }
            EntityAction::State(state) => self.table.save(entity, &state),
            EntityAction::Keep { for_ms, .. } if entity.starts_with(ID_EPOCHS) => {
                advance_epoch(&mut self.table, entity, at.time, for_ms);
            }
            EntityAction::Keep { value, for_ms } => {
                self.table.put(entity, EntityRecord::of_state(&value), expiry_after(at.time, for_ms));
            }
            EntityAction::Delete => {
                self.table.remove(entity);
                self.outbox.forget_all(entity);
                if self.stores_far(entity) {
                    self.table.remove_far_reminders(entity);
                }
                if !is_counter(entity) {
                    self.rows.remove_collections(entity);
                }
            }
            EntityAction::Send(posted) => self.outbox.send(posted),
            EntityAction::Remind { name, after_ms, posted, .. } => {
                self.remind(entity, name, after_ms, posted);
            }
            EntityAction::Forget(time) if entity.starts_with(TOMBSTONES) => {
                let entity = &entity[TOMBSTONES.len()..];
                if time == EXPIRED {
                    expire_records(&mut self.table, &mut self.outbox, entity);
                } else {
                    let erased_ms = time.parse().unwrap_or_default();
                    erase_records(&mut self.table, &mut self.outbox, entity, erased_ms, at.index);
                    self.erased_answers.note_erasure(entity);
                }
                self.rows.remove_collections(entity);
            }
            EntityAction::Forget(name) => match date_in(entity, &name) {
                Some((entity, name, date_ms)) => match self.far_record(entity, name) {
                    Some(record) if !self.outbox.has_reminder(entity, name) => {
                        self.table.push(&record, &date_ms.to_le_bytes())
                    }
                    Some(_) | None => self.outbox.date(entity, name, date_ms),
                },
                None => match trace_in(entity, &name) {
                    Some((count, parent)) => self.outbox.trace_last(count, parent),
                    None => {
                        self.outbox.forget(entity, &name);
                        self.far_record(entity, &name).iter().for_each(|record| self.table.remove(record));
                    }
                },
            },
        }
    }

    fn remind(&mut self, owner: &str, name: String, after_ms: u64, posted: OutboxMessage) {
        let due = later(self.time, after_ms);
        if let Some(record) = self.far_record(owner, &name) {
            if is_far(after_ms) && record.len() + posted.to.len() + posted.body.len() <= FAR_BYTES_MAX {
                self.outbox.forget(owner, &name);
                return self.table.save(&record, &encode_body(&FarReminder { due, posted, date_ms: None }));
            }
            self.table.remove(&record);
        }
        self.outbox.remind(owner, name, due, posted);
    }

    fn load_reminder(&mut self, record: &str, reminder: &[u8]) {
        let Ok(FarReminder { due, posted, date_ms }) = decode(reminder, usize::MAX) else { return };
        let (owner, name) = split_owner(record);
        self.table.remove(record);
        // The leader writes no entry for a time that the log has reached.
        self.outbox.remind(owner, name.to_owned(), due.max(later(self.time, 1)), posted);
        date_ms.into_iter().for_each(|date_ms| self.outbox.date(owner, name, date_ms));
    }

    /// The record that a reminder has if it is far. An erasure needs its own reminder in memory.
    fn far_record(&self, owner: &str, name: &str) -> Option<String> {
        (self.stores_far(owner) && name != AT_ERASURE).then(|| far_name(owner, name))?
    }

    fn stores_far(&self, owner: &str) -> bool {
        self.far_marked.is_some() && (!is_counter(owner) || owner.starts_with(SideRecord::Open.prefix()))
    }

    /// Completes a journal whose snapshot was read up to the end of its records.
    fn assemble(
        (JournalStart { shards, .. }, (succession, receipts, outbox)): (JournalStart, JournalHead),
        rows: RowTable,
        table: RecordTable,
        rest: &mut dyn BufRead,
    ) -> io::Result<Self> {
        let outbox = outbox.restored(read_notes(rest)?);
        let far_marked = table.pinned(FAR_MARK).map(|mark| LogTime(count_in(mark)));
        Ok(Self { succession, shards, table, rows, far_marked, receipts, outbox, ..Self::default() })
    }

    fn open(content: &mut SnapshotContent) -> io::Result<Self> {
        let (position, start) = (content.position(), read_start(content)?);
        let runs = TableRuns::open(content, position, start.0)?;
        let notes = runs.newest().read_notes()?;
        Self::assemble(start, RowTable::open(runs.row_files())?, RecordTable::open(runs)?, &mut &notes[..])
    }

    fn flush(&mut self) -> (Frozen, ReadMerged<Self>) {
        let (flush, recent) = (self.table.begin_flush(), self.rows.begin_flush());
        let read_back: ReadMerged<Self> = Box::new(move |content| {
            let file = TableFile::open(content)?;
            let blocks = file.rows.as_ref().map(|rows| recent.read(rows)).transpose()?.unwrap_or_default();
            Ok(Box::new(move |journal| {
                if !journal.table.is_last_flush(&flush) {
                    return Box::new(file);
                }
                let runs = TableRuns::after_flush(journal.table.runs().as_deref(), file);
                let replaced = (journal.table.runs(), journal.rows.end_flush(runs.row_files(), blocks));
                Box::new((replaced, journal.table.end_flush(flush, runs)))
            }))
        });
        let older = self.table.runs().filter(|runs| self.run_limits.is_some_and(|it| it.allow_run(runs)));
        let Some(older) = older else { return (self.snapshot(), read_back) };
        (self.freeze().into_run(older, self.table.freeze_changes(), self.rows.frozen_changes()), read_back)
    }
}

impl StateMachine for Journal {
    type Command = ShardCommand;
    type Reply = ShardCommandResult;
    type Query = ();
    type Answer = ();

    const VERIFIES: bool = false;
    const IS_BUILT_IN: bool = true;
    const FILE_BACKING: Option<FileBacking<Self>> =
        Some(FileBacking { open: Self::open, merge: Self::flush, runs: |it| stream_of(it.table.files()) });

    fn apply(&mut self, at: Applied, command: ShardCommand) -> ShardCommandResult {
        self.time = at.time;
        match command {
            ShardCommand::Claim { shards, .. } if self.shards != 0 && self.shards != shards => {
                return ShardCommandResult::OtherShards(self.shards);
            }
            ShardCommand::Claim { owner, shards } => {
                self.shards = shards;
                self.succession.claim(at.index, owner);
                self.tell();
            }
            ShardCommand::Write { tenure, round, changes } => {
                if self.succession.admit(OwnerEpoch(tenure), round) == Admission::Accepted {
                    self.amend(at, changes);
                }
            }
            ShardCommand::Packed { .. } => unreachable!("`apply_encoded` unpacks the commands of the log"),
        }
        ShardCommandResult::Done
    }

    fn apply_encoded(&mut self, at: Applied, command: &[u8]) -> Option<ShardCommandResult> {
        let (tenure, round, packed) = match decode_command(command)? {
            ShardCommand::Packed { tenure, round, changes } => (OwnerEpoch(tenure), round, changes),
            plain @ (ShardCommand::Claim { .. } | ShardCommand::Write { .. }) => {
                return Some(self.apply(at, plain));
            }
        };
        let changes = read_changes(&packed)?;
        self.time = at.time;
        if self.succession.admit(tenure, round) == Admission::Accepted {
            for change in changes {
                match change {
                    PackedChange::Entity(name, action) => self.happen(at, name, action),
                    PackedChange::Other(change) => self.change(at, change),
                }
            }
            self.erased_answers.replace_in(&mut self.receipts, at.time);
        }
        Some(ShardCommandResult::Done)
    }

    fn admit(command: &[u8]) -> Result<(), Objection> {
        read_command(command).map(drop).ok_or(Objection::Unreadable)
    }

    /// The owner keeps its rounds back.
    fn passes_write_closure(_command: &[u8]) -> bool {
        true
    }

    fn admit_of_client(_command: &[u8]) -> Result<(), Objection> {
        Err(Objection::Forbidden("entities change by messages to them".to_owned()))
    }

    fn query(&self, (): ()) {}

    fn snapshot(&self) -> Frozen {
        self.freeze().into_frozen()
    }

    fn restore(reader: &mut dyn Read) -> io::Result<Self> {
        let reader = &mut BufReader::new(reader);
        let start = read_start(reader)?;
        let rows = RowTable::load(start.0.section, reader)?;
        Self::assemble(start, rows, RecordTable::load(reader)?, reader)
    }

    fn adopt(&mut self, previous: &mut Self) {
        std::mem::swap(&mut self.news, &mut previous.news);
        std::mem::swap(&mut self.copies, &mut previous.copies);
        self.run_limits = previous.run_limits;
        self.tell();
    }

    fn expire(&mut self, _index: LogIndex, time: LogTime) {
        self.time = time;
        self.outbox.expire(time);
        self.table.expire(time.0);
        self.tell();
    }

    fn note_time(&mut self, time: LogTime) {
        self.time = time;
    }

    fn wake(&self) -> Option<LogTime> {
        // The log records its time only while something waits.
        let far = self.far_marked.map(|_| self.time.after(FAR_DELAY));
        self.outbox.next().into_iter().chain(far).chain(self.table.counts().next_expiry().map(LogTime)).min()
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn at(index: u64) -> Applied {
        Applied { index: LogIndex(index), time: LogTime::default(), session: None }
    }

    fn write(tenure: u64, round: u64, event: &str) -> ShardCommand {
        let action = EntityAction::Event(Bytes::copy_from_slice(event.as_bytes()));
        ShardCommand::Write {
            tenure,
            round,
            changes: vec![ShardChange::Entity { name: "cart/one".to_owned(), deed: action }],
        }
    }

    #[test]
    fn a_snapshot_holds_owner_and_records_and_a_replaced_owner_changes_nothing() {
        let mut journal = Journal::default();
        assert_eq!(
            journal.apply(at(1), ShardCommand::Claim { owner: 7, shards: 4 }),
            ShardCommandResult::Done
        );
        assert_eq!(
            journal.apply(at(2), ShardCommand::Claim { owner: 8, shards: 5 }),
            ShardCommandResult::OtherShards(4)
        );
        journal.apply(at(3), write(1, 1, "first"));
        journal.apply(at(4), ShardCommand::Claim { owner: 9, shards: 4 });
        journal.apply(at(5), write(1, 2, "late"));
        journal.apply(at(6), write(4, 1, "second"));
        let mut bytes = Vec::new();
        journal.snapshot().write_to(&mut bytes).unwrap();
        let restored = Journal::restore(&mut &bytes[..]).unwrap();
        assert_eq!((restored.succession(), restored.shards), (journal.succession(), 4));
        let record = restored.table.read("cart/one").unwrap().unwrap();
        assert_eq!(record.read().1.collect::<Vec<_>>(), [&b"first"[..], b"second"]);
        for end in 0..bytes.len() {
            assert!(Journal::restore(&mut &bytes[..end]).is_err(), "{end} of {} bytes", bytes.len());
        }
    }
}
