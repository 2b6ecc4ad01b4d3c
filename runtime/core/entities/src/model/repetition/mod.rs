//! Tells a repeated request from another one with the same key or id. Idempotency keys, workflows and transactions share it.

pub(crate) mod equivalence;
pub(crate) mod fingerprint;
pub(crate) mod legacy;
