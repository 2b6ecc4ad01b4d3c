//! The names that the other crates of synod and their tests need beyond the API. They change in any release.

pub use crate::client_address::TrustedProxies;
pub use crate::live::{
    EVENT_HEADERS, EventRead, EventStream, LAST_EVENT_ID, ReadFailure, check_names, query_pairs,
};
pub use crate::origin::is_allowed_origin;
pub use crate::process::{NodeOptions, run_node, run_without_node, sections};
pub use crate::serving_probe::ServingProbe;
pub use crate::startup::is_starting;
pub use crate::static_files::FileResponse;
pub use crate::token_end::{TokenEnd, private_caching};

/// The port on which a program serves its own routes.
pub mod public_port {
    pub use crate::public_port::{PortDrain, bind, listen, refuse_connections};
}
