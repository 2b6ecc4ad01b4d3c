//! Walks what the entities in a backup have stored, in one pass and without a node. It runs no code of the program.

use std::io::{self, BufReader, Read};
use std::path::Path;

use synod_cluster::kv::visit_snapshot;
use synod_cluster::node::KV;
use synod_cluster::replicated::{part_of_service, read_sessions};
use synod_cluster::schema_rows::{SchemaRows, trees_in};
use synod_storage::{ArchiveReader, BackupFault, BackupReader, SectionHeader};

use crate::features::history::layout::event_of_key;
use crate::model::collections::stored_form::split_row_key;
use crate::model::stored_schema::checked_kinds::{CheckedKinds, mark_of};
use crate::model::workflow_steps::name::WorkflowName;
use crate::naming::pool::PoolName;
use crate::operations::backup::export::read_head;
use crate::persistence::annotations::{count_in, counted_entity, is_counter};
use crate::persistence::far_reminders::FarReminder;
use crate::persistence::outbox::OutboxMessage;
use crate::persistence::record::EntityRecord;
use crate::persistence::rows::keys::RowSpace;
use crate::persistence::sequential::{JournalEntry, read_journal};
use crate::persistence::side_records::{FAR_REMINDERS, SideRecord};

/// The schemas come first. Each shard then gives its rows in the order of their keys, and the rest in any order.
pub(crate) enum BackupItem<'a> {
    /// The text of the pool's schemas. Release 0.2.1 stores none.
    Schemas(&'a [u8]),
    Row(BackupRow<'a>),
    /// An event in a history: its entity, its number and its encoded `StoredEvent`.
    Event(&'a str, u64, &'a [u8]),
    /// With its name. An entity that has only rows or reminders has no record.
    Entity(&'a str, EntityRecord),
    /// How many events the saved state of this entity replaces. Most entities lack it, which means none.
    Count(&'a str, u64),
    /// The history of one that has not ended.
    Workflow(WorkflowName, EntityRecord),
    /// A send. Those of all pools come, because a sender keeps them.
    Message(&'a OutboxMessage),
    /// The same for a reminder.
    Reminder(&'a OutboxMessage),
    /// A shard's part of an undecided transaction.
    Intent,
    /// The name of a further record.
    Other(&'a str),
}

/// A row of a collection, as it is stored.
#[derive(Clone, Copy)]
pub(crate) struct BackupRow<'a> {
    pub(crate) entity: &'a str,
    pub(crate) collection: &'a str,
    pub(crate) key: &'a [u8],
    pub(crate) value: &'a [u8],
}

/// Reads the items of a pool. They count only after success, because a file can be cut off. `path` names it in errors. Blocks.
pub(crate) fn walk_backup(
    (backup, path): (&mut dyn Read, &Path),
    pool: &PoolName,
    visit: &mut dyn FnMut(BackupItem<'_>),
) -> Result<(), BackupFault> {
    let mut archive = ArchiveReader::open(backup, path)?;
    while let Some(SectionHeader { part, section }) = archive.next_section()? {
        let walked = if part == part_of_service(KV) {
            let source: &mut dyn Read = &mut archive;
            walk_first_map(&mut BackupReader::open(source, path)?, pool, visit)
        } else if PoolName::is_backup_part(&part) {
            let is_own = part == pool.backup_part();
            walk_shard(&mut archive, &mut |item| {
                if is_own || matches!(item, BackupItem::Message(_) | BackupItem::Reminder(_)) {
                    visit(item);
                }
            })
        } else {
            continue;
        };
        walked.map_err(|error| {
            error.downcast::<BackupFault>().unwrap_or_else(|error| BackupFault::Read {
                path: path.to_owned(),
                source: io::Error::other(format!("section {section} of {part}: {error}")),
            })
        })?;
    }
    Ok(())
}

fn walk_first_map(
    state: &mut dyn Read,
    pool: &PoolName,
    visit: &mut dyn FnMut(BackupItem<'_>),
) -> io::Result<()> {
    read_sessions(state)?;
    let (keys, mut text) = (SchemaRows::keys(pool.as_str()), Vec::new());
    let (checked_key, mut checked) = (CheckedKinds::key(pool), CheckedKinds::of_row(None));
    visit_snapshot(state, &mut |key, value| {
        if keys.iter().any(|it| it == key) {
            text.extend_from_slice(value);
        } else if key == checked_key {
            checked = CheckedKinds::of_value(value);
        }
    })?;
    if !text.is_empty() {
        for kind in checked.covered(&trees_in(&text)) {
            text.extend(mark_of(kind).to_string().bytes());
        }
        visit(BackupItem::Schemas(&text));
    }
    Ok(())
}

fn walk_shard(section: &mut dyn Read, visit: &mut dyn FnMut(BackupItem<'_>)) -> io::Result<()> {
    read_head(section)?;
    let (_, _, outbox) = read_journal(&mut BufReader::new(section), &mut |entry| {
        match entry {
            JournalEntry::Row { key, .. } if RowSpace::Transactions.strip(key).is_some() => {
                visit(BackupItem::Intent)
            }
            JournalEntry::Row { key, value } => {
                if let Some(((entity, _), (collection, key))) =
                    RowSpace::Collections.split(key).zip(split_row_key(key))
                {
                    visit(BackupItem::Row(BackupRow { entity, collection, key, value }));
                } else if let Some((entity, number)) = event_of_key(key) {
                    visit(BackupItem::Event(entity, number, value));
                }
            }
            JournalEntry::Record(row) if row.name.starts_with(SideRecord::Open.prefix()) => {
                visit(BackupItem::Workflow(WorkflowName::of_record(row.name), row.record()?));
            }
            JournalEntry::Record(row) if row.name.starts_with(FAR_REMINDERS) => {
                visit(BackupItem::Reminder(&FarReminder::of(&row.record()?)?.posted));
            }
            JournalEntry::Record(row) if is_counter(row.name) => match counted_entity(row.name) {
                Some(entity) => visit(BackupItem::Count(entity, count_in(&row.record()?))),
                None => visit(BackupItem::Other(row.name)),
            },
            JournalEntry::Record(row) => visit(BackupItem::Entity(row.name, row.record()?)),
        }
        Ok(())
    })?;
    let sent = outbox.after(0).filter(|(number, _)| outbox.is_cancelled(*number) != Some(true));
    sent.for_each(|it| visit(BackupItem::Message(it.1)));
    outbox.reminders().for_each(|it| visit(BackupItem::Reminder(it.1)));
    Ok(())
}
