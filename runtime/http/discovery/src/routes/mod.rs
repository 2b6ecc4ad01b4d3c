//! The routes `/services…` of the registry, on the operator's port. The manual's page "HTTP: registry, settings and the API gateway" describes them.

mod bodies;
mod changes;
mod errors;
mod reads;
mod reports;
mod table;

#[doc(hidden)]
pub use reports::{InstanceReport, ServiceCatalog, ServiceReport, ServiceSummary};
pub use table::service_routes;
