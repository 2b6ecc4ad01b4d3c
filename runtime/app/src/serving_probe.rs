//! `listen.probe`: a path on the program's port and on its gateway that answers as `/servingz` does.
//!
//! These ports are public, so the answer gives no reason. A probe is not shed, and counts in no metric of routes.

use actix_web::HttpResponse;
use actix_web::dev::{ServiceRequest, ServiceResponse};
use actix_web::http::header::CACHE_CONTROL;
use actix_web::web::Data;
use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use synod::node::{Node, Service};

use crate::startup::is_starting;

/// A node has this service if its file has `listen.probe`.
pub struct ServingProbe {
    path: String,
}

impl Service for ServingProbe {}

impl ServingProbe {
    /// `None` if the text is no plain path.
    pub(crate) fn at(path: String) -> Option<Self> {
        let is_plain = path.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/-_.".contains(&byte));
        (is_plain && path.starts_with('/')).then_some(Self { path })
    }

    /// Whether a request is a probe. HAProxy asks with `OPTIONS` by default.
    pub fn matches(&self, method: &str, path: &str) -> bool {
        path == self.path && matches!(method, "GET" | "HEAD" | "OPTIONS")
    }

    /// Whether a load balancer should send requests to the node.
    pub async fn passes(node: &Node) -> bool {
        let is_stopping = node.stopping().now_or_never().is_some();
        !is_starting(node) && !is_stopping && synod_http::internal::is_serving(node).await
    }

    pub(crate) fn answer(
        node: Data<Node>,
        request: ServiceRequest,
    ) -> LocalBoxFuture<'static, actix_web::Result<ServiceResponse>> {
        Box::pin(async move {
            let mut response = if Self::passes(&node).await {
                HttpResponse::Ok()
            } else {
                HttpResponse::ServiceUnavailable()
            };
            Ok(request.into_response(response.insert_header((CACHE_CONTROL, "no-store")).finish()))
        })
    }
}
