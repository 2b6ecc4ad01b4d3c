//! The calls that wait for room in a router, in their order for each entity. Only the first one may try again.
//!
//! A program may stop polling a call without dropping it. Such a call loses its place and fails, so it neither blocks nor follows later ones.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use foldhash::HashMap;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

/// How often a waiter behind others shows that it is still polled.
const INTERVAL: Duration = Duration::from_millis(100);
/// A waiter passes those that were not polled during so many of its own intervals. A pause of the whole process counts as one.
const SILENT_INTERVALS_MAX: u32 = 10;

#[derive(Default)]
pub(crate) struct RoomWaiters {
    /// The length of the map. While it is zero, a call takes no lock.
    entities: AtomicUsize,
    by_entity: Mutex<HashMap<Arc<str>, VecDeque<Arc<RoomWaiter>>>>,
}

struct RoomWaiter {
    /// When it last ran. `None` once it has left or lost its place.
    polled: Mutex<Option<Instant>>,
    is_first: Notify,
}

/// A place among the waiters for an entity, until it is dropped.
pub(crate) struct WaitingPlace<'a> {
    waiters: &'a RoomWaiters,
    entity: Arc<str>,
    own: Arc<RoomWaiter>,
}

impl RoomWaiters {
    #[inline]
    pub(crate) fn has(&self, entity: &str) -> bool {
        self.entities.load(Ordering::Relaxed) > 0 && self.by_entity.lock().contains_key(entity)
    }

    pub(crate) fn join(&self, entity: Arc<str>) -> WaitingPlace<'_> {
        let own = Arc::new(RoomWaiter { polled: Mutex::new(Some(Instant::now())), is_first: Notify::new() });
        let mut by_entity = self.by_entity.lock();
        by_entity.entry(entity.clone()).or_default().push_back(own.clone());
        self.entities.store(by_entity.len(), Ordering::Relaxed);
        WaitingPlace { waiters: self, entity, own }
    }

    /// Removes the first waiters that have left, or were last polled before `silent_since`. Wakes the next one.
    fn advance(&self, entity: &str, silent_since: Option<Instant>) {
        let mut by_entity = self.by_entity.lock();
        let Some(waiting) = by_entity.get_mut(entity) else { return };
        let mut has_advanced = false;
        while let Some(gone) =
            waiting.pop_front_if(|it| it.polled.lock().is_none_or(|at| Some(at) < silent_since))
        {
            *gone.polled.lock() = None;
            has_advanced = true;
        }
        match waiting.front() {
            Some(first) if has_advanced => first.is_first.notify_one(),
            Some(_) => {}
            None => _ = by_entity.remove(entity),
        }
        self.entities.store(by_entity.len(), Ordering::Relaxed);
    }
}

impl WaitingPlace<'_> {
    /// Returns `true` as soon as this waiter is the first. Returns `false` at `until`, or if it has lost its place.
    pub(crate) async fn reach_front(&self, until: Instant) -> bool {
        loop {
            let began = Instant::now();
            for _ in 0..SILENT_INTERVALS_MAX {
                let now = Instant::now();
                if let Some(is_first) = self.standing(now).or((now >= until).then_some(false)) {
                    return is_first;
                }
                _ = timeout_at(until.min(now + INTERVAL), self.own.is_first.notified()).await;
            }
            self.waiters.advance(&self.entity, Some(began));
        }
    }

    /// Notes that this waiter is polled. Gives `true` if it is the first, and `false` if it has lost its place.
    fn standing(&self, now: Instant) -> Option<bool> {
        let by_entity = self.waiters.by_entity.lock();
        match &mut *self.own.polled.lock() {
            Some(polled) => *polled = now,
            None => return Some(false),
        }
        let first = by_entity.get(&self.entity)?.front()?;
        Arc::ptr_eq(first, &self.own).then_some(true)
    }
}

impl Drop for WaitingPlace<'_> {
    fn drop(&mut self) {
        *self.own.polled.lock() = None;
        self.waiters.advance(&self.entity, None);
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    #[tokio::test(start_paused = true)]
    async fn waiters_for_an_entity_reach_the_front_in_their_order() {
        let (waiters, until) = (RoomWaiters::default(), Instant::now() + MINUTE);
        let [first, second, third, other] = ["a/1", "a/1", "a/1", "a/2"].map(|it| waiters.join(it.into()));
        let fronts = [&first, &second, &third, &other].map(|it| it.reach_front(until).now_or_never());
        assert_eq!(fronts, [Some(true), None, None, Some(true)]);
        drop(second);
        assert!(!third.reach_front(Instant::now() + INTERVAL).await);
        drop(first);
        assert_eq!(third.reach_front(until).now_or_never(), Some(true));
        drop(third);
        assert!(!waiters.has("a/1") && waiters.has("a/2"));
    }

    #[tokio::test(start_paused = true)]
    async fn only_waiters_that_are_not_polled_lose_their_places() {
        let (waiters, until) = (RoomWaiters::default(), Instant::now() + MINUTE);
        let [first, second, third, fourth] = ["a/1"; 4].map(|it| waiters.join(it.into()));
        let stays_first = async {
            while Instant::now() < until {
                assert!(third.reach_front(until).await);
                tokio::time::sleep(INTERVAL).await;
            }
        };
        assert_eq!(tokio::join!(stays_first, fourth.reach_front(until)), ((), false));
        assert!(!first.reach_front(until + MINUTE).await && !second.reach_front(until + MINUTE).await);
    }
}
