//! Delivers a bundle of messages to a region: reads the entities that are on the disk, then handles the messages in order.

use std::rc::Rc;

use actix::Response;
use bytes::{Bytes, BytesMut};
use synod_actors::entity_name::kind_of;
use synod_actors::overload::ThreadTurn;
use synod_protocols::shard::MessageId;
use synod_protocols::shard::transaction::OutboxTraffic;
use synod_telemetry::TraceSampler;
use synod_wire::error::{AskError, Cause};

use crate::features::shard_turn::CallOrigin;
use crate::host::arrived_bundle::ArrivedBundle;
use crate::host::fetching::UnreadRecords;
use crate::host::receipts::is_keeping;
use crate::host::region::{HELD_BYTES_MAX, Region, RegionHandler};
use crate::host::reply_batch::{FinishedBundles, ReplyBatch};
use crate::limits::time_slice::TimeSlice;
use crate::messages::delivery::{Deliver, DeliverForClient, DeliverReply};
use crate::messages::transactions::traffic_of;
use crate::naming::placement_key::shard_of;
use crate::persistence::call_result::{CallResult, put_answer};
use crate::routing::packing::EntityCall;
use crate::routing::stream_order::{NO_PREDECESSOR, WINDOW_MAX};

/// How often the records of one bundle are read. Messages whose records are outdated even then are sent again.
const READS_MAX: u8 = 4;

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
        let batch = ReplyBatch::new(&finished, 0);
        self.deliver(source, deliver.sender, deliver.first, None, deliver.calls, batch);
        let reply = move |finished: &FinishedBundles| {
            let mut answers = BytesMut::new();
            finished.take().iter().flat_map(|(_, all)| all).for_each(|it| put_answer(&mut answers, it));
            DeliverReply::Here { answers: answers.freeze(), thread, streams: true }
        };
        if finished.is_ready() {
            return Response::reply(reply(&finished));
        }
        Response::fut(async move {
            finished.ready().await;
            reply(&finished)
        })
    }

    /// Handles the packed calls of one sender, whose first unanswered one is `first`. Only a frame has a `predecessor`.
    pub(crate) fn deliver(
        &mut self,
        source: CallSource,
        sender: u64,
        first: u64,
        predecessor: Option<u64>,
        packed: Bytes,
        batch: Rc<ReplyBatch>,
    ) {
        let (sender, is_client) = (source.name_of(sender), source == CallSource::Client);
        let is_followed =
            !is_client || self.host.system.trace_sampler().is_some_and(TraceSampler::follows_client);
        let bundle = ArrivedBundle { sender, first, predecessor, packed, is_client, is_followed, batch };
        if predecessor.is_some_and(|it| it != NO_PREDECESSOR)
            && let Some(behind) = self.progress.behind_read.get_mut(&sender)
            && behind.len() < WINDOW_MAX.0 as usize
            && behind.iter().map(|it| it.packed.len() as u64).sum::<u64>() < WINDOW_MAX.1
        {
            return behind.push(bundle);
        }
        // A sender has only one whole bundle under way, so the line is short. Frames that find no time go back instead.
        let turn = ThreadTurn::current();
        if predecessor.is_none() && turn.waiting() > 0 && bundle.calls().any(|call| may_cut(&call)) {
            return self
                .spawn(turn.next(), |region, ()| region.read_and_handle(bundle, Vec::new(), READS_MAX));
        }
        self.read_and_handle(bundle, Vec::new(), READS_MAX);
    }

    /// Reads once for a bundle and the `later` frames of its sender.
    ///
    /// A merge or an eviction during a read makes another one necessary. That is much quicker than the sender's retry.
    fn read_and_handle(&mut self, bundle: ArrivedBundle, later: Vec<ArrivedBundle>, reads: u8) {
        let sender = bundle.sender;
        if reads > 0
            && (self.tenure.rows.needs_read() || self.journal.inspect(|journal| journal.table().has_unread()))
        {
            let unread = self.unread_for(bundle.calls().chain(later.iter().flat_map(ArrivedBundle::calls)));
            if self.tenure.rows.needs_read() || self.needs_read(&unread) {
                self.progress.behind_read.entry(sender, Vec::new);
                return self
                    .read_then_in_turn(unread, move |it| it.read_and_handle(bundle, later, reads - 1));
            }
        }
        std::iter::once(bundle).chain(later).for_each(|it| self.handle_all(&it));
        if let Some(mut behind) = self.progress.behind_read.remove(&sender).filter(|it| !it.is_empty()) {
            let next = behind.remove(0);
            self.read_and_handle(next, behind, READS_MAX);
        }
    }

    /// The records on the disk that handling these messages may read.
    pub(super) fn unread_for(&self, calls: impl Iterator<Item = EntityCall>) -> UnreadRecords {
        let mut names = Vec::new();
        for call in calls {
            if let Ok(name) = std::str::from_utf8(&call.entity)
                && (!call.flags.is_foreign || self.host.kinds.is_open(kind_of(name)))
            {
                names.extend(Self::side_records_of(name, &call));
                names.extend((!self.tenure.residents.contains(name)).then(|| name.to_owned()));
            }
        }
        self.unread(names.iter())
    }

    fn handle_all(&mut self, bundle: &ArrivedBundle) {
        let ArrivedBundle { sender, first, predecessor, .. } = *bundle;
        let accepted =
            predecessor.map_or(Some(0), |it| self.tenure.replies.streams.accept(sender, it, first));
        let Some(mut bytes) = accepted else {
            return bundle.calls().for_each(|_| bundle.batch.ticket().answer(CallResult::Elsewhere));
        };
        let (mut highest, handled) = (0, self.journal.inspect(|journal| journal.receipts().last(sender)));
        if !is_keeping(sender) {
            self.tenure.replies.unrecorded.confirm(sender, first);
        }
        if predecessor.is_none_or(|it| it == NO_PREDECESSOR) {
            self.tenure.rows.answered.remove(&sender);
        }
        let (gathered, was_urgent) = (self.tenure.backlog.bytes, self.tenure.backlog.is_urgent);
        // A decision frees its locks and answers its caller before it is written.
        let mut may_wait = predecessor.is_some() && !self.tenure.locks.table.has_waiting();
        let mut slice = TimeSlice::for_bundle(&*self.host.system.env().clock, sender);
        let mut has_cut = false;
        for (place, mut call) in bundle.calls().enumerate() {
            may_wait &= traffic_of(call.message) == OutboxTraffic::Decision;
            let ticket = bundle.batch.ticket();
            highest = call.number.max(highest);
            if self.owner.tenure().is_none() || bytes > HELD_BYTES_MAX || self.is_full() {
                self.tenure.replies.streams.note_answer(sender, &CallResult::Elsewhere);
                ticket.answer(CallResult::Elsewhere);
            } else if shard_of(&call.entity, self.host.placements.shards()) != self.settings.shard {
                // Its sender counts another number of shards, or knows no placement keys. The entity must not exist here too.
                ticket.answer(CallResult::Failure(AskError::not_executed(Cause::Unsupported)));
            } else {
                // The first copy of a message may arrive after another owner has handled the second one.
                call.flags.is_again |= call.number <= handled;
                let letter = CallOrigin { id: MessageId { sender, number: call.number }, first };
                let entity = call.entity.clone();
                if place == 0 && call.flags.is_urgent {
                    slice.extend_for_urgent_calls();
                }
                // Each whole bundle makes progress, also if its slice is shorter than one handler.
                let is_due = place <= usize::from(call.flags.is_urgent) && predecessor.is_none();
                self.bundle.is_cut = !is_due && slice.is_over_for(&entity) && may_cut(&call);
                has_cut |= self.bundle.is_cut;
                bytes += self.receive(letter, ticket, call).held_bytes();
                self.bundle.is_cut = false;
                slice.count_call(&*self.host.system.env().clock, entity);
            }
        }
        slice.end_bundle(has_cut.then_some(sender));
        if predecessor.is_some() {
            self.tenure.replies.streams.advance(sender, highest, bytes);
        }
        if self.tenure.locks.has_changed {
            self.resume_waiting()
        } else {
            self.watch_waiting()
        }
        self.bundle.sent_back.clear();
        self.advance_workflows();
        let awake_bytes = self.tenure.residents.bytes();
        if self.tenure.residents.len() > self.host.awake_share()
            || awake_bytes > self.awake.report(awake_bytes)
        {
            self.evict_idle();
        }
        let has_sends = is_keeping(sender) || self.tenure.outbox.sender.last() > 0;
        if !has_sends || self.tenure.backlog.bytes <= gathered {
            self.work();
        } else if may_wait {
            self.tenure.backlog.is_urgent = was_urgent;
            self.work_later();
        } else {
            self.work_soon();
        }
    }
}

/// A decision is never cut, because it frees the locks for which other calls wait.
fn may_cut(call: &EntityCall) -> bool {
    call.flags.knows_cuts && traffic_of(call.message) != OutboxTraffic::Decision
}
