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
use crate::services::entities::compass::Compass;
use crate::services::entities::lane::Lane;
use crate::services::entities::outbox::Posted;
use crate::services::entities::places::Places;

/// Longer than any cluster waits.
const EVER: Duration = Duration::from_secs(100 * 365 * 86_400);

/// Completes when a message was answered, or fails when the tenure is over.
pub(super) type Answer = oneshot::Receiver<Result<Bytes, AskError>>;

/// The messages of one shard, for the length of a tenure.
pub(super) struct Courier {
    system: ActorSystem,
    shard: u32,
    places: Arc<Places>,
    /// The last message that was taken.
    last: u64,
    lanes: BTreeMap<u32, Arc<Lane>>,
}

impl Courier {
    pub(super) const fn new(system: ActorSystem, shard: u32, places: Arc<Places>) -> Self {
        Self { system, shard, places, last: 0, lanes: BTreeMap::new() }
    }

    /// The number after which messages were not taken yet.
    pub(super) const fn last(&self) -> u64 {
        self.last
    }

    /// The lanes to the shards of the receivers.
    pub(super) fn lanes(&self) -> impl Iterator<Item = &Lane> {
        self.lanes.values().map(|lane| &**lane)
    }

    /// Takes a message.
    pub(super) fn take(&mut self, number: u64, posted: Posted) -> Answer {
        self.last = number;
        let (answered, answer) = oneshot::channel();
        let letter = EntityEnvelope {
            entity: posted.to.into(),
            message: posted.message,
            id: "",
            is_foreign: false,
            body: posted.body,
            until: Instant::now() + EVER,
            answer: Some(answered),
        };
        let to = shard_of(letter.entity.as_bytes(), self.places.shards);
        let lane = self.lanes.entry(to).or_insert_with(|| Arc::new(Lane::keeping())).clone();
        if lane.push_numbered(letter, number) {
            let sender = sender_of(self.shard, to);
            let compass = Compass::new(self.system.clone(), to, self.places.clone());
            let system = self.system.clone();
            self.system
                .core
                .run(self.shard as usize, async move { lane.run(&system, sender, compass).await });
        }
        answer
    }
}

/// The name by which one shard knows the letters of another.
pub(super) fn sender_of(from: u32, to: u32) -> u64 {
    stable_hash(format!("{from} to {to}").as_bytes()) | MessageId::KEEPING
}

impl Drop for Courier {
    fn drop(&mut self) {
        self.lanes.values().for_each(|lane| lane.close());
    }
}
