//! Claims the declared values of a shard's stored entities, and reports the duplicates.
//!
//! It keeps its progress in the head and the gaps of an index. A program without the declaration removes those, so it runs again after a roll-back.
//! `Checking` visits the entities that hold a claim, `Building` all stored ones, and `Ready` the gaps until none is left.
//!
//! Any shard may store the holder of a value. So a shard lets no value be taken until it has seen all shards `Ready`, which its head records.

use std::future::ready;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use synod_actors::actor::ActorSystem;
use synod_actors::entity_name::kind_of;
use synod_cluster::node::{Node, Problem, Service};
use synod_cluster::replicated::DEADLINE;
use synod_wire::error::Cause;
use tokio::time::{Instant, sleep};

use crate::features::indexes::backfill::{IndexedShard, wait_until};
use crate::features::indexes::layout::{CLAIMS, IndexHead, IndexPhase, IndexRows, count_of};
use crate::features::indexes::owned::OwnedIndexes;
use crate::features::shard_turn::{ShardContext, ShardTurn};
use crate::features::transactions::error::TransactionError;
use crate::features::transactions::intent::{has_intent, intents_where};
use crate::features::unique_upkeep::claim_row;
use crate::features::unique_values::claim::{PAGE_MAX, claim_all};
use crate::messages::admin::AskIds;
use crate::messages::unique_values::{AskClaimed, needs_all_claims};
use crate::model::kinds::registry::Kinds;
use crate::model::kinds::unique_definition::UniqueDefinition;
use crate::model::row_access::read_committed;
use crate::model::transaction_call::TransactionCall;
use crate::persistence::change::{RowUpdate, ShardChange};
use crate::persistence::journal::Journal;
use crate::persistence::pages::Pages;
use crate::persistence::rows::keys::{RowOrder, RowSpan};
use crate::persistence::rows::scan::RowScan;
use crate::routing::handle::Entities;
use crate::routing::pools::Pools;

/// The longest pause after a failure, and the pause after a page of gaps.
const RETRY_DELAY: Duration = Duration::from_secs(3);
/// The first pause after a failure, and the pause between two questions to an unfinished shard.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Maximum number of shards that a node reports.
const PROBLEMS_MAX: usize = 5;
const UNFINISHED: &str = "is being claimed for stored entities, so new claims wait";

/// Those of one pool on a host, among its settings.
#[derive(Default)]
pub(crate) struct ClaimBackfills {
    /// Shards take turns, which bounds the open transactions.
    pace: tokio::sync::Mutex<()>,
    reports: Mutex<Vec<Weak<ClaimReport>>>,
    /// For each value, the start of the last survey that found all shards ready. The shards of a host share it.
    surveys: tokio::sync::Mutex<Vec<(&'static str, Instant)>>,
}

type ClaimReport = Mutex<Option<String>>;

struct ClaimBackfill {
    shard: IndexedShard,
    system: ActorSystem,
    pages: Arc<Pages>,
    unique: UniqueDefinition,
    host: Arc<ClaimBackfills>,
    report: Arc<ClaimReport>,
    shard_count: u32,
    began: Instant,
}

/// Whether a call of a transaction has to wait, because stored entities may have values without claims.
pub(crate) fn awaits_backfill(shard: ShardContext<'_>, call: &TransactionCall) -> bool {
    let is_its_value = |it: &&UniqueDefinition| it.method.is_some() && it.name == kind_of(&call.entity);
    let Some(unique) = UniqueDefinition::all(&shard.kinds.settings).iter().find(is_its_value) else {
        return false;
    };
    let head = shard.journal.inspect(|it| IndexRows::of_unique(unique).head(it));
    let is_finished = is_claimed(&head, unique.source) && !head.awaits_shards;
    !is_finished && needs_all_claims(call.message, &call.body)
}

/// The answer of one shard.
pub(crate) fn has_claimed(journal: &mut Journal, ask: &AskClaimed) -> bool {
    is_claimed(&IndexRows { kind: &ask.kind, name: CLAIMS }.head(journal), ask.source)
}

fn is_claimed(head: &IndexHead, source: u64) -> bool {
    head.source == source && head.phase == IndexPhase::Ready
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
            let backfill = ClaimBackfill {
                shard: shard.clone(),
                system: turn.shard().system.clone(),
                pages: turn.shard().pages.clone(),
                unique: unique.clone(),
                host,
                report,
                shard_count: turn.shard().shards,
                began: Instant::now(),
            };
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
        let mut pause = POLL_INTERVAL;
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
                    sleep(pause).await;
                    pause = RETRY_DELAY.min(2 * pause);
                }
            }
        }
        Some(())
    }

    /// Handles a page of entities, and gives the changes that record it. After an error, `head` is unchanged.
    async fn step(&self, head: &mut IndexHead) -> Result<Vec<ShardChange>, String> {
        if head.awaits_shards {
            self.survey_shards().await?;
            head.awaits_shards = false;
            return Ok(vec![IndexRows::of_unique(&self.unique).set_head(Some(&*head))]);
        }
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
            IndexPhase::Building => {
                head.phase = IndexPhase::Ready;
                head.awaits_shards = true;
            }
            IndexPhase::Ready => head.has_gaps = head.last.is_some(),
        }
        head.last = ids.pop();
        if !is_ready || !head.has_gaps {
            changes.push(rows.set_head(Some(&*head)));
        }
        Ok(changes)
    }

    /// Waits a while for all shards to claim the values of their entities.
    async fn survey_shards(&self) -> Result<(), String> {
        let UniqueDefinition { name, source, .. } = self.unique;
        let mut surveys = self.host.surveys.lock().await;
        // Since an earlier survey, a program without the declaration may have hosted shards.
        if surveys.iter().any(|(surveyed, began)| *surveyed == name && *began >= self.began) {
            return Ok(());
        }
        let (pool, began) = (self.pool().await?, Instant::now());
        let ask = AskClaimed { kind: name.to_owned(), source };
        for shard in 0..self.shard_count {
            let until = Instant::now() + DEADLINE;
            while !pool.ask_host(shard, ask.clone(), until).await.map_err(|it| it.to_string())? {
                if Instant::now() + 2 * POLL_INTERVAL >= until {
                    return Err(format!("shard {shard} has not finished"));
                }
                sleep(POLL_INTERVAL).await;
            }
        }
        surveys.retain(|(surveyed, _)| *surveyed != name);
        surveys.push((name, began));
        Ok(())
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
        let pool = self.pool().await?;
        let ask = AskIds { kind: self.unique.owner_kind.to_owned(), after, limit: PAGE_MAX as u32 };
        let listed = pool.ask_host(self.shard.number, ask, Instant::now() + DEADLINE).await;
        Ok(listed.map_err(|it| it.to_string())?.ids)
    }

    async fn pool(&self) -> Result<Arc<Entities>, &'static str> {
        let unknown = "its pool is not known";
        Pools::of(&self.system).ok_or(unknown)?.route(self.unique.owner_kind).await.ok_or(unknown)
    }

    fn report(&self, what: &str) {
        let UniqueDefinition { name, owner_kind, .. } = self.unique;
        *self.report.lock() = Some(format!("the unique value {name} of {owner_kind} {what}"));
    }
}
