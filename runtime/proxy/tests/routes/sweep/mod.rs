//! Generated clients at a gateway: money stays exact, and a modest client keeps its answers.

mod clients;
mod hogs;
pub(super) mod program;
mod scenario;
