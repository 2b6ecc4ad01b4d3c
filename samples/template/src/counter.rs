//! An entity: the cluster has one counter for each name, on three disks.

use synod_app::prelude::*;

#[derive(Default, Serialize, Deserialize)]
pub struct Counter {
    total: u64,
}

#[derive(Serialize, Deserialize)]
pub enum Event {
    Added(u64),
}

#[entity("counter")]
impl Counter {
    /// Only events change the state. They are applied again after a restart.
    fn apply(&mut self, event: Event) {
        match event {
            Event::Added(amount) => self.total = self.total.saturating_add(amount),
        }
    }

    /// The answer waits until a majority has stored the event.
    pub fn add(counter: &mut Live<Self>, amount: u64) -> u64 {
        counter.persist(Event::Added(amount));
        counter.total
    }

    pub fn total(&self) -> u64 {
        self.total
    }
}
