//! The seeds of a sweep, which `SYNOD_SEEDS=A..B` chooses.

use std::ops::Range;

/// The chosen seeds, or else `quick`. `.ci/run` looks for the printed line.
pub(crate) fn seeds_or(quick: Range<u64>) -> Range<u64> {
    let Ok(text) = std::env::var("SYNOD_SEEDS") else { return quick };
    let bounds = text.split_once("..").and_then(|(from, to)| Some(from.parse().ok()?..to.parse().ok()?));
    let seeds: Range<u64> = bounds.unwrap_or_else(|| panic!("SYNOD_SEEDS reads A..B, not {text:?}"));
    assert!(!seeds.is_empty(), "SYNOD_SEEDS={text} holds no seed");
    println!("sweeping {seeds:?}");
    seeds
}
