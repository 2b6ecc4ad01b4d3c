//! Readers of the fingerprints that earlier releases stored.

pub(crate) mod spelt_numbers;
