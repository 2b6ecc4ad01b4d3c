//! One line of the table of routes.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use actix_web::dev::Payload;
use actix_web::http::Method;
use actix_web::web::{self, Data};
use actix_web::{FromRequest, Handler, HttpRequest, HttpResponse, Responder};
use futures_util::future::LocalBoxFuture;

use crate::routing::http_error::HttpResult;
use crate::routing::long_poll::LongPoll;
use crate::routing::right::Right;
use crate::routing::route_request::{AddedHandler, RouteRequest};
use crate::state::gateway_state::GatewayState;

/// A route on the operator's port. [`Gateway::start_with`](crate::Gateway::start_with) takes those of features.
///
/// The path is a pattern of actix-web, such as `/tickets/{queue}`. Its first segment is literal, and none that the HTTP API uses itself.
/// No parameter is called `group`. The HTTP API checks the right, reads the body, and drops the handler at the request's deadline.
/// It answers `HEAD`, `OPTIONS` and wrong methods itself.
#[derive(Clone)]
pub struct Route {
    pub(super) method: Method,
    /// The pattern before `path`, which the router compares once for neighbouring lines. Empty for none.
    pub(super) scope: &'static str,
    pub(super) path: &'static str,
    pub(super) right: Right,
    pub(super) is_conditional: bool,
    pub(super) is_optional: bool,
    pub(super) long_poll: Option<LongPoll>,
    pub(super) handler: Arc<ErasedHandler>,
}

type ErasedHandler = dyn Fn(HttpRequest, Payload) -> LocalBoxFuture<'static, HttpResponse> + Send + Sync;

impl Route {
    /// Serves `GET` and `HEAD`.
    pub fn get<F, R>(
        path: &'static str,
        right: Right,
        handler: impl Fn(RouteRequest) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = HttpResult<R>> + 'static,
        R: Responder + 'static,
    {
        Self::added(Method::GET, path, right, handler)
    }

    /// Serves `POST`.
    pub fn post<F, R>(
        path: &'static str,
        right: Right,
        handler: impl Fn(RouteRequest) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = HttpResult<R>> + 'static,
        R: Responder + 'static,
    {
        Self::added(Method::POST, path, right, handler)
    }

    /// Serves `PUT`.
    pub fn put<F, R>(
        path: &'static str,
        right: Right,
        handler: impl Fn(RouteRequest) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = HttpResult<R>> + 'static,
        R: Responder + 'static,
    {
        Self::added(Method::PUT, path, right, handler)
    }

    /// Serves `DELETE`.
    pub fn delete<F, R>(
        path: &'static str,
        right: Right,
        handler: impl Fn(RouteRequest) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = HttpResult<R>> + 'static,
        R: Responder + 'static,
    {
        Self::added(Method::DELETE, path, right, handler)
    }

    /// Lets the handler of a `GET` route wait for a change for `most`. The default deadline is that much later, and `timeout_ms` can shorten it.
    ///
    /// A request that waits counts as a watch. It gets status 503 if `http.connections_max` allows no further watch, when the HTTP API
    /// shuts down, and when its client's rights change. A client that disconnects keeps its place until the handler ends, so keep `most` short.
    ///
    /// # Panics
    /// If the route has another method: an interrupted write would have an unknown outcome.
    #[must_use]
    pub fn long_poll(self, most: Duration) -> Self {
        assert!(self.method == Method::GET, "{self:?} cannot wait: only GET routes can");
        Self { long_poll: Some(LongPoll(most)), ..self }
    }

    /// Serves `GET` of a literal path without a token. For files that hold no data.
    #[doc(hidden)]
    #[must_use]
    pub fn open(path: &'static str, answer: fn(&HttpRequest) -> HttpResponse) -> Self {
        Self::new(Method::GET, path, Right::OPEN, move |http: HttpRequest| std::future::ready(answer(&http)))
    }

    /// Leaves the route out if one that is not optional has the same first segment. For built-in paths that a program may use already.
    #[doc(hidden)]
    #[must_use]
    pub fn optional(self) -> Self {
        Self { is_optional: true, ..self }
    }

    /// A route of the HTTP API itself, whose handler minds the limits of the body and the deadline.
    pub(crate) fn new<H, Args>(method: Method, path: &'static str, right: Right, handler: H) -> Self
    where
        H: Handler<Args, Output: Responder> + Send + Sync,
        Args: FromRequest + 'static,
    {
        let handler: Arc<ErasedHandler> = Arc::new(move |request, mut payload| {
            let handler = handler.clone();
            Box::pin(async move {
                let arguments = match Args::from_request(&request, &mut payload).await {
                    Ok(arguments) => arguments,
                    Err(error) => return HttpResponse::from_error(error),
                };
                handler.call(arguments).await.respond_to(&request).map_into_boxed_body()
            })
        });
        Self {
            method,
            scope: "",
            path,
            right,
            is_conditional: false,
            is_optional: false,
            long_poll: None,
            handler,
        }
    }

    /// The same route below another pattern.
    pub(crate) fn below(self, scope: &'static str) -> Self {
        Self { scope, ..self }
    }

    /// The same path, whose first segment is compared before the rest. That segment has no parameter.
    pub(super) fn below_first_segment(self) -> Self {
        let end = self.path[1..].find('/').map_or(self.path.len(), |slash| slash + 1);
        let (scope, path) = self.path.split_at(end);
        if scope == "/" { self } else { Self { scope, path, ..self } }
    }

    /// Lets writes to the path have `If-Match` and `If-None-Match`. Other paths refuse them.
    pub(crate) fn conditional(self) -> Self {
        Self { is_conditional: true, ..self }
    }

    /// The whole pattern of the path.
    pub(super) fn pattern(&self) -> String {
        [self.scope, self.path].concat()
    }

    fn added<F, R>(
        method: Method,
        path: &'static str,
        right: Right,
        handler: impl Fn(RouteRequest) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = HttpResult<R>> + 'static,
        R: Responder + 'static,
    {
        let handler: Arc<AddedHandler> = Arc::new(move |request| {
            let (http, answer) = (request.http().clone(), handler(request));
            Box::pin(async move { Ok(answer.await?.respond_to(&http).map_into_boxed_body()) })
        });
        Self::added_erased(method, path, right, handler)
    }

    /// Not generic, so that all added routes share the code that reads a request and waits for its answer.
    #[inline(never)]
    fn added_erased(method: Method, path: &'static str, right: Right, handler: Arc<AddedHandler>) -> Self {
        let serve = move |http: HttpRequest, payload: web::Payload, state: Data<GatewayState>| {
            RouteRequest::serve(http, payload, state, handler.clone())
        };
        Self::new(method, path, right, serve)
    }
}

impl fmt::Debug for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.method, self.pattern())
    }
}
