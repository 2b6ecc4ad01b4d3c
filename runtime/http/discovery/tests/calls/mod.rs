//! Protected calls on simulated nodes: to dependencies, to services with an address, and to actors.

mod actors;
mod dependencies;
mod services;
mod sweep;

// What the tests share.
mod nodes;
