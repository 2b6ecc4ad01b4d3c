//! The earliest deadline of a request or a large message on each link. The sweeper visits only the links that are due.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;
use synod_protocols::Timestamp;
use synod_transport::PeerName;

/// The earliest deadline of each peer's link. A deadline may be too early, because answers do not remove it.
#[derive(Default)]
pub(crate) struct LinkDeadlines(Mutex<State>);

#[derive(Default)]
struct State {
    by_time: BTreeSet<(Timestamp, PeerName)>,
    by_peer: BTreeMap<PeerName, Timestamp>,
}

impl LinkDeadlines {
    /// Notes a deadline, unless the peer has an earlier one. Returns whether it is earlier than all others.
    pub(crate) fn enter(&self, due: Timestamp, peer: &PeerName) -> bool {
        let State { by_time, by_peer } = &mut *self.0.lock();
        if by_peer.get(peer).is_some_and(|known| *known <= due) {
            return false;
        }
        let is_first = by_time.first().is_none_or(|(first, _)| due < *first);
        if let Some(later) = by_peer.insert(peer.clone(), due) {
            by_time.remove(&(later, peer.clone()));
        }
        by_time.insert((due, peer.clone()));
        is_first
    }

    /// The earliest deadline.
    pub(crate) fn due(&self) -> Option<Timestamp> {
        self.0.lock().by_time.first().map(|(due, _)| *due)
    }

    /// Removes the peers whose deadlines have come.
    pub(crate) fn take_due(&self, now: Timestamp) -> Vec<PeerName> {
        let State { by_time, by_peer } = &mut *self.0.lock();
        let mut peers = Vec::new();
        while by_time.first().is_some_and(|(due, _)| *due <= now) {
            peers.extend(by_time.pop_first().map(|(_, peer)| peer));
        }
        for peer in &peers {
            by_peer.remove(peer);
        }
        peers
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_is_due_once_at_its_earliest_deadline_and_no_other_with_it() {
        let (deadlines, [a, b]) = (LinkDeadlines::default(), ["a", "b"].map(|it| PeerName::new(it).unwrap()));
        let entered = [(30, &a), (40, &b), (35, &a), (10, &a), (20, &b)];
        let firsts = entered.map(|(due, peer)| deadlines.enter(Timestamp(due), peer));
        assert_eq!(firsts, [true, false, false, true, false]);
        assert_eq!((deadlines.take_due(Timestamp(9)), deadlines.due()), (vec![], Some(Timestamp(10))));
        assert_eq!(deadlines.take_due(Timestamp(10)), std::slice::from_ref(&a));
        assert!(!deadlines.enter(Timestamp(50), &a));
        assert_eq!((deadlines.take_due(Timestamp(50)), deadlines.due()), (vec![b, a], None));
    }
}
