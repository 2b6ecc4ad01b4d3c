//! The registry of services: instances by name, with tags, weight, zone and health.
//!
//! Each instance is one row of the first map, and every node keeps a mirror of all rows, from which it answers reads.
//! One node monitors each instance, and writes only changes of its health. The registry calls no instance for you, and balances nothing.

mod actor_check;
mod check;
mod error;
mod flapping;
mod grace;
mod grpc_probe;
mod handle;
mod heartbeats;
mod instance;
mod list;
mod local;
mod metrics;
mod mirror;
mod mirrored_service;
mod monitor;
mod presence;
mod probes;
mod registration;
mod row;
mod saved;
mod service_of;
mod status;
mod tracker;
mod validation;

pub use actor_check::{CheckHealth, HealthCheck};
pub use check::{Check, CheckKind, CheckState, CheckTls, Health};
pub use error::RegistryError;
pub use handle::Registry;
pub use instance::Instance;
pub use list::{CatalogFollower, InstanceList, RegisteredInstance, ServiceFollower};
pub(crate) use registration::IdSource;
