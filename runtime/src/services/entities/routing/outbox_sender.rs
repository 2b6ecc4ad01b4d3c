//! Takes the messages that entities of a shard have sent to other entities, until each is answered.
//!
//! They stand in the shard's log, so the next owner goes on with those that were not answered. Their numbers last, and receivers know by them what they
//! have handled before.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use synod_protocols::shard::{MessageId, shard_of};
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::actor::{ActorSystem, EntityEnvelope};
use crate::address::stable_hash;
use crate::error::AskError;
use crate::services::entities::persistence::outbox::OutboxMessage;
use crate::services::entities::routing::locator::ShardLocator;
use crate::services::entities::routing::placement_store::PlacementStore;
use crate::services::entities::routing::shard_queue::ShardQueue;

/// Longer than any cluster waits.
const NO_TIMEOUT: Duration = Duration::from_secs(100 * 365 * 86_400);

/// Completes when a message was answered, or fails when the tenure is over.
pub(crate) type SendCompletion = oneshot::Receiver<Result<Bytes, AskError>>;

/// The messages of one shard, for the length of a tenure.
pub(crate) struct OutboxSender {
    system: ActorSystem,
    shard: u32,
    placements: Arc<PlacementStore>,
    /// The last message that was taken.
    last: u64,
    queues: BTreeMap<u32, Arc<ShardQueue>>,
}

impl OutboxSender {
    pub(crate) const fn new(system: ActorSystem, shard: u32, placements: Arc<PlacementStore>) -> Self {
        Self { system, shard, placements, last: 0, queues: BTreeMap::new() }
    }

    /// The number after which messages were not taken yet.
    pub(crate) const fn last(&self) -> u64 {
        self.last
    }

    /// The queues to the shards of the receivers.
    pub(crate) fn queues(&self) -> impl Iterator<Item = &ShardQueue> {
        self.queues.values().map(|queue| &**queue)
    }

    /// Takes a message.
    pub(crate) fn take(&mut self, number: u64, posted: OutboxMessage) -> SendCompletion {
        self.last = number;
        let (answered, answer) = oneshot::channel();
        let envelope = EntityEnvelope {
            entity: posted.to.into(),
            message: posted.message,
            id: "",
            is_foreign: false,
            body: posted.body,
            until: Instant::now() + NO_TIMEOUT,
            answer: Some(answered),
        };
        let to = shard_of(envelope.entity.as_bytes(), self.placements.shards);
        let queue = self.queues.entry(to).or_insert_with(|| Arc::new(ShardQueue::durable())).clone();
        if queue.push_numbered(envelope, number) {
            let sender = sender_of(self.shard, to);
            let locator = ShardLocator::new(self.system.clone(), to, self.placements.clone());
            let system = self.system.clone();
            self.system
                .core
                .run(self.shard as usize, async move { queue.run(&system, sender, locator).await });
        }
        answer
    }
}

/// The name by which one shard knows the messages of another.
pub(crate) fn sender_of(from: u32, to: u32) -> u64 {
    stable_hash(format!("{from} to {to}").as_bytes()) | MessageId::KEEPING
}

impl Drop for OutboxSender {
    fn drop(&mut self) {
        self.queues.values().for_each(|queue| queue.close());
    }
}
