//! The loads of a segment that are under way. One caller loads; the others wait for it.
//!
//! A load is registered under its key until it ends. What makes its value outdated takes the registration away, so the value reaches those
//! who asked before, and neither the cache nor later callers.

use std::borrow::Borrow;
use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;

use synod_protocols::Timestamp;
use tokio::sync::Mutex;

use super::LoadError;
use crate::wait_graph::Waiter;

/// Maximum number of tags that are invalidated during one load before its value counts as outdated whatever its tags are.
const GONE_TAGS_MAX: usize = 64;
/// Maximum number of errors that a segment remembers.
const ERRORS_MAX: usize = 1024;

/// The load lock of the caller that loads. The first to get the lock loads; the others find the outcome, or, if that caller went away, nothing.
pub(crate) type LoadLock<V> = Mutex<Option<LoadOutcome<V>>>;

/// How a load ended.
#[derive(Clone)]
pub(crate) struct LoadOutcome<V> {
    pub(crate) result: Result<V, LoadError>,
    /// Callers that came after more invalidated tags than this may not use it.
    pub(crate) fresh_until: usize,
}

/// Loads by key.
pub(crate) struct Loads<K, V> {
    open: HashMap<K, PendingLoad<V>>,
    errors: usize,
}

struct PendingLoad<V> {
    load_lock: Arc<LoadLock<V>>,
    waiter: Arc<Waiter>,
    callers: usize,
    /// Tags that were invalidated since it began.
    gone_tags: Vec<String>,
    /// Until when an error is remembered.
    remembered: Option<Timestamp>,
}

impl<K, V> Default for Loads<K, V> {
    fn default() -> Self {
        Self { open: HashMap::new(), errors: 0 }
    }
}

impl<K: Hash + Eq, V> Loads<K, V> {
    /// Takes part in the load of a key, which begins if there is none. Gives its load lock, its place in the wait-for graph, and how many
    /// tags were invalidated since it began.
    pub(crate) fn join(&mut self, key: K, now: Timestamp) -> (Arc<LoadLock<V>>, Arc<Waiter>, usize) {
        if self.open.get(&key).and_then(|load| load.remembered).is_some_and(|until| until <= now) {
            self.cancel(&key);
        }
        let begin = || PendingLoad {
            load_lock: Arc::default(),
            waiter: Arc::default(),
            callers: 0,
            gone_tags: Vec::new(),
            remembered: None,
        };
        let load = self.open.entry(key).or_insert_with(begin);
        load.callers += 1;
        (load.load_lock.clone(), load.waiter.clone(), load.gone_tags.len())
    }

    /// Whether a load of the key is under way, or its error is still remembered.
    pub(crate) fn is_open(&self, key: &K, now: Timestamp) -> bool {
        self.open.get(key).is_some_and(|load| load.remembered.is_none_or(|until| until > now))
    }

    /// A caller is gone. The last one takes the registration of a load with it that did not end.
    pub(crate) fn leave(&mut self, key: &K, load_lock: &Arc<LoadLock<V>>) {
        let Some(load) = self.open.get_mut(key).filter(|load| Arc::ptr_eq(&load.load_lock, load_lock)) else {
            return;
        };
        load.callers -= 1;
        if load.callers == 0 && load.remembered.is_none() {
            self.open.remove(key);
        }
    }

    /// Ends a load whose value has these tags. `None` when the cache may keep the value; otherwise gives the place of the invalidated tag from
    /// which on callers may not use it, and the highest number when all of them may.
    pub(crate) fn end(&mut self, key: &K, load_lock: &Arc<LoadLock<V>>, tags: &[String]) -> Option<usize> {
        if !self.open.get(key).is_some_and(|load| Arc::ptr_eq(&load.load_lock, load_lock)) {
            return Some(usize::MAX);
        }
        let load = self.open.remove(key)?;
        load.gone_tags.iter().position(|tag| tags.contains(tag))
    }

    /// Ends a load with an error that is remembered until then.
    pub(crate) fn fail(&mut self, key: &K, load_lock: &Arc<LoadLock<V>>, until: Timestamp, now: Timestamp) {
        if self.errors >= ERRORS_MAX {
            self.forget_errors(now);
        }
        let Some(load) = self.open.get_mut(key).filter(|load| Arc::ptr_eq(&load.load_lock, load_lock)) else {
            return;
        };
        if until <= now || self.errors >= ERRORS_MAX {
            self.open.remove(key);
        } else {
            load.remembered = Some(until);
            self.errors += 1;
        }
    }

    /// The value that a load of this key gives is outdated, and so is its error.
    #[inline]
    pub(crate) fn cancel<Q: Hash + Eq + ?Sized>(&mut self, key: &Q)
    where
        K: Borrow<Q>,
    {
        if self.open.is_empty() {
            return;
        }
        let cancelled = self.open.remove(key);
        self.errors -= usize::from(cancelled.is_some_and(|load| load.remembered.is_some()));
    }

    /// The same for the keys for which this is true.
    pub(crate) fn cancel_where(&mut self, is_outdated: impl Fn(&K) -> bool) {
        self.open.retain(|key, _| !is_outdated(key));
        self.errors = self.open.values().filter(|load| load.remembered.is_some()).count();
    }

    /// The values with this tag are outdated. Whether a load gives one is known at its end.
    pub(crate) fn cancel_tag(&mut self, tag: &str) {
        self.open.retain(|_, load| {
            if !load.gone_tags.iter().any(|gone| gone == tag) {
                load.gone_tags.push(tag.to_owned());
            }
            load.gone_tags.len() <= GONE_TAGS_MAX
        });
        self.errors = self.open.values().filter(|load| load.remembered.is_some()).count();
    }

    /// Forgets the errors whose time is over.
    pub(crate) fn forget_errors(&mut self, now: Timestamp) {
        if self.errors > 0 {
            self.open.retain(|_, load| load.remembered.is_none_or(|until| until > now));
            self.errors = self.open.values().filter(|load| load.remembered.is_some()).count();
        }
    }

    pub(crate) fn has_errors(&self) -> bool {
        self.errors > 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_left_of_loads_that_nobody_waits_for() {
        let mut loads: Loads<u32, ()> = Loads::default();
        let (start, end) = (Timestamp(0), Timestamp(9));
        let calls = [1, 1, 2].map(|key| (key, loads.join(key, start).0));
        assert!(Arc::ptr_eq(&calls[0].1, &calls[1].1));
        loads.fail(&2, &calls[2].1, end, start);
        for (key, load_lock) in &calls {
            loads.leave(key, load_lock);
        }
        assert!(!loads.open.contains_key(&1) && loads.has_errors());
        loads.forget_errors(end);
        assert!(loads.open.is_empty() && !loads.has_errors());
    }

    #[test]
    fn errors_that_are_remembered_are_bounded() {
        let mut loads: Loads<usize, ()> = Loads::default();
        for key in 0..2 * ERRORS_MAX {
            let (load_lock, ..) = loads.join(key, Timestamp(0));
            loads.fail(&key, &load_lock, Timestamp(9), Timestamp(0));
            loads.leave(&key, &load_lock);
        }
        assert_eq!((loads.open.len(), loads.errors), (ERRORS_MAX, ERRORS_MAX));
    }
}
