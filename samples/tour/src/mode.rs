//! Starts a sample as its arguments say: for real, or with `--sim --seed N` in virtual time.
//!
//! Knows nothing of what a sample does.

use std::error::Error;
use std::future::Future;

use synod::prelude::*;

/// Where a sample runs.
pub enum Mode {
    /// In the operating system's processes and time.
    Real,
    /// In virtual time.
    Simulated(Simulation),
}

/// Runs a sample whose cluster has these nodes.
///
/// # Errors
/// A wrong argument, or the error of the sample.
pub fn run<F>(
    arguments: &[String],
    nodes: &[&str],
    sample: impl FnOnce(Mode) -> F,
) -> Result<(), Box<dyn Error>>
where
    F: Future<Output = Result<(), Box<dyn Error>>>,
{
    let Some(seed) = seed(arguments)? else { return System::new().block_on(sample(Mode::Real)) };
    let outcome = simulate(seed, nodes, |simulation| sample(Mode::Simulated(simulation)));
    // Printed before the verdict, so that a failure can be replayed.
    println!(
        "seed {seed}: {} events and {} packets in {:.3} simulated seconds, hashes {:016x} {:016x}",
        outcome.events.count,
        outcome.packets.count,
        outcome.simulated.as_secs_f64(),
        outcome.events.hash,
        outcome.packets.hash
    );
    outcome.value
}

/// The seed of a simulation; `None` when the sample is to run for real.
fn seed(arguments: &[String]) -> Result<Option<u64>, String> {
    let usage = |what: String| format!("{what}; write nothing to run for real, or --sim --seed N");
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match words[..] {
        [] => Ok(None),
        ["--sim"] => Ok(Some(0)),
        ["--sim", "--seed", seed] | ["--seed", seed, "--sim"] => {
            seed.parse().map(Some).map_err(|_| usage(format!("{seed:?} is no seed, a number from 0 on")))
        }
        _ => Err(usage(format!("cannot make sense of {:?}", words.join(" ")))),
    }
}
