//! How a region takes a bundle of letters: it reads the entities that are on the disk, then handles the letters in order.

use std::collections::BTreeMap;
use std::io;

use actix::fut::WrapFuture;
use actix::{ActorFutureExt, AsyncContext, Context, Handler, ResponseFuture};
use synod_protocols::shard::{MessageId, shard_of};

use crate::error::{AskError, Cause};
use crate::services::entities::batch::{Batch, Ticket};
use crate::services::entities::entity::{Name, kind_of};
use crate::services::entities::parcel::{Answered, Call, take_call};
use crate::services::entities::receipts::is_keeping;
use crate::services::entities::record::Record;
use crate::services::entities::region::{HELD_BYTES_MAX, Letter, Region};
use crate::services::entities::words::{Deliver, DeliverForClient, Delivered};

/// Bytes of records that are read for one bundle. Letters to further entities are sent again.
const READ_BYTES_MAX: usize = 16 << 20;

/// Letters of one sender, each with the place for its answer.
struct Arrived {
    sender: u64,
    first: u64,
    calls: Vec<Call>,
    tickets: Vec<Ticket>,
}

impl Handler<Deliver> for Region {
    type Result = ResponseFuture<Delivered>;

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
    type Result = ResponseFuture<Delivered>;

    fn handle(
        &mut self,
        DeliverForClient(deliver): DeliverForClient,
        ctx: &mut Context<Self>,
    ) -> Self::Result {
        let Deliver { sender, first, mut calls, .. } = deliver;
        let foreign = std::iter::from_fn(|| take_call(&mut calls)).map(|mut call| {
            call.marks.is_foreign = true;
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
        calls: impl Iterator<Item = Call>,
        ctx: &mut Context<Self>,
    ) -> ResponseFuture<Delivered> {
        if self.owner.tenure().is_none() || self.is_full() {
            return Box::pin(std::future::ready(Delivered::Elsewhere { host: self.host_elsewhere() }));
        }
        let calls: Vec<Call> = calls.collect();
        let (tickets, answers) = Batch::of(calls.len());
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
        Box::pin(async move { Delivered::Here { answers: answers.await.unwrap_or_default() } })
    }

    /// The sleeping entities among the receivers whose records are on the disk.
    fn paged(&self, calls: &[Call]) -> BTreeMap<Name, Record> {
        self.journal.inspect(|journal| {
            let (shelf, mut paged, mut bytes) = (journal.shelf(), BTreeMap::new(), 0);
            for call in calls.iter().take_while(|_| shelf.has_pages()) {
                if let Ok(name) = std::str::from_utf8(&call.entity)
                    && (!call.marks.is_foreign || self.host.kinds.is_open(kind_of(name)))
                    && bytes < READ_BYTES_MAX
                    && !self.residents.contains(name)
                    && let Some(record) = shelf.find(name).filter(|record| record.paged_bytes() > 0)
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
        read: Vec<(Name, io::Result<Record>, Record)>,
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
                ticket.answer(Answered::Away);
            } else if shard_of(&call.entity, self.host.options.shards) != self.shard {
                // Its sender counts another number of shards. The entity must not exist here too.
                ticket.answer(Answered::Bad(AskError::not_executed(Cause::Unsupported)));
            } else {
                // The first copy of a letter may arrive after another owner has handled the second one.
                call.marks.is_again |= call.number <= handled;
                let letter = Letter { id: MessageId { sender, number: call.number }, first };
                bytes += self.receive(letter, ticket, call);
            }
        }
        if self.residents.len() > self.host.awake_share() {
            self.lull();
        }
        self.work(ctx);
    }
}
