//! The process of a sidecar: its ports, its start and its end.

use std::cell::RefCell;
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join, join_all};
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::http::request::Parts;
use hyper::{Request, Response, StatusCode};
use synod::internal::telemetry::TraceSampler;
use synod::telemetry::Metrics;
use synod_app::internal::run_without_node;
use synod_commands::failure::Failure;
use synod_commands::stop_requests::{Ends, Input};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use crate::message::body::Body;
use crate::message::error::ProxyError;
use crate::server::handler::{Handler, RequestFacts};
use crate::server::lifecycle::{BoundPort, ProxyServer, connections_by_file_limit};
use crate::server::metrics::ServerMetrics;
use crate::settings::ProxySettings;
use crate::sidecar::control::{Controller, first_state};
use crate::sidecar::inbound::InboundHandler;
use crate::sidecar::nodes::NodeClient;
use crate::sidecar::options::SidecarOptions;
use crate::sidecar::outbound::OutboundHandler;
use crate::sidecar::saved::StateFile;
use crate::sidecar::state::{Access, Sidecar};

const OPENMETRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
const DEREGISTER_TIMEOUT: Duration = Duration::from_secs(8);
/// The time in which callers learn that the instance is gone.
const DRAIN_DELAY: Duration = Duration::from_secs(1);

/// Connections wait at them until the sidecar has its certificate.
struct SidecarPorts {
    inbound: Option<BoundPort>,
    outbound: Vec<BoundPort>,
    status: Option<BoundPort>,
}

/// One type for all ports, so that the server is compiled once.
enum PortHandler {
    Inbound(InboundHandler),
    Outbound(OutboundHandler),
    Status(Arc<Sidecar>),
}

/// Runs a sidecar until it gets a signal.
///
/// # Errors
/// An option, a port or the directory is unusable, or all nodes reject the token at the first start.
pub fn run_sidecar(options: SidecarOptions) -> Result<(), Failure> {
    options.check().map_err(Failure::new)?;
    let (metrics, seed) = (Metrics::default(), RandomState::new().hash_one(0));
    run_without_node(&format!("{}-sidecar", options.service), &metrics, seed, |sampler| {
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(cannot_start)?;
        let ended = runtime.block_on(run(options, &metrics, sampler, seed));
        // It does not wait for a long poll.
        runtime.shutdown_background();
        ended
    })
}

async fn run(
    options: SidecarOptions,
    metrics: &Metrics,
    sampler: Option<TraceSampler>,
    seed: u64,
) -> Result<(), Failure> {
    let mut ends = Ends::listen(Input::Ignored).map_err(cannot_start)?;
    let (nodes, file) = (NodeClient::new(&options, seed)?, StateFile::open(&options.dir)?);
    let ports = SidecarPorts::bind(&options)?;
    let state = tokio::select! {
        state = first_state(&nodes, &file, &options) => state?,
        _ = ends.next() => return Ok(()),
    };
    let access = Access::of(&state, &options).map_err(cannot_start)?;
    file.save(&state);
    let sidecar = Sidecar::new(options, access, metrics, sampler.map(TraceSampler::trusting_callers), seed);
    sidecar.follow(&state.view);
    let (inbound, others) = ports.serve(&sidecar, seed).map_err(cannot_start)?;
    tracing::info!(service = sidecar.options.service, "the sidecar is serving");

    let (controller, stop) = (Controller { sidecar, nodes, file, state: RefCell::new(state) }, Notify::new());
    let mut following = pin!(join(controller.follow_views(), controller.renew_certificates()));
    let mut reporting = pin!(controller.report_until(stop.notified()));
    tokio::select! {
        reason = ends.next() => tracing::info!(reason, "shutting down: waiting for open requests"),
        _ = join(&mut following, &mut reporting) => unreachable!("the controller's loops do not end"),
    }
    stop.notify_one();
    let drain = async {
        // Without the cluster, callers find the port closed and take another instance.
        let _late = timeout(DEREGISTER_TIMEOUT, reporting).await;
        if let Some(inbound) = &inbound {
            sleep(DRAIN_DELAY).await;
            inbound.stop().await;
        }
        // Last, because the program's open requests may call other services.
        join_all(others.iter().map(ProxyServer::stop)).await;
    };
    tokio::select! {
        () = drain => Ok(()),
        _ = following => unreachable!("the controller's loops do not end"),
        reason = ends.insisted() => Err(Failure::new(format!("{reason}: ended with open requests"))),
    }
}

