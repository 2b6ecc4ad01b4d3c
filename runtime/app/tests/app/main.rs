//! Tests of `App`: its parts on simulated nodes, and its process. The tests of `samples/shop` cover the cluster for development.

mod greeter;
mod process;
mod registration;
#[cfg(feature = "sim")]
mod simulated;
