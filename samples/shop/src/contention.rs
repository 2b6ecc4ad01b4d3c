//! Counts this node's running checkouts for each user and item. Transactions would queue for the lock of a hot one, and workflows do not.

use std::error::Error;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use synod_app::prelude::*;
use synod_app::synod::node::Service;

use crate::entities::Order;

/// Users and items share the counters by their hash. A collision costs only speed.
const COUNTERS: usize = 1 << 14;
/// A user or item is hot while so many other checkouts need it.
const HOT: u32 = 2;

struct Counters(Vec<AtomicU32>);

impl Service for Counters {}

pub async fn start_counting(node: Node) -> Result<(), Box<dyn Error>> {
    node.add_service(Arc::new(Counters((0..COUNTERS).map(|_| AtomicU32::new(0)).collect())));
    Ok(())
}

/// It counts until it is dropped.
pub struct RunningCheckout {
    pub is_contended: bool,
    counters: Arc<Counters>,
    slots: Vec<usize>,
}

impl RunningCheckout {
    pub fn begin(node: &Node, order: &Order) -> Self {
        let counters = node.service::<Counters>().expect("start hooks run before routes");
        let slot = |name| BuildHasherDefault::<DefaultHasher>::new().hash_one(name) as usize % COUNTERS;
        // The last entity of a transaction holds no lock, so an only item may be as hot as it likes.
        let items = order.items.iter().filter(|_| order.items.len() > 1).map(|(item, _)| ("stock", item));
        let mut slots: Vec<_> = items.chain([("user", &order.user)]).map(slot).collect();
        slots.sort_unstable();
        slots.dedup();
        let others = slots.iter().map(|slot| counters.0[*slot].fetch_add(1, Ordering::Relaxed)).max();
        Self { is_contended: others >= Some(HOT), counters, slots }
    }
}

impl Drop for RunningCheckout {
    fn drop(&mut self) {
        for slot in &self.slots {
            self.counters.0[*slot].fetch_sub(1, Ordering::Relaxed);
        }
    }
}
