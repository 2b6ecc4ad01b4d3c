//! Limits the asks of a node's lists that are under way. Thousands at once would all time out, start again, and keep the host from writes.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use parking_lot::Mutex;
use tokio::sync::Semaphore;

use crate::messages::indexes::IndexSelection;
use crate::naming::placement_key::shard_of;
use crate::routing::handle::Entities;

/// Maximum number of asks at a time in the queue of lists that read all shards.
/// Lists of one placement key have a queue for each shard, and those queues divide this number among them.
const ASKS_MAX: u32 = 16;
const ASKS_OF_SHARD_MIN: u32 = 4;

/// A pool's name, and the shard if the list reads only one. So a shard without a host does not delay the lists of other shards.
type ListQueueKey = (String, Option<u32>);

#[derive(Default)]
pub(super) struct ListQueues(Mutex<HashMap<ListQueueKey, Arc<ListQueue>>>);

pub(super) struct ListQueue {
    pub(super) permits: Arc<Semaphore>,
    /// Whether its last ask has got no answer in time.
    pub(super) is_unavailable: AtomicBool,
}

impl ListQueues {
    pub(super) fn of(&self, pool: &Entities, selection: &IndexSelection) -> Arc<ListQueue> {
        let shards = pool.placements().shards();
        let shard = selection.within.as_ref().map(|place| shard_of(place.as_bytes(), shards));
        let asks = shard.map_or(ASKS_MAX, |_| (ASKS_MAX / shards).max(ASKS_OF_SHARD_MIN));
        let new =
            || ListQueue { permits: Semaphore::new(asks as usize).into(), is_unavailable: false.into() };
        self.0.lock().entry((pool.name().to_owned(), shard)).or_insert_with(|| Arc::new(new())).clone()
    }
}
