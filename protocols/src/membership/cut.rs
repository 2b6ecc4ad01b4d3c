//! The cut: the nodes that leave in the next view, all at once.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::membership::accusations::Accusations;
use crate::small_code::CollectMap;
use crate::types::{NodeId, Timestamp};

/// What is to be done about the accusations of this moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cut {
    /// No node leaves.
    Nobody,
    /// Nodes have to leave, and others may have to leave with them. Decide again at this time, or when a report comes.
    Wait(Timestamp),
    /// These leave in one view.
    Leave(BTreeSet<NodeId>),
}

/// The members of a view as far as the decision needs them.
#[derive(Clone, Debug)]
pub struct CutDetector {
    /// For each member, the nodes that probe it.
    observers: BTreeMap<NodeId, BTreeSet<NodeId>>,
    /// The voters of the map that holds the views.
    core: BTreeSet<NodeId>,
    /// How long nodes that are accused by some of their observers delay the others.
    timeout: Duration,
}

impl CutDetector {
    /// A view in which `subjects` says whom each member probes.
    #[must_use]
    pub fn new(
        subjects: &BTreeMap<NodeId, BTreeSet<NodeId>>,
        core: BTreeSet<NodeId>,
        timeout: Duration,
    ) -> Self {
        let mut observers: BTreeMap<NodeId, BTreeSet<NodeId>> =
            subjects.keys().map(|&member| (member, BTreeSet::new())).collect_map();
        for (&observer, subjects) in subjects {
            for subject in subjects {
                observers.entry(*subject).or_default().insert(observer);
            }
        }
        Self { observers, core, timeout }
    }

    /// Decides who leaves: nodes that none of their observers reaches, but for observers that most others cannot reach either. Of two
    /// members, neither removes the other.
    #[must_use]
    pub fn decide(&self, now: Timestamp, accusations: &Accusations) -> Cut {
        if self.observers.len() <= 2 {
            return Cut::Nobody;
        }
        let silent: BTreeSet<NodeId> =
            self.observers.keys().copied().filter(|&node| self.is_silent(node, accusations)).collect();
        let leaves = |node: &NodeId| {
            let mut others = self.observers[node].iter();
            silent.contains(node)
                && others.all(|&observer| accusations.holds(observer, *node) || silent.contains(&observer))
        };
        let leaving: BTreeSet<NodeId> = silent.iter().copied().filter(leaves).collect();
        if leaving.is_empty() {
            return Cut::Nobody;
        }
        match self.last_in_doubt(accusations, &leaving).map(|first_report| first_report.after(self.timeout)) {
            Some(until) if until > now => Cut::Wait(until),
            Some(_) | None => Cut::Leave(leaving),
        }
    }

    /// Whether most of a node's observers cannot reach it, or most of the core cannot.
    fn is_silent(&self, node: NodeId, accusations: &Accusations) -> bool {
        let most = |of: &BTreeSet<NodeId>| {
            let accusing = of.iter().filter(|&&observer| accusations.holds(observer, node)).count();
            accusing > of.len() / 2
        };
        self.observers.get(&node).is_some_and(most) || most(&self.core)
    }

    /// When the newest of the other accused nodes was accused for the first time: one that flaps does not prolong the delay.
    fn last_in_doubt(&self, accusations: &Accusations, leaving: &BTreeSet<NodeId>) -> Option<Timestamp> {
        let is_other = |node: NodeId| !leaving.contains(&node) && self.observers.contains_key(&node);
        let others = accusations.iter().filter(|(subject, _)| is_other(*subject));
        others.filter_map(|(_, observers)| observers.values().min().copied()).max()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::prng::Prng;

    const PATIENCE: Duration = Duration::from_secs(2);
    const LATER: Timestamp = Timestamp(10_000_000_000);

    fn nodes(ids: impl IntoIterator<Item = u64>) -> BTreeSet<NodeId> {
        ids.into_iter().map(NodeId).collect()
    }

    /// A cluster in which everybody probes everybody, with a core of up to three.
    fn cluster(size: u64) -> CutDetector {
        let others = |id| nodes((1..=size).filter(|&other| other != id));
        let subjects = (1..=size).map(|id| (NodeId(id), others(id))).collect();
        CutDetector::new(&subjects, nodes(1..=size.min(3)), PATIENCE)
    }

    /// Everybody in `by` accuses everybody in `of`.
    fn accused(by: &BTreeSet<NodeId>, of: &BTreeSet<NodeId>) -> Accusations {
        let mut accusations = Accusations::default();
        for (&observer, &subject) in by.iter().flat_map(|by| of.iter().map(move |of| (by, of))) {
            if observer != subject {
                accusations.accuse(Timestamp(1), observer, subject);
            }
        }
        accusations
    }

    #[test]
    fn nodes_that_die_together_leave_in_one_view() {
        for (size, dead) in [(3, vec![3]), (5, vec![4, 5]), (5, vec![3, 4, 5]), (9, vec![1, 5, 6, 7, 8, 9])] {
            let dead = nodes(dead);
            let living = nodes(1..=size).difference(&dead).copied().collect();
            let cut = cluster(size).decide(LATER, &accused(&living, &dead));
            assert_eq!(cut, Cut::Leave(dead), "of {size}");
        }
    }

    #[test]
    fn of_two_nodes_neither_removes_the_other() {
        let both = nodes([1, 2]);
        assert_eq!(cluster(2).decide(LATER, &accused(&both, &both)), Cut::Nobody);
    }

    #[test]
    fn up_to_a_third_of_slow_nodes_remove_no_healthy_one() {
        for size in 3..=10 {
            for seed in 0..200 {
                let mut rng = Prng::fork(seed, size);
                let slow: BTreeSet<_> = (0..size / 3).map(|_| NodeId(rng.between(1, size))).collect();
                // In a core of three, two slow voters are most of it.
                if slow.iter().filter(|node| node.0 <= 3).count() > 1 {
                    continue;
                }
                let mut accusations = accused(&slow, &nodes(1..=size));
                // Of the slow, some others may think so too.
                for &node in &slow {
                    let observer = NodeId(rng.between(1, size));
                    accusations.accuse(Timestamp(1), observer, node);
                }
                match cluster(size).decide(LATER, &accusations) {
                    Cut::Leave(leaving) => assert!(leaving.is_subset(&slow), "{size} {seed}: {leaving:?}"),
                    Cut::Nobody | Cut::Wait(_) => {}
                }
            }
        }
    }

    #[test]
    fn one_that_flaps_delays_the_others_for_a_limited_time() {
        let mut accusations = accused(&nodes([1, 2, 3, 4]), &nodes([5]));
        let begun = Timestamp(5_000_000_000);
        for step in 0..10 {
            let now = begun.after(Duration::from_millis(step * 500));
            accusations.accuse(now, NodeId(1), NodeId(4));
            let expected = match now < begun.after(PATIENCE) {
                true => Cut::Wait(begun.after(PATIENCE)),
                false => Cut::Leave(nodes([5])),
            };
            // Node 4 did not answer, and one other node reaches it.
            accusations.accuse(now, NodeId(5), NodeId(4));
            assert_eq!(cluster(5).decide(now, &accusations), expected, "step {step}");
            accusations.acquit(NodeId(5), NodeId(4));
        }
        accusations.forget(NodeId(5));
        assert_eq!(cluster(5).decide(LATER, &accusations), Cut::Nobody);
    }
}
