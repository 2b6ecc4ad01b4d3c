//! The replicated state of a shard: who owns it, and what happened to its entities.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::sync::{Arc, Weak};

use bytes::BytesMut;
use serde::de::DeserializeOwned;
use synod_protocols::shard::{Admission, OwnerEpoch, OwnershipHistory, Receipts};
use synod_protocols::{LogIndex, LogTime};

use crate::services::entities::persistence::annotations::{date_in, trace_in};
use crate::services::entities::persistence::change::{
    EntityAction, ShardChange, ShardCommand, ShardCommandResult,
};
use crate::services::entities::persistence::erasure::{
    TOMBSTONES, erase_answers, erase_records, without_erased,
};
use crate::services::entities::persistence::feed_segments::split_segment;
use crate::services::entities::persistence::outbox::{Outbox, ReminderNotes, later};
use crate::services::entities::persistence::record::EntityRecord;
use crate::services::entities::persistence::record_table::RecordTable;
use crate::services::replicated::Watched;
use crate::services::{Applied, Frozen, Objection, StateMachine};
use crate::wire::{Form, decode, encode, encode_body};

const MAGIC: &[u8; 8] = b"synoden1";
/// A name above this was never written by us.
const NAME_BYTES_MAX: u32 = 64 << 10;
/// A record above this was never written by us: it holds one state and the events until the next one.
const RECORD_BYTES_MAX: u32 = 1 << 30;

/// A piece of a snapshot ends after the record that takes it beyond this size.
const PIECE_BYTES: usize = 128 << 10;

/// One replica of it.
pub(crate) struct Journal {
    succession: OwnershipHistory,
    /// How many shards there are; zero before the first claim.
    shards: u32,
    table: RecordTable,
    receipts: Receipts,
    outbox: Outbox,
    /// The time of the last entry on this replica.
    time: LogTime,
    /// Counts what the owner on this node has to hear of: tenures that begin, and reminders that are due.
    news: Watched<u64>,
    /// Each copy of records holds a clone, because it keeps their pages on the disk.
    copies: Arc<()>,
}

/// A copy of a journal that is written out as a snapshot, piece by piece.
pub(crate) struct FrozenJournal {
    shards: u32,
    table: RecordTable,
    /// `None` once it is written.
    head: Option<(OwnershipHistory, Receipts, Outbox)>,
    /// `None` once it is written, which is the end.
    notes: Option<ReminderNotes>,
    /// The last record that was written.
    last: Option<String>,
    copy: Option<Arc<()>>,
}

impl FrozenJournal {
    /// `None` after the last. Blocks if records are on the disk.
    pub(crate) fn next_piece(&mut self) -> io::Result<Option<Vec<u8>>> {
        let (Some(notes), mut piece) = (&self.notes, Vec::new()) else { return Ok(None) };
        if let Some(head) = self.head.take() {
            let mut encoded = BytesMut::new();
            encode(&head, Form::Compact, &mut encoded).map_err(io::Error::other)?;
            piece.extend_from_slice(MAGIC);
            piece.extend_from_slice(&self.shards.to_le_bytes());
            put(&mut piece, &encoded)?;
            piece
                .extend_from_slice(&u32::try_from(self.table.len()).map_err(io::Error::other)?.to_le_bytes());
        }
        for (name, record) in self.table.after(self.last.take().as_deref()) {
            put(&mut piece, name.as_bytes())?;
            let record = record.whole()?;
            let cleared = split_segment(name).and_then(|at| without_erased(&self.table, at, &record));
            put(&mut piece, cleared.unwrap_or(record).bytes())?;
            if piece.len() >= PIECE_BYTES {
                self.last = Some(name.to_owned());
                return Ok(Some(piece));
            }
        }
        if *notes != ReminderNotes::default() {
            put(&mut piece, &encode_body(notes))?;
        }
        (self.notes, self.table, self.copy) = Default::default();
        Ok(Some(piece))
    }
}

