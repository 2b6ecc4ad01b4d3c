//! The errors of HTTP handlers, and the routes that a [`Feature`](crate::Feature) adds to the operator's port.

pub use synod_gateway::{HttpError, HttpResult, Right, Route, RouteRequest};

#[doc(hidden)]
pub use crate::origin::is_allowed_origin;
#[doc(hidden)]
pub use crate::token_end::{TokenEnd, private_caching};
