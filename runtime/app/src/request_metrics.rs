//! The metrics and failures of the program's routes on `listen.app`.

use std::rc::Rc;
use std::sync::Arc;

use actix_web::dev::ServiceResponse;
use futures_util::future::BoxFuture;
use synod::node::{Node, Problem, Service, Serving};
use synod::telemetry::{Counter, Histogram};
use synod_gateway::{FailingRoutes, HttpError};
use tokio::time::Instant;

const CLASSES: [&str; 5] = ["1xx", "2xx", "3xx", "4xx", "5xx"];
const BOUNDS_SECONDS: [f64; 15] =
    [0.000_1, 0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 10.0];

/// Clones count into the same series.
#[derive(Clone)]
pub(crate) struct RequestMetrics {
    requests: [Counter; CLASSES.len()],
    seconds: Histogram,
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
        self.requests[usize::from(status.as_u16() / 100).clamp(1, CLASSES.len()) - 1].inc();
        self.seconds.observe(start.elapsed().as_secs_f64());
        let route = || {
            let request = answer.as_ref().ok().map(ServiceResponse::request);
            let route =
                request.and_then(|it| Some(format!("{:.7} {}", it.method().as_str(), it.match_pattern()?)));
            route.unwrap_or_else(|| "(none)".to_owned())
        };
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
