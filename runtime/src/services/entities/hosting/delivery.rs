//! Delivers a bundle of messages to a region: reads the entities that are on the disk, then handles the messages in order.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::rc::Rc;

use actix::Response;
use bytes::{Bytes, BytesMut};
use synod_protocols::shard::{MessageId, shard_of};

use crate::error::{AskError, Cause};
use crate::services::entities::entity::{EntityName, kind_of};
use crate::services::entities::hosting::receipts::is_keeping;
use crate::services::entities::hosting::region::{HELD_BYTES_MAX, Region, RegionHandler};
use crate::services::entities::hosting::reply_batch::{FinishedBundles, ReplyBatch};
use crate::services::entities::persistence::record::EntityRecord;
use crate::services::entities::routing::messages::{Deliver, DeliverForClient, DeliverReply};
use crate::services::entities::routing::packing::{CallResult, EntityCall, put_answer, take_call};
use crate::services::entities::shard_turn::CallOrigin;
use crate::telemetry::TraceSampler;

/// Bytes of records that are read for one bundle. Messages to further entities are sent again.
const READ_BYTES_MAX: usize = 16 << 20;

type PagedRecords = BTreeMap<EntityName, EntityRecord>;

/// The kind of node that has sent a bundle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CallSource {
    Member,
    Client,
}

impl CallSource {
    /// The name under which a shard knows a sender. A client cannot choose that of a member.
    pub(crate) fn name_of(self, sender: u64) -> u64 {
        match self {
            Self::Member => sender,
            Self::Client => sender & !MessageId::KEEPING | MessageId::CLIENT,
        }
    }
}

impl RegionHandler<Deliver> for Region {
    type Result = Response<DeliverReply>;

    fn handle(&mut self, mut deliver: Deliver) -> Self::Result {
        if let Some(resting) = deliver.resting.take().filter(|_| self.accepts_calls()) {
            self.drop_pinned(deliver.sender, &resting);
        }
        self.deliver_alone(CallSource::Member, deliver)
    }
}

impl RegionHandler<DeliverForClient> for Region {
    type Result = Response<DeliverReply>;

    fn handle(&mut self, DeliverForClient(deliver): DeliverForClient) -> Self::Result {
        self.deliver_alone(CallSource::Client, deliver)
    }
}

impl Region {
    pub(crate) fn accepts_calls(&self) -> bool {
        self.owner.tenure().is_some() && !self.is_full()
    }

    /// Handles a bundle that is a request of its own.
    fn deliver_alone(&mut self, source: CallSource, deliver: Deliver) -> Response<DeliverReply> {
        if !self.accepts_calls() {
            return Response::reply(DeliverReply::Elsewhere { host: self.host_elsewhere() });
        }
        let (finished, thread) = (Rc::<FinishedBundles>::default(), Some(self.settings.thread));
        self.deliver(source, deliver.sender, deliver.first, deliver.calls, ReplyBatch::new(&finished, 0));
        let reply = move |finished: &FinishedBundles| {
            let mut answers = BytesMut::new();
            finished.take().iter().flat_map(|(_, all)| all).for_each(|it| put_answer(&mut answers, it));
            DeliverReply::Here { answers: answers.freeze(), thread }
        };
        if finished.is_ready() {
            return Response::reply(reply(&finished));
        }
        Response::fut(async move {
            finished.ready().await;
            reply(&finished)
        })
    }

    /// Handles the packed calls of one sender, whose first unanswered one is `first`.
    pub(crate) fn deliver(
        &mut self,
        source: CallSource,
        sender: u64,
        first: u64,
        mut calls: Bytes,
        batch: Rc<ReplyBatch>,
    ) {
        let (sender, is_client) = (source.name_of(sender), source == CallSource::Client);
        let is_followed =
            !is_client || self.host.system.trace_sampler().is_some_and(TraceSampler::follows_client);
        let calls = std::iter::from_fn(move || take_call(&mut calls)).map(move |mut call| {
            call.flags.is_foreign |= is_client;
            call.trace.take_if(|_| !is_followed);
            call
        });
        if self.journal.inspect(|journal| journal.table().has_pages()) {
            let calls: Vec<EntityCall> = calls.clone().collect();
            let paged = self.paged(self.records_of(&calls));
            if !paged.is_empty() {
                return self
                    .read_then(paged, move |it| it.handle_all(sender, first, calls.into_iter(), &batch));
            }
        }
        self.handle_all(sender, first, calls, &batch);
    }

    /// The names of the records that handling these messages may read.
    fn records_of<'a>(&'a self, calls: &'a [EntityCall]) -> impl Iterator<Item = Cow<'a, str>> {
        let named = calls.iter().filter_map(|call| Some((std::str::from_utf8(&call.entity).ok()?, call)));
        let allowed =
            named.filter(|(name, call)| !call.flags.is_foreign || self.host.kinds.is_open(kind_of(name)));
        allowed.flat_map(|(name, call)| {
            Self::side_records_of(name, call).into_iter().map(Cow::Owned).chain([Cow::Borrowed(name)])
        })
    }

    /// Those of these records that are on the disk, except of entities that are awake.
    pub(crate) fn paged(&self, names: impl Iterator<Item = impl AsRef<str>>) -> PagedRecords {
        self.journal.inspect(|journal| {
            let (table, mut paged, mut bytes) = (journal.table(), BTreeMap::new(), 0);
            for name in table.has_pages().then_some(names).into_iter().flatten() {
                let name = name.as_ref();
                if bytes < READ_BYTES_MAX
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

    /// Reads records from the disk, and calls `then` while `fetched` has them.
    pub(crate) fn read_then(&self, paged: PagedRecords, then: impl FnOnce(&mut Self) + 'static) {
        let pages = self.host.pages.clone();
        let read =
            move || Vec::from_iter(paged.into_iter().map(|(name, record)| (name, record.whole(), record)));
        let reading = async move { pages.on_reader(read).await.unwrap_or_default() };
        self.spawn(reading, |region, read| {
            for (name, whole, was) in read {
                // The entity may have woken up, changed and fallen asleep meanwhile.
                if region.journal.inspect(|journal| journal.find(&name)).is_some_and(|record| record.is(&was))
                {
                    region.fetched.insert(name, whole);
                }
            }
            then(region);
            region.fetched.clear();
        });
    }

    fn handle_all(
        &mut self,
        sender: u64,
        first: u64,
        calls: impl Iterator<Item = EntityCall>,
        batch: &Rc<ReplyBatch>,
    ) {
        let (mut bytes, handled) = (0, self.journal.inspect(|journal| journal.receipts().last(sender)));
        if !is_keeping(sender) {
            self.unrecorded.confirm(sender, first);
        }
        for mut call in calls {
            let ticket = batch.ticket();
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
        self.advance_workflows();
        if self.residents.len() > self.host.awake_share() {
            self.evict_idle();
        }
        self.work();
    }
}
