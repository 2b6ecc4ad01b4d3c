//! The simulated world: its event loop, the inputs and effects of its machines, and fault injection.

pub(crate) mod effects;
pub(crate) mod event_loop;
pub(crate) mod event_queue;
pub(crate) mod fault_injection;
pub(crate) mod healing;
pub(crate) mod inputs;
pub(crate) mod lost_disk;
pub(crate) mod peer_watch;
