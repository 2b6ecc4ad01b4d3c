//! Reads the records and rows that messages and workflows need from the disk, before the region handles them.
//!
//! The region reads a block itself if the system has it in memory. Only other blocks go to the thread that reads the disk.

use std::collections::BTreeSet;
use std::rc::Rc;

use synod_actors::entity_name::EntityName;
use synod_actors::overload::ThreadTurn;
use tokio::time::sleep;

use crate::features::shard_turn::{CallOrigin, CallOutcome};
use crate::host::region::{PAUSE, Region};
use crate::host::row_waits::read_blocks;
use crate::persistence::annotations::{counter_of, is_counter};
use crate::persistence::record::EntityRecord;
use crate::persistence::table::lookup::{FetchedRecord, RecordLookup, UnreadRecord};
use crate::routing::packing::EntityCall;

/// Bytes of records that are read for one bundle. Messages to further entities are sent again.
const READ_BYTES_MAX: usize = 16 << 20;
/// The most records that one message needs. They are read whatever their size.
const READS_MIN: usize = 6;
/// Maximum number of records that one call of [`Region::unread`] reads from the page cache.
const CACHED_READS_MAX: usize = 256;
/// Maximum number of entities whose messages wait for rows. Further messages that need rows are sent again.
const WAITING_MAX: usize = 128;

/// In the order in which they are needed.
pub(crate) type UnreadRecords = Vec<(EntityName, UnreadRecord)>;

impl Region {
    /// A committed record. `None` if it has to be read first.
    pub(crate) fn known_record(&self, name: &str) -> Option<Option<EntityRecord>> {
        let unread = match self.journal.inspect(|journal| journal.table().lookup(name)) {
            RecordLookup::Known(record) => return Some(record),
            RecordLookup::Unread(unread) => unread,
        };
        // The entity may have woken up, changed and fallen asleep since the read.
        let fetched = self.bundle.fetched.get(name).filter(|read| read.answers(&unread));
        fetched.map(|read| read.record.clone()).or_else(|| self.read_cached(name, &unread))
    }

    /// Those of these records that need the disk, except of entities that are awake. An entity with a saved state needs its count too.
    pub(crate) fn unread(&self, names: impl Iterator<Item = impl AsRef<str>>) -> UnreadRecords {
        let (mut found, mut seen, mut reads) = (UnreadRecords::new(), BTreeSet::<EntityName>::new(), 0);
        let mut look_up = |name: &str| {
            let unread = match self.journal.inspect(|journal| journal.table().lookup(name)) {
                RecordLookup::Known(record) => return Some(record),
                RecordLookup::Unread(_) if seen.contains(name) => return None,
                RecordLookup::Unread(unread) => unread,
            };
            reads += 1;
            let record = (reads <= CACHED_READS_MAX).then(|| self.read_cached(name, &unread)).flatten();
            if record.is_none() {
                seen.insert(name.into());
                found.push((name.into(), unread));
            }
            record
        };
        for name in names.filter(|name| !self.tenure.residents.contains(name.as_ref())) {
            let name = name.as_ref();
            let record = look_up(name);
            let may_have_count = record.is_none_or(|known| known.is_some_and(|it| it.read().0.is_some()));
            if may_have_count && !is_counter(name) {
                look_up(&counter_of(name));
            }
        }
        found
    }

    /// Reads a record outside the shard's lock, and caches it. `None` if that would wait for the disk.
    fn read_cached(&self, name: &str, unread: &UnreadRecord) -> Option<Option<EntityRecord>> {
        let read = unread.read_cached(name)?;
        self.journal.inspect(|journal| journal.table().note_read(name, &read));
        Some(read.record)
    }

    /// Whether `fetched` lacks some of these, and not because of their size.
    pub(crate) fn needs_read(&self, unread: &UnreadRecords) -> bool {
        let sizes = self.bundle.fetched.values().filter_map(|read| Some(read.record.as_ref()?.bytes().len()));
        unread
            .iter()
            .any(|(name, unread)| !self.bundle.fetched.get(name).is_some_and(|read| read.answers(unread)))
            && sizes.sum::<usize>() < READ_BYTES_MAX
    }

