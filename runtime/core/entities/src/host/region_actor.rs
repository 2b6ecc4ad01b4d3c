//! The actor of a region: receives its messages, runs its timers, and replaces it after a panic.

use std::panic::resume_unwind;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use actix::dev::MessageResponse;
use actix::fut::WrapFuture;
use actix::{
    Actor, ActorFuture, ActorFutureExt, AsyncContext, Context, Handler, Message, Response, ResponseFuture,
};
use synod_actors::actor::Restarts;
use synod_actors::retry::Backoff;
use synod_cluster::replicated::Replicated;

use crate::host::delivery::CallSource;
use crate::host::guarded_cell::GuardedCell;
use crate::host::region::{HostContext, Region, RegionHandler, RegionSettings};
use crate::host::thread_regions::ThreadRegions;
use crate::messages::delivery::{BundleAnswers, BundleRequest, BundleRequestOfClient};
use crate::messages::indexes::{AskIndex, AskIndexForClient, IndexReply};
use crate::messages::interfaces::{ClientShardApi, ShardApi};
use crate::messages::live::{FiredWatches, PollWatches};
use crate::persistence::journal::Journal;
use crate::persistence::paging::page_out;

/// Without its region, a node that leads would host nothing.
const RESTARTS: Restarts =
    Restarts::without_limit(Backoff::between(Duration::from_millis(100), Duration::from_secs(5)));
/// How often idle entities are looked for.
const TICK: Duration = Duration::from_secs(1);

#[derive(synod_macros::Remote)]
#[remote(ShardApi, ClientShardApi, clients(ClientShardApi), mailbox = 16384, restarts = RESTARTS)]
pub(crate) struct RegionActor {
    region: Rc<GuardedCell<Region>>,
    thread: Rc<ThreadRegions>,
}

/// Advances the workflows that their own futures have woken. It is one future, because actix polls all of an actor's futures at each wake-up.
struct WorkflowScheduler;

impl RegionActor {
    pub(crate) fn new(
        thread: Rc<ThreadRegions>,
        settings: RegionSettings,
        host: Arc<HostContext>,
        journal: Replicated<Journal>,
        seed: u64,
    ) -> Self {
        let watches = thread.watches.of_shard(settings.shard);
        let region = Rc::new_cyclic(|cell| {
            GuardedCell::new(Region::new(cell.clone(), settings, host, journal, watches, seed))
        });
        thread.insert(settings.shard, &region);
        Self { region, thread }
    }

    /// Calls the region. If that has panicked, now or in another task, the actor does too.
    fn with<T>(&self, work: impl FnOnce(&mut Region) -> T) -> T {
        self.region.with(work).unwrap_or_else(|| resume_unwind(Box::new("the region has panicked")))
    }

    /// Looks now, and whenever the leader or the owner changes.
    fn watch(&self, ctx: &mut Context<Self>) {
        // Before the look, so that no change falls between the two.
        let changed = self.with(|region| region.changed());
        ctx.spawn(changed.into_actor(self).map(|(), actor, ctx| actor.watch(ctx)));
        self.with(Region::observe);
    }
}

impl Actor for RegionActor {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        self.watch(ctx);
        ctx.run_interval(TICK, |actor, _| {
            actor.thread.forget_uncollected();
            actor.thread.watches.expire();
            actor.with(Region::tick);
        });
        ctx.spawn(WorkflowScheduler);
        let (host, journal) = self.with(|region| (region.host.clone(), region.journal.clone()));
        let paging = async move {
            loop {
                tokio::time::sleep(TICK).await;
                page_out(&host.pages, &journal, host.memory_share()).await;
            }
        };
        ctx.spawn(paging.into_actor(self));
        let region = self.region.clone();
        let panicked = async move { region.panicked().await };
        ctx.spawn(panicked.into_actor(self).map(|(), actor, _| actor.with(|_| ())));
    }
}

impl ActorFuture<RegionActor> for WorkflowScheduler {
    type Output = ();

    fn poll(
        self: Pin<&mut Self>,
        actor: &mut RegionActor,
        _: &mut Context<RegionActor>,
        task: &mut std::task::Context<'_>,
    ) -> Poll<()> {
        actor.with(|region| {
            region.with_workflows(|workflows, _| workflows.register(task.waker()));
            if region.advance_workflows() > 0 {
                region.work();
            }
        });
        Poll::Pending
    }
}

impl<M: Message> Handler<M> for RegionActor
where
    Region: RegionHandler<M, Result: MessageResponse<Self, M>>,
{
    type Result = <Region as RegionHandler<M>>::Result;

    fn handle(&mut self, message: M, _: &mut Context<Self>) -> Self::Result {
        self.with(|region| region.handle(message))
    }
}

impl Handler<AskIndex> for RegionActor {
    type Result = ResponseFuture<IndexReply>;

    fn handle(&mut self, ask: AskIndex, _: &mut Context<Self>) -> Self::Result {
        let shards = self.thread.queried(&ask.shards);
        self.with(|region| region.query_index(ask, shards, CallSource::Member))
    }
}

impl Handler<AskIndexForClient> for RegionActor {
    type Result = ResponseFuture<IndexReply>;

    fn handle(&mut self, AskIndexForClient(ask): AskIndexForClient, _: &mut Context<Self>) -> Self::Result {
        let shards = self.thread.queried(&ask.shards);
        self.with(|region| region.query_index(ask, shards, CallSource::Client))
    }
}

impl Handler<PollWatches> for RegionActor {
    type Result = ResponseFuture<Option<FiredWatches>>;

    fn handle(&mut self, poll: PollWatches, _: &mut Context<Self>) -> Self::Result {
        self.thread.watches.poll(poll)
    }
}

impl Handler<BundleRequest> for RegionActor {
    type Result = Response<BundleAnswers>;

    fn handle(&mut self, request: BundleRequest, _: &mut Context<Self>) -> Self::Result {
        self.thread.serve(request, CallSource::Member)
    }
}

impl Handler<BundleRequestOfClient> for RegionActor {
    type Result = Response<BundleAnswers>;

    fn handle(&mut self, request: BundleRequestOfClient, _: &mut Context<Self>) -> Self::Result {
        self.thread.serve(request.0, CallSource::Client)
    }
}
