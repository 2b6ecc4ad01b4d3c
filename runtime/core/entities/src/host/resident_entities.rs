//! The entities of a shard that are awake. When there are too many, or nobody needs them, the longest idle ones go to sleep.

use std::collections::VecDeque;
use std::time::Duration;

use foldhash::HashMap;
use synod_actors::entity_name::EntityName;
use synod_protocols::Timestamp;

use crate::host::saving::Saving;
use crate::model::kinds::registry::ErasedEntity;

/// About how much memory an awake entity takes beside its name and its state.
const RESIDENT_BYTES: usize = 320;
/// The queue may have a place of a removed entity for each awake one, and so many more.
const STALE_PLACES_MAX: usize = 1_024;

/// An entity that is awake.
pub(crate) struct Resident {
    pub(crate) name: EntityName,
    pub(crate) entity: Box<dyn ErasedEntity>,
    /// The last round that changed it; zero for none in this tenure.
    pub(crate) changed: u64,
    pub(crate) saving: Saving,
    /// A hash of its stored index keys, if they are known.
    pub(crate) index_hash: Option<u64>,
    /// Whether it may have key logs, if that is known. It is never `Some(false)` while one is committed or staged.
    pub(crate) may_have_key_logs: Option<bool>,
    /// Its part of [`Residents::bytes`].
    bytes: u32,
    used: Timestamp,
    /// Tells it from an earlier one of the same name.
    number: u64,
}

/// All that are awake.
#[derive(Default)]
pub(crate) struct Residents {
    by_name: HashMap<EntityName, Resident>,
    /// Each with the time at which it was used when it was last looked at: the longest idle ones come first.
    queue: VecDeque<IdleQueueEntry>,
    /// How many there were so far.
    count: u64,
    bytes: usize,
}

/// A resident's place in the queue.
struct IdleQueueEntry {
    name: EntityName,
    seen: Timestamp,
    number: u64,
}

impl Resident {
    pub(crate) fn new(
        name: EntityName,
        entity: Box<dyn ErasedEntity>,
        saving: Saving,
        now: Timestamp,
    ) -> Self {
        Self {
            name,
            entity,
            changed: 0,
            saving,
            index_hash: None,
            may_have_key_logs: None,
            bytes: 0,
            used: now,
            number: 0,
        }
    }

    /// Estimates its memory anew, and corrects the sum. A state counts twice its encoded size.
    fn measure(&mut self, sum: &mut usize) {
        *sum -= self.bytes as usize;
        self.bytes = u32::try_from(RESIDENT_BYTES + self.name.len() + 2 * self.saving.state_bytes())
            .unwrap_or(u32::MAX);
        *sum += self.bytes as usize;
    }
}

impl Residents {
    pub(crate) fn find(&mut self, name: &str, now: Timestamp) -> Option<&mut Resident> {
        let resident = self.by_name.get_mut(name)?;
        resident.used = resident.used.max(now);
        Some(resident)
    }

    /// This round changes the entity, if it is awake.
    pub(crate) fn note_change(&mut self, name: &str, round: u64, now: Timestamp) {
        if let Some(resident) = self.by_name.get_mut(name) {
            (resident.changed, resident.used) = (round, resident.used.max(now));
            resident.measure(&mut self.bytes);
        }
    }

    /// A follower has created a key log of the entity.
    pub(crate) fn note_key_log(&mut self, name: &str) {
        if let Some(resident) = self.by_name.get_mut(name) {
            resident.may_have_key_logs = Some(true);
        }
    }

    /// About how much memory they take.
    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn contains(&self, name: &str) -> bool {
        self.by_name.contains_key(name)
    }

