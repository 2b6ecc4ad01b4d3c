//! The HTTP API and the Redis port of a synod node. The API gateway is another crate, `synod-proxy`.
//!
//! Operators and programs in other languages cannot join a cluster's links. This crate serves them, with one check of tokens and rights for
//! all routes. Its own handlers call the node's [`Service`]. A feature adds [`Route`]s, whose handlers get the node:
//!
//! ```
//! use synod_gateway::{HttpResult, Right, Route, RouteRequest};
//!
//! async fn name(request: RouteRequest) -> HttpResult<String> {
//!     Ok(request.node().name().to_string())
//! }
//!
//! fn routes() -> Vec<Route> {
//!     vec![Route::get("/name", Right::client(), name)]
//! }
//! ```
//!
//! The manual's page "HTTP API" describes routes, status codes and headers.

mod auth;
mod backend;
mod boxed_spawn;
mod config;
mod fault;
mod overload;
mod redis;
mod request;
mod request_outcome;
mod routes;
mod routing;
mod server;
mod state;
mod tls;
mod tls_reload;

#[cfg(test)]
mod tests;

pub use auth::authenticator::TokensError;
#[doc(hidden)]
pub use auth::authenticator::is_other_scheme;
#[doc(hidden)]
pub use auth::clients::{Client, Clients, Rights, TOKEN_PREFIX, token_hash};
#[doc(hidden)]
pub use auth::origin::{is_own_host, is_own_page, is_proxy_header};
#[doc(hidden)]
pub use auth::token_file::TokenFile;
pub use backend::member::Member;
#[doc(hidden)]
pub use backend::roster::{Leads, Members, MembersChanged, Roster, SnapshotTaken};
pub use backend::service::Service;
#[doc(hidden)]
pub use backend::service::{Answer, Backup, Map, Unchanged};
#[doc(hidden)]
pub use backend::status::redact_statuses;
#[doc(hidden)]
pub use backend::status::{Link, Role, Status, StatusReport, Uncounted};
pub use config::{Config, ConfigError};
#[doc(hidden)]
pub use overload::{AdmissionTicket, LoadShedder};
pub use redis::{RedisError, RedisListener};
#[doc(hidden)]
pub use request_outcome::with_true_outcome;
#[doc(hidden)]
pub use routes::backup_frames::BackupFrameReader;
#[doc(hidden)]
pub use routes::groups::{Founding, Group};
#[doc(hidden)]
pub use routes::health::is_serving;
#[doc(hidden)]
pub use routes::map::json::{Item, WatchEnd, WatchEvent};
#[doc(hidden)]
pub use routes::map::leases::Granted;
#[doc(hidden)]
pub use routes::map::txn::{Condition, Found, Step, StepResult, Transacted, Transaction};
#[doc(hidden)]
pub use routes::map::watch::accepts_events;
#[doc(hidden)]
pub use routes::nodes::{MemberNode, Nodes};
#[doc(hidden)]
pub use routes::registers::RegisterStore;
#[doc(hidden)]
pub use routes::shards::{Shard, Shards};
#[doc(hidden)]
pub use routes::workflows::shown as workflow_status_json;
#[doc(hidden)]
pub use routing::panics::{PanicMoment, catch_panics, report_panic};
pub use routing::{HttpError, HttpResult, Right, Route, RouteRequest};
#[doc(hidden)]
pub use server::connection_limit::ConnectionLimit;
#[doc(hidden)]
pub use server::failing_routes::FailingRoutes;
pub use server::lifecycle::{Gateway, GatewayError};
#[doc(hidden)]
pub use server::request_load::RequestLoad;
#[doc(hidden)]
pub use server::request_span::{end_request_span, request_span};
pub use tls::TlsError;
#[doc(hidden)]
pub use tls_reload::ReloadingTls;
