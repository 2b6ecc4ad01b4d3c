//! Lets an operator list kinds and ids, look at one entity, and repeat a send. `inspected_shard` is the host's side.

use std::collections::BTreeMap;
use std::time::Duration;

use actix::Message;
use bytes::Bytes;
use futures_util::future::join;
use serde_json::Value;
use synod_actors::actor::{Accepts, ActorRef, RemoteMessage, RemoteValue, number_of};
use synod_actors::boxed_join::join_all;
use synod_actors::entity_name::checked_name;
use synod_macros::boxed;
use synod_transport::Role;
use synod_wire::json::untyped::json_of;
use tokio::time::{Instant, sleep, timeout_at};

use crate::messages::admin::{
    AskCollectionRows, AskEntity, AskIds, AskKinds, AskPending, KindSummary, MessageExcerpt, RetrySend,
    SendProgress, ShardSends, StoredCollection, StoredReminder,
};
use crate::messages::interfaces::ShardApi;
use crate::model::collections::page::{RowCursor, RowPage};
use crate::naming::keys::json::key_to_json;
use crate::naming::placement_key::shard_of;
use crate::operations::admin::reports::{
    CollectionReport, EntityReport, IdPage, InspectError, KindList, MessageContent, PendingMessage,
    RetryOutcome, ScheduledReminder,
};
use crate::operations::admin::status_and_calls::CONCURRENT_MAX;
use crate::persistence::table::format::rank_of;
use crate::routing::handle::Entities;

/// Maximum number of ids in a page.
pub(crate) const PAGE_MAX: usize = 1_000;
/// Maximum number of pending messages in a report.
const PENDING_MAX: usize = 100;
/// How long a host may take before it is looked for again.
const TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

impl Entities {
    /// The kinds that hosts have or shards store, with their numbers of entities. It waits up to `limit` for shards without a host.
    ///
    /// # Errors
    /// [`InspectError`] if no shard answers.
    #[boxed]
    pub async fn kinds(&self, limit: Duration) -> Result<KindList, InspectError> {
        let until = self.await_shard_count(limit).await?;
        let asks = (0..self.placements().shards()).map(|shard| self.ask_host(shard, AskKinds, until));
        let (mut kinds, mut errors) = (BTreeMap::<String, KindSummary>::new(), Vec::new());
        let mut add = |kind: KindSummary| match kinds.get_mut(&kind.name) {
            Some(sum) => {
                sum.entities += kind.entities;
                sum.hosted |= kind.hosted;
                sum.open |= kind.open;
            }
            None => drop(kinds.insert(kind.name.clone(), kind)),
        };
        for answer in join_all(asks).await {
            match answer {
                Ok(some) => some.into_iter().for_each(&mut add),
                Err(error) => errors.push(error),
            }
        }
        if errors.len() == self.placements().shards() as usize {
            return Err(errors.swap_remove(0));
        }
        let incomplete = errors.iter().map(ToString::to_string).collect();
        Ok(KindList { kinds: kinds.into_values().collect(), incomplete })
    }

