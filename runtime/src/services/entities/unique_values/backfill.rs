//! Claims the declared values of a shard's stored entities, and reports the duplicates.
//!
//! It keeps its progress in the head and the gaps of an index. A program without the declaration removes those, so it runs again after a roll-back.
//! `Checking` visits the entities that hold a claim, `Building` all stored ones, and `Ready` the gaps until none is left.

use std::future::ready;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::actor::ActorSystem;
use crate::error::Cause;
use crate::node::{Node, Problem, Service};
use crate::services::entities::indexes::backfill::{IndexedShard, wait_until};
use crate::services::entities::indexes::layout::{IndexHead, IndexPhase, IndexRows, count_of};
use crate::services::entities::indexes::owned::OwnedIndexes;
use crate::services::entities::kinds::registry::Kinds;
use crate::services::entities::kinds::unique_definition::UniqueDefinition;
use crate::services::entities::messages::admin::AskIds;
use crate::services::entities::persistence::change::{RowUpdate, ShardChange};
use crate::services::entities::persistence::pages::Pages;
use crate::services::entities::persistence::rows::keys::{RowOrder, RowSpan};
use crate::services::entities::persistence::rows::scan::RowScan;
use crate::services::entities::routing::pools::Pools;
use crate::services::entities::row_access::read_committed;
use crate::services::entities::shard_turn::ShardTurn;
use crate::services::entities::transactions::error::TransactionError;
use crate::services::entities::transactions::intent::{has_intent, intents_where};
use crate::services::entities::unique_upkeep::claim_row;
use crate::services::entities::unique_values::claim::{PAGE_MAX, claim_all};
use crate::services::replicated::DEADLINE;

/// The pause after a failure, and after a page of gaps.
const RETRY_DELAY: Duration = Duration::from_secs(3);
/// Maximum number of shards that a node reports.
const PROBLEMS_MAX: usize = 5;
const UNFINISHED: &str = "is being claimed for stored entities, whose values others can still take";

/// Those of one pool on a host, among its settings.
#[derive(Default)]
pub(crate) struct ClaimBackfills {
    /// Shards take turns, which bounds the open transactions.
    pace: tokio::sync::Mutex<()>,
    reports: Mutex<Vec<Weak<ClaimReport>>>,
}

type ClaimReport = Mutex<Option<String>>;

struct ClaimBackfill {
    shard: IndexedShard,
    system: ActorSystem,
    pages: Arc<Pages>,
    unique: UniqueDefinition,
    host: Arc<ClaimBackfills>,
    report: Arc<ClaimReport>,
}

impl ClaimBackfills {
    pub(crate) fn add(node: &Node, kinds: Kinds) -> Kinds {
        if UniqueDefinition::all(&kinds.settings).iter().all(|it| it.method.is_none()) {
            return kinds;
        }
        let host = Arc::<Self>::default();
        node.add_service(host.clone());
        kinds.with_settings(host)
    }

    /// Starts those of a tenure. They end with `owned`.
    pub(crate) fn open(turn: &mut dyn ShardTurn, shard: &IndexedShard, owned: &mut OwnedIndexes) {
        let settings = turn.shard().kinds.settings.clone();
        for unique in UniqueDefinition::all(&settings).iter().filter(|it| it.method.is_some()) {
            let (rows, source) = (IndexRows::of_unique(unique), unique.source);
            let mut head = shard.journal.inspect(|it| rows.head(it));
            if head.source != source {
                head =
                    IndexHead { phase: IndexPhase::Checking, source, has_gaps: true, ..IndexHead::default() };
                turn.stage(rows.reset(Some(&head)));
            }
            if !head.has_gaps {
                continue;
            }
            let (host, report) = (settings.expect::<Self>(), Arc::<ClaimReport>::default());
            host.reports.lock().retain(|it| it.strong_count() > 0);
            host.reports.lock().push(Arc::downgrade(&report));
            let (system, pages) = (turn.shard().system.clone(), turn.shard().pages.clone());
            let backfill =
                ClaimBackfill { shard: shard.clone(), system, pages, unique: unique.clone(), host, report };
            owned.spawn(Box::pin(async move { backfill.run(head).await }));
        }
    }
}

impl Service for ClaimBackfills {
    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let mut problems = Vec::<Problem>::new();
        for report in self.reports.lock().iter().filter_map(Weak::upgrade) {
            let text = report.lock().clone().filter(|text| problems.iter().all(|it| it.text != *text));
            problems.extend(text.map(|text| Problem::new("unique", text)));
            problems.truncate(PROBLEMS_MAX);
        }
        Box::pin(ready(problems))
    }
}

