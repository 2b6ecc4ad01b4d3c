//! Erasure: removes all that is stored of an entity. `persistence::erasure` changes the journal, and `control::purge` rewrites a host's files.

pub(crate) mod calls;
pub(crate) mod handling;
pub(crate) mod reports;
