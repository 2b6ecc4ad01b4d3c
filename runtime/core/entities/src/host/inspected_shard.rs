//! A host's answers to an operator who inspects its shard. They read the journal, and never touch an entity that is awake.
//!
//! The work for each answer is bounded, because it runs on the shard's thread and holds the journal's lock.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::ControlFlow;
use std::time::Duration;

use actix::{MessageResult, ResponseFuture};
use bytes::Bytes;
use synod_actors::entity_name::{id_of, kind_of};
use synod_cluster::replicated::Replicated;
use synod_protocols::LogTime;
use synod_protocols::shard::transaction::OutboxTraffic;
use synod_protocols::small_code::{CollectMap, SortCold};

use crate::features::indexes::layout::stored_index_keys;
use crate::features::shard_turn::ShardTurn;
use crate::features::transactions::inspection::holder_of;
use crate::host::region::{HostContext, Region, RegionHandler};
use crate::limits::quarantine::work::UserWork;
use crate::messages::admin::{
    AskCollectionRows, AskEntity, AskFailedSends, AskIds, AskKinds, AskPending, DropSend, KindSummary,
    MessageExcerpt, RetrySend, SendProgress, SendState, ShardIds, ShardSends, StoredCollection, StoredEntity,
    StoredReminder, StoredSend,
};
use crate::messages::transactions::traffic_of;
use crate::operations::admin::inspection::PAGE_MAX;
use crate::operations::admin::stored_collections::{stored_collections, stored_page};
use crate::persistence::far_reminders::FarReminder;
use crate::persistence::journal::Journal;
use crate::persistence::outbox::OutboxMessage;
use crate::persistence::record::EntityRecord;
use crate::persistence::rows::scan::RowView;
use crate::persistence::side_records::{FAR_REMINDERS, split_owner};
use crate::persistence::table::lookup::RecordLookup;
use crate::persistence::table::view::TableView;

/// Maximum number of sends or reminders that one answer looks at.
const SEARCHED_MAX: usize = 100_000;
/// Maximum number of reminders in an answer, and of the characters of each name.
const REMINDERS_MAX: usize = 100;
const NAME_CHARS_MAX: usize = 256;
/// Maximum number of failed sends that one shard lists.
const LISTED_MAX: usize = 100;
/// Maximum number of sends in an answer.
const SENDS_MAX: usize = 20;
/// Maximum size of a message whose fields are shown.
const BODY_BYTES_MAX: usize = 4 << 10;

impl RegionHandler<AskKinds> for Region {
    type Result = MessageResult<AskKinds>;

    fn handle(&mut self, _: AskKinds) -> Self::Result {
        let kinds = &self.host.kinds;
        let mut counts: BTreeMap<Box<str>, usize> = self.journal.inspect(|it| {
            it.table().counts().kinds().map(|(kind, count)| (kind.into(), count)).collect_map()
        });
        for name in kinds.names() {
            counts.entry(name.into()).or_default();
        }
        let summary = |(name, entities): (Box<str>, usize)| KindSummary {
            entities: entities as u64,
            hosted: kinds.find(&name).is_some(),
            open: kinds.is_open(&name),
            name: name.into(),
        };
        MessageResult(self.owner.tenure().map(|_| counts.into_iter().map(summary).collect()))
    }
}

impl RegionHandler<AskIds> for Region {
    type Result = ResponseFuture<Option<ShardIds>>;

    fn handle(&mut self, AskIds { kind, after, limit }: AskIds) -> Self::Result {
        let (is_current, journal, pages) = (self.is_current(), self.journal.clone(), self.host.pages.clone());
        let is_hosted = self.host.kinds.find(&kind).is_some();
        Box::pin(async move {
            is_current.await.then_some(())?;
            let prefix = format!("{kind}/");
            let last = after.map(|id| format!("{prefix}{id}"));
            let (table, mut ids) = (journal.inspect(|journal| journal.table().freeze()), Vec::new());
            let list = move || {
                let scanned = table.scan(&prefix, last.as_deref(), &mut |found| {
                    if ids.len() == PAGE_MAX.min(limit as usize) {
                        return Ok(ControlFlow::Break(()));
                    }
                    ids.push(id_of(found.name).to_owned());
                    Ok(ControlFlow::Continue(()))
                });
                scanned.ok().map(|_| ShardIds { ids, is_hosted })
            };
            pages.on_reader(list).await?
        })
    }
}

impl RegionHandler<AskEntity> for Region {
    type Result = ResponseFuture<Option<StoredEntity>>;

