//! The parts of a backup as a service sees them: those that it exports, and those that wait for it after a restore.
//!
//! `backup` collects them from all services.

pub mod exports;
mod log_export;
pub mod messages;
pub mod pending;
pub mod pin_upkeep;
pub mod remote_export;
pub mod restored_part;
