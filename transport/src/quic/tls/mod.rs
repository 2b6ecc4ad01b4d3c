//! Mutual TLS: its configuration, the verification of peers, and the renewal of certificates.

pub(crate) mod config;
pub(crate) mod renewal;
pub(crate) mod verify;
