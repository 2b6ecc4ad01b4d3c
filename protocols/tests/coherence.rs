//! Hosts of a cache under losses, partitions, pauses, restarts and changing owners. `SYNOD_SEEDS=A..B` chooses the seeds.

mod history;
mod store;
mod world;

use std::collections::BTreeMap;
use std::ops::Range;

use world::World;

use crate::seeds::seeds_or;

const QUICK: Range<u64> = 0..100;

#[test]
fn the_first_seeds_pass() {
    for seed in 0..10 {
        World::new(seed).run();
    }
}

#[test]
#[ignore = "step sweep_caches: chooses its seeds"]
fn no_seed_reads_a_value_that_it_must_not() {
    let mut reached = BTreeMap::<&str, u64>::new();
    for seed in seeds_or(QUICK) {
        println!("SYNOD_SEEDS={seed}..{} replays this", seed + 1);
        for (path, count) in World::new(seed).run() {
            *reached.entry(path).or_default() += count;
        }
    }
    println!("{reached:?}");
    if seeds_or(QUICK).count() >= QUICK.count() {
        for path in ["copy", "stale copy", "gap", "filled", "fill refused", "swapped", "cleared", "unknown"] {
            assert!(reached.get(path).is_some_and(|count| *count > 20), "{path} is rare: {reached:?}");
        }
    }
}

#[test]
fn a_seed_is_one_run() {
    assert_eq!(World::new(7).run(), World::new(7).run());
}
