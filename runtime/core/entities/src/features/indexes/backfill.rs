//! Brings the rows of an index in line with the stored entities of a shard, in steps, while the entities go on.
//!
//! A step reads all changes before its start. It skips the entities that change later, because their turns write their rows.
//! The head records each step, so the next owner resumes. A step waits for the round before it, and so for the memory budget.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use synod_actors::entity_name::kind_of;
use synod_cluster::replicated::Replicated;
use synod_protocols::shard::{CommitStatus, OwnerEpoch};
use tokio::time::sleep;

use crate::features::indexes::comparison::{ComparedStep, KeyComparison, KeyDifference, MissingKeys};
use crate::features::indexes::host::{BackfillProgress, HostedIndex, IndexHost};
use crate::features::indexes::layout::{IndexHead, IndexPhase, IndexRows, touches};
use crate::features::shard_turn::{ShardContext, ShardTurn, TurnAccess};
use crate::features::transactions::intent::{has_intent, intents_where};
use crate::model::row_access::state_change;
use crate::persistence::change::{ShardChange, size_of_all};
use crate::persistence::journal::Journal;
use crate::persistence::rows::keys::RowSpan;

/// The first pause between two looks at the journal, and the longest.
const POLL_INTERVALS: (Duration, Duration) = (Duration::from_millis(1), Duration::from_millis(50));
/// The pause of a host between two steps of checks, for which no query waits.
const CHECK_PAUSE: Duration = Duration::from_millis(10);
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// A shard, as a task reaches it. Its methods give `None` once the tenure has ended.
#[derive(Clone)]
pub(crate) struct IndexedShard {
    pub(crate) number: u32,
    pub(crate) tenure: OwnerEpoch,
    pub(crate) journal: Replicated<Journal>,
    pub(crate) access: TurnAccess,
}

pub(super) struct Backfill {
    shard: IndexedShard,
    host: Arc<IndexHost>,
    index: Arc<HostedIndex>,
    comparison: Arc<KeyComparison>,
    /// During a step, the entities that have changed since its start.
    changed: RefCell<Option<BTreeSet<String>>>,
}

impl Backfill {
    pub(super) fn new(
        shard: IndexedShard,
        context: ShardContext<'_>,
        host: Arc<IndexHost>,
        index: Arc<HostedIndex>,
    ) -> Rc<Self> {
        let comparison = KeyComparison::new(context, index.clone());
        Rc::new(Self { shard, host, index, comparison, changed: RefCell::default() })
    }

    pub(super) fn note(&self, changes: &[ShardChange]) {
        if let Some(changed) = &mut *self.changed.borrow_mut() {
            changed.extend(changes.iter().filter_map(|change| self.entity_of(change)).map(str::to_owned));
        }
    }

    pub(super) async fn run(&self, mut head: IndexHead) -> Option<()> {
        while head.phase != IndexPhase::Ready || head.has_gaps {
            if head.phase == IndexPhase::Ready {
                head = self.watch_gaps(head).await?;
                self.shard.with(|turn| turn.stage(vec![self.index.rows().set_head(Some(&head))]))?;
            } else {
                head = self.compare_all(head).await?;
            }
        }
        self.end();
        Some(())
    }

    pub(super) fn end(&self) {
        self.index.report(self.shard.number, None);
    }

    async fn compare_all(&self, mut head: IndexHead) -> Option<IndexHead> {
        self.report(&head, None);
        // Another program may have prepared these transactions, with other rows or none.
        self.shard.settle().await?;
        let mut earlier =
            self.shard.journal.inspect(|it| intents_where(it, &|change| self.entity_of(change).is_some()));
        while head.phase != IndexPhase::Ready {
            while head.phase == IndexPhase::Building && !self.shard.with(|turn| turn.has_room())? {
                sleep(POLL_INTERVALS.1).await;
            }
            // Queries wait for the first step of a check. So it runs before these transactions end, and again afterwards.
            if head.phase == IndexPhase::Building || head.is_readable() {
                wait_until(&self.shard.journal, &|it| !earlier.iter().any(|intent| has_intent(it, intent)))
                    .await;
                earlier.clear();
            }
            self.changed.replace(Some(BTreeSet::new()));
            self.shard.settle().await?;
            let step = self.read(&head).await;
            let changed = self.changed.take().unwrap_or_default();
            let Some(step) = step else {
                sleep(RETRY_DELAY).await;
                continue;
            };
            let is_locked = self.shard.with(|turn| {
                let before = head.clone();
                let is_locked = self.apply(turn, &mut head, step, &changed);
                if !earlier.is_empty() && head.phase != IndexPhase::Building {
                    (head.phase, head.last, head.compared) = (IndexPhase::Checking, None, 1);
                }
                if head != before {
                    turn.stage(vec![self.index.rows().set_head(Some(&head))]);
                }
                is_locked
            })?;
            self.report(&head, None);
            if is_locked {
                sleep(POLL_INTERVALS.1).await;
            }
        }
        Some(head)
    }

