//! Rewrites the sections of all pools in a directory that is being restored. Blocking.
//!
//! 1. Reads each parent, counts the entries of its children, and collects what was under way.
//! 2. Settles the sends, and divides the intents.
//! 3. Reads each parent again, writes its children, and reads them back.
//!
//! Memory holds buffers, and what a node has in memory too: sends, receipts, intents and near reminders.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::io::{self, BufReader, Read};
use std::ops::Range;

use bytes::Bytes;
use synod_cluster::schema_rows::SchemaRows;
use synod_protocols::LogTime;
use synod_protocols::log::Position;
use synod_protocols::shard::transaction::OutboxTraffic;
use synod_storage::{ArchiveHeader, ArchivePart, RestoredPart, SectionHeader, Store};
use synod_wire::decode;

use crate::features::transactions::division::ChainMessages;
use crate::messages::transactions::traffic_of;
use crate::model::options::{OUTBOX_BYTES_MAX, limit_factor};
use crate::naming::pool::PoolName;
use crate::operations::backup::export::read_head;
use crate::operations::division::layout::PoolDivision;
use crate::operations::division::sends::PendingSends;
use crate::persistence::outbox::Outbox;
use crate::persistence::rows::block::SortedRow;
use crate::persistence::rows::keys::RowSpace;
use crate::persistence::sequential::{EntryCounts, JournalEncoder, JournalEntry, read_journal};
use crate::persistence::side_records::entity_of;
use crate::persistence::snapshot::JournalHead;
use crate::routing::directory;
use crate::routing::directory::KindDirectory;

/// Maximum number of children that are written at a time. Each has a file and buffers.
const WRITTEN_MAX: u32 = 64;

/// All of a new shard but the entries that it gets unchanged.
#[derive(Default)]
struct ChildShard {
    /// Log index, term and time.
    numbers: [u64; 3],
    head: JournalHead,
    counts: EntryCounts,
    intents: BTreeMap<Bytes, Bytes>,
}

/// The files, and how far they were read.
struct DividedFiles<'a> {
    store: &'a Store,
    header: &'a ArchiveHeader,
    progress: Option<fn(u64)>,
    read_bytes: Cell<u64>,
    total_bytes: u64,
}

struct CountedSection<'a>(RestoredPart, &'a DividedFiles<'a>);

/// The name under which a pool's part waits for its division.
pub fn undivided(part: &str) -> String {
    format!("undivided/{part}")
}

/// Makes the parts `after` of the [`undivided`] parts `before`. `row` reads the first map, and `progress` gets percentages.
pub fn divide_pools(
    (store, header): (&Store, &ArchiveHeader),
    (before, after): (&[ArchivePart], &[ArchivePart]),
    row: &dyn Fn(&str) -> Option<Bytes>,
    progress: Option<fn(u64)>,
) -> io::Result<()> {
    let (mut pools, mut total_bytes) = (Vec::new(), 1);
    for (old, new) in before.iter().zip(after) {
        let Some(name) = PoolName::of_backup_part(&old.name) else { continue };
        let schemas = row(&SchemaRows::keys(name.as_str())[0]).unwrap_or_default();
        pools.push(PoolDivision::new(name, (old.sections, new.sections), &schemas));
        total_bytes += old.bytes * u64::from(2 + (new.sections / old.sections).div_ceil(WRITTEN_MAX));
    }
    let listed = row(directory::KEY).map(|row| decode::<KindDirectory>(&row, usize::MAX));
    let kinds = listed.transpose().map_err(io::Error::other)?.unwrap_or_default().kinds;
    let files = DividedFiles { store, header, progress, read_bytes: Cell::new(0), total_bytes };
    let (mut sends, mut intents, mut children) = (PendingSends::new(&pools, kinds), Vec::new(), Vec::new());
    for (at, pool) in pools.iter().enumerate() {
        children.push(files.survey((at, pool), &mut sends, &mut intents)?);
    }
    settle(&pools, sends, &intents, &mut children)
        .ok_or_else(|| io::Error::other("cannot divide an open transaction that a later version wrote"))?;
    for (pool, children) in pools.iter().zip(&mut children) {
        check_outboxes(&pool.name, children)?;
        for parent in 0..pool.before {
            let Range { start, end } = pool.children(parent);
            for first in (start..end).step_by(WRITTEN_MAX as usize) {
                let some = first..end.min(first + WRITTEN_MAX);
                files.write((pool, parent), some, children).map_err(|error| failure(pool, parent, &error))?;
            }
        }
    }
    progress.into_iter().for_each(|report| report(100));
    Ok(())
}