    fn handle(&mut self, AskEntity(name): AskEntity) -> Self::Result {
        let (is_current, is_awake) = (self.is_current(), self.tenure.residents.contains(&name));
        let (host, journal) = (self.host.clone(), self.journal.clone());
        Box::pin(async move {
            is_current.await.then_some(())?;
            let locked_by = journal.inspect(|journal| holder_of(journal, &name));
            let (record, mut list, far, rows) = read_entity(&journal, &name);
            let messages = host.kinds.find(kind_of(&name)).map(|kind| kind.messages().to_vec());
            let messages = messages.unwrap_or_default().into_iter().map(str::to_owned).collect();
            let (node, pages) = (host.system.name().to_string(), host.pages.clone());
            // Reading blocks, and replaying events may take long.
            let read = move || {
                let listed = far.map_or(Ok(()), |table| list.add_far(&table, &name));
                let (mut collections, mut index_keys) = (Vec::new(), Vec::new());
                let indexes = host.kinds.indexes(kind_of(&name));
                let listed = listed
                    .and_then(|()| stored_index_keys(indexes, &rows, &name))
                    .map(|all| index_keys = all);
                let listed =
                    listed.and_then(|()| stored_collections(&rows, &name)).map(|all| collections = all);
                let (is_stored, state) = match listed.and_then(|()| record.read(&name)) {
                    Ok(record) => (record.is_some(), state_of(&host, &name, record.as_ref())),
                    Err(error) => {
                        (true, Err(format!("it cannot wake: its host cannot read its disk: {error}")))
                    }
                };
                let ReminderList { first: reminders, count: reminder_count, .. } = list;
                StoredEntity {
                    host: node,
                    is_stored,
                    is_awake,
                    state,
                    messages,
                    reminders,
                    reminder_count,
                    collections,
                    locked_by,
                    index_keys,
                }
            };
            pages.on_reader(read).await
        })
    }
}

impl RegionHandler<AskCollectionRows> for Region {
    type Result = ResponseFuture<Option<StoredCollection>>;

    fn handle(&mut self, ask: AskCollectionRows) -> Self::Result {
        let (is_current, journal, pages) = (self.is_current(), self.journal.clone(), self.host.pages.clone());
        Box::pin(async move {
            is_current.await.then_some(())?;
            let rows = journal.inspect(|journal| journal.row_view().clone());
            pages.on_reader(move || stored_page(&rows, ask).ok()).await?
        })
    }
}

impl RegionHandler<AskPending> for Region {
    type Result = MessageResult<AskPending>;

    fn handle(&mut self, AskPending(name): AskPending) -> Self::Result {
        if self.owner.tenure().is_none() {
            return MessageResult(None);
        }
        let arrived: BTreeSet<u64> = self.tenure.outbox.arrived.numbers().iter().copied().collect();
        let mut found = self.journal.inspect(|journal| {
            let outbox = journal.outbox();
            let mut to_it = outbox.after(0).take(SEARCHED_MAX).filter(|(number, posted)| {
                posted.to == name && !arrived.contains(number) && outbox.is_cancelled(*number) != Some(true)
            });
            let stored = |(number, posted): (u64, &OutboxMessage)| StoredSend {
                number,
                is_reminder: outbox.is_cancelled(number).is_some(),
                message: excerpt_of(posted),
                failure: None,
            };
            let sends: Vec<StoredSend> = to_it.by_ref().take(SENDS_MAX).map(stored).collect();
            let count = (sends.len() + to_it.count()) as u64;
            ShardSends { sends, count, unsearched: outbox.len().saturating_sub(SEARCHED_MAX) as u64 }
        });
        let mut failures = self.failures(&Vec::from_iter(found.sends.iter().map(|send| send.number)));
        found.sends.iter_mut().for_each(|send| send.failure = failures.remove(&send.number));
        MessageResult(Some(found))
    }
}

impl RegionHandler<RetrySend> for Region {
    type Result = MessageResult<RetrySend>;

    fn handle(&mut self, RetrySend { number, is_poll }: RetrySend) -> Self::Result {
        if self.owner.tenure().is_none() {
            return MessageResult(None);
        }
        if self.tenure.outbox.arrived.numbers().contains(&number)
            || !self.journal.inspect(|it| it.outbox().contains(number))
        {
            return MessageResult(Some(SendProgress::Absent));
        }
        let Some((cause, attempts)) = self.failures(&[number]).remove(&number) else {
            return MessageResult(Some(SendProgress::OnItsWay));
        };
        if !is_poll {
            self.tenure.outbox.sender.queues().for_each(|queue| queue.retry_now(number));
        }
        MessageResult(Some(SendProgress::Failed { cause, attempts }))
    }
}

impl RegionHandler<AskFailedSends> for Region {
    type Result = MessageResult<AskFailedSends>;

    fn handle(&mut self, _: AskFailedSends) -> Self::Result {
        let failed = self
            .tenure
            .outbox
            .sender
            .queues()
            .flat_map(|queue| queue.failed(self.settings.shard, LISTED_MAX, |_| true));
        let mut sends: Vec<_> = failed.take(LISTED_MAX).collect();
        sends.sort_cold_by_key(|send| send.number);
        sends.extend(self.unread_errors.listed());
        MessageResult(self.owner.tenure().map(|_| sends))
    }
}