impl Default for Journal {
    fn default() -> Self {
        Self {
            succession: OwnershipHistory::default(),
            shards: 0,
            table: RecordTable::default(),
            receipts: Receipts::default(),
            outbox: Outbox::default(),
            time: LogTime::default(),
            news: Watched::new(0),
            copies: Arc::default(),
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

    /// What is kept of an entity.
    pub(crate) fn find(&self, entity: &str) -> Option<EntityRecord> {
        self.table.find(entity).cloned()
    }

    /// The records, for paging. That changes where they are, and never what they say.
    pub(crate) const fn table(&mut self) -> &mut RecordTable {
        &mut self.table
    }

    /// How many entities have something that is kept.
    pub(crate) fn len(&self) -> usize {
        self.table.entities()
    }

    /// The messages that its entities have sent.
    pub(crate) const fn outbox(&self) -> &Outbox {
        &self.outbox
    }

    /// Gives further messages numbers above this one. Only for a journal that does not run.
    pub(crate) fn skip_sends_to(&mut self, number: u64) {
        self.outbox.skip_to(number);
    }

    pub(crate) const fn time(&self) -> LogTime {
        self.time
    }

    /// Changes when a tenure begins or a reminder is due.
    pub(crate) const fn news(&self) -> &Watched<u64> {
        &self.news
    }

    /// A copy that shares the records and the reminders until they change.
    pub(crate) fn freeze(&self) -> FrozenJournal {
        let mut outbox = self.outbox.clone();
        let notes = Some(outbox.take_notes());
        let head = Some((self.succession.clone(), self.receipts.clone(), outbox));
        FrozenJournal {
            shards: self.shards,
            table: self.table.freeze(),
            head,
            notes,
            last: None,
            copy: Some(self.note_copy()),
        }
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
            ShardChange::Answered { letter, first, answer } => {
                self.receipts.keep(at.time, letter, first, answer)
            }
        }
    }

    fn happen(&mut self, at: Applied, entity: &str, action: EntityAction) {
        match action {
            EntityAction::Event(event) => self.table.change(entity, |record| record.push(&event)),
            EntityAction::State(state) => self.table.change(entity, |record| record.save(&state)),
            EntityAction::Delete => {
                self.table.remove(entity);
                self.outbox.forget_all(entity);
            }
            EntityAction::Send(posted) => self.outbox.send(posted),
            EntityAction::Remind { name, after_ms, posted, .. } => {
                self.outbox.remind(entity, name, later(at.time, after_ms), posted);
            }
            EntityAction::Forget(time) if entity.starts_with(TOMBSTONES) => {
                let (entity, erased_ms) = (&entity[TOMBSTONES.len()..], time.parse().unwrap_or_default());
                erase_records(&mut self.table, &mut self.outbox, entity, erased_ms, at.index);
                erase_answers(&mut self.receipts, entity, at.time);
            }
            EntityAction::Forget(name) => match date_in(entity, &name) {
                Some((entity, name, date_ms)) => self.outbox.date(entity, name, date_ms),
                None => match trace_in(entity, &name) {
                    Some((count, parent)) => self.outbox.trace_last(count, parent),
                    None => self.outbox.forget(entity, &name),
                },
            },
        }
    }

    fn read(reader: &mut dyn Read) -> io::Result<Self> {
        let mut reader = BufReader::new(reader);
        let mut magic = [0; MAGIC.len()];
        reader.read_exact(&mut magic)?;
        if magic != *MAGIC {
            return Err(bad("this is no snapshot of entities, or one of a later version"));
        }
        let shards = number(&mut reader)?;
        let (succession, receipts, outbox): (_, _, Outbox) = value(&mut reader)?;
        let mut table = RecordTable::default();
        for _ in 0..number(&mut reader)? {
            let name = String::from_utf8(bytes(&mut reader, NAME_BYTES_MAX)?);
            let record = EntityRecord::from_bytes(bytes(&mut reader, RECORD_BYTES_MAX)?);
            let (Ok(name), Some(record)) = (name, record) else { return Err(bad("a record that is none")) };
            table.change(&name, |empty| *empty = record);
        }
        // Release dea9174 writes no notes, and stops reading before them.
        let notes =
            if reader.fill_buf()?.is_empty() { ReminderNotes::default() } else { value(&mut reader)? };
        let outbox = outbox.restored(notes);
        Ok(Self { succession, shards, table, receipts, outbox, ..Self::default() })
    }
}

impl StateMachine for Journal {
    type Command = ShardCommand;
    type Reply = ShardCommandResult;
    type Query = ();
    type Answer = ();

    const VERIFIES: bool = false;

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
                    changes.into_iter().for_each(|change| self.change(at, change));
                }
            }
        }
        ShardCommandResult::Done
    }

    fn admit_of_client(_command: &[u8]) -> Result<(), Objection> {
        Err(Objection::Forbidden("entities change by messages to them".to_owned()))
    }

    fn query(&self, (): ()) {}

    fn snapshot(&self) -> Frozen {
        let mut frozen = self.freeze();
        Frozen::new(move |writer| {
            while let Some(piece) = frozen.next_piece()? {
                writer.write_all(&piece)?;
            }
            writer.flush()
        })
    }

    fn restore(reader: &mut dyn Read) -> io::Result<Self> {
        Self::read(reader)
    }

    fn adopt(&mut self, previous: &mut Self) {
        std::mem::swap(&mut self.news, &mut previous.news);
        std::mem::swap(&mut self.copies, &mut previous.copies);
        self.tell();
    }

    fn expire(&mut self, _index: LogIndex, time: LogTime) {
        self.time = time;
        self.outbox.expire(time);
        self.tell();
    }

    fn note_time(&mut self, time: LogTime) {
        self.time = time;
    }

    fn wake(&self) -> Option<LogTime> {
        self.outbox.next()
    }
}

fn put(writer: &mut dyn Write, bytes: &[u8]) -> io::Result<()> {
    let length = u32::try_from(bytes.len()).map_err(io::Error::other)?;
    writer.write_all(&length.to_le_bytes())?;
    writer.write_all(bytes)
}

fn value<T: DeserializeOwned>(reader: &mut dyn Read) -> io::Result<T> {
    decode(&bytes(reader, u32::MAX)?, usize::MAX)
        .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}

fn number(reader: &mut dyn Read) -> io::Result<u32> {
    let mut number = [0; 4];
    reader.read_exact(&mut number)?;
    Ok(u32::from_le_bytes(number))
}

/// Takes memory for what is really there only.
fn bytes(reader: &mut dyn Read, most: u32) -> io::Result<Vec<u8>> {
    let length = number(reader)?;
    if length > most {
        return Err(bad("a length beyond its limit"));
    }
    let mut bytes = Vec::new();
    if reader.take(u64::from(length)).read_to_end(&mut bytes)? < length as usize {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(bytes)
}

fn bad(reason: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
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
        let record = restored.find("cart/one").unwrap();
        assert_eq!(record.read().1.collect::<Vec<_>>(), [&b"first"[..], b"second"]);
        for end in 0..bytes.len() {
            assert!(Journal::restore(&mut &bytes[..end]).is_err(), "{end} of {} bytes", bytes.len());
        }
    }
}
