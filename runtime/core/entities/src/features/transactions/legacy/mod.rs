//! Readers of what earlier releases stored about transactions.

pub(super) mod fingerprint_search;
