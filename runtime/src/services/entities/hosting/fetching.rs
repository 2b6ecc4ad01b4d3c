//! Reads the records that messages and workflows need from the disk, before the region handles them.

use std::collections::BTreeSet;

use tokio::time::sleep;

use crate::services::entities::entity::EntityName;
use crate::services::entities::hosting::region::{PAUSE, Region};
use crate::services::entities::persistence::annotations::{counter_of, is_counter};
use crate::services::entities::persistence::record::EntityRecord;
use crate::services::entities::persistence::table::lookup::{FetchedRecord, RecordLookup, UnreadRecord};

/// Bytes of records that are read for one bundle. Messages to further entities are sent again.
const READ_BYTES_MAX: usize = 16 << 20;
/// The most records that one message needs. They are read whatever their size.
const READS_MIN: usize = 4;

/// In the order in which they are needed.
pub(crate) type UnreadRecords = Vec<(EntityName, UnreadRecord)>;

impl Region {
    /// A committed record. `None` if it has to be read first.
    pub(crate) fn known_record(&self, name: &str) -> Option<Option<EntityRecord>> {
        match self.journal.inspect(|journal| journal.table().lookup(name)) {
            RecordLookup::Known(record) => Some(record),
            // The entity may have woken up, changed and fallen asleep since the read.
            RecordLookup::Unread(unread) => {
                self.fetched.get(name).filter(|read| read.answers(&unread)).map(|read| read.record.clone())
            }
        }
    }

    /// Those of these records that are on the disk, except of entities that are awake. An entity needs its count too.
    pub(crate) fn unread(&self, names: impl Iterator<Item = impl AsRef<str>>) -> UnreadRecords {
        let (mut found, mut seen) = (UnreadRecords::new(), BTreeSet::<EntityName>::new());
        for name in names.filter(|name| !self.residents.contains(name.as_ref())) {
            self.journal.inspect(|journal| {
                let (name, table) = (name.as_ref(), journal.table());
                let counter = (!table.is_complete() && !is_counter(name)).then(|| counter_of(name));
                for name in counter.as_deref().into_iter().chain([name]) {
                    if let RecordLookup::Unread(unread) = table.lookup(name)
                        && seen.insert(name.into())
                    {
                        found.push((name.into(), unread));
                    }
                }
            });
        }
        found
    }

    /// Whether `fetched` lacks some of these, and not because of their size.
    pub(crate) fn needs_read(&self, unread: &UnreadRecords) -> bool {
        let sizes = self.fetched.values().filter_map(|read| Some(read.record.as_ref()?.bytes().len()));
        unread.iter().any(|(name, unread)| !self.fetched.get(name).is_some_and(|read| read.answers(unread)))
            && sizes.sum::<usize>() < READ_BYTES_MAX
    }

    /// Reads records from the disk, and calls `then` while `fetched` has them.
    ///
    /// A record that cannot be read stays unread. Its messages come again, and after damage they reach the shard's next host.
    pub(crate) fn read_then(&self, unread: UnreadRecords, then: impl FnOnce(&mut Self) + 'static) {
        let pages = self.host.pages.clone();
        let reading = async move {
            let (read, has_failed) =
                pages.on_reader(move || read_all(unread)).await.unwrap_or((Vec::new(), true));
            if has_failed {
                sleep(PAUSE).await;
            }
            read
        };
        self.spawn(reading, |region, read| {
            region
                .journal
                .inspect(|it| read.iter().for_each(|(name, read)| it.table().note_read(name, read)));
            region.fetched.extend(read);
            then(region);
            region.fetched.clear();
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