    /// A message needs the disk. If that is for rows, it waits here, and later ones to its entity wait behind it.
    pub(crate) fn defer(&mut self, letter: CallOrigin, entity: &str, call: &EntityCall) -> CallOutcome {
        if self.pacing.awaits_merge {
            return self.delay_write(letter.id, entity, call);
        }
        if self.tenure.rows.converting.contains(entity) {
            return self.return_as_locked(letter.id, entity, call);
        }
        if !self.tenure.rows.needs_read()
            || self.tenure.rows.has_failed_read()
            || self.tenure.rows.reading.len() >= WAITING_MAX
        {
            return self.send_back(letter.id, entity);
        }
        self.park_for_read(letter, entity, call)
    }

    /// The message, and later ones to its entity, wait for a read of its records and of all wanted rows.
    pub(super) fn park_for_read(
        &mut self,
        letter: CallOrigin,
        entity: &str,
        call: &EntityCall,
    ) -> CallOutcome {
        let (entity, tenure) = (EntityName::from(entity), self.tenure.epoch);
        self.tenure.parked.entry(entity.clone()).or_default().calls.push((letter, call.clone()));
        self.tenure.rows.reading.insert(entity.clone());
        self.read_then(self.unread_for(std::iter::once(call.clone())), move |region| {
            if region.tenure.epoch == tenure {
                region.tenure.rows.reading.remove(&entity);
                region.go_on(Vec::new());
            }
        });
        CallOutcome::Waiting
    }

    /// Reads records and all wanted rows from the disk, and calls `then` while `fetched` has them.
    ///
    /// A record that cannot be read stays unread. Its messages come again, and after damage they reach the shard's next host.
    pub(crate) fn read_then(&mut self, unread: UnreadRecords, then: impl FnOnce(&mut Self) + 'static) {
        self.read_and_resume(unread, None, Box::new(then));
    }

    /// The same, but on a busy thread `then` waits for a turn of its own. Otherwise it would find the time for handlers used up.
    pub(super) fn read_then_in_turn(
        &mut self,
        unread: UnreadRecords,
        then: impl FnOnce(&mut Self) + 'static,
    ) {
        self.read_and_resume(unread, Some(ThreadTurn::current()), Box::new(then));
    }

    fn read_and_resume(
        &mut self,
        unread: UnreadRecords,
        turn: Option<Rc<ThreadTurn>>,
        then: Box<dyn FnOnce(&mut Self)>,
    ) {
        self.host.metrics.disk_waits.inc();
        let (pages, rows) = (self.host.pages.clone(), self.tenure.rows.begin_reads());
        let reading = async move {
            let read = pages.on_reader(move || (read_all(unread), read_blocks(rows))).await;
            let ((read, has_failed), blocks) = read.unwrap_or(((Vec::new(), true), Vec::new()));
            if has_failed || blocks.iter().any(|(_, result)| result.is_err()) {
                sleep(PAUSE).await;
            }
            if let Some(turn) = turn.filter(|turn| turn.waiting() > 0) {
                turn.next().await;
            }
            (read, blocks)
        };
        self.spawn(reading, |region, (read, blocks)| {
            region.tenure.rows.end_reads(&region.journal, blocks);
            region
                .journal
                .inspect(|it| read.iter().for_each(|(name, read)| it.table().note_read(name, read)));
            region.bundle.fetched.extend(read);
            then(region);
            region.bundle.fetched.clear();
        });
    }
}

/// Also says whether a read has failed. Blocks.
fn read_all(unread: UnreadRecords) -> (Vec<(EntityName, FetchedRecord)>, bool) {
    let (mut all, mut bytes, mut has_failed) = (Vec::new(), 0, false);
    for (name, unread) in unread {
        if bytes >= READ_BYTES_MAX && all.len() >= READS_MIN {
            break;
        }
        match unread.read(&name) {
            Ok(read) => {
                bytes += read.record.as_ref().map_or(0, |record| record.bytes().len());
                all.push((name, read));
            }
            Err(_) => has_failed = true,
        }
    }
    (all, has_failed)
}
