//! `synod bench entities`: messages and events of a million entities.

mod accounts;
pub(crate) mod command;
pub(crate) mod events;
pub(crate) mod failover;
pub(crate) mod host;
mod measurement;
pub(crate) mod memory;
mod message_counter;
pub(crate) mod projection;
mod size;
pub(crate) mod threads;
mod workflows;
