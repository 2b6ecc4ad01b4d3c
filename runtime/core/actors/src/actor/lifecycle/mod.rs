//! Spawns, supervises, restarts and watches actors.

mod cancel_guard;
pub(crate) mod child_shutdown;
pub(crate) mod children;
pub(crate) mod declared;
mod drain;
pub(crate) mod factory;
pub(crate) mod grace;
mod phase;
pub(crate) mod pump;
pub(crate) mod spawn;
pub(crate) mod spawn_all;
mod stopped_hook;
pub(crate) mod supervisor;
pub(crate) mod watch;
