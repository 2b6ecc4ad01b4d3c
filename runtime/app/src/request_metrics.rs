//! The metrics and failures of the program's routes on `listen.app`.

use std::cell::OnceCell;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;

use actix_web::dev::{self, ResourceMap, ServiceRequest, ServiceResponse};
use actix_web::http::{Method, StatusCode, Uri};
use actix_web::{HttpMessage, HttpRequest};
use futures_util::future::BoxFuture;
use synod::internal::actors::actor::counted_address;
use synod::node::{Node, Problem, Service, Serving};
use synod::services::entities::Principal;
use synod::telemetry::{Counter, CounterFamily, Histogram};
use synod_http::HttpError;
use synod_http::internal::{FailingRoutes, PanicMoment, RequestLoad, catch_panics, report_panic};
use tokio::time::Instant;

use crate::client_address::client_address;

const CLASSES: [&str; 5] = ["1xx", "2xx", "3xx", "4xx", "5xx"];
const METHODS: [&str; 7] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"];
const PORT: &str = "the program";
const UNKNOWN: &str = "(none)";
const BOUNDS_SECONDS: [f64; 15] =
    [0.000_1, 0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 10.0];

/// Clones count into the same series.
#[derive(Clone)]
pub(crate) struct RequestMetrics {
    node: Node,
    requests: [Counter; CLASSES.len()],
    seconds: Histogram,
    by_route: CounterFamily,
    load: Arc<RequestLoad>,
    failures: Arc<FailingRoutes>,
}

/// Counts the requests of one worker thread.
pub(crate) struct RequestCounter {
    metrics: RequestMetrics,
    /// The patterns of all routes, from the first request. A request that fails in a middleware or panics is lost with its own.
    resources: OnceCell<ResourceMap>,
}

/// Only its answers show whether a program needs the first map.
struct ProgramPort(Arc<FailingRoutes>);

impl Service for ProgramPort {
    fn serving(&self) -> BoxFuture<'_, Result<Serving, Problem>> {
        Box::pin(async { Ok(if self.0.has_outage() { Serving::Neutral } else { Serving::Independent }) })
    }
}

impl RequestMetrics {
    pub(crate) fn register(node: &Node) -> Self {
        let (metrics, failures) = (node.metrics(), FailingRoutes::start(node, PORT));
        node.add_service(Arc::new(ProgramPort(failures.clone())));
        let requests =
            metrics.counters("synod_app_requests", "Requests to the program's routes, by class of status");
        Self {
            node: node.clone(),
            failures,
            by_route: metrics.counters(
                "synod_app_route_requests",
                "Requests by route and class of status; estimated from a sample above 500 a second",
            ),
            load: RequestLoad::start(node, "program"),
            requests: CLASSES.map(|class| requests.get_or_create_owned(&vec![("status", class.to_owned())])),
            seconds: metrics.histogram(
                "synod_app_request_seconds",
                "Time until the answer begins",
                &BOUNDS_SECONDS,
            ),
        }
    }

    fn count(&self, start: Instant, answer: &actix_web::Result<ServiceResponse>, route: &dyn Fn() -> String) {
        let status =
            answer.as_ref().map_or_else(|it| it.as_response_error().status_code(), ServiceResponse::status);
        let class = class_of(status);
        let time = start.elapsed();
        self.requests[class].inc();
        self.seconds.observe(time.as_secs_f64());
        if let Some(sample) = self.load.sample(start, time, status.as_u16()) {
            let route = route();
            let caller = answer.as_ref().ok().and_then(|it| caller_of(it.request()));
            self.load.record(sample, &route, caller.as_deref().unwrap_or(UNKNOWN));
            self.count_by_route(&route, class, sample.weight);
        }
        if status.is_server_error() {
            let error = answer.as_ref().map_or_else(Some, |it| it.response().error());
            // Other types of error may hide their text from the caller.
            let error = error.and_then(actix_web::Error::as_error::<HttpError>);
            let reason = error.map(|error| format!(", {error}")).unwrap_or_default();
            self.failures.failed(&route(), &format!("status {}{reason}", status.as_u16()));
        } else {
            self.failures.succeeded(route);
        }
    }

