//! Twins: f liars among 3f + 1 members never fork the chain, and one liar more or one member fewer does.

use std::collections::BTreeMap;

use synod_protocols::bft::simulation::Twins;

use crate::seeds::seeds_or;

fn sweep(twins: Twins, seeds: impl Iterator<Item = u64>) -> BTreeMap<&'static str, u64> {
    let mut counters = BTreeMap::new();
    for seed in seeds {
        let outcome = twins.run(seed);
        if let Some(violation) = outcome.violation {
            panic!(
                "{}\nseed {seed}: {violation}\nSYNOD_SEEDS={seed}..{}",
                outcome.story.join("\n"),
                seed + 1
            );
        }
        outcome
            .counters
            .into_iter()
            .chain([("steps", outcome.steps)])
            .for_each(|(name, count)| *counters.entry(name).or_default() += count);
    }
    counters
}

fn first_fork(twins: Twins) -> Option<u64> {
    (0..200).find(|seed| twins.run(*seed).violation.is_some_and(|it| it.invariant == "agreement"))
}

#[test]
#[ignore = "step sweep_bft: chooses its seeds"]
fn no_seed_forks_or_stalls_four_members_with_one_twin() {
    let seeds = seeds_or(0..100);
    let is_large = seeds.end - seeds.start >= 100;
    let counters = sweep(Twins::new(4, 1, 1), seeds);
    println!("{counters:?}");
    assert!(!is_large || counters.values().all(|count| *count > 0), "{counters:?}");
}

#[test]
#[ignore = "slow"]
fn two_twins_do_not_fork_seven_members() {
    sweep(Twins::new(7, 2, 2), 0..8);
}

#[test]
fn two_twins_fork_four_members() {
    assert!(first_fork(Twins::new(4, 1, 2)).is_some());
}

#[test]
fn f_twins_fork_3f_members() {
    assert!(first_fork(Twins::new(3, 1, 1)).is_some());
    assert!(first_fork(Twins::new(6, 2, 2)).is_some());
}

#[test]
fn a_seed_decides_the_run() {
    let hash = |seed| Twins::new(4, 1, 1).run(seed).hash;
    assert_eq!(hash(1), hash(1));
    assert_ne!(hash(1), hash(2));
}
