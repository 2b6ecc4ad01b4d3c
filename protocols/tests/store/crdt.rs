//! The laws of the replicated data types, and their meaning, on random histories with restarts and lost disks.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use proptest::prelude::*;
use synod_protocols::store::crdt::{Counter, Crdt, Map, Set, Writer};

#[derive(Clone, Debug)]
enum Step {
    /// A key and an amount. A negative one removes from sets and maps.
    Change(u8, i8),
    MergeFrom(usize),
    /// Goes back to an earlier state of any replica, or to the empty one, and takes a new identity.
    Restart(usize),
}

/// A change, with the changes that its replica had.
struct Change {
    key: u8,
    amount: i8,
    past: BTreeSet<usize>,
}

/// A state, with the changes that it contains.
type State<T> = (T, BTreeSet<usize>);

fn steps() -> impl Strategy<Value = Vec<(usize, Step)>> {
    let step = prop_oneof![
        4 => (0..3_u8, -5..9_i8).prop_map(|(key, amount)| Step::Change(key, amount)),
        3 => (0..3_usize).prop_map(Step::MergeFrom),
        1 => any::<usize>().prop_map(Step::Restart),
    ];
    prop::collection::vec((0..3_usize, step), 1..40)
}

fn merged<T: Crdt>(one: &T, other: &T) -> T {
    let mut merged = one.clone();
    merged.merge(other);
    merged
}

/// Plays the steps and checks the laws. Returns every state that occurred.
fn play<T: Crdt + Debug>(
    steps: &[(usize, Step)],
    change: fn(&mut T, Writer, u8, i8),
) -> (Vec<State<T>>, Vec<Change>) {
    let (mut states, mut changes) = (vec![State::<T>::default()], Vec::new());
    let mut replicas = [0, 1, 2].map(|writer| (Writer::new(writer), 0));
    for (replica, step) in steps {
        let (writer, at) = replicas[*replica];
        let (mut value, mut past) = states[at].clone();
        match *step {
            Step::Change(key, amount) => {
                change(&mut value, writer, key, amount);
                assert_eq!(merged(&states[at].0, &value), value, "a change moves up");
                changes.push(Change { key, amount, past: past.clone() });
                past.insert(changes.len() - 1);
            }
            Step::MergeFrom(other) => {
                value.merge(&states[replicas[other].1].0);
                past.extend(&states[replicas[other].1].1);
            }
            Step::Restart(back) => {
                (value, past) = states[back % states.len()].clone();
                replicas[*replica].0 = Writer::new(3 + states.len() as u64);
            }
        }
        replicas[*replica].1 = states.len();
        states.push((value, past));
    }
    for (at, (a, _)) in states.iter().enumerate() {
        let (b, c) = (&states[at * 7 % states.len()].0, &states[at * 13 % states.len()].0);
        assert_eq!(merged(a, a), *a, "idempotent");
        assert_eq!(merged(a, b), merged(b, a), "commutative");
        assert_eq!(merged(&merged(a, b), c), merged(a, &merged(b, c)), "associative");
    }
    (states, changes)
}

/// The amounts of the insertions of a key that no other change of it has seen.
fn survivors(changes: &[Change], past: &BTreeSet<usize>, key: u8) -> Vec<i8> {
    let of_key = || past.iter().filter(|at| changes[**at].key == key);
    let live = of_key().filter(|at| !of_key().any(|later| changes[*later].past.contains(at)));
    let mut amounts: Vec<i8> = live.map(|at| changes[*at].amount).filter(|amount| *amount >= 0).collect();
    amounts.sort_unstable();
    amounts
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..crate::seeds::proptest_config() })]

    #[test]
    fn a_counter_counts_each_addition_once(steps in steps()) {
        let (states, changes) = play::<Counter>(&steps, |it, writer, _, amount| it.add(writer, amount.into()));
        for (counter, past) in states {
            prop_assert_eq!(counter.value(), past.iter().map(|at| i64::from(changes[*at].amount)).sum::<i64>());
        }
    }

    #[test]
    fn nested_counters_count_by_key(steps in steps()) {
        let (states, changes) = play::<BTreeMap<u8, Counter>>(&steps, |it, writer, key, amount| {
            it.entry(key).or_default().add(writer, amount.into());
        });
        for (counters, past) in states {
            let amounts = past.iter().map(|at| &changes[*at]).filter(|it| it.key == 0).map(|it| i64::from(it.amount));
            prop_assert_eq!(counters.get(&0).map_or(0, Counter::value), amounts.sum::<i64>());
        }
    }

    #[test]
    fn a_set_has_the_insertions_that_no_removal_saw(steps in steps()) {
        let (states, changes) = play::<Set<u8>>(&steps, |it, writer, key, amount| {
            if amount < 0 { it.remove(&key); } else { it.insert(writer, key) }
        });
        for (set, past) in states {
            let expected: Vec<u8> = (0..3).filter(|key| !survivors(&changes, &past, *key).is_empty()).collect();
            prop_assert_eq!((set.len(), set.iter().copied().collect::<Vec<_>>()), (expected.len(), expected));
        }
    }

    #[test]
    fn a_map_has_the_values_that_no_other_change_saw(steps in steps()) {
        let (states, changes) = play::<Map<u8, i8>>(&steps, |it, writer, key, amount| {
            if amount < 0 { it.remove(&key); } else { it.insert(writer, key, amount) }
        });
        for ((map, past), key) in states.iter().zip((0..3).cycle()) {
            let mut values: Vec<i8> = map.siblings(&key).copied().collect();
            prop_assert_eq!(map.get(&key), values.last());
            values.sort_unstable();
            prop_assert_eq!(values, survivors(&changes, past, key));
        }
    }
}

#[test]
fn a_counter_saturates() {
    let mut counter = Counter::default();
    (0..6).for_each(|step| counter.add(Writer::new(step % 2), i64::MIN));
    assert_eq!(counter.value(), i64::MIN);
}