/// Gives the children their sends and intents. `None` if a transaction cannot be read.
fn settle(
    pools: &[PoolDivision],
    mut sends: PendingSends<'_>,
    intents: &[(usize, SortedRow)],
    children: &mut [Vec<ChildShard>],
) -> Option<()> {
    let mut chains = ChainMessages::default();
    for (own, send) in sends.take_undelivered() {
        if traffic_of(send.posted.message) == OutboxTraffic::Send {
            let (pool, shard) = sends.child_of(own, &send.posted.to);
            children[pool][shard as usize].head.2.inherit(send);
        } else {
            chains.add(send.posted)?;
        }
    }
    for (pool, row) in intents {
        for (shard, (key, value)) in chains.divide(row, &|entity| pools[*pool].child_of(entity))? {
            let child = &mut children[*pool][shard as usize];
            child.counts.rows += 1;
            child.intents.insert(key, value);
        }
    }
    for posted in chains.into_messages() {
        let (pool, shard) = sends.child_of(0, &posted.to);
        children[pool][shard as usize].head.2.send(posted);
    }
    Some(())
}

/// A new shard keeps a part of its reserve. Without any, inherited messages whose handlers send would be refused for ever.
fn check_outboxes(pool: &PoolName, children: &[ChildShard]) -> io::Result<()> {
    let most = OUTBOX_BYTES_MAX * (limit_factor(children.len() as u32) + 1);
    let bytes = children.iter().map(|child| child.head.2.bytes()).max().unwrap_or_default();
    if bytes <= most {
        return Ok(());
    }
    Err(io::Error::other(format!(
        "a new shard of the pool {pool} would get {bytes} bytes of undelivered sends, and the maximum is {most}: let an undivided cluster deliver them, and take a new backup"
    )))
}

