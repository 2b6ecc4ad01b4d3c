//! The incarnations of peers of which a watcher was ever told that they are down, as far as there is room to remember them.

use std::collections::{BTreeMap, VecDeque};

use synod_transport::PeerName;

/// How many names are remembered: peers bring references that name whom they like.
pub(crate) const NAMES_MAX: usize = 1 << 12;
/// How many incarnations of each.
const INCARNATIONS_MAX: usize = 8;

/// The last incarnations of each name.
#[derive(Default)]
pub(crate) struct DeadIncarnations {
    incarnations: BTreeMap<PeerName, VecDeque<u64>>,
    /// Their names, first those that were inserted first.
    order: VecDeque<PeerName>,
}

impl DeadIncarnations {
    /// Whether this incarnation is remembered.
    pub(crate) fn hold(&self, name: &PeerName, incarnation: u64) -> bool {
        self.incarnations.get(name).is_some_and(|incarnations| incarnations.contains(&incarnation))
    }

    /// Remembers an incarnation, longest the one that came last.
    pub(crate) fn insert(&mut self, name: &PeerName, incarnation: u64) {
        let incarnations = self.incarnations.entry(name.clone()).or_default();
        if incarnations.contains(&incarnation) {
            return;
        }
        if incarnations.len() >= INCARNATIONS_MAX {
            incarnations.pop_front();
        }
        incarnations.push_back(incarnation);
        self.order.retain(|other| other != name);
        self.order.push_back(name.clone());
        if self.order.len() > NAMES_MAX
            && let Some(first) = self.order.pop_front()
        {
            self.incarnations.remove(&first);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_those_that_are_down_the_first_are_forgotten_first() {
        let name = |text: &str| PeerName::new(text).unwrap();
        let mut dead = DeadIncarnations::default();
        for number in 0..NAMES_MAX {
            dead.insert(&name(&format!("c{number}")), 1);
        }
        dead.insert(&name("c0"), 2);
        for later in ["a", "b"] {
            dead.insert(&name(later), 1);
        }
        let held = ["a", "b", "c0", "c1", "c2", "c3"].map(|text| dead.hold(&name(text), 1));
        assert_eq!(held, [true, true, true, false, false, true]);
        assert_eq!(dead.incarnations.len(), NAMES_MAX);
    }
}
