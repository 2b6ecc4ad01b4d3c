//! The names that the other crates of synod and their tests need beyond the API. They change in any release.

/// The answers of the operator's routes, for `synod proxy`.
pub mod reports {
    pub use crate::routing::reports::{RouteExplanation, RouteList, RouteSummary, TargetSummary, WithRules};
}

/// The parts of `synod mesh` and `synod sidecar`.
pub mod mesh_commands {
    pub use crate::document::mesh_names::check_service_name;
    pub use crate::mesh::authority::create_root;
    pub use crate::mesh::feature::MeshSettings;
    pub use crate::mesh::messages::RuleExplanation;
    pub use crate::mesh::rules::{MeshRules, RULES_DOCUMENT};
    pub use crate::sidecar::options::SidecarOptions;
    pub use crate::sidecar::process::run_sidecar;
}

/// The rate limit without a port, for simulations.
pub mod limits {
    pub use crate::rate_limit::buckets::Quota;
    pub use crate::rate_limit::limiter::ClientLimiter;
}

/// The server and the upstream client without a node, for the tests of this crate.
pub mod data_path {
    pub use crate::feature::ProxySection;
    pub use crate::login_feature::LoginSettings;
    pub use crate::message::body::{Body, BodyEnd};
    pub use crate::message::error::ProxyError;
    pub use crate::message::path::normalise_path;
    pub use crate::server::handler::{Handler, RequestFacts};
    pub use crate::server::lifecycle::{BoundPort, ProxyServer};
    pub use crate::server::metrics::ServerMetrics;
    pub use crate::settings::ProxySettings;
    pub use crate::upstream::client::Upstream;
    pub use crate::upstream::outbound::{Outbound, UpstreamProtocol};
}
