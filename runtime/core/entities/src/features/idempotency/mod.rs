//! Idempotency keys: an entity handles a message with a key once, and answers each repetition as it did the first time.

pub(crate) mod calls;
pub(crate) mod handling;
