//! Tests of `App`: its parts on simulated nodes, and its process. The tests of `samples/shop` cover the cluster for development.
//!
//! Each `App` has the HTTP API and the dashboard, so their tests share this binary.

#[cfg(feature = "sim")]
mod changed_machines;
#[cfg(feature = "sim")]
mod clocks;
mod dashboard;
#[cfg(feature = "sim")]
mod declared;
mod full_port;
mod gateway;
mod greeter;
mod guest;
mod import;
#[cfg(feature = "sim")]
mod jobs;
#[cfg(feature = "sim")]
mod live;
mod machine_schemas;
#[cfg(feature = "sim")]
mod open_load;
mod other_systems;
#[cfg(feature = "sim")]
mod outcomes;
#[cfg(feature = "sim")]
mod overload;
mod process;
mod public_port;
mod real_node;
mod registration;
#[cfg(feature = "sim")]
mod routes;
mod set_aside;
#[cfg(feature = "sim")]
mod simulated;
#[cfg(feature = "sim")]
mod streamed;

/// The runtime of the tests in `guest`. The package `samples/guest` runs them on one with several threads.
fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap()
}
