//! The parts of a backup as a service sees them: those that it exports, and those that wait for it after a restore.
//!
//! `backup` collects them from all services.

pub(crate) mod exports;
mod log_export;
pub(crate) mod messages;
pub(crate) mod pending;
pub(crate) mod pin_upkeep;
pub(crate) mod remote_export;
