//! The parts of a backup as a service sees them: those that it exports, and those that wait for it after a restore.
//!
//! `backup` collects them from all services.

pub(crate) mod exports;
pub(crate) mod messages;
pub(crate) mod pending;
pub(crate) mod remote_export;