    /// Up to `count` ids of a kind's stored entities, 1,000 at most. `after` is the [`IdPage::next`] of the page before.
    ///
    /// The pages have each entity once that is stored during the whole listing, also if shards move or change their host.
    ///
    /// # Errors
    /// [`InspectError`]. A page never skips a shard that does not answer within `limit`.
    #[boxed]
    pub async fn ids(
        &self,
        kind: &str,
        after: Option<&str>,
        count: usize,
        limit: Duration,
    ) -> Result<IdPage, InspectError> {
        let (until, shards) = (self.await_shard_count(limit).await?, self.placements().shards());
        let cursor = checked_name(kind, after.unwrap_or_default()).map_err(InspectError::Invalid)?;
        if !(1..=PAGE_MAX).contains(&count) {
            return Err(InspectError::Invalid(format!("a page has 1 to {PAGE_MAX} ids")));
        }
        let first = after.map_or(0, |_| shard_of(cursor.as_bytes(), shards));
        let (mut ids, mut is_hosted, mut from, mut width) = (Vec::new(), false, first, 1);
        // Each round asks twice as many shards. So a rare kind takes few rounds, and a frequent one wastes few ids.
        while from < shards {
            let ask = |shard| {
                let after = after.filter(|_| shard == first).map(str::to_owned);
                let message = AskIds { kind: kind.to_owned(), after, limit: (count - ids.len()) as u32 };
                self.ask_host(shard, message, until)
            };
            let asks: Vec<_> = (from..shards.min(from + width)).map(ask).collect();
            for answer in join_all(asks).await {
                let some = answer?;
                is_hosted |= some.is_hosted;
                ids.extend(some.ids);
                if ids.len() >= count {
                    ids.truncate(count);
                    return Ok(IdPage { next: ids.last().cloned(), ids });
                }
            }
            (from, width) = (from + width, (2 * width).min(CONCURRENT_MAX as u32));
        }
        if ids.is_empty() && after.is_none() && !is_hosted {
            return Err(InspectError::NoKind(kind.to_owned()));
        }
        Ok(IdPage { ids, next: None })
    }

    /// Continues [`Entities::ids`] in the order that the pool had with fewer shards.
    pub(crate) async fn ids_before_division(
        &self,
        parents: u32,
        (kind, after): (&str, &str),
        count: usize,
        limit: Duration,
    ) -> Result<IdPage, InspectError> {
        let first = shard_of(format!("{kind}/{after}").as_bytes(), parents);
        let (factor, mut ids) = (self.placements().shards() / parents, Vec::<String>::new());
        for parent in first..parents {
            for shard in parent * factor..(parent + 1) * factor {
                let after = (parent == first).then(|| after.to_owned());
                let message = AskIds { kind: kind.to_owned(), after, limit: count as u32 };
                let until = self.deadline_of_member(limit)?;
                ids.extend(self.ask_host(shard, message, until).await?.ids);
                ids.sort_by_cached_key(|id| rank_of(format!("{kind}/{id}")));
                ids.truncate(count);
            }
            if !ids.is_empty() {
                break;
            }
        }
        Ok(IdPage { next: ids.last().cloned(), ids })
    }

    /// One entity's state, reminders and pending messages. The entity does not change, wake up or stay awake for this.
    ///
    /// Call it on the [pool of the kind](Entities::pool_of). The pending messages are those of all pools.
    ///
    /// Each shard is read at another moment. So a message that is being delivered may be both in the state and pending, or in neither.
    ///
    /// # Errors
    /// [`InspectError`] if the entity's shard does not answer within `limit`. An entity that cannot wake has an [`EntityReport::error`].
    #[boxed]
    pub async fn inspect(&self, kind: &str, id: &str, limit: Duration) -> Result<EntityReport, InspectError> {
        let until = self.await_shard_count(limit).await?;
        let name = checked_name(kind, id).map_err(InspectError::Invalid)?;
        let shard = shard_of(name.as_bytes(), self.placements().shards());
        let pools = self.pools().await;
        let searches = join_all(pools.iter().map(|pool| pool.search_outboxes(&name, until)));
        let (entity, outboxes) = join(self.ask_host(shard, AskEntity(name.clone()), until), searches).await;
        let entity = entity?;
        let shown =
            |state: &[u8]| json_of(state).map_err(|error| format!("its state cannot be shown: {error}"));
        let (state, error) = match entity.state.and_then(|state| shown(&state)) {
            Ok(state) => (state, None),
            Err(reason) => (Value::Null, Some(reason)),
        };
        let scheduled = |StoredReminder { name, due_in_ms, date_ms, message }| ScheduledReminder {
            name,
            due_in_ms,
            date_ms,
            message: content_of(message, &entity.messages),
        };
        let indexes = entity.index_keys.chunk_by(|one, next| one.0 == next.0).map(|keys| {
            (keys[0].0.clone(), keys.iter().map(|(_, key)| key_to_json(key).unwrap_or_default()).collect())
        });
        let mut report = EntityReport {
            shard,
            host: entity.host,
            stored: entity.is_stored,
            awake: entity.is_awake,
            locked_by: entity.locked_by,
            state,
            error,
            collections: entity.collections.into_iter().map(collection_report).collect(),
            reminders: entity.reminders.into_iter().map(scheduled).collect(),
            indexes: indexes.collect(),
            reminder_count: entity.reminder_count,
            pending: Vec::new(),
            pending_count: 0,
            incomplete: Vec::new(),
        };
        for (pool, outboxes) in pools.iter().zip(outboxes) {
            pool.add_pending(&mut report, outboxes, &entity.messages);
        }
        Ok(report)
    }

