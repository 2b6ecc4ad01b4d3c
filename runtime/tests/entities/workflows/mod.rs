//! Workflows on whole nodes: each step takes effect as promised, whatever fails.

mod cancels;
mod changed_steps;
mod composition;
mod deploys;
mod failures;
mod generated;
mod inputs;
mod interruptions;
pub(crate) mod job;
mod progress;
mod reused_ids;
mod route_signals;
mod steps;
mod sweep;
mod tenants;
