//! A store that evicts at random when it is full.

use std::collections::BTreeMap;

use bytes::Bytes;
use synod_protocols::Timestamp;
use synod_protocols::coherence::{Item, ItemStore};
use synod_protocols::prng::Prng;

pub(crate) struct Small {
    items: BTreeMap<Bytes, Item>,
    capacity: u64,
    rng: Prng,
}

impl Small {
    pub(crate) fn new(rng: &mut Prng) -> Self {
        Self { items: BTreeMap::new(), capacity: rng.between(2, 12), rng: Prng::new(rng.next_u64()) }
    }
}

impl ItemStore for Small {
    fn find(&mut self, key: &[u8]) -> Option<&mut Item> {
        self.items.get_mut(key)
    }

    fn insert(&mut self, key: &[u8], item: Item, mut gone: impl FnMut(&[u8], Item)) {
        if let Some(before) = self.items.remove(key) {
            gone(key, before);
        } else if self.items.len() as u64 == self.capacity {
            let victim = self.items.keys().nth(self.rng.below(self.capacity) as usize).unwrap().clone();
            gone(&victim, self.items.remove(&victim).unwrap());
        }
        self.items.insert(Bytes::copy_from_slice(key), item);
    }

    fn remove(&mut self, key: &[u8]) -> Option<Item> {
        self.items.remove(key)
    }

    fn expire(&mut self, now: Timestamp, mut gone: impl FnMut(&[u8], Item)) {
        self.items.extract_if(.., |_, item| item.expires <= now).for_each(|(key, item)| gone(&key, item));
    }

    fn retain(&mut self, mut keep: impl FnMut(&[u8]) -> bool) {
        self.items.retain(|key, _| keep(key));
    }

    fn count(&self) -> usize {
        self.items.len()
    }

    /// Keys are single bytes, which are their positions.
    fn scan(&self, now: Timestamp, from: u32, limit: usize) -> (Vec<Bytes>, Option<u32>) {
        let live = self.items.iter().filter(|(key, item)| now < item.expires && u32::from(key[0]) >= from);
        let mut keys = live.map(|(key, _)| key.clone());
        (keys.by_ref().take(limit).collect(), keys.next().map(|key| key[0].into()))
    }
}