    /// Up to 50 rows of an entity's collection as JSON, in the order of their keys. A value is null if it is larger than 4 KiB.
    ///
    /// Call it on the [pool of the kind](Entities::pool_of). `after` is the `next` of the page before.
    ///
    /// # Errors
    /// [`InspectError`] if the entity's shard does not answer within `limit`.
    #[boxed]
    pub async fn inspect_rows(
        &self,
        kind: &str,
        id: &str,
        collection: &str,
        after: Option<RowCursor>,
        limit: Duration,
    ) -> Result<RowPage<Value, Value>, InspectError> {
        let until = self.await_shard_count(limit).await?;
        let entity = checked_name(kind, id).map_err(InspectError::Invalid)?;
        let shard = shard_of(entity.as_bytes(), self.placements().shards());
        let after = after.and_then(|cursor| cursor.last).map(Bytes::from);
        let ask = AskCollectionRows { entity, collection: collection.to_owned(), after };
        let page = self.ask_host(shard, ask, until).await?;
        let last = page.rows.last().filter(|_| page.has_more);
        let next = last.map(|(key, _)| RowCursor { last: Some(key.to_vec()), era: None, revision: None });
        Ok(RowPage { rows: collection_report(page).rows, next })
    }

    /// Repeats a send that keeps failing now, and waits for the result. `shard` and `number` are those of [`Entities::failed_sends`].
    ///
    /// # Errors
    /// [`InspectError`] if there is no result within `limit`. The send stays, and is repeated as before.
    #[boxed]
    pub async fn retry_send(
        &self,
        shard: u32,
        number: u64,
        limit: Duration,
    ) -> Result<RetryOutcome, InspectError> {
        let until = self.await_shard_count(limit).await?;
        if shard >= self.placements().shards() {
            return Ok(RetryOutcome::Absent);
        }
        let before = match self.ask_host(shard, RetrySend { number, is_poll: false }, until).await? {
            SendProgress::Absent => return Ok(RetryOutcome::Absent),
            SendProgress::OnItsWay => None,
            SendProgress::Failed { attempts, .. } => Some(attempts),
        };
        // The last poll needs time too, or its timeout would blame the wrong shard.
        while Instant::now() + 2 * POLL_INTERVAL < until {
            sleep(POLL_INTERVAL).await;
            match self.ask_host(shard, RetrySend { number, is_poll: true }, until).await? {
                SendProgress::Absent => return Ok(RetryOutcome::Delivered),
                SendProgress::Failed { cause, attempts } if Some(attempts) != before => {
                    return Ok(RetryOutcome::Failed { cause });
                }
                SendProgress::Failed { .. } | SendProgress::OnItsWay => {}
            }
        }
        Err(InspectError::OnItsWay)
    }

    /// The end of a request. Hosts refuse a client in any case, and this tells it why.
    pub(crate) fn deadline_of_member(&self, limit: Duration) -> Result<Instant, InspectError> {
        const LIMIT_MAX: Duration = Duration::from_secs(365 * 86_400);
        if self.system().role() == Role::Client {
            return Err(InspectError::Client);
        }
        Ok(Instant::now() + limit.min(LIMIT_MAX))
    }