impl ClaimBackfill {
    /// `None` if the tenure has ended.
    async fn run(&self, mut head: IndexHead) -> Option<()> {
        if self.shard.journal.inspect(|it| count_of(it, self.unique.owner_kind)) > 0 {
            self.report(UNFINISHED);
        }
        // Another program may have prepared these transactions, which set values without claims.
        self.shard.settle().await?;
        let earlier = self.shard.journal.inspect(|it| intents_where(it, &|_| true));
        wait_until(&self.shard.journal, &|it| !earlier.iter().any(|intent| has_intent(it, intent))).await;
        while head.has_gaps {
            match self.step(&mut head).await {
                Ok(changes) => {
                    self.shard.with(|turn| changes.into_iter().for_each(|it| _ = turn.stage(vec![it])))?;
                    self.shard.settle().await?;
                }
                Err(reason) => {
                    self.report(&format!(
                        "{UNFINISHED}. That waits for the end of a rollout or a fault: {reason}"
                    ));
                    sleep(RETRY_DELAY).await;
                }
            }
        }
        Some(())
    }

    /// Handles a page of entities, and gives the changes that record it. After an error, `head` is unchanged.
    async fn step(&self, head: &mut IndexHead) -> Result<Vec<ShardChange>, String> {
        let UniqueDefinition { name, owner_kind, .. } = self.unique;
        let (rows, mut ids) = (IndexRows::of_unique(&self.unique), self.next_ids(head).await?);
        let permit = self.host.pace.lock().await;
        let owners = claim_all(&self.system, owner_kind, name, &ids).await;
        drop(permit);
        let (is_ready, mut changes, mut open) =
            (head.phase == IndexPhase::Ready, Vec::<ShardChange>::new(), None);
        for (id, owner) in ids.iter().zip(owners) {
            let gap = match owner {
                Ok(owner) => owner.filter(|it| it != id).map(|it| format!("{id:?} has the value of {it:?}")),
                Err(TransactionError::Failed { position: 0, cause })
                    if !matches!(cause, Cause::Timeout | Cause::MailboxFull | Cause::Unreachable) =>
                {
                    Some(format!("{id:?} gives no value ({cause})"))
                }
                Err(error) => return Err(error.to_string()),
            };
            match (gap, is_ready) {
                (Some(_), false) => {
                    changes.push(RowUpdate::Put { key: rows.gap(id), value: Bytes::new() }.into())
                }
                (Some(gap), true) => open = open.or(Some(gap)),
                (None, true) => changes.push(RowUpdate::Remove(rows.gap(id)).into()),
                (None, false) => {}
            }
        }
        if let Some(gap) = open {
            let list = format!("`synod entities claim {owner_kind} {name}` lists all");
            self.report(&format!("does not hold: {gap}. Change or erase the entity. {list}"));
            sleep(RETRY_DELAY).await;
        }
        match head.phase {
            _ if !ids.is_empty() => {}
            IndexPhase::Removed | IndexPhase::Checking => head.phase = IndexPhase::Building,
            IndexPhase::Building => head.phase = IndexPhase::Ready,
            IndexPhase::Ready => head.has_gaps = head.last.is_some(),
        }
        head.last = ids.pop();
        if !is_ready || !head.has_gaps {
            changes.push(rows.set_head(Some(&*head)));
        }
        Ok(changes)
    }

    async fn next_ids(&self, head: &IndexHead) -> Result<Vec<String>, String> {
        let prefix = match head.phase {
            IndexPhase::Removed | IndexPhase::Checking => claim_row(self.unique.name, ""),
            IndexPhase::Building => return self.stored_ids(head.last.clone()).await,
            IndexPhase::Ready => IndexRows::of_unique(&self.unique).gap(""),
        };
        let mut span = RowSpan::of_prefix(&prefix);
        if let Some(last) = &head.last {
            span = span.after(&[&prefix[..], last.as_bytes()].concat(), RowOrder::Ascending);
        }
        let scan = RowScan { rows_max: PAGE_MAX, ..RowScan::all(span) };
        let found =
            read_committed(&self.shard.journal, &self.pages, &scan).await.map_err(|it| it.to_string())?;
        Ok(found
            .rows
            .iter()
            .map(|(key, _)| String::from_utf8_lossy(&key[prefix.len()..]).into_owned())
            .collect())
    }

    async fn stored_ids(&self, after: Option<String>) -> Result<Vec<String>, String> {
        let (kind, unknown) = (self.unique.owner_kind, "its pool is not known");
        let pool = Pools::of(&self.system).ok_or(unknown)?.route(kind).await.ok_or(unknown)?;
        let ask = AskIds { kind: kind.to_owned(), after, limit: PAGE_MAX as u32 };
        let listed = pool.ask_host(self.shard.number, ask, Instant::now() + DEADLINE).await;
        Ok(listed.map_err(|it| it.to_string())?.ids)
    }

    fn report(&self, what: &str) {
        let UniqueDefinition { name, owner_kind, .. } = self.unique;
        *self.report.lock() = Some(format!("the unique value {name} of {owner_kind} {what}"));
    }
}
