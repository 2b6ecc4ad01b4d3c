//! A region's answer to a caller that waits for a workflow. The wait is outside the shard's queue, which one waiting message would stop.

use std::future::ready;
use std::time::Duration;

use actix::ResponseFuture;
use synod_actors::actor::number_of;
use synod_cluster::replicated::Replicated;
use synod_wire::{WireId, decode};
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::features::shard_turn::ShardTurn;
use crate::features::transactions::intent::intents_where;
use crate::features::workflows::executions::Executions;
use crate::messages::workflows::{AwaitReply, AwaitWorkflow, WorkflowOperation, WorkflowRequest};
use crate::model::workflow_steps::history::WorkflowHistory;
use crate::model::workflow_steps::name::WorkflowName;
use crate::persistence::change::{EntityAction, ShardChange};
use crate::persistence::journal::Journal;
use crate::persistence::outbox::OutboxMessage;
use crate::persistence::pages::Pages;
use crate::persistence::side_records::{SideRecord, is_label};
use crate::persistence::table::lookup::RecordLookup;

/// Maximum time for which one request waits.
const WAIT_MAX: Duration = Duration::from_secs(60);
/// How many of the shard's latest sends are searched for a start.
const SEARCHED_MAX: u64 = 100_000;

impl Executions {
    /// Call it only while this node owns the shard.
    pub(crate) fn wait(
        &mut self,
        turn: &dyn ShardTurn,
        AwaitWorkflow { entity, id, wait_ms }: AwaitWorkflow,
    ) -> ResponseFuture<AwaitReply> {
        if !is_label(&id) {
            return Box::pin(ready(AwaitReply::NotFound));
        }
        let (name, pages, journal) =
            (WorkflowName::new(&entity, &id), turn.shard().pages.clone(), turn.shard().journal.clone());
        // `None` if only the disk can tell.
        let is_open =
            match self.by_name.get(&name).map(|_| true).or_else(|| has(&journal, &name, SideRecord::Open)) {
                Some(false) => match has(&journal, &name, SideRecord::Ended) {
                    Some(true) => Some(false),
                    Some(false) => Some(journal.inspect(|it| is_starting(it, &name))),
                    None => None,
                },
                is_open => is_open,
            };
        let mut end = (is_open != Some(false) && wait_ms > 0).then(|| {
            let (waiter, end) = oneshot::channel();
            self.waiters.entry(name.clone()).or_default().push(waiter);
            end
        });
        let is_current = turn.is_current();
        Box::pin(async move {
            if is_open.is_none() {
                match stored_state(&pages, &journal, &name).await {
                    ended @ AwaitReply::Ended(_) => return ended,
                    AwaitReply::Running | AwaitReply::Paused => {}
                    _ => end = None,
                }
            }
            if let Some(end) = end
                && let Ok(Ok(end)) = timeout(Duration::from_millis(wait_ms).min(WAIT_MAX), end).await
            {
                return AwaitReply::Ended(end);
            }
            // A result never changes, so a replaced owner may give it too.
            if has(&journal, &name, SideRecord::Ended) != Some(true) && !is_current.await {
                return AwaitReply::Elsewhere(None);
            }
            stored_state(&pages, &journal, &name).await
        })
    }
}

fn has(journal: &Replicated<Journal>, name: &WorkflowName, record: SideRecord) -> Option<bool> {
    journal.inspect(|journal| journal.records().lookup(&name.record(record))).exists()
}

/// Whether an entity of this shard has sent the workflow's start, which is still on its way.
fn is_starting(journal: &Journal, name: &WorkflowName) -> bool {
    let outbox = journal.outbox();
    let is_start = |sent: &OutboxMessage| {
        sent.message == number_of(WorkflowRequest::ID)
            && sent.to == name.entity()
            && matches!(
                decode(&sent.body, usize::MAX),
                Ok(WorkflowRequest { id, operation: WorkflowOperation::Start { .. }, .. }) if id == name.id()
            )
    };
    // A transaction is acknowledged before its intents are applied.
    let is_held = |change: &ShardChange| matches!(change, ShardChange::Entity { deed: EntityAction::Send(sent), .. } if is_start(sent));
    outbox.after(outbox.last_number().saturating_sub(SEARCHED_MAX)).any(|(_, sent)| is_start(sent))
        || !intents_where(journal, &is_held).is_empty()
}

async fn stored_state(pages: &Pages, journal: &Replicated<Journal>, name: &WorkflowName) -> AwaitReply {
    let records = [SideRecord::Ended, SideRecord::Paused, SideRecord::Open].map(|it| name.record(it));
    let (found, is_starting) = journal.inspect(|journal| {
        let found = records.each_ref().map(|record| journal.records().lookup(record));
        let is_starting = found.iter().all(|it| it.exists() != Some(true)) && is_starting(journal, name);
        (found, is_starting)
    });
    let ([ended, paused, open], [ended_name, _, open_name]) = (found, records);
    let is_known = matches!(ended, RecordLookup::Known(_)) && open.exists().is_some();
    let read = move || {
        let is_open = open.exists().or_else(|| Some(open.read(&open_name).ok()?.is_some()))?;
        Some((ended.read(&ended_name).ok()?, is_open))
    };
    match if is_known { read() } else { pages.on_reader(read).await.flatten() } {
        // The caller asks again, and after damage another host.
        None => AwaitReply::Elsewhere(None),
        Some((Some(ended), _)) => {
            let end = WorkflowHistory::read(&ended).and_then(|history| history.ended);
            end.map_or(AwaitReply::Unreadable, |(end, _)| AwaitReply::Ended(end))
        }
        Some((None, _)) if paused.exists() == Some(true) => AwaitReply::Paused,
        Some((None, is_open)) if is_open || is_starting => AwaitReply::Running,
        Some((None, _)) => AwaitReply::NotFound,
    }
}
