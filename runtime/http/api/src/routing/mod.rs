//! Routes as values: a [`Route`] has a method, a path, a [`Right`] and a handler, and the [`Router`] serves a table of them.

mod http_error;
mod long_poll;
pub(crate) mod panics;
mod right;
mod route;
mod route_request;
mod router;
mod service_errors;

pub use http_error::{HttpError, HttpResult};
pub use right::Right;
pub use route::Route;
pub use route_request::RouteRequest;
pub(crate) use router::{MatchedPattern, Router};
