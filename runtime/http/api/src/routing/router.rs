//! Serves a table of routes. `Allow`, `OPTIONS`, the check of rights and the answers to unknown paths and methods follow from it.

use std::future::ready;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use actix_service::fn_service;
use actix_web::dev::{Payload, ServiceRequest, ServiceResponse};
use actix_web::http::Method;
use actix_web::http::header::ALLOW;
use actix_web::web::{self, Data, ServiceConfig};
use actix_web::{HttpMessage, HttpRequest, HttpResponse, Resource, Responder};
use futures_util::future::LocalBoxFuture;

use crate::fault::Fault;
use crate::routing::panics::{PanicMoment, catch_panics, report_panic};
use crate::routing::right::has_parameter;
use crate::routing::route::Route;
use crate::state::gateway_state::{GatewayState, SpecialPaths};

/// The methods of RFC 9110 and RFC 5789, which every server knows, in the order of `Allow`.
const KNOWN: [Method; 9] = [
    Method::GET,
    Method::HEAD,
    Method::POST,
    Method::PUT,
    Method::DELETE,
    Method::CONNECT,
    Method::OPTIONS,
    Method::TRACE,
    Method::PATCH,
];

/// A table of routes. The lines of one path are neighbours, and the first path that matches a request serves it.
#[derive(Clone)]
pub(crate) struct Router(Vec<Route>);

/// The pattern of the route that has served a request, as an extension of it. actix would match the path again to tell.
#[derive(Clone)]
pub(crate) struct MatchedPattern(pub(crate) Rc<str>);

impl Router {
    /// The routes of features, and the gateway's own.
    ///
    /// # Errors
    /// Names the first added route that would be unreachable, or whose right could not be checked as it is stated.
    pub(crate) fn new(mut built_in: Vec<Route>, added: Vec<Route>) -> Result<Self, String> {
        let first_segment = |route: &Route| route.pattern().split('/').nth(1).unwrap_or_default().to_owned();
        let mut routes: Vec<Route> = Vec::new();
        let required: Vec<String> = added.iter().filter(|it| !it.is_optional).map(first_segment).collect();
        built_in.retain(|it| !it.is_optional || !required.contains(&first_segment(it)));
        let taken: Vec<String> = built_in.iter().map(first_segment).collect();
        for route in added.into_iter().filter(|it| !it.is_optional || !required.contains(&first_segment(it)))
        {
            let (first, is_sibling) = (first_segment(&route), |other: &Route| other.pattern() == route.path);
            let rule = if !route.path.starts_with('/') || first.contains('{') || taken.contains(&first) {
                "its path has to begin with a literal segment that the gateway does not use"
            } else if has_parameter(route.path, "group") {
                "the parameter group selects a map, so use another name"
            } else if !route.right.fits(route.path) {
                "its right names a parameter that its path lacks"
            } else if routes.iter().any(|other| is_sibling(other) && other.method == route.method) {
                "it is added twice"
            } else {
                let behind_segment = || Some(routes.iter().rposition(|it| first_segment(it) == first)? + 1);
                let at = routes.iter().position(is_sibling).or_else(behind_segment).unwrap_or(routes.len());
                routes.insert(at, route);
                continue;
            };
            return Err(format!("cannot add the route {route:?}: {rule}"));
        }
        // A fixed beginning costs much less to compare than a pattern. No built-in path has one of these.
        Ok(Self(routes.into_iter().map(Route::below_first_segment).chain(built_in).collect()))
    }

    /// The paths that the middleware treats differently.
    pub(crate) fn special_paths(&self) -> SpecialPaths {
        let paths = |pick: fn(&&Route) -> bool| self.0.iter().filter(pick).map(Route::pattern).collect();
        SpecialPaths { open: paths(|it| it.right.is_open()), conditional: paths(|it| it.is_conditional) }
    }

