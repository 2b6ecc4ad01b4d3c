//! The registry on whole nodes.

mod actors;
mod changes;
mod expiry;
mod faults;
mod follow;
mod loopback;
mod members;
mod races;
mod setup;
mod sweep;