    /// A response that has begun is counted a second time, as a 500.
    fn count_panic(&self, route: &str, moment: PanicMoment) {
        report_panic(&self.node, route, PORT);
        if moment == PanicMoment::InBody {
            let class = class_of(StatusCode::INTERNAL_SERVER_ERROR);
            self.requests[class].inc();
            self.count_by_route(route, class, 1);
        }
    }

    fn count_by_route(&self, route: &str, class: usize, requests: u64) {
        // Labels are not escaped, and a pattern may have a regular expression.
        let label = route.replace(['"', '\\', '\n'], "_");
        let labels = vec![("route", label), ("status", CLASSES[class].to_owned())];
        self.by_route.get_or_create(&labels).inc_by(requests);
    }
}

impl RequestCounter {
    pub(crate) fn new(metrics: RequestMetrics) -> Rc<Self> {
        Rc::new(Self { metrics, resources: OnceCell::new() })
    }

    /// Lets `routes` answer a request, and counts it when its answer begins. A panic becomes status 500.
    pub(crate) fn serve<S>(
        self: Rc<Self>,
        request: ServiceRequest,
        routes: &S,
    ) -> impl Future<Output = actix_web::Result<ServiceResponse>> + use<S>
    where
        S: dev::Service<ServiceRequest, Response = ServiceResponse, Error = actix_web::Error>,
        S::Future: 'static,
    {
        self.resources.get_or_init(|| request.resource_map().clone());
        let (method, uri) = (request.method().clone(), request.uri().clone());
        let report = {
            let (counter, method, uri) = (self.clone(), method.clone(), uri.clone());
            move |moment| counter.metrics.count_panic(&counter.route_of_path(&method, &uri), moment)
        };
        let answer = routes.call(request);
        async move {
            let start = Instant::now();
            let answer = catch_panics(pin!(answer), report).await;
            let route = || match &answer {
                Ok(response) => route_name(response.request().method(), response.request().match_pattern()),
                Err(_) => self.route_of_path(&method, &uri),
            };
            self.metrics.count(start, &answer, &route);
            answer
        }
    }

    fn route_of_path(&self, method: &Method, uri: &Uri) -> String {
        route_name(method, self.resources.get().and_then(|it| it.match_pattern(uri.path())))
    }
}

/// The index into [`CLASSES`].
fn class_of(status: StatusCode) -> usize {
    usize::from(status.as_u16() / 100).clamp(1, CLASSES.len()) - 1
}

/// A client can invent methods, so the unusual ones share a name.
fn route_name(method: &Method, pattern: Option<String>) -> String {
    let method = METHODS.into_iter().find(|it| *it == method.as_str()).unwrap_or("OTHER");
    pattern.map_or_else(|| UNKNOWN.to_owned(), |pattern| format!("{method} {pattern}"))
}

fn caller_of(request: &HttpRequest) -> Option<String> {
    let subject = request.extensions().get::<Principal>().map(|it| it.subject().to_owned());
    subject.or_else(|| Some(counted_address(client_address(request)?).to_string()))
}

#[cfg(test)]
mod tests {
    use actix_web::test::TestRequest;

    use super::*;
    use crate::client_address::TrustedProxies;

    #[test]
    fn an_anonymous_caller_behind_a_trusted_proxy_has_its_own_address() {
        let caller = |peer: &str| {
            let trusted: TrustedProxies = serde_json::from_str(r#"["10.0.0.9"]"#).unwrap();
            let request = TestRequest::default().peer_addr(peer.parse().unwrap()).app_data(trusted);
            caller_of(&request.insert_header(("x-forwarded-for", "203.0.113.7")).to_http_request())
        };
        assert_eq!(caller("10.0.0.9:1").as_deref(), Some("203.0.113.7"));
        assert_eq!(caller("10.0.0.8:1").as_deref(), Some("10.0.0.8"));
    }
}
