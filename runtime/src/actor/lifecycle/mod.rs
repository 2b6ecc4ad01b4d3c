//! Spawns, supervises, restarts and watches actors.

pub(crate) mod child_shutdown;
pub(crate) mod children;
pub(crate) mod declared;
mod drain;
pub(crate) mod factory;
pub(crate) mod failures;
mod phase;
pub(crate) mod restarts;
pub(crate) mod shutdown_state;
pub(crate) mod spawn;
pub(crate) mod spawn_all;
pub(crate) mod supervisor;
pub(crate) mod terminated;
pub(crate) mod watch;
