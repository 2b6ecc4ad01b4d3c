//! The state that the handlers of one gateway share.

pub(crate) mod gateway_state;
pub(crate) mod metrics;
pub(crate) mod readiness;
pub(crate) mod shutdown;
