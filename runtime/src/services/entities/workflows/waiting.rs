//! A region's answer to a caller that waits for a workflow. The wait is outside the shard's queue, which one waiting message would stop.

use std::future::ready;
use std::time::Duration;

use actix::ResponseFuture;
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::actor::number_of;
use crate::services::entities::persistence::journal::Journal;
use crate::services::entities::persistence::pages::Pages;
use crate::services::entities::persistence::side_records::{SideRecord, is_label};
use crate::services::entities::shard_turn::ShardTurn;
use crate::services::entities::workflows::executions::Executions;
use crate::services::entities::workflows::history::WorkflowHistory;
use crate::services::entities::workflows::messages::{
    AwaitReply, AwaitWorkflow, WorkflowOperation, WorkflowRequest,
};
use crate::services::entities::workflows::name::WorkflowName;
use crate::services::replicated::Replicated;
use crate::wire::{WireId, decode};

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
        let is_open = self.by_name.contains_key(&name)
            || has(&journal, &name, SideRecord::Open)
            || (!has(&journal, &name, SideRecord::Ended) && journal.inspect(|it| is_starting(it, &name)));
        let end = (is_open && wait_ms > 0).then(|| {
            let (waiter, end) = oneshot::channel();
            self.waiters.entry(name.clone()).or_default().push(waiter);
            end
        });
        let is_current = turn.is_current();
        Box::pin(async move {
            if let Some(end) = end
                && let Ok(Ok(end)) = timeout(Duration::from_millis(wait_ms).min(WAIT_MAX), end).await
            {
                return AwaitReply::Ended(end);
            }
            // A result never changes, so a replaced owner may give it too.
            if !has(&journal, &name, SideRecord::Ended) && !is_current.await {
                return AwaitReply::Elsewhere(None);
            }
            stored_state(&pages, &journal, &name).await
        })
    }
}

fn has(journal: &Replicated<Journal>, name: &WorkflowName, record: SideRecord) -> bool {
    journal.inspect(|journal| journal.find(&name.record(record))).is_some()
}

/// Whether an entity of this shard has sent the workflow's start, which is still on its way.
fn is_starting(journal: &Journal, name: &WorkflowName) -> bool {
    let outbox = journal.outbox();
    let sent = outbox.after(outbox.last_number().saturating_sub(SEARCHED_MAX)).map(|(_, sent)| sent);
    sent.filter(|sent| sent.message == number_of(WorkflowRequest::ID) && sent.to == name.entity()).any(|sent| {
        let request = decode(&sent.body, usize::MAX);
        matches!(request, Ok(WorkflowRequest { id, operation: WorkflowOperation::Start { .. } }) if id == name.id())
    })
}

async fn stored_state(pages: &Pages, journal: &Replicated<Journal>, name: &WorkflowName) -> AwaitReply {
    let records = [SideRecord::Ended, SideRecord::Paused, SideRecord::Open].map(|it| name.record(it));
    let (found, is_starting) = journal.inspect(|journal| {
        let found = records.map(|record| journal.find(&record));
        let is_starting = found.iter().all(Option::is_none) && is_starting(journal, name);
        (found, is_starting)
    });
    let ended = match found {
        [Some(ended), ..] if ended.paged_bytes() == 0 => Some(ended),
        [Some(ended), ..] => pages.on_reader(move || ended.whole().ok()).await.flatten(),
        [None, Some(_), _] => return AwaitReply::Paused,
        [None, None, Some(_)] => return AwaitReply::Running,
        [None, None, None] if is_starting => return AwaitReply::Running,
        [None, None, None] => return AwaitReply::NotFound,
    };
    let end = ended.and_then(|record| WorkflowHistory::read(&record)?.ended);
    end.map_or(AwaitReply::Unreadable, |(end, _)| AwaitReply::Ended(end))
}
