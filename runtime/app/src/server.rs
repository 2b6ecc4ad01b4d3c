//! The program's own server on `listen.app`: routes for actix-web, or a server that the program brings.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix_web::body::BoxBody;
use actix_web::dev::{ServerHandle, Service, ServiceFactory, ServiceRequest, ServiceResponse};
use actix_web::error::JsonPayloadError;
use actix_web::http::{ConnectionType, StatusCode, Version};
use actix_web::middleware::{Next, from_fn};
use actix_web::web::{Data, FormConfig, JsonConfig, PathConfig, QueryConfig, ServiceConfig};
use actix_web::{Error, HttpServer, ResponseError};
use futures_util::{FutureExt, TryFutureExt};
use socket2::SockRef;
use synod::error::Cause;
use synod::internal::actors::actor::CallRules;
use synod::internal::actors::overload::RequestMark;
use synod::internal::telemetry::TraceSpan;
use synod::node::Node;
use synod::telemetry::Gauge;
use synod_commands::failure::Failure;
use synod_http::internal::{
    ConnectionLimit, LoadShedder, ReloadingTls, end_request_span, request_span, with_true_outcome,
};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use crate::abandoned_requests::{RunningRequest, has_abandoned_requests};
use crate::client_address::TrustedProxies;
use crate::http::HttpError;
use crate::public_port::{self, HANDSHAKE_TIME, POLL_INTERVAL, PortDrain, REUSE_TIME};
use crate::request_metrics::{RequestCounter, RequestMetrics};
use crate::serving_probe::ServingProbe;
use crate::settings::Settings;
use crate::startup::StepFuture;
use crate::token_end::keep_private;
use crate::{long_responses, methods};

/// Maximum time for open requests after a stop.
const GRACE_SECONDS: u64 = 5;
/// For the last requests of a program's own server that has kept its connections until it was dropped.
const LAST_REQUESTS_GRACE: Duration = Duration::from_secs(1);
/// Maximum number of connections that wait to be accepted.
const BACKLOG: i32 = 1024;

/// Adds routes. Each worker thread calls it once.
pub(crate) type Routes = Arc<dyn Fn(&mut ServiceConfig) + Send + Sync>;

/// What serves the program's port.
pub(crate) enum Server {
    Routes(Vec<Routes>),
    Own(Box<dyn FnOnce(Node, TcpListener) -> StepFuture>),
}

/// A server that runs.
pub(crate) struct Serving {
    /// `None` once it has failed.
    task: Option<JoinHandle<Result<(), String>>>,
    /// `None` for the program's own server.
    routes: Option<RouteServer>,
    /// A second descriptor of the server's listener. `None` once it refuses connections.
    listener: Option<TcpListener>,
    node: Node,
}

struct RouteServer {
    handle: ServerHandle,
    drain: PortDrain,
    open: Gauge,
    /// Each request of HTTP/1 holds a reference, until it has its response or its client has left.
    requests: Arc<()>,
}

/// Counts a connection until it closes.
struct CountedConnection(Gauge);

/// Binds the program's port, which refuses connections until its server starts.
///
/// Linux closes a connection whose client takes no waiting bytes for `write_timeout`, unless that is zero.
#[cfg_attr(not(target_os = "linux"), expect(unused_variables, reason = "only Linux has the option"))]
pub(crate) fn bind(address: SocketAddr, write_timeout: Duration) -> Result<TcpListener, Failure> {
    let open = || -> io::Result<TcpListener> {
        let listener = public_port::bind(address)?;
        // Accepted connections inherit it.
        #[cfg(target_os = "linux")]
        SockRef::from(&listener).set_tcp_user_timeout(Some(write_timeout))?;
        Ok(listener)
    };
    open().map_err(|error| cannot_listen(address, &error))
}

fn cannot_listen(address: SocketAddr, error: &io::Error) -> Failure {
    Failure::new(format!("listen.app: cannot listen on {address}: {error}"))
}