    /// Gives that deadline once this node knows the number of shards.
    pub(crate) async fn await_shard_count(&self, limit: Duration) -> Result<Instant, InspectError> {
        let until = self.deadline_of_member(limit)?;
        self.placements().is_counted_by(until).await.then_some(until).ok_or(InspectError::NoHost(0))
    }

    /// The messages to an entity in the outbox of each shard of this pool, in order.
    async fn search_outboxes(&self, name: &str, until: Instant) -> Vec<Result<ShardSends, InspectError>> {
        if !self.placements().is_counted() {
            return vec![Err(InspectError::NoHost(0))];
        }
        let search = |shard| self.ask_host(shard, AskPending(name.to_owned()), until);
        join_all((0..self.placements().shards()).map(search)).await
    }

    /// `messages` are the ids of those that the entity receives.
    fn add_pending(
        &self,
        report: &mut EntityReport,
        outboxes: Vec<Result<ShardSends, InspectError>>,
        messages: &[String],
    ) {
        for (shard, outbox) in (0..).zip(outboxes) {
            let ShardSends { sends, count, unsearched } = outbox.unwrap_or_else(|error| {
                report.incomplete.push(self.placements().pool.label(&error.to_string()));
                ShardSends::default()
            });
            if unsearched > 0 {
                report
                    .incomplete
                    .push(format!("the last {unsearched} sends of shard {shard} were not searched"));
            }
            report.pending_count += count;
            for send in sends.into_iter().take(PENDING_MAX - report.pending.len()) {
                let (cause, attempts) = send.failure.unzip();
                report.pending.push(PendingMessage {
                    pool: self.placements().pool.to_string(),
                    shard,
                    number: send.number,
                    reminder: send.is_reminder,
                    message: content_of(send.message, messages),
                    cause,
                    attempts: attempts.unwrap_or_default(),
                });
            }
        }
    }

    /// Asks whichever node hosts the shard, until one answers as its host.
    pub(crate) async fn ask_host<M, T>(
        &self,
        shard: u32,
        message: M,
        until: Instant,
    ) -> Result<T, InspectError>
    where
        M: RemoteMessage + Message<Result = Option<T>> + Clone,
        T: RemoteValue,
        ShardApi: Accepts<M>,
    {
        Ok(self.find_host(shard, message, until).await?.0)
    }

    /// The same, and gives the region that has answered too.
    pub(crate) async fn find_host<M, T>(
        &self,
        shard: u32,
        message: M,
        until: Instant,
    ) -> Result<(T, ActorRef<ShardApi>), InspectError>
    where
        M: RemoteMessage + Message<Result = Option<T>> + Clone,
        T: RemoteValue,
        ShardApi: Accepts<M>,
    {
        let asking = async move {
            loop {
                let status = self.shard(shard).await;
                if let Some(region) = self.hosting(&status).await {
                    match region.ask(message.clone()).deadline(TIMEOUT).await.map_err(|error| error.cause) {
                        Ok(Some(answer)) => return Ok((answer, region)),
                        Err(cause) if !cause.is_passing() => {
                            return Err(InspectError::Failed { shard, cause });
                        }
                        Ok(None) | Err(_) => {}
                    }
                }
                sleep(POLL_INTERVAL).await;
            }
        };
        timeout_at(until, asking).await.unwrap_or(Err(InspectError::NoHost(shard)))
    }
}

fn collection_report(StoredCollection { name, count, has_more, rows }: StoredCollection) -> CollectionReport {
    let rows = rows.into_iter().map(|(key, value)| {
        (key_to_json(&key).unwrap_or_default(), value.and_then(|it| json_of(&it).ok()).unwrap_or_default())
    });
    CollectionReport { name, count, more: has_more, rows: rows.collect() }
}

fn content_of(excerpt: MessageExcerpt, messages: &[String]) -> MessageContent {
    MessageContent {
        id: messages.iter().find(|id| number_of(id) == excerpt.message).cloned(),
        bytes: excerpt.bytes,
        body: excerpt.body.and_then(|body| json_of(&body).ok()).unwrap_or_default(),
    }
}
