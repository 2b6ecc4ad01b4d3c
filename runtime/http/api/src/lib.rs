//! The HTTP API of a synod node.
//!
//! Operators and programs in other languages cannot join a cluster's links. This crate serves them, with one check of tokens and rights for
//! all routes. Its own handlers call the node's [`Service`]. A feature adds [`Route`]s, whose handlers get the node:
//!
//! ```
//! use synod_http::{HttpResult, Right, Route, RouteRequest};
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
//! This crate never offers a way around the node's own checks, and serves no route of an application.
//! The manual's page "HTTP API" describes routes, status codes and headers.

mod auth;
mod backend;
mod boxed_spawn;
mod config;
mod fault;
#[doc(hidden)]
pub mod internal;
mod overload;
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
pub use backend::member::Member;
pub use backend::service::Service;
pub use config::{Config, ConfigError};
pub use routing::{HttpError, HttpResult, Right, Route, RouteRequest};
pub use server::lifecycle::{Gateway, GatewayError};
pub use tls::TlsError;