    pub(crate) fn add(
        &mut self,
        name: EntityName,
        entity: Box<dyn ErasedEntity>,
        saving: Saving,
        now: Timestamp,
    ) {
        self.count += 1;
        let mut resident =
            Resident { number: self.count, ..Resident::new(name.clone(), entity, saving, now) };
        resident.measure(&mut self.bytes);
        if let Some(replaced) = self.by_name.insert(name.clone(), resident) {
            self.bytes -= replaced.bytes as usize;
            // It keeps the place in the queue.
            self.by_name.get_mut(&*name).expect("it was just added").number = replaced.number;
        } else {
            self.queue.push_back(IdleQueueEntry { name, seen: now, number: self.count });
        }
    }

    /// Forgets one; it is made anew when it is needed.
    pub(crate) fn remove(&mut self, name: &str) {
        self.bytes -= self.by_name.remove(name).map_or(0, |resident| resident.bytes as usize);
        // The places of removed entities would otherwise stay for the whole idle time.
        if self.queue.len() > 2 * self.by_name.len() + STALE_PLACES_MAX {
            self.queue
                .retain(|place| self.by_name.get(&place.name).is_some_and(|it| it.number == place.number));
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.by_name.len()
    }

    /// Lets entities sleep that nobody has used for `idle`, and the longest idle ones until there are `most` with `bytes_max`. Looks at some only, so that this never
    /// takes long. `is_settled` says whether a round stands in the log: an entity with later changes has to stay.
    pub(crate) fn sweep(
        &mut self,
        now: Timestamp,
        idle: Duration,
        (most, bytes_max): (usize, usize),
        is_settled: impl Fn(u64) -> bool,
    ) {
        // More than a bundle can wake up.
        const SWEEP_STEPS_MAX: usize = 4_096;
        for _ in 0..SWEEP_STEPS_MAX.min(self.queue.len()) {
            let is_due = |place: &IdleQueueEntry| now.since(place.seen) >= idle;
            if self.by_name.len() <= most
                && self.bytes <= bytes_max
                && !self.queue.front().is_some_and(is_due)
            {
                return;
            }
            let Some(place) = self.queue.pop_front() else { return };
            let found = self.by_name.get(&place.name).filter(|resident| resident.number == place.number);
            let Some(resident) = found else { continue };
            if resident.used > place.seen || !is_settled(resident.changed) {
                // One that was not used and has to stay is looked at again in its turn.
                self.queue.push_back(IdleQueueEntry { seen: resident.used, ..place });
            } else {
                self.remove(&place.name);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use actix::Message;
    use serde::{Deserialize, Serialize};
    use synod_macros::Wire;

    use super::*;
    use crate::model::entity::{Entity, Live, Receive};
    use crate::model::kinds::registry::Kinds;

    #[derive(Default, Serialize, Deserialize)]
    struct Lamp(bool);

    #[derive(Message, Serialize, Deserialize, Wire)]
    #[rtype(result = "()")]
    #[wire(id = "lamp.Light")]
    struct Light;

    synod_macros::interface!(LampApi = "lamp" { Light });

    impl Entity for Lamp {
        type Event = bool;

        fn apply(&mut self, is_lit: bool) {
            self.0 = is_lit;
        }
    }

    impl Receive<Light> for Lamp {
        fn receive(lamp: &mut Live<'_, Self>, Light: Light) {
            lamp.persist(true);
        }
    }

    #[test]
    fn removed_entities_leave_the_queue_and_the_others_still_fall_asleep() {
        let (kinds, mut residents) = (Kinds::default().with::<Lamp, LampApi>("lamp"), Residents::default());
        for number in 0..10_000 {
            let (name, lamp) = (format!("lamp/{number}"), kinds.find("lamp").unwrap().wake(None).unwrap());
            let saving = Saving::new(&*lamp, None, 0);
            residents.add(name.as_str().into(), lamp, saving, Timestamp::default());
            if number % 1_000 != 0 {
                residents.remove(&name);
            }
        }
        assert!(residents.len() == 10 && residents.queue.len() <= 20 + STALE_PLACES_MAX);
        residents.sweep(Timestamp::default(), Duration::ZERO, (usize::MAX, usize::MAX), |_| true);
        assert_eq!((residents.len(), residents.bytes()), (0, 0));
    }
}
