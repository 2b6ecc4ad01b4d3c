//! Binds, runs and stops a gateway.

use std::future::poll_fn;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use actix_http::HttpService;
use actix_service::map_config;
use actix_tls::accept::rustls_0_23::TlsStream;
use actix_web::dev::{AppConfig, Server, ServerHandle};
use actix_web::middleware::from_fn;
use actix_web::rt::net::{TcpSocket, TcpStream};
use actix_web::web::Data;
use actix_web::{App, rt};
use rustls::ServerConfig;
use synod_macros::boxed;
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;

use crate::auth::authenticator::{Authenticator, TokensError};
use crate::auth::{admin, authenticator};
use crate::backend::service::Service;
use crate::config::Config;
use crate::overload::LoadShedder;
use crate::routes::table::built_in;
use crate::routing::{Route, Router};
use crate::server::connections::Connections;
use crate::server::middleware::complete;
use crate::server::request_counter::count;
use crate::state::gateway_state::GatewayState;
use crate::state::metrics::HttpMetrics;
use crate::state::readiness::CaughtUp;
use crate::state::shutdown::ShutdownSender;
use crate::tls::{self, TlsError};
use crate::tls_reload::ReloadingTls;

/// Maximum number of connections that wait to be accepted.
const BACKLOG: u32 = 1024;
/// How long a client has to close its end of a connection.
const DISCONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// A node's HTTP, being served.
pub struct Gateway {
    address: SocketAddr,
    stop: ShutdownSender,
    handle: ServerHandle,
    /// None once it has failed.
    server: Option<JoinHandle<io::Result<()>>>,
}

/// Why HTTP cannot be served. Nothing listens then.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum GatewayError {
    /// The address is not free or not ours.
    #[error("listen.http: cannot listen on {address}: {source}")]
    Bind {
        /// The address asked for.
        address: SocketAddr,
        /// What the operating system said.
        source: io::Error,
    },
    /// The server has no threads or has lost them, or an added route is refused.
    #[error("listen.http: cannot serve HTTP on {address}: {reason}")]
    Serve {
        /// Where it listened.
        address: SocketAddr,
        /// What the operating system or the server said.
        reason: String,
    },
    /// The file that says who may do what cannot be used.
    #[error("http.tokens: {0}")]
    Tokens(#[from] TokensError),
    /// The certificate or its key cannot be used.
    #[error("http.certificate: {0}")]
    Tls(#[from] TlsError),
}

impl Gateway {
    /// Reads the files that the settings name, for a node that shall not begin when one of them is wrong.
    ///
    /// # Errors
    /// [`GatewayError`], as [`Gateway::start_with`] would give it.
    pub fn check(config: &Config) -> Result<(), GatewayError> {
        config.credential.as_ref().map(tls::server).transpose()?;
        config.tokens.as_deref().map(authenticator::read).transpose()?;
        Ok(())
    }

    /// Binds and serves `service` and the `routes` of features until [`Gateway::stop`]. Registers its metrics, so a service has one
    /// gateway at a time. Needs to run inside an actix system.
    ///
    /// # Errors
    /// [`GatewayError`]; nothing listens then. [`GatewayError::Serve`] is for a route that breaks a rule of [`Route`].
    #[boxed]
    pub async fn start_with(
        mut config: Config,
        service: Arc<dyn Service>,
        routes: Vec<Route>,
    ) -> Result<Self, GatewayError> {
        let address = config.bind;
        let router =
            Router::new(built_in(), routes).map_err(|reason| GatewayError::Serve { address, reason })?;
        let bind = |source| GatewayError::Bind { address, source };
        let tls = config.credential.clone().map(|files| ReloadingTls::of("http.certificate", files));
        let tls = tls.transpose()?.map(|tls| {
            tls.watch(service.metrics(), service.node().as_ref());
            config.names.extend(tls.certificate().dns_names);
            tls.config()
        });
        let authenticator = match config.tokens.clone() {
            Some(tokens) => Authenticator::start(tokens, authenticator::POLL_INTERVAL)?,
            None => Authenticator::default(),
        };
        if let Some(node) = service.node() {
            authenticator.report_to(&node);
        }
        let stop = ShutdownSender::new();
        let watches = Arc::new(Semaphore::new(config.watches_max().min(Semaphore::MAX_PERMITS)));
        let state = Data::new(GatewayState {
            metrics: HttpMetrics::new(service.metrics()),
            shedder: service.node().as_ref().map(LoadShedder::of),
            first: service,
            config,
            authenticator,
            caught_up: CaughtUp::default(),
            stopping: stop.stopping(),
            watches,
            paths: router.special_paths(),
        });
        let listener = listen(address).map_err(bind)?;
        let address = listener.local_addr().map_err(bind)?;
        let mut server = server(listener, tls, router, state).map_err(bind)?;
        let handle = server.handle();
        begin(&mut server).await.map_err(|reason| GatewayError::Serve { address, reason })?;
        tracing::info!(%address, "serving HTTP");
        Ok(Self { address, stop, handle, server: Some(rt::spawn(server)) })
    }

    /// Where it listens; with port 0 in the configuration, the port that was chosen.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Completes when the server has ended although nobody stopped it. Nothing listens then, and nothing will.
    pub async fn failed(&mut self) -> GatewayError {
        let ended = match &mut self.server {
            Some(server) => server.await,
            None => Ok(Ok(())),
        };
        self.server = None;
        let reason = match ended {
            Ok(Ok(())) => "the server has ended".to_owned(),
            Ok(Err(error)) => error.to_string(),
            Err(error) => error.to_string(),
        };
        GatewayError::Serve { address: self.address, reason }
    }

    /// Takes no new connections, ends every watch, lets requests come to their end within the grace, and frees the address.
    #[boxed]
    pub async fn stop(self) {
        self.stop.begin();
        let Some(server) = self.server else { return };
        self.handle.stop(true).await;
        match server.await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::warn!(%error, "the HTTP server ended badly"),
            Err(error) => tracing::error!(%error, "the HTTP server broke"),
        }
    }
}

fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)?.into_std()
}

/// Not actix's `HttpServer`, which cannot close an idle connection for a new one.
fn server(
    listener: TcpListener,
    tls: Option<ServerConfig>,
    router: Router,
    state: Data<GatewayState>,
) -> io::Result<Server> {
    let limit = state.config.connections_each();
    let builder = Server::build()
        .workers(state.config.workers.get())
        .max_concurrent_connections(limit)
        .disable_signals()
        .shutdown_timeout(state.config.grace.as_secs().max(1));
    let (signal, stopping) = (builder.graceful_shutdown_signal(), state.stopping.clone());
    let shutdown = move || {
        let signal = signal.clone();
        async move { signal.notified().await }
    };
    let app = move || {
        let app = App::new().wrap(from_fn(complete)).wrap(from_fn(count));
        map_config(app.configure(|app| router.configure(app, state.clone())), |()| AppConfig::default())
    };
    let builder = match tls {
        None => builder.listen("http", listener, move || {
            let connections = Connections::new(limit, stopping.clone());
            let noted = connections.clone();
            let http = HttpService::build()
                .graceful_shutdown_signal(shutdown.clone())
                .client_disconnect_timeout(DISCONNECT_TIMEOUT)
                .on_connect_ext(move |stream: &TcpStream, kept| {
                    admin::note(stream, kept);
                    noted.note(stream, kept);
                });
            connections.serve_by(http.finish(app()).tcp())
        }),
        Some(tls) => builder.listen("https", listener, move || {
            let connections = Connections::new(limit, stopping.clone());
            let noted = connections.clone();
            let http = HttpService::build()
                .graceful_shutdown_signal(shutdown.clone())
                .client_disconnect_timeout(DISCONNECT_TIMEOUT)
                .on_connect_ext(move |stream: &TlsStream<TcpStream>, kept| {
                    admin::note(stream, kept);
                    noted.note(stream.get_ref().0, kept);
                });
            connections.serve_by(http.finish(app()).rustls_0_23(tls.clone()))
        }),
    };
    Ok(builder?.run())
}

/// Polls a server for the first time, which starts its threads. It panics when there are none.
async fn begin(server: &mut Server) -> Result<(), String> {
    let begun = poll_fn(|context| {
        Poll::Ready(catch_unwind(AssertUnwindSafe(|| Pin::new(&mut *server).poll(context))))
    });
    match begun.await {
        Ok(Poll::Pending) => Ok(()),
        Ok(Poll::Ready(Ok(()))) => Err("the server ended at once".to_owned()),
        Ok(Poll::Ready(Err(error))) => Err(error.to_string()),
        Err(panic) => Err(match (panic.downcast_ref::<String>(), panic.downcast_ref::<&str>()) {
            (Some(text), _) => text.clone(),
            (None, Some(text)) => (*text).to_owned(),
            (None, None) => "the server panicked".to_owned(),
        }),
    }
}

#[cfg(test)]
mod tests {
    use actix_web::HttpServer;

    use super::*;

    #[actix_web::test]
    async fn a_server_without_threads_is_an_error_and_so_is_one_that_ends() {
        let broken = HttpServer::new(|| {
            let app = App::new();
            assert!(rt::System::try_current().is_none(), "no worker comes up");
            app
        });
        let mut broken = broken.workers(1).disable_signals().bind("127.0.0.1:0").unwrap().run();
        let reason = begin(&mut broken).await.unwrap_err();
        assert!(reason.contains("worker"), "{reason}");
        let address = "127.0.0.1:1".parse().unwrap();
        let server = Some(rt::spawn(async { Ok(()) }));
        let mut gateway = Gateway { address, stop: ShutdownSender::new(), handle: broken.handle(), server };
        let failure = gateway.failed().await.to_string();
        assert_eq!(failure, "listen.http: cannot serve HTTP on 127.0.0.1:1: the server has ended");
        gateway.stop().await;
    }
}
