//! The metrics and failures of the program's routes on `listen.app`.

use std::rc::Rc;
use std::sync::Arc;

use actix_web::dev::ServiceResponse;
use actix_web::{HttpMessage, HttpRequest};
use futures_util::future::BoxFuture;
use synod::actor::counted_address;
use synod::node::{Node, Problem, Service, Serving};
use synod::services::entities::Principal;
use synod::telemetry::{Counter, CounterFamily, Histogram};
use synod_gateway::{FailingRoutes, HttpError, RequestLoad};
use tokio::time::Instant;

const CLASSES: [&str; 5] = ["1xx", "2xx", "3xx", "4xx", "5xx"];
const METHODS: [&str; 7] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"];
const UNKNOWN: &str = "(none)";
const BOUNDS_SECONDS: [f64; 15] =
    [0.000_1, 0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 10.0];

/// Clones count into the same series.
#[derive(Clone)]
pub(crate) struct RequestMetrics {
    requests: [Counter; CLASSES.len()],
    seconds: Histogram,
    by_route: CounterFamily,
    load: Arc<RequestLoad>,
    failures: Arc<FailingRoutes>,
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
        let (metrics, failures) = (node.metrics(), FailingRoutes::start(node, "the program"));
        node.add_service(Arc::new(ProgramPort(failures.clone())));
        let requests =
            metrics.counters("synod_app_requests", "Requests to the program's routes, by class of status");
        Self {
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

    /// Counts a request when its answer begins.
    pub(crate) async fn count<B>(
        self: Rc<Self>,
        answer: impl Future<Output = actix_web::Result<ServiceResponse<B>>>,
    ) -> actix_web::Result<ServiceResponse<B>> {
        let start = Instant::now();
        let answer = answer.await;
        let status =
            answer.as_ref().map_or_else(|it| it.as_response_error().status_code(), ServiceResponse::status);
        let class = usize::from(status.as_u16() / 100).clamp(1, CLASSES.len()) - 1;
        let time = start.elapsed();
        self.requests[class].inc();
        self.seconds.observe(time.as_secs_f64());
        let request = answer.as_ref().ok().map(ServiceResponse::request);
        let route = || request.and_then(route_of).unwrap_or_else(|| UNKNOWN.to_owned());
        if let Some(sample) = self.load.sample(start, time, status.as_u16()) {
            let route = route();
            self.load.record(sample, &route, request.and_then(caller_of).as_deref().unwrap_or(UNKNOWN));
            // Labels are not escaped, and a pattern may have a regular expression.
            let label = route.replace(['"', '\\', '\n'], "_");
            self.by_route
                .get_or_create(&vec![("route", label), ("status", CLASSES[class].to_owned())])
                .inc_by(sample.weight);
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
        answer
    }
}

/// A client can invent methods, so the unusual ones share a name.
fn route_of(request: &HttpRequest) -> Option<String> {
    let method = METHODS.into_iter().find(|it| *it == request.method().as_str()).unwrap_or("OTHER");
    Some(format!("{method} {}", request.match_pattern()?))
}

fn caller_of(request: &HttpRequest) -> Option<String> {
    let subject = request.extensions().get::<Principal>().map(|it| it.subject().to_owned());
    subject.or_else(|| Some(counted_address(request.peer_addr()?.ip()).to_string()))
}
