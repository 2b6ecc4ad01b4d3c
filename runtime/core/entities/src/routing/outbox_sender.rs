//! Takes the messages that entities of a shard have sent to other entities, until each is answered.
//!
//! They stand in the shard's log, so the next owner goes on with those that were not answered. Their numbers last, and receivers know by them what they
//! have handled before.
//!
//! A receiver takes all numbers below a queue's first unanswered one for delivered, so no queue may get an earlier message later on. Each kind
//! of another pool therefore has queues of its own. A kind whose pool is not known goes to the own pool, which refuses it. When its pool
//! turns up, the region replaces this sender and posts its whole outbox again, as a new owner does.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use synod_actors::actor::EntityEnvelope;
use synod_actors::entity_name::kind_of;
use synod_protocols::shard::MessageId;
use synod_protocols::shard::transaction::OutboxTraffic;
use synod_protocols::vec_map::VecMap;
use synod_telemetry::TraceContext;
use synod_wire::address::stable_hash;
use synod_wire::error::AskError;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::messages::transactions::traffic_of;
use crate::naming::placement_key::shard_of;
use crate::naming::pool::PoolName;
use crate::persistence::outbox::OutboxMessage;
use crate::routing::placement_store::PlacementStore;
use crate::routing::pools::Pools;
use crate::routing::shard_queue::ShardQueue;
use crate::routing::shared_sender::{RoutedQueue, SharedSender};

/// Longer than any cluster waits.
const NO_TIMEOUT: Duration = Duration::from_secs(100 * 365 * 86_400);

/// Completes when a message was answered, or fails when the tenure is over.
pub(crate) type SendCompletion = oneshot::Receiver<Result<Bytes, AskError>>;

/// The messages of one shard, for the length of a tenure.
pub(crate) struct OutboxSender {
    sender: Arc<SharedSender>,
    shard: u32,
    placements: Arc<PlacementStore>,
    /// The last message that was taken.
    last: u64,
    /// The other pool of each kind that was sent to, as it was known at the first message.
    pools: VecMap<String, Option<Arc<PlacementStore>>>,
    /// By the receiver's shard, the lane, and for other pools the kind.
    queues: VecMap<(u32, u8, Option<String>), Arc<RoutedQueue>>,
}

impl OutboxSender {
    pub(crate) const fn new(sender: Arc<SharedSender>, shard: u32, placements: Arc<PlacementStore>) -> Self {
        Self { sender, shard, placements, last: 0, pools: VecMap::new(), queues: VecMap::new() }
    }

    /// The number after which messages were not taken yet.
    pub(crate) const fn last(&self) -> u64 {
        self.last
    }

    /// The queues to the shards of the receivers.
    pub(crate) fn queues(&self) -> impl Iterator<Item = &ShardQueue> {
        self.queues.values().map(|routed| &routed.queue)
    }

    /// The queue that would take such a message, if it exists.
    pub(crate) fn queue_to(&self, entity: &str, traffic: OutboxTraffic) -> Option<&ShardQueue> {
        let other = self.pools.lookup(kind_of(entity))?.as_ref();
        let to = shard_of(entity.as_bytes(), other.unwrap_or(&self.placements).shards());
        Some(&self.queues.get(&(to, traffic.lane(), other.map(|_| kind_of(entity).to_owned())))?.queue)
    }

    /// Whether this node takes the shard of an entity for down.
    pub(crate) fn is_down(&self, entity: &str) -> bool {
        let other = self.other_pool(kind_of(entity));
        let placements = other.as_ref().unwrap_or(&self.placements);
        placements.is_down(shard_of(entity.as_bytes(), placements.shards()))
    }

    /// Whether messages went to the own pool for a kind that is now known to be in another one.
    pub(crate) fn is_outdated(&self) -> bool {
        self.pools.iter().any(|(kind, pool)| pool.is_none() && self.other_pool(kind).is_some())
    }

    /// Takes a message.
    pub(crate) fn take(
        &mut self,
        number: u64,
        posted: OutboxMessage,
        trace: Option<TraceContext>,
    ) -> SendCompletion {
        self.last = number;
        let ((answered, answer), now) = (oneshot::channel(), Instant::now());
        let envelope = EntityEnvelope {
            entity: posted.to.into(),
            message: posted.message,
            id: "",
            is_foreign: false,
            body: posted.body,
            until: now + NO_TIMEOUT,
            answer: Some(answered),
            tell: None,
            trace: trace.map(Box::new),
            effect: None,
        };
        let kind = kind_of(&envelope.entity);
        if self.pools.lookup(kind).is_none() {
            self.pools.insert(kind.to_owned(), self.other_pool(kind));
        }
        let other = self.pools.lookup(kind).and_then(Option::as_ref);
        let (placements, kind) = (other.unwrap_or(&self.placements), other.map(|_| kind.to_owned()));
        let to = shard_of(envelope.entity.as_bytes(), placements.shards());
        let lane = traffic_of(envelope.message).lane();
        let routed = self.queues.entry((to, lane, kind.clone()), || {
            let (own, from) = (&self.placements.pool, self.shard);
            let sender = kind.map_or_else(
                || sender_of(from, to),
                |kind| sender_across((own, from), (&placements.pool, to), &kind),
            );
            RoutedQueue::new(ShardQueue::durable(), sender ^ u64::from(lane), placements.clone(), to)
        });
        if routed.queue.push_numbered(envelope, number) {
            self.sender.schedule(routed, now);
        }
        answer
    }

    fn other_pool(&self, kind: &str) -> Option<Arc<PlacementStore>> {
        Pools::of(self.sender.system())?.other_pool(&self.placements.pool, kind)
    }
}

/// The name by which one shard knows the messages of another in its pool.
pub(crate) fn sender_of(from: u32, to: u32) -> u64 {
    keeping(&format!("{from} to {to}"))
}

/// The same for the messages to a kind of another pool.
pub(crate) fn sender_across((own, from): (&PoolName, u32), (other, to): (&PoolName, u32), kind: &str) -> u64 {
    keeping(&format!("{own}/{from} to {other}/{to} for {kind}"))
}

fn keeping(name: &str) -> u64 {
    stable_hash(name.as_bytes()) | MessageId::KEEPING
}

impl Drop for OutboxSender {
    fn drop(&mut self) {
        self.queues().for_each(ShardQueue::close);
    }
}
