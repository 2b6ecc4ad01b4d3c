//! The handlers for the content of a map: keys, transactions, leases and watches.

pub(crate) mod conditional_writes;
pub(crate) mod encoding;
pub(crate) mod json;
pub(crate) mod kv;
pub(crate) mod lease_owners;
pub(crate) mod leases;
pub(crate) mod txn;
pub(crate) mod watch;