impl RegionHandler<DropSend> for Region {
    type Result = MessageResult<DropSend>;

    fn handle(&mut self, DropSend { number }: DropSend) -> Self::Result {
        if self.owner.tenure().is_none() {
            return MessageResult(SendState::Undecided);
        }
        if !self.journal.inspect(|journal| journal.outbox().contains(number)) {
            return MessageResult(SendState::Absent);
        }
        let traffic = |it: &mut Journal| Some(traffic_of(it.outbox().after(number - 1).next()?.1.message));
        if self.journal.inspect(traffic).is_some_and(|traffic| traffic != OutboxTraffic::Send) {
            return MessageResult(SendState::OfTransaction);
        }
        let Some(envelope) = self.tenure.outbox.sender.queues().find_map(|queue| queue.take_retrying(number))
        else {
            return MessageResult(SendState::Undecided);
        };
        let (node, entity) = (self.host.system.name(), &*envelope.entity);
        tracing::warn!(%node, shard = self.settings.shard, number, entity, "an operator has dropped a send that failed");
        self.tenure.outbox.arrived.numbers().push(number);
        self.gather_arrived();
        self.work();
        MessageResult(SendState::Dropping)
    }
}

impl Region {
    /// The last cause and the number of attempts of those of these sends that wait for a retry.
    fn failures(&self, numbers: &[u64]) -> BTreeMap<u64, (String, u32)> {
        let queues = self.tenure.outbox.sender.queues().take_while(|_| !numbers.is_empty());
        let failed = queues
            .flat_map(|queue| queue.failed(self.settings.shard, numbers.len(), |it| numbers.contains(&it)));
        failed.map(|send| (send.number, (send.cause, send.attempts))).collect_map()
    }
}

/// The first reminders of an entity by name, and the number of all.
struct ReminderList {
    now: LogTime,
    first: Vec<StoredReminder>,
    count: u64,
}

impl ReminderList {
    fn add(&mut self, (name, due, posted, date_ms): (&str, LogTime, &OutboxMessage, Option<u64>)) {
        self.count += 1;
        let at = self.first.partition_point(|it| it.name.as_str() <= name);
        if at < REMINDERS_MAX {
            let name = name.chars().take(NAME_CHARS_MAX).collect();
            let due_in_ms = Duration::from_nanos(due.0.saturating_sub(self.now.0)).as_millis() as u64;
            self.first.insert(at, StoredReminder { name, due_in_ms, date_ms, message: excerpt_of(posted) });
            self.first.truncate(REMINDERS_MAX);
        }
    }

    /// Blocks.
    fn add_far(&mut self, table: &TableView, entity: &str) -> io::Result<()> {
        let scanned = table.scan(&[FAR_REMINDERS, entity, "\n"].concat(), None, &mut |found| {
            let ((owner, name), far) = (split_owner(found.name), FarReminder::of(&found.record()?)?);
            if owner == entity {
                self.add((name, far.due, &far.posted, far.date_ms));
            }
            Ok(if self.count < SEARCHED_MAX as u64 {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            })
        });
        scanned.map(drop)
    }
}

/// An entity's record, its reminders in memory, the table if that may have more, and the rows.
fn read_entity(
    journal: &Replicated<Journal>,
    name: &str,
) -> (RecordLookup, ReminderList, Option<TableView>, RowView) {
    journal.inspect(|journal| {
        let mut list = ReminderList { now: journal.time(), first: Vec::new(), count: 0 };
        journal.outbox().reminders_of(name).take(SEARCHED_MAX).for_each(|reminder| list.add(reminder));
        (
            journal.records().lookup(name),
            list,
            journal.far_marked().map(|_| journal.records().clone()),
            journal.row_view().clone(),
        )
    })
}

/// Wakes a copy of the entity, and encodes its state. Blocks.
fn state_of(host: &HostContext, name: &str, record: Option<&EntityRecord>) -> Result<Bytes, String> {
    let kind = host.kinds.find(kind_of(name)).ok_or("it cannot wake: its host has no such kind")?;
    let _running =
        host.quarantine.admit(name, UserWork::WAKE).map_err(|_| "it cannot wake: it is set aside")?;
    let entity = kind.wake(record).map_err(|reason| format!("it cannot wake: {reason}"))?;
    Ok(entity.encoded().ok_or("its state cannot be encoded")?.freeze())
}

fn excerpt_of(OutboxMessage { message, body, .. }: &OutboxMessage) -> MessageExcerpt {
    let shown = (body.len() <= BODY_BYTES_MAX).then(|| body.clone());
    MessageExcerpt { message: *message, bytes: body.len() as u64, body: shown }
}
