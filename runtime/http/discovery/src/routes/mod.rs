//! The routes `/services…` of the registry, on the operator's port. The manual's page "HTTP: registry, settings and the API gateway" describes them.

mod bodies;
mod changes;
mod errors;
mod reads;
pub(crate) mod reports;
mod table;

pub use table::service_routes;
