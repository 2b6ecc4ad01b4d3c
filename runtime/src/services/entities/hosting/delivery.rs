//! Delivers a bundle of messages to a region: reads the entities that are on the disk, then handles the messages in order.

use std::collections::BTreeMap;
use std::io;

use actix::fut::WrapFuture;
use actix::{ActorFutureExt, AsyncContext, Context, Handler, ResponseFuture};
use synod_protocols::shard::{MessageId, shard_of};

use crate::error::{AskError, Cause};
use crate::services::entities::entity::{EntityName, kind_of};
use crate::services::entities::hosting::receipts::is_keeping;
use crate::services::entities::hosting::region::{CallOrigin, HELD_BYTES_MAX, Region};
use crate::services::entities::hosting::reply_batch::{ReplyBatch, Ticket};
use crate::services::entities::persistence::record::EntityRecord;
use crate::services::entities::routing::messages::{Deliver, DeliverForClient, DeliverReply};
use crate::services::entities::routing::packing::{CallResult, EntityCall, take_call};

/// Bytes of records that are read for one bundle. Messages to further entities are sent again.
const READ_BYTES_MAX: usize = 16 << 20;

/// Messages of one sender, each with the place for its answer.
struct Arrived {
    sender: u64,
    first: u64,
    calls: Vec<EntityCall>,
    tickets: Vec<Ticket>,
}

impl Handler<Deliver> for Region {
    type Result = ResponseFuture<DeliverReply>;

    fn handle(
        &mut self,
        Deliver { sender, first, mut calls, resting }: Deliver,
        ctx: &mut Context<Self>,
    ) -> Self::Result {
        if let Some(resting) = resting.filter(|_| self.owner.tenure().is_some() && !self.is_full()) {
            self.drop_pinned(sender, &resting);
        }
        self.deliver(sender, first, std::iter::from_fn(|| take_call(&mut calls)), ctx)
    }
}

impl Handler<DeliverForClient> for Region {
    type Result = ResponseFuture<DeliverReply>;

    fn handle(
        &mut self,
        DeliverForClient(deliver): DeliverForClient,
        ctx: &mut Context<Self>,
    ) -> Self::Result {
        let Deliver { sender, first, mut calls, .. } = deliver;
        let foreign = std::iter::from_fn(|| take_call(&mut calls)).map(|mut call| {
            call.flags.is_foreign = true;
            call
        });
        self.deliver(sender & !MessageId::KEEPING | MessageId::CLIENT, first, foreign, ctx)
    }
}

impl Region {
    fn deliver(
        &mut self,
        sender: u64,
        first: u64,
        calls: impl Iterator<Item = EntityCall>,
        ctx: &mut Context<Self>,
    ) -> ResponseFuture<DeliverReply> {
        if self.owner.tenure().is_none() || self.is_full() {
            return Box::pin(std::future::ready(DeliverReply::Elsewhere { host: self.host_elsewhere() }));
        }
        let calls: Vec<EntityCall> = calls.collect();
        let (tickets, answers) = ReplyBatch::of(calls.len());
        let (paged, arrived) = (self.paged(&calls), Arrived { sender, first, calls, tickets });
        if paged.is_empty() {
            self.handle_all(arrived, ctx);
        } else {
            let pages = self.host.pages.clone();
            let read =
                move || paged.into_iter().map(|(name, record)| (name, record.whole(), record)).collect();
            let reading = async move { pages.on_reader(read).await.unwrap_or_default() };
            ctx.spawn(
                reading.into_actor(self).map(|read, region, ctx| region.handle_read(read, arrived, ctx)),
            );
        }
        Box::pin(async move { DeliverReply::Here { answers: answers.await.unwrap_or_default() } })
    }

    /// The sleeping entities among the receivers whose records are on the disk.
    fn paged(&self, calls: &[EntityCall]) -> BTreeMap<EntityName, EntityRecord> {
        self.journal.inspect(|journal| {
            let (table, mut paged, mut bytes) = (journal.table(), BTreeMap::new(), 0);
            for call in calls.iter().take_while(|_| table.has_pages()) {
                if let Ok(name) = std::str::from_utf8(&call.entity)
                    && (!call.flags.is_foreign || self.host.kinds.is_open(kind_of(name)))
                    && bytes < READ_BYTES_MAX
                    && !self.residents.contains(name)
                    && let Some(record) = table.find(name).filter(|record| record.paged_bytes() > 0)
                    && paged.insert(name.into(), record.clone()).is_none()
                {
                    bytes += record.paged_bytes();
                }
            }
            paged
        })
    }

    fn handle_read(
        &mut self,
        read: Vec<(EntityName, io::Result<EntityRecord>, EntityRecord)>,
        arrived: Arrived,
        ctx: &mut Context<Self>,
    ) {
        for (name, whole, was) in read {
            // The entity may have woken up, changed and fallen asleep meanwhile.
            if self.journal.inspect(|journal| journal.find(&name)).is_some_and(|record| record.is(&was)) {
                self.fetched.insert(name, whole);
            }
        }
        self.handle_all(arrived, ctx);
        self.fetched.clear();
    }

    fn handle_all(&mut self, Arrived { sender, first, calls, tickets }: Arrived, ctx: &mut Context<Self>) {
        let (mut bytes, handled) = (0, self.journal.inspect(|journal| journal.receipts().last(sender)));
        if !is_keeping(sender) {
            self.unrecorded.confirm(sender, first);
        }
        for (ticket, mut call) in tickets.into_iter().zip(calls) {
            if self.owner.tenure().is_none() || bytes > HELD_BYTES_MAX || self.is_full() {
                ticket.answer(CallResult::Elsewhere);
            } else if shard_of(&call.entity, self.host.options.shards) != self.shard {
                // Its sender counts another number of shards. The entity must not exist here too.
                ticket.answer(CallResult::Failure(AskError::not_executed(Cause::Unsupported)));
            } else {
                // The first copy of a message may arrive after another owner has handled the second one.
                call.flags.is_again |= call.number <= handled;
                let letter = CallOrigin { id: MessageId { sender, number: call.number }, first };
                bytes += self.receive(letter, ticket, call);
            }
        }
        if self.residents.len() > self.host.awake_share() {
            self.evict_idle();
        }
        self.work(ctx);
    }
}
