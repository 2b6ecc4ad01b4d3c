//! Calls the features of a region: workflows, idempotency keys and feeds. `side_messages` passes them the messages to entities.

use std::future::ready;

use actix::ResponseFuture;
use synod_actors::entity_name::kind_of;

use crate::features::feeds::owned_feeds::OwnedFeed;
use crate::features::idempotency::handling::IdempotencyKeys;
use crate::features::shard_turn::ShardTurn;
use crate::features::transactions::handling::Transactions;
use crate::features::workflows::executions::Executions;
use crate::host::region::{Region, RegionHandler};
use crate::limits::time_slice::has_time_for_workflows;
use crate::messages::erasure::{AskErasures, Erasure};
use crate::messages::feeds::{AskFeed, FeedReply};
use crate::messages::workflow_inspection::{
    AskHistory, AskWorkflow, AskWorkflows, HistoryPart, ShardWorkflows, StoredWorkflow,
};
use crate::messages::workflows::{AwaitForClient, AwaitReply, AwaitWorkflow};
use crate::operations::admin::inspected_workflows::{list_workflows, show_workflow};
use crate::operations::admin::workflow_export::history_part;
use crate::operations::erasure::handling::list_erasures;
use crate::persistence::side_records::SideRecord;

impl Region {
    pub(super) fn with_workflows<T>(
        &mut self,
        work: impl FnOnce(&mut Executions, &mut dyn ShardTurn) -> T,
    ) -> T {
        let mut workflows = self.workflows.take().expect("a turn does not call the workflows");
        while let Some((entity, round)) = self.erased.pop() {
            workflows.erase(&entity, round);
        }
        let result = work(&mut workflows, self);
        self.workflows = Some(workflows);
        result
    }

    pub(super) fn with_keys<T>(
        &mut self,
        work: impl FnOnce(&mut IdempotencyKeys, &mut dyn ShardTurn) -> T,
    ) -> T {
        let mut keys = std::mem::take(&mut self.tenure.keys);
        let result = work(&mut keys, self);
        self.tenure.keys = keys;
        result
    }

    /// A tenure has begun or ended. Call it before the tenure's first change: a round without the heads of the feeds interrupts them.
    pub(super) fn renew_features(&mut self) {
        let (tenure, host) = (self.tenure.epoch, self.host.clone());
        if let Some(tenure) = tenure {
            for (kind, options) in host.kinds.feeds() {
                let feed = OwnedFeed::open(self, tenure, kind, options);
                self.tenure.feeds.insert(feed);
            }
            if !host.kinds.settings.is_trial_copy() {
                self.tenure.feeds.start(&host.system);
            }
        }
        self.watches.fire_all();
        self.open_indexes();
        if tenure.is_some() {
            self.tenure.transactions = Transactions::open(self);
        }
        self.with_workflows(|workflows, turn| workflows.renew(turn, tenure));
    }

    /// Advances some of the workflows that can go on, and gives their number. Reads the records for which others wait.
    pub(super) fn advance_workflows(&mut self) -> usize {
        if self.waits_for_opening() {
            return 0;
        }
        let (advanced, unread) = self.with_workflows(|it, turn| (it.advance(turn), it.begin_read()));
        if let Some(batch) = unread {
            let records = batch.iter().flat_map(|name| {
                [name.record(SideRecord::Open), name.record(SideRecord::Ended), name.entity().to_owned()]
            });
            self.read_then_in_turn(self.unread(records), move |region| {
                region.with_workflows(|workflows, turn| workflows.end_read(turn, batch));
                region.advance_workflows();
                region.work();
            });
        }
        if !has_time_for_workflows() && self.workflows.as_ref().is_some_and(|it| it.has_ready()) {
            self.go_on_in_next_turn();
        }
        advanced
    }

    /// The journal has the entity's records until this round is settled, so its messages wait for that.
    #[cold]
    pub(super) fn note_erasure(&mut self, entity: &str, round: u64) {
        self.tenure.residents.remove(entity);
        self.park_until(entity, round);
        self.tenure.replies.unrecorded.erase(entity.as_bytes());
        self.unread_errors.remove(entity);
        self.erased.push((entity.into(), round));
    }

    pub(super) fn tick_feeds(&mut self) {
        let offsets = self.tenure.feeds.tick();
        if !offsets.is_empty() {
            for offset in offsets {
                self.gather([offset]);
            }
            self.work();
        }
    }
}

impl RegionHandler<AwaitForClient> for Region {
    type Result = ResponseFuture<AwaitReply>;

    fn handle(&mut self, AwaitForClient(request): AwaitForClient) -> Self::Result {
        if !self.host.kinds.is_open(kind_of(&request.entity)) {
            return Box::pin(ready(AwaitReply::Denied));
        }
        self.handle(request)
    }
}

impl RegionHandler<AwaitWorkflow> for Region {
    type Result = ResponseFuture<AwaitReply>;

    fn handle(&mut self, ask: AwaitWorkflow) -> Self::Result {
        if self.owner.tenure().is_none() {
            return Box::pin(ready(AwaitReply::Elsewhere(self.host_elsewhere())));
        }
        self.with_workflows(|workflows, turn| workflows.wait(turn, ask))
    }
}

impl RegionHandler<AskWorkflows> for Region {
    type Result = ResponseFuture<Option<ShardWorkflows>>;

    fn handle(&mut self, ask: AskWorkflows) -> Self::Result {
        list_workflows(self, ask)
    }
}

impl RegionHandler<AskWorkflow> for Region {
    type Result = ResponseFuture<Option<StoredWorkflow>>;

    fn handle(&mut self, ask: AskWorkflow) -> Self::Result {
        self.with_workflows(|workflows, turn| show_workflow(workflows, turn, ask))
    }
}

impl RegionHandler<AskHistory> for Region {
    type Result = ResponseFuture<Option<HistoryPart>>;

    fn handle(&mut self, ask: AskHistory) -> Self::Result {
        history_part(self, ask)
    }
}

impl RegionHandler<AskFeed> for Region {
    type Result = ResponseFuture<Option<FeedReply>>;

    fn handle(&mut self, ask: AskFeed) -> Self::Result {
        self.tenure.feeds.read(self, ask)
    }
}

impl RegionHandler<AskErasures> for Region {
    type Result = ResponseFuture<Option<Vec<Erasure>>>;

    fn handle(&mut self, ask: AskErasures) -> Self::Result {
        list_erasures(self, ask)
    }
}
