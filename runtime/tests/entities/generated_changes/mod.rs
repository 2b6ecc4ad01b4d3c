//! Deploys and roll-backs between generated pairs of programs, under traffic and crashes.
//!
//! The programs of `family` behave alike and store differently. `sweep` replaces one by another, while each `client` compares
//! its answers with `model`.

mod client;
mod family;
mod model;
mod sweep;
