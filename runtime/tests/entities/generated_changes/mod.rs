//! Deploys and roll-backs between generated pairs of programs, under traffic and crashes.
//!
//! The programs of `family` behave alike and store differently. `sweep` replaces one by another, while each `client` compares
//! its answers with `model`. `machine_sweep` does the same to a state machine and a cache, and
//! `parameter_sweep` to the parameters of methods.

mod client;
mod family;
mod machine_sweep;
mod model;
mod parameter_sweep;
mod sweep;
