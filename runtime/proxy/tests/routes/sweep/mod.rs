//! Generated clients at a gateway: money stays exact, and a modest client keeps its answers.

mod clients;
mod hogs;
mod program;
mod scenario;
