//! The entities of a shard that are awake. When there are too many, or nobody needs them, the longest idle ones go to sleep.

use std::collections::{HashMap, VecDeque};
use std::time::Duration;

use synod_protocols::Timestamp;

use crate::services::entities::entity::Name;
use crate::services::entities::kinds::Awake;
use crate::services::entities::saving::Saving;

/// An entity that is awake.
pub(super) struct Resident {
    pub(super) name: Name,
    pub(super) entity: Box<dyn Awake>,
    /// The last round that changed it; zero for none in this tenure.
    pub(super) changed: u64,
    pub(super) saving: Saving,
    used: Timestamp,
    /// Tells it from an earlier one of the same name.
    number: u64,
}

/// All that are awake.
#[derive(Default)]
pub(super) struct Residents {
    by_name: HashMap<Name, Resident>,
    /// Each with the time at which it was used when it was last looked at: the longest idle ones come first.
    queue: VecDeque<Place>,
    /// How many there were so far.
    count: u64,
}

/// A resident's place in the queue.
struct Place {
    name: Name,
    seen: Timestamp,
    number: u64,
}

impl Resident {
    pub(super) fn new(name: Name, entity: Box<dyn Awake>, saving: Saving, now: Timestamp) -> Self {
        Self { name, entity, changed: 0, saving, used: now, number: 0 }
    }
}

impl Residents {
    pub(super) fn find(&mut self, name: &str, now: Timestamp) -> Option<&mut Resident> {
        let resident = self.by_name.get_mut(name)?;
        resident.used = now;
        Some(resident)
    }

    pub(super) fn contains(&self, name: &str) -> bool {
        self.by_name.contains_key(name)
    }

    pub(super) fn add(&mut self, name: Name, entity: Box<dyn Awake>, saving: Saving, now: Timestamp) {
        self.count += 1;
        let number = self.count;
        self.queue.push_back(Place { name: name.clone(), seen: now, number });
        let resident = Resident { number, ..Resident::new(name.clone(), entity, saving, now) };
        self.by_name.insert(name, resident);
    }

    /// Forgets one; it is made anew when it is needed.
    pub(super) fn remove(&mut self, name: &str) {
        self.by_name.remove(name);
    }

    pub(super) fn len(&self) -> usize {
        self.by_name.len()
    }

    pub(super) fn clear(&mut self) {
        *self = Self::default();
    }

    /// Lets entities sleep that nobody has used for `idle`, and the longest idle ones until there are `most`. Looks at some only, so that this never
    /// takes long. `is_settled` says whether a round stands in the log: an entity with later changes has to stay.
    pub(super) fn sweep(
        &mut self,
        now: Timestamp,
        idle: Duration,
        most: usize,
        is_settled: impl Fn(u64) -> bool,
    ) {
        // More than a bundle can wake up.
        const LOOKS: usize = 4_096;
        for _ in 0..LOOKS.min(self.queue.len()) {
            let is_due = |place: &Place| now.since(place.seen) >= idle;
            if self.by_name.len() <= most && !self.queue.front().is_some_and(is_due) {
                return;
            }
            let Some(place) = self.queue.pop_front() else { return };
            let found = self.by_name.get(&place.name).filter(|resident| resident.number == place.number);
            let Some(resident) = found else { continue };
            if resident.used > place.seen || !is_settled(resident.changed) {
                // One that was not used and has to stay is looked at again in its turn.
                self.queue.push_back(Place { seen: resident.used, ..place });
            } else {
                self.by_name.remove(&place.name);
            }
        }
    }
}
