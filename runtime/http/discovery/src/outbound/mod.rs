//! Connections to servers outside the cluster, for health checks and the API gateway. Nothing here pools or repeats.

pub mod http;
pub mod tls;
mod verifier;
