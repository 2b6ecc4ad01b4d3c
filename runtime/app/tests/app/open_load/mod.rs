//! Handlers that take time, under load that does not wait for answers.

mod bulk;
mod clients;
mod program;
mod sweep;
mod targets;
