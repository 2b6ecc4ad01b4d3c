//! The seeds of a sweep, which `SYNOD_SEEDS=A..B` chooses.

use std::ops::Range;

use proptest::test_runner::{Config, RngSeed};

/// The chosen seeds, or else `quick`. `.ci/run` looks for the printed line.
pub(crate) fn seeds_or(quick: Range<u64>) -> Range<u64> {
    let Ok(text) = std::env::var("SYNOD_SEEDS") else { return quick };
    let bounds = text.split_once("..").and_then(|(from, to)| Some(from.parse().ok()?..to.parse().ok()?));
    let seeds: Range<u64> = bounds.unwrap_or_else(|| panic!("SYNOD_SEEDS reads A..B, not {text:?}"));
    assert!(!seeds.is_empty(), "SYNOD_SEEDS={text} holds no seed");
    println!("sweeping {seeds:?}");
    seeds
}

/// Makes a property test draw its cases from the first chosen seed.
pub(crate) fn proptest_config() -> Config {
    Config { rng_seed: RngSeed::Fixed(seeds_or(0..1).start), failure_persistence: None, ..Config::default() }
}