    /// Registers every route.
    pub(crate) fn configure(&self, app: &mut ServiceConfig, state: Data<GatewayState>) {
        for routes in self.0.chunk_by(|a, b| a.scope == b.scope) {
            let paths = routes.chunk_by(|a, b| a.path == b.path);
            let resources: Vec<Resource> =
                paths.map(|routes| resource(routes.into(), state.clone())).collect();
            match routes[0].scope {
                "" => app.service(resources),
                scope => app.service(web::scope(scope).service(resources)),
            };
        }
        let allowed = allowed(&self.0);
        app.app_data(state)
            .default_service(web::to(move |request: HttpRequest| ready(no_route(&request, &allowed))));
    }
}

/// The resource for the routes of one path.
fn resource(routes: Rc<[Route]>, state: Data<GatewayState>) -> Resource {
    let pattern = MatchedPattern(routes[0].pattern().into());
    web::resource(routes[0].path).default_service(fn_service(move |request: ServiceRequest| {
        let (request, payload) = request.into_parts();
        request.extensions_mut().insert(pattern.clone());
        let (routes, state, pattern) = (routes.clone(), state.clone(), pattern.clone());
        async move {
            let report = panic_report(request.method().clone(), pattern, state.clone());
            let answer = pin!(async {
                let response = dispatch(&routes, &request, payload, &state).await;
                Ok(ServiceResponse::new(request.clone(), response))
            });
            let answer = catch_panics(answer, report).await;
            Ok(answer.unwrap_or_else(|error| ServiceResponse::from_err(error, request.clone())))
        }
    }))
}

/// The middleware counts the status of a head, so only a later panic is counted here.
fn panic_report(
    method: Method,
    MatchedPattern(pattern): MatchedPattern,
    state: Data<GatewayState>,
) -> impl FnOnce(PanicMoment) + Unpin {
    move |moment| {
        if moment == PanicMoment::InBody {
            state.metrics.record(&pattern, &method, 500, Duration::ZERO);
        }
        if let Some(node) = state.first.node() {
            report_panic(&node, &format!("{method} {pattern}"), "the HTTP API");
        }
    }
}

/// The only caller of handlers.
fn dispatch(
    routes: &[Route],
    request: &HttpRequest,
    payload: Payload,
    state: &GatewayState,
) -> LocalBoxFuture<'static, HttpResponse> {
    let answer = match routes.iter().find(|route| serves(route, request.method())) {
        Some(route) => match route.right.check(request, &state.config) {
            Ok(()) => {
                if let Some(long_poll) = route.long_poll {
                    request.extensions_mut().insert(long_poll);
                }
                return (route.handler)(request.clone(), payload);
            }
            Err(fault) => Err(fault),
        },
        None => other_method(request.method(), allowed(routes)),
    };
    Box::pin(ready(answer.respond_to(request).map_into_boxed_body()))
}

/// `HEAD` is `GET` without the body, which the middleware leaves out.
fn serves(route: &Route, method: &Method) -> bool {
    route.method == method || route.method == Method::GET && method == Method::HEAD
}

/// The value of `Allow`.
fn allowed(routes: &[Route]) -> String {
    let known = KNOWN;
    let is_allowed =
        |method: &&Method| **method == Method::OPTIONS || routes.iter().any(|it| serves(it, method));
    known.iter().filter(is_allowed).map(Method::as_str).collect::<Vec<_>>().join(", ")
}

fn other_method(method: &Method, allowed: String) -> Result<HttpResponse, Fault> {
    if method == Method::OPTIONS {
        return Ok(HttpResponse::NoContent().insert_header((ALLOW, allowed)).finish());
    }
    check_known(method)?;
    Err(Fault::Method { method: method.to_string(), allowed })
}

fn no_route(request: &HttpRequest, allowed: &str) -> Result<HttpResponse, Fault> {
    // `OPTIONS *` asks about the server, not about a resource.
    if request.method() == Method::OPTIONS && request.path() == "*" {
        return other_method(request.method(), allowed.to_owned());
    }
    check_known(request.method())?;
    Err(Fault::NoRoute(request.path().to_owned()))
}

fn check_known(method: &Method) -> Result<(), Fault> {
    if KNOWN.contains(method) { Ok(()) } else { Err(Fault::UnknownMethod(method.to_string())) }
}