impl DividedFiles<'_> {
    fn survey(
        &self,
        (at, pool): (usize, &PoolDivision),
        sends: &mut PendingSends<'_>,
        intents: &mut Vec<(usize, SortedRow)>,
    ) -> io::Result<Vec<ChildShard>> {
        let mut children = Vec::from_iter((0..pool.after).map(|_| ChildShard::default()));
        let (mut outboxes, mut highest) = (vec![Outbox::default(); pool.after as usize], 0);
        for parent in 0..pool.before {
            let read = self.read(&undivided(&pool.name.backup_part()), parent, &mut |entry| {
                pool.heirs(parent, &entry)?.for_each(|child| children[child as usize].counts.add(&entry));
                if let Some(row) = intent_in(&entry) {
                    intents.push((at, row));
                }
                Ok(())
            });
            let (position, time, (history, mut receipts, outbox)) =
                read.map_err(|error| failure(pool, parent, &error))?;
            sends.add((at, parent), receipts.clone(), &outbox);
            outbox.deal_reminders(&mut outboxes, &|owner| pool.child_of(entity_of(owner)) as usize);
            for number in pool.children(parent) {
                let child = &mut children[number as usize];
                (child.numbers, child.head.0) = ([0, position.term.0, time.0], history.clone());
            }
            // A caller repeats its message to the same number, which refuses it unless it still has the entity.
            if pool.children(parent).contains(&parent) {
                receipts.forget_keeping();
                children[parent as usize].head.1 = receipts;
            }
            highest = position.index.0.max(highest);
        }
        // A sink compares the fencing tokens of one number, which was that of another parent.
        for (child, outbox) in children.iter_mut().zip(outboxes) {
            (child.numbers[0], child.head.2) = (highest, outbox);
        }
        Ok(children)
    }

    /// Writes some children of one parent, and checks them.
    fn write(
        &self,
        (pool, parent): (&PoolDivision, u32),
        some: Range<u32>,
        children: &mut [ChildShard],
    ) -> io::Result<()> {
        let (parts, part, mut open) = (self.store.restored(), pool.name.backup_part(), Vec::new());
        for section in some.clone() {
            let child = &mut children[section as usize];
            let name = SectionHeader { part: part.clone(), section };
            let mut file = parts.create(self.header, &name).map_err(io::Error::other)?;
            file.write(child.numbers.map(u64::to_le_bytes).as_flattened()).map_err(io::Error::other)?;
            open.push((
                file,
                JournalEncoder::new(pool.after, std::mem::take(&mut child.head), child.counts)?,
            ));
        }
        let mut push = |child: u32, entry: &JournalEntry<'_>| -> io::Result<()> {
            let (file, encoder) = &mut open[(child - some.start) as usize];
            encoder.push(entry)?.map_or(Ok(()), |piece| file.write(&piece).map_err(io::Error::other))
        };
        self.read(&undivided(&part), parent, &mut |entry| {
            // All new intents take the place of the first old one.
            if intent_in(&entry).is_some() {
                for child in some.clone() {
                    for (key, value) in &std::mem::take(&mut children[child as usize].intents) {
                        push(child, &JournalEntry::Row { key, value })?;
                    }
                }
            }
            pool.heirs(parent, &entry)?.filter(|it| some.contains(it)).try_for_each(|it| push(it, &entry))
        })?;
        for (child, (mut file, encoder)) in some.zip(open) {
            file.write(&encoder.finish()?).map_err(io::Error::other)?;
            parts.finish(file).map_err(io::Error::other)?;
            let mut found = EntryCounts::default();
            self.read(&part, child, &mut |entry| {
                found.add(&entry);
                Ok(())
            })?;
            if found != children[child as usize].counts {
                return Err(io::Error::other(format!("the new shard {child} does not read back")));
            }
        }
        Ok(())
    }

    fn read(
        &self,
        part: &str,
        shard: u32,
        visit: &mut dyn FnMut(JournalEntry<'_>) -> io::Result<()>,
    ) -> io::Result<(Position, LogTime, JournalHead)> {
        let section = self.store.restored().open(part, shard).map_err(io::Error::other)?;
        let mut reader = BufReader::with_capacity(128 << 10, CountedSection(section, self));
        let (position, time) = read_head(&mut reader)?;
        Ok((position, time, read_journal(&mut reader, visit)?))
    }
}

impl Read for CountedSection<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let (size, files) = (self.0.read(buffer)?, self.1);
        let percent = || (100 * files.read_bytes.get() / files.total_bytes).min(99);
        let before = percent();
        files.read_bytes.set(files.read_bytes.get() + size as u64);
        if let Some(report) = files.progress.filter(|_| percent() > before) {
            report(percent());
        }
        Ok(size)
    }
}

fn intent_in(entry: &JournalEntry<'_>) -> Option<SortedRow> {
    let JournalEntry::Row { key, value } = entry else { return None };
    RowSpace::Transactions.strip(key).map(|_| (Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)))
}

fn failure(pool: &PoolDivision, parent: u32, error: &io::Error) -> io::Error {
    io::Error::other(format!("cannot divide shard {parent} of the pool {}: {error}", pool.name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::persistence::outbox::OutboxMessage;

    #[test]
    fn a_new_shard_inherits_no_more_sends_than_it_can_handle() {
        let mut children = Vec::from_iter((0..12).map(|_| ChildShard::default()));
        let posted = OutboxMessage { to: "user/1".to_owned(), message: 1, body: vec![0_u8; 1 << 20].into() };
        let pool = PoolName::new("default");
        for _ in 0..128 {
            check_outboxes(&pool, &children).unwrap();
            children[1].head.2.send(posted.clone());
        }
        assert!(check_outboxes(&pool, &children).is_err());
        check_outboxes(&pool, &children[..2]).unwrap();
    }
}
