//! Causal replicas under crashes, lost disks, partitions, skewed clocks and changing members, judged by the checkers.

mod checks;
mod run;
mod sessions;
mod subject;

pub use run::{CausalOptions, CausalOutcome, RARE_PATHS, run};
