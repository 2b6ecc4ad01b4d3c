//! Tests of the dashboard and the topology.

mod cpu_limit;
mod load_profile;
mod pages;
#[cfg(feature = "sim")]
mod top;
mod topology;
