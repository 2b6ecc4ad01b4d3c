//! The API gateway of a synod cluster: routes to HTTP services, actors, entities and workflows.
//!
//! Clients need one address for many services. The gateway is a member of the cluster, so it follows the registry and new routes without
//! a restart. It serves the port `proxy.listen`. The manual's page is "Set up the API gateway".
//! The service mesh is made of the same parts: see [`Mesh`] and the manual's page "Put a service into the mesh".
//!
//! ```
//! use synod_app::App;
//! use synod_proxy::GatewayApp;
//!
//! /// In force until `synod proxy apply` stores other routes.
//! const ROUTES: &str = r#"
//!     [[route]]
//!     name = "stock"
//!     methods = ["GET"]
//!     auth = "none"
//!     path = "/stock/{*rest}"
//!     to = { service = "stock" }
//! "#;
//!
//! fn gateway() -> App {
//!     App::new("gateway").gateway(ROUTES)
//! }
//! ```

mod auth;
mod document;
mod feature;
mod gateway_app;
mod login;
mod login_feature;
mod mesh;
mod message;
mod openapi;
mod rate_limit;
mod routing;
mod server;
mod settings;
mod sidecar;
mod targets;
mod upstream;

pub use auth::program_port::{SignedIn, trial_sign_in};
pub use document::error::RoutesError;
pub use document::table::{ROUTES_DOCUMENT, RouteTable};
pub use feature::Proxy;
pub use gateway_app::GatewayApp;
pub use login_feature::Login;
pub use mesh::feature::Mesh;
pub use routing::service::set_default_routes;

/// The answers of the operator's routes, for `synod proxy`.
#[doc(hidden)]
pub mod reports {
    pub use crate::routing::reports::{RouteExplanation, RouteList, RouteSummary, TargetSummary, WithRules};
}

/// The parts of `synod mesh` and `synod sidecar`.
#[doc(hidden)]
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
#[doc(hidden)]
pub mod limits {
    pub use crate::rate_limit::buckets::Quota;
    pub use crate::rate_limit::limiter::ClientLimiter;
}

/// The server and the upstream client without a node, for the tests of this crate.
#[doc(hidden)]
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
