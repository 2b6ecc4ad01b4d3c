//! Runs a simulation for each of many seeds, which the variable `SYNOD_SEEDS` can choose.

use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

/// The seeds that `SYNOD_SEEDS` names, as `A..B` or as one number. Without the variable, `default`. Prints them.
///
/// # Panics
/// If the variable has another form, or if there is no seed. A test that ran nothing must not pass.
#[must_use]
pub fn seeds(default: Range<u64>) -> Range<u64> {
    #[expect(clippy::disallowed_methods, reason = "it configures a test, not a node")]
    let text = std::env::var_os("SYNOD_SEEDS").map(|text| text.to_string_lossy().into_owned());
    let seeds = choose(text.as_deref(), default).unwrap_or_else(|error| panic!("{error}"));
    println!("sweeping {seeds:?}");
    seeds
}

/// Calls `test` with each of the [`seeds`], and prints how to repeat the first one that panics.
///
/// # Panics
/// If `test` does, and as [`seeds`].
pub fn for_each_seed(default: Range<u64>, mut test: impl FnMut(u64)) {
    for seed in seeds(default) {
        if let Err(panic) = catch_unwind(AssertUnwindSafe(|| test(seed))) {
            eprintln!("seed {seed} failed: SYNOD_SEEDS={seed} repeats it");
            resume_unwind(panic);
        }
    }
}

fn choose(text: Option<&str>, default: Range<u64>) -> Result<Range<u64>, String> {
    let seeds = match text {
        Some(text) => {
            parse(text).ok_or_else(|| format!("SYNOD_SEEDS is {text:?}: write A..B, or one number"))?
        }
        None => default,
    };
    if seeds.is_empty() {
        return Err(format!("there is no seed in {seeds:?}: write an end that is greater than the start"));
    }
    Ok(seeds)
}

fn parse(text: &str) -> Option<Range<u64>> {
    let number = |text: &str| text.trim().parse::<u64>().ok();
    match text.split_once("..") {
        Some((start, end)) => Some(number(start)?..number(end)?),
        None => number(text).and_then(|seed| Some(seed..seed.checked_add(1)?)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_variable_replaces_the_default_and_no_seed_is_an_error() {
        assert_eq!(choose(None, 0..3), Ok(0..3));
        assert_eq!(choose(Some("5..9"), 0..3), Ok(5..9));
        assert_eq!(choose(Some("7"), 0..0), Ok(7..8));
        for text in ["", "a..b", "3..", "1..=4", "-1", "18446744073709551615"] {
            assert!(choose(Some(text), 0..3).unwrap_err().contains("write A..B"), "{text}");
        }
        for (text, default) in [(Some("4..4"), 0..3), (Some("9..2"), 0..3), (None, 0..0)] {
            assert!(choose(text, default).unwrap_err().contains("no seed"), "{text:?}");
        }
    }
}