impl SidecarPorts {
    fn bind(options: &SidecarOptions) -> Result<Self, Failure> {
        let bind = |option: &str, address: SocketAddr| {
            let port = BoundPort::bind(address, &ProxySettings::default(), Path::new(""))
                .map_err(|(_, reason)| Failure::new(format!("{option}: {reason}")))?;
            // The program's calls wait until the sidecar is ready.
            port.listen()
                .map_err(|error| Failure::new(format!("{option}: cannot listen on {address}: {error}")))?;
            Ok::<_, Failure>(port)
        };
        Ok(Self {
            inbound: options.listen.map(|it| bind("--listen", it)).transpose()?,
            outbound: options.call.iter().map(|(_, it)| bind("--call", *it)).collect::<Result<_, _>>()?,
            status: options.metrics.map(|it| bind("--metrics", it)).transpose()?,
        })
    }

    /// The server for other sidecars, and all others.
    fn serve(self, sidecar: &Arc<Sidecar>, seed: u64) -> io::Result<(Option<ProxyServer>, Vec<ProxyServer>)> {
        let metrics = ServerMetrics::register(&sidecar.metrics.all);
        let serve = |port: BoundPort, handler: Box<dyn Fn(_, _) -> PortHandler + Send + Sync>| {
            let (mut settings, sidecar) =
                (ProxySettings::of_sidecar(sidecar.options.workers), sidecar.clone());
            settings.connections_max = settings.connections_max.min(connections_by_file_limit());
            port.serve(settings, &metrics, move |upstream| handler(sidecar.clone(), upstream))
        };
        let (mut inbound, mut others) = (None, Vec::new());
        if let Some((port, app)) = self.inbound.zip(sidecar.options.app) {
            let access = sidecar.access.subscribe();
            let port = port.with_tls(move || access.borrow().identity.acceptor.clone());
            let handler =
                move |sidecar, upstream| PortHandler::Inbound(InboundHandler::new(sidecar, upstream, app));
            inbound = Some(serve(port, Box::new(handler))?);
        }
        for (position, port) in self.outbound.into_iter().enumerate() {
            let handler = move |sidecar, upstream| {
                PortHandler::Outbound(OutboundHandler::new(sidecar, upstream, position, seed))
            };
            others.push(serve(port, Box::new(handler))?);
        }
        if let Some(port) = self.status {
            others.push(serve(port, Box::new(|sidecar, _| PortHandler::Status(sidecar)))?);
        }
        Ok((inbound, others))
    }
}

impl Handler for PortHandler {
    const ADDS_FORWARDED: bool = false;

    async fn handle(&self, request: Request<Body>, facts: RequestFacts) -> Response<Body> {
        match self {
            Self::Inbound(handler) => handler.handle(request, facts.caller).await,
            Self::Outbound(handler) => handler.handle(request).await,
            Self::Status(sidecar) => {
                status(sidecar, request.uri().path()).unwrap_or_else(ProxyError::into_response)
            }
        }
    }

    fn refused(&self, _: Option<&Parts>, facts: &RequestFacts, _: StatusCode, _: &'static str) {
        if let (Self::Inbound(handler), Some(caller)) = (self, &facts.caller) {
            handler.count_refused(caller);
        }
    }
}

/// Readiness does not depend on the cluster.
fn status(sidecar: &Sidecar, path: &str) -> Result<Response<Body>, ProxyError> {
    let (kind, text) = match path {
        "/metrics" => (OPENMETRICS, sidecar.metrics.all.render()),
        "/readyz" if sidecar.metrics.healthy.get() == 0 => {
            let message = "the program does not pass its check, or the sidecar is shutting down";
            return Err(ProxyError::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", message));
        }
        "/readyz" => {
            sidecar.access.borrow().check_own_certificate().map(|()| ("text/plain", "ready\n".to_owned()))?
        }
        _ => {
            return Err(ProxyError::new(
                StatusCode::NOT_FOUND,
                "no_route",
                "this port has only /metrics and /readyz",
            ));
        }
    };
    let mut response = Response::new(Body::from(text));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    Ok(response)
}

fn cannot_start(error: impl std::fmt::Display) -> Failure {
    Failure::new(format!("cannot start the sidecar: {error}"))
}
