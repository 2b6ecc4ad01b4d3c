//! Generated workflow programs on whole nodes, under crashes, cancels, signals, small limits and deploys.
//!
//! A seed makes one cluster and many cases. `function` runs each as a workflow, and `cluster` plays its callers and the faults.
//! `checker` compares the record with what `interpreter` derives from the results that the function took.

mod cancel_rules;
mod checker;
mod cluster;
mod function;
mod generator;
mod interpreter;
mod program;
mod rare_cases;
mod record;
mod shrinker;
mod sweep;
