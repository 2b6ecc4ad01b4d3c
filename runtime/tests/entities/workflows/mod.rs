//! Workflows on whole nodes: each step takes effect as promised, whatever fails.

mod failures;
pub(crate) mod job;
mod steps;
mod sweep;
