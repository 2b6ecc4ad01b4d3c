//! Sets work aside that hangs or aborts its host, so that a bug of the program stays in its entity.
//!
//! Each thread notes in memory whose code it runs. A watchdog reads that when a thread is stuck, or when the process aborts.
//! It writes the incident to a file, from where it goes to a list in the first map. All hosts obey that list.
//!
//! A simulated node has the list, and no watchdog.

mod abort_signal;
pub(crate) mod list;
pub(crate) mod service;
pub(crate) mod state;
mod thread_slot;
mod watchdog;
pub(crate) mod work;
