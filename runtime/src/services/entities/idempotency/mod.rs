//! Idempotency keys: an entity handles a message with a key once, and answers each repetition as it did the first time.

pub(crate) mod calls;
pub(crate) mod equivalence;
pub(crate) mod fingerprint;
pub(crate) mod handling;
pub(crate) mod messages;
