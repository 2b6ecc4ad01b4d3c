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
#[doc(hidden)]
pub mod internal;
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
