//! Consul's routes and `/http_sd` at a real node. `.ci/clients/consul_clients.py` runs real clients.

mod bad_input;
mod blocking;
mod health;
mod registration;
mod rights;
pub(crate) mod served;
