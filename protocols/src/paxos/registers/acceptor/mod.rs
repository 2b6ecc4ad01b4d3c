//! The acceptor's side of registers: its answers, its cache and its pending writes.

pub(crate) mod cache;
pub(crate) mod pending_writes;
pub(crate) mod requests;
