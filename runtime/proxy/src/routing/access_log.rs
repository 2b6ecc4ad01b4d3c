//! Counts each request of a route, and logs it if the route says so. The log has no query and no header, which may hold secrets.

use std::net::IpAddr;
use std::time::Duration;

use hyper::header::HeaderValue;
use hyper::http::request::Parts;
use hyper::{Method, Response, StatusCode};
use tokio::time::Instant;

use crate::document::route::ProxyRoute;
use crate::message::body::Body;
use crate::routing::metrics::{NO_ROUTE, RouteMetrics};
use crate::server::handler::RequestFacts;

/// As nginx records a client that left before its answer.
const CLIENT_LEFT: u16 = 499;

/// A request in progress. Dropping it records that the client left.
pub(super) struct RequestRecord<'a> {
    metrics: Option<&'a RouteMetrics>,
    started: Instant,
    address: IpAddr,
    /// The name in its token.
    pub(super) client: Option<String>,
    /// `None` if the route has no log.
    pub(super) line: Option<Box<LogLine>>,
}

pub(super) struct LogLine {
    route: String,
    method: Option<Method>,
    path: String,
    address: IpAddr,
    id: HeaderValue,
    pub(super) client: Option<String>,
    pub(super) instance: Option<String>,
}

impl<'a> RequestRecord<'a> {
    pub(super) fn begin(
        route: &ProxyRoute,
        metrics: &'a RouteMetrics,
        head: &Parts,
        facts: &RequestFacts,
    ) -> Self {
        let line = route.has_access_log.then(|| Box::new(LogLine::new(&route.name, Some(head), facts)));
        Self { metrics: Some(metrics), started: Instant::now(), address: facts.client, client: None, line }
    }

    /// Counts the request now, and logs it when the body of its response has ended.
    pub(super) fn finish(mut self, response: &mut Response<Body>, cause: Option<&'static str>) {
        let (status, started) = (response.status().as_u16(), self.started);
        if let Some(metrics) = self.metrics.take() {
            let time = started.elapsed();
            metrics.record(status, cause, time);
            metrics.profile(status, started, time, self.client.as_deref(), self.address);
        }
        if let Some(line) = self.line.take() {
            response.body_mut().on_end(move |end| {
                line.write(
                    status,
                    cause.or((!end.is_complete).then_some("incomplete")),
                    end.bytes,
                    started.elapsed(),
                );
            });
        }
    }
}

impl Drop for RequestRecord<'_> {
    fn drop(&mut self) {
        let Some(metrics) = self.metrics else { return };
        let (cause, time) = (Some("client_left"), self.started.elapsed());
        metrics.record(CLIENT_LEFT, cause, time);
        metrics.profile(CLIENT_LEFT, self.started, time, self.client.as_deref(), self.address);
        if let Some(line) = &self.line {
            line.write(CLIENT_LEFT, cause, 0, time);
        }
    }
}

/// Logs a request that has reached no route.
pub(super) fn log_unrouted(
    head: Option<&Parts>,
    facts: &RequestFacts,
    status: StatusCode,
    cause: &'static str,
) {
    LogLine::new(NO_ROUTE, head, facts).write(status.as_u16(), Some(cause), 0, Duration::ZERO);
}

impl LogLine {
    fn new(route: &str, head: Option<&Parts>, facts: &RequestFacts) -> Self {
        Self {
            route: route.to_owned(),
            method: head.map(|head| head.method.clone()),
            path: head.map_or("", |head| head.uri.path()).to_owned(),
            address: facts.client,
            id: facts.id.clone(),
            client: None,
            instance: None,
        }
    }

    fn write(&self, status: u16, cause: Option<&'static str>, bytes: u64, time: Duration) {
        let Self { route, method, path, address, id, client, instance } = self;
        let (id, ms) = (id.to_str().unwrap_or_default(), time.as_micros() as f64 / 1000.0);
        let method = method.as_ref().map_or("-", Method::as_str);
        tracing::info!(
            target: "synod_proxy::access",
            %route, %method, path, status, cause, bytes, ms, %address, client, instance, id, "request"
        );
    }
}