    /// Reports the entities that are left out, until there are none or one needs another check. Gives the head for that.
    async fn watch_gaps(&self, head: IndexHead) -> Option<IndexHead> {
        self.shard.settle().await?;
        loop {
            match self.comparison.gaps(&self.shard.journal).await {
                Some(gaps) if gaps.is_empty() => return Some(IndexHead { has_gaps: false, ..head }),
                Some(gaps)
                    if gaps.iter().any(|(entity, reason)| self.comparison.is_released(entity, reason)) =>
                {
                    return Some(IndexHead { phase: IndexPhase::Checking, compared: 1, ..head });
                }
                Some(gaps) => {
                    let (entity, reason) = &gaps[0];
                    let others = match gaps.len() - 1 {
                        0 => String::new(),
                        count => format!(", and at least {count} more entities of its shard"),
                    };
                    self.report(&head, Some(format!("{entity:?} ({reason}){others}")));
                }
                None => {}
            }
            sleep(RETRY_DELAY).await;
        }
    }

    async fn read(&self, head: &IndexHead) -> Option<ComparedStep> {
        if head.is_readable() {
            let _turn = self.host.check_pace.lock().await;
            sleep(CHECK_PAUSE).await;
        }
        let _reader = self.host.reader.lock().await;
        self.comparison.step(&self.shard.journal, head.last.clone()).await
    }

    /// Stages the differences, and moves the head past the entities that are right then. `true` if it stops at a locked one.
    fn apply(
        &self,
        turn: &mut dyn ShardTurn,
        head: &mut IndexHead,
        step: ComparedStep,
        changed: &BTreeSet<String>,
    ) -> bool {
        let with_gaps = IndexHead { has_gaps: true, ..head.clone() };
        for (entity, KeyDifference { changes, missing, was_left_out }) in step.entities {
            let is_check = head.phase == IndexPhase::Checking && !was_left_out;
            match missing {
                _ if changed.contains(&entity) => {}
                _ if changes.is_empty() => {}
                Some(MissingKeys::Unread(reason)) if is_check => {
                    turn.warn(&entity, "an entity keeps its index keys unchecked", &reason)
                }
                None if is_check => {
                    tracing::warn!(
                        node = %turn.shard().system.name(), entity, index = self.index.definition.name,
                        "this program gives other keys than the stored ones, so the index is built anew: raise its version with such a change"
                    );
                    *head = IndexHead { phase: IndexPhase::Building, last: None, compared: 0, ..*head };
                    return false;
                }
                // The transaction holds changes that were made for the stored keys.
                _ if turn.is_locked(&entity) => return true,
                None => _ = turn.stage(changes),
                Some(MissingKeys::Unread(reason) | MissingKeys::Refused(reason)) => {
                    turn.warn(&entity, "an index leaves an entity out", &reason);
                    // The head goes first, because a round may end before the step does.
                    if !std::mem::replace(&mut head.has_gaps, true) {
                        turn.stage(vec![self.index.rows().set_head(Some(&with_gaps))]);
                    }
                    // The entries may be from a time with larger rounds.
                    let fits = size_of_all(&changes) <= turn.shard().round_bytes_max;
                    for part in changes.rchunks(if fits { changes.len() } else { 2 }).rev() {
                        turn.stage(part.to_vec());
                    }
                }
            }
            (head.last, head.compared) = (Some(entity), head.compared + 1);
        }
        if step.is_last {
            (head.phase, head.last) = (IndexPhase::Ready, None);
        }
        false
    }

    fn report(&self, head: &IndexHead, failure: Option<String>) {
        let remaining = self.shard.journal.inspect(|it| head.remaining(it, &self.index.kind));
        self.index
            .report(self.shard.number, Some(BackfillProgress { phase: head.phase, remaining, failure }));
    }

    /// The entity of this kind whose state a change concerns.
    fn entity_of<'a>(&self, change: &'a ShardChange) -> Option<&'a str> {
        state_change(change).map(|(entity, _)| entity).filter(|entity| kind_of(entity) == self.index.kind)
    }
}

impl IndexedShard {
    /// Removes the rows that open transactions still write to a removed index, and then its head.
    pub(super) async fn finish_removal(&self, rows: IndexRows<'_>) -> Option<()> {
        let span = RowSpan::of_prefix(&rows.entry(&[]));
        loop {
            let open = self.journal.inspect(|it| intents_where(it, &|change| touches(change, &span)));
            self.with(|turn| turn.stage(rows.reset((!open.is_empty()).then(IndexHead::default).as_ref())))?;
            if open.is_empty() {
                return Some(());
            }
            wait_until(&self.journal, &|it| !open.iter().all(|intent| has_intent(it, intent))).await;
        }
    }

    /// Waits until the journal has all changes so far.
    pub(crate) async fn settle(&self) -> Option<()> {
        let round = self.with(|turn| turn.last_round())?;
        wait_until(&self.journal, &|it| it.succession().fate(self.tenure, round) == CommitStatus::Accepted)
            .await;
        Some(())
    }

    pub(crate) fn with<T>(&self, work: impl FnOnce(&mut dyn ShardTurn) -> T) -> Option<T> {
        let (mut work, mut result) = (Some(work), None);
        (self.access)(&mut |turn| result = work.take().map(|work| work(turn)));
        result
    }
}

pub(crate) async fn wait_until(journal: &Replicated<Journal>, holds: &dyn Fn(&mut Journal) -> bool) {
    let mut pause = POLL_INTERVALS.0;
    while !journal.inspect(holds) {
        sleep(pause).await;
        pause = POLL_INTERVALS.1.min(pause * 5 / 4);
    }
}