impl Server {
    pub(crate) fn start(
        self,
        listener: TcpListener,
        tls: Option<Arc<ReloadingTls>>,
        node: &Node,
        settings: Arc<dyn Settings>,
        connections_max: usize,
    ) -> Result<Serving, Failure> {
        let failed = |error| Failure::new(format!("listen.app: cannot serve: {error}"));
        let address = listener.local_addr().map_err(failed)?;
        public_port::listen(&listener, BACKLOG).map_err(|error| cannot_listen(address, &error))?;
        let kept = Some(listener.try_clone().map_err(failed)?);
        tracing::info!(%address, "serving the program's routes");
        let routes = match self {
            Self::Routes(routes) => routes,
            Self::Own(serve) => {
                let served = serve(node.clone(), listener);
                let task =
                    actix_rt::spawn(async { served.await.map_err(|error| error.to_string()) }.boxed_local());
                return Ok(Serving { task: Some(task), routes: None, listener: kept, node: node.clone() });
            }
        };
        tls.iter().for_each(|tls| tls.watch(node.metrics(), Some(node)));
        let served = node.clone();
        let (metrics, node) = (RequestMetrics::register(node), Data::new(node.clone()));
        let shedder = LoadShedder::of(&node);
        let open = node.metrics().gauge("synod_app_connections", "Open connections to the program's port");
        let limit = Data::from(ConnectionLimit::start(
            &node,
            "listen.app_connections_max",
            connections_max,
            open.clone(),
        ));
        let drain = PortDrain::default();
        let (workers_drain, counted) = (drain.clone(), open.clone());
        let requests = Arc::new(());
        let workers_requests = Arc::downgrade(&requests);
        let app = move || {
            let drain = workers_drain.clone();
            let requests = workers_requests.clone();
            application(&routes, node.clone(), &*settings, metrics.clone(), shedder.clone())
                .app_data(limit.clone())
                .wrap_fn(move |request, routes| {
                    let drain = drain.clone();
                    // Requests of HTTP/2 keep coming until the server stops, so a stop cannot wait for them first.
                    let counted = requests.upgrade().filter(|_| request.version() < Version::HTTP_2);
                    routes.call(request).map_ok(move |response| {
                        drop(counted);
                        close_in_drain(response, &drain)
                    })
                })
        };
        let workers = std::thread::available_parallelism().map_or(1, usize::from).min(connections_max);
        let server = HttpServer::new(app)
            .workers(workers)
            .max_connections(connections_max.div_ceil(workers))
            .on_connect(move |_, data| {
                counted.inc();
                data.insert(CountedConnection(counted.clone()));
            })
            // A small message of a socket or a live read must not wait for the client's delayed acknowledgement.
            .tcp_nodelay(true)
            .h1_allow_half_closed(false)
            .disable_signals()
            .shutdown_timeout(GRACE_SECONDS);
        let server = match tls {
            Some(tls) => server.listen_rustls_0_23(listener, tls.config()),
            None => server.listen(listener),
        };
        let server = server.map_err(failed)?.run();
        let routes = Some(RouteServer { handle: server.handle(), drain, open, requests });
        let task = actix_rt::spawn(async { server.await.map_err(|error| error.to_string()) }.boxed_local());
        Ok(Serving { task: Some(task), routes, listener: kept, node: served })
    }
}

fn close_in_drain(mut response: ServiceResponse, drain: &PortDrain) -> ServiceResponse {
    if drain.has_begun() && response.status() != StatusCode::SWITCHING_PROTOCOLS {
        response.response_mut().head_mut().set_connection_type(ConnectionType::Close);
    }
    response
}

impl Drop for CountedConnection {
    fn drop(&mut self) {
        self.0.dec();
    }
}

impl RouteServer {
    /// A worker ends with its last connection, and cancels the handlers whose clients have left. So the handlers finish first,
    /// also those whose clients may still leave.
    async fn stop(self, node: &Node) {
        self.drain.run(&self.open).await;
        let until = Instant::now() + Duration::from_secs(GRACE_SECONDS);
        self.handle.pause().await;
        let has_handlers = || Arc::strong_count(&self.requests) > 1 || has_abandoned_requests(node);
        while has_handlers() && Instant::now() < until {
            sleep(POLL_INTERVAL).await;
        }
        // A call of a workflow may use a connection that a route has opened, and that ends with the route's worker.
        let left = until.saturating_duration_since(Instant::now());
        node.finish_calls(Duration::from_secs(GRACE_SECONDS)).await;
        if timeout(left, self.handle.stop(true)).await.is_err() {
            self.handle.stop(false).await;
        }
    }
}

impl Serving {
    /// Completes when the server has ended although it was not stopped.
    pub(crate) async fn failed(&mut self) -> Failure {
        let Some(task) = &mut self.task else { return std::future::pending().await };
        let reason = match task.await {
            Ok(Ok(())) => "the server has ended".to_owned(),
            Ok(Err(reason)) => reason,
            Err(panic) => panic.to_string(),
        };
        self.task = None;
        // The program's own server ends by itself when the node stops.
        if self.node.stopping().now_or_never().is_some() {
            return std::future::pending().await;
        }
        Failure::new(format!("listen.app: cannot serve: {reason}"))
    }

    /// Call it before [`Node::stopping`] completes, at which the program's own server may close its idle connections.
    pub(crate) async fn prepare_stop(&mut self) {
        if self.routes.is_none() && self.task.is_some() {
            self.refuse_connections();
            sleep(HANDSHAKE_TIME + REUSE_TIME).await;
        }
    }

