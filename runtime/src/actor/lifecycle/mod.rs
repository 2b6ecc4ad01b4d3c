//! Spawns, supervises, restarts and watches actors.

pub(crate) mod child_shutdown;
pub(crate) mod children;
pub(crate) mod declared;
mod drain;
pub(crate) mod factory;
mod phase;
pub(crate) mod pump;
pub(crate) mod spawn;
pub(crate) mod spawn_all;
pub(crate) mod supervisor;
pub(crate) mod watch;
