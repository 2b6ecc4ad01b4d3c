//! The errors of HTTP handlers, and the routes that a [`Feature`](crate::Feature) adds to the operator's port.

pub use synod_http::{HttpError, HttpResult, Right, Route, RouteRequest};