    /// Lets open requests finish. Only the program's own server knows when they have, so it gets the whole time unless it ends.
    pub(crate) async fn stop(mut self) {
        self.refuse_connections();
        let Some(mut task) = self.task else { return };
        if let Some(routes) = self.routes {
            routes.stop(&self.node).await;
            // The node ends in any case.
            let _ = task.await;
        } else if timeout(Duration::from_secs(GRACE_SECONDS), &mut task).await.is_err() {
            tracing::info!(
                "the server of App::serve is dropped: to stop sooner, end it after Node::stopping"
            );
            task.abort();
            sleep(LAST_REQUESTS_GRACE).await;
        }
    }

    fn refuse_connections(&mut self) {
        if let Some(listener) = self.listener.take() {
            public_port::refuse_connections(&SockRef::from(&listener));
        }
    }
}

/// The program's routes with their data and middleware, for one worker thread or one simulated node.
pub(crate) fn application(
    routes: &[Routes],
    node: Data<Node>,
    settings: &dyn Settings,
    metrics: RequestMetrics,
    shedder: Arc<LoadShedder>,
) -> actix_web::App<
    impl ServiceFactory<ServiceRequest, Config = (), Response = ServiceResponse, Error = Error, InitError = ()>
    + use<>,
> {
    let app = actix_web::App::new()
        .app_data(node.clone())
        .app_data(TrustedProxies::of_program_port(&node))
        .app_data(PathConfig::default().error_handler(|error, _| refusal("path", &error)))
        .app_data(QueryConfig::default().error_handler(|error, _| refusal("query", &error)))
        .app_data(FormConfig::default().error_handler(|error, _| refusal("form", &error)))
        .app_data(JsonConfig::default().error_handler(|error, _| json_refusal(&error)))
        .configure(methods::configure)
        .configure(|app| settings.add_to_routes(app));
    let app = routes.iter().fold(app, |app, routes| app.configure(&**routes));
    let admission = Rc::new((shedder, node.clone()));
    let app = app.wrap(from_fn(move |request, next| count_calls(admission.clone(), request, next)));
    let counter = RequestCounter::new(metrics);
    let app = app.wrap_fn(move |request, routes| counter.clone().serve(request, routes));
    let probe = node.service::<ServingProbe>();
    app.wrap_fn(move |request, routes| {
        if probe.as_ref().is_some_and(|it| it.matches(request.method().as_str(), request.path())) {
            return ServingProbe::answer(node.clone(), request).left_future();
        }
        let span = request_span(&node, &request);
        let connections = request.conn_data::<CountedConnection>().map(|it| it.0.clone());
        let version = request.version();
        let answering = routes.call(request);
        let traced = async move {
            let answering = pin!(answering);
            let mut answer = TraceSpan::around(span.as_ref(), answering).await?;
            end_request_span(span, &mut answer);
            Ok(answer)
        };
        RunningRequest::new(traced, version, connections, node.clone()).right_future()
    })
}

/// Counts the request's calls, which decide the outcome of an error and whether the client may try again.
async fn count_calls(
    admission: Rc<(Arc<LoadShedder>, Data<Node>)>,
    request: ServiceRequest,
    next: Next<BoxBody>,
) -> Result<ServiceResponse, Error> {
    let (shedder, node) = &*admission;
    let (response, calls) = RequestMark::around(pin!(admit(shedder, node, request, next))).await;
    with_true_outcome(response, &calls, Some(node))
}

/// A refused request reaches neither a handler nor the program's middleware.
async fn admit(
    shedder: &Arc<LoadShedder>,
    node: &Node,
    request: ServiceRequest,
    next: Next<BoxBody>,
) -> Result<ServiceResponse, Error> {
    let Some(_ticket) = shedder.admit(node, &|| request.match_pattern().unwrap_or_default()).await else {
        return Ok(request.into_response(HttpError::overload_response()));
    };
    // The check of a token that may only read tightens these rules.
    let (response, refusal) = CallRules::default().around(pin!(methods::dispatch(request, next))).await;
    let mut response = long_responses::limit(response?);
    keep_private(&mut response);
    let has_failed = response.status().is_server_error() || response.status() == StatusCode::BAD_REQUEST;
    if refusal.is_some_and(|it| it.error().cause == Cause::Denied) && has_failed {
        let message = "the route writes, and the token may only read";
        return Ok(response.error_response(HttpError::new(StatusCode::FORBIDDEN, message)));
    }
    Ok(response)
}

fn json_refusal(error: &JsonPayloadError) -> Error {
    match error {
        JsonPayloadError::ContentType => {
            HttpError::bad_request("bad body: send it with Content-Type: application/json").into()
        }
        JsonPayloadError::Deserialize(cause) => HttpError::bad_request(format!("bad body: {cause}")).into(),
        _ => refusal("body", error),
    }
}

/// The answer to a request with a part that its handler cannot take.
fn refusal(part: &str, error: &dyn ResponseError) -> Error {
    HttpError::new(error.status_code(), format!("bad {part}: {error}")).into()
}
