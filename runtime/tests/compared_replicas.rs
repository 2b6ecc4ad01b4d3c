//! Replicas of a declared state machine that differ or panic, and what the operator does about it.

pub(crate) mod bank;
mod differences;
mod panics;
