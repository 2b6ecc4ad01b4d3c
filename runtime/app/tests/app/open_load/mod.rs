//! Handlers that take time, under load that does not wait for answers.

#![expect(
    clippy::disallowed_macros,
    reason = "the test harness shows the figures only on request or after a failure"
)]

mod bulk;
mod clients;
mod machines;
mod part_targets;
mod parts;
mod program;
mod sweep;
mod targets;
