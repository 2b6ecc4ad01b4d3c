//! The API gateway as a feature of a node: its start, its health and its end.

use std::error::Error;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use futures_util::future::{BoxFuture, ready};
use serde::Deserialize;
use serde_json::{Value, json};
use synod::Node;
use synod::node::{Problem, Service};
use synod_app::Feature;
use synod_http::Route;
use synod_http::internal::ConnectionLimit;
use synod_macros::boxed;

use crate::routing::admin;
use crate::routing::handler::RouteHandler;
use crate::routing::service::{Routing, check_writes};
use crate::server::lifecycle::{BoundPort, ProxyServer, connections_by_file_limit};
use crate::server::metrics::ServerMetrics;
use crate::settings::{ProxySettings, SettingFault};

/// The API gateway. Add it with `App::feature::<Proxy>()`. A node with `proxy.listen` has it as a service.
pub struct Proxy {
    server: ProxyServer,
    metrics: ServerMetrics,
}

/// The section `[proxy]`, and the port that it names.
#[derive(Deserialize)]
#[serde(from = "ProxySettings")]
pub struct ProxySection {
    settings: ProxySettings,
    port: Option<BoundPort>,
}

impl Proxy {
    /// Where it listens. With port 0 in `proxy.listen`, this has the port that was chosen.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.server.address()
    }
}

impl Feature for Proxy {
    const NAME: &'static str = "proxy";
    type Settings = ProxySection;

    /// A simulated node has no sockets.
    fn prepare(section: &mut ProxySection, folder: Option<&Path>) -> Result<(), SettingFault> {
        section.settings.check()?;
        if let Some((address, folder)) = section.settings.listen.zip(folder) {
            if let Some(tokens) = &mut section.settings.tokens {
                *tokens = folder.join(&tokens);
            }
            section.port = Some(BoundPort::bind(address, &section.settings, folder)?);
        }
        Ok(())
    }

    async fn start(node: Node, section: ProxySection) -> Result<(), Box<dyn Error>> {
        start(node, section).await
    }

    fn routes() -> Vec<Route> {
        admin::routes()
    }
}

#[boxed]
async fn start(node: Node, section: ProxySection) -> Result<(), Box<dyn Error>> {
    let ProxySection { mut settings, port } = section;
    settings.trusted_proxies.add_those_of(&node);
    check_writes(&node).await?;
    let Some(port) = port else { return Ok(()) };
    let metrics = ServerMetrics::register(node.metrics());
    let connections = settings.connections_max.min(connections_by_file_limit());
    let limit =
        ConnectionLimit::start(&node, "proxy.connections_max", connections, metrics.connections.clone());
    let routing = Routing::start(&node, settings.tokens.clone(), settings.connections_max, limit).await?;
    let (own, workers) = (node.clone(), AtomicU64::new(0));
    let handler = move |upstream| {
        RouteHandler::new(own.clone(), routing.clone(), upstream, workers.fetch_add(1, Ordering::Relaxed))
    };
    let server = port.serve(settings, &metrics, handler)?;
    tracing::info!(address = %server.address(), "serving the API gateway");
    if let Some(address) = server.plain_address {
        tracing::info!(%address, "the API gateway also listens without TLS");
    }
    for files in server.tls.iter().flat_map(|tls| &tls.files) {
        files.watch(node.metrics(), Some(&node));
    }
    node.add_service(Arc::new(Proxy { server, metrics }));
    Ok(())
}

impl Service for Proxy {
    fn stop_serving(&self) -> BoxFuture<'_, ()> {
        tracing::info!("shutting down: waiting for the open requests of the API gateway");
        Box::pin(async {
            self.server.drain(&self.metrics.connections).await;
            self.server.stop().await;
        })
    }

    fn readiness(&self) -> BoxFuture<'_, Result<(), Problem>> {
        let stopped = || Problem::new(Self::NAME, "the API gateway has stopped serving");
        Box::pin(ready(self.server.is_serving().then_some(()).ok_or_else(stopped)))
    }

    fn status(&self) -> BoxFuture<'_, Option<(&'static str, Value)>> {
        let files = self.server.tls.iter().flat_map(|tls| &tls.files);
        let serials: Vec<_> = files.map(|files| files.certificate().serial).collect();
        let status = json!({
            "address": self.address(),
            "http_address": self.server.plain_address,
            "connections": self.metrics.connections.get(),
            "certificate_serial": serials.first(),
            "certificate_serials": serials,
        });
        Box::pin(ready(Some(("proxy_port", status))))
    }

    fn end(&self) {
        self.server.end();
    }
}

impl From<ProxySettings> for ProxySection {
    fn from(settings: ProxySettings) -> Self {
        Self { settings, port: None }
    }
}
