//! The socket, clock and task runtimes on which a QUIC transport runs.

pub(crate) mod environment;
pub(crate) mod local_runtime;
pub(crate) mod readiness;
pub(crate) mod socket;
pub(crate) mod task;
pub(crate) mod thread_runtime;
