//! [`GatewayApp`]: adds the gateway and its routes to a program in one call.

use synod_app::App;

use crate::feature::Proxy;
use crate::routing::service::start_default_routes;

/// Gives [`App`] the method [`gateway`](GatewayApp::gateway).
pub trait GatewayApp {
    /// Adds the feature [`Proxy`], with routes in TOML that hold until an operator applies others. A mistake in them stops the start.
    ///
    /// A cluster for development gives each node's gateway a port. In production, the node's file sets `proxy.listen`.
    fn gateway(self, routes: &'static str) -> App;
}

impl GatewayApp for App {
    fn gateway(self, routes: &'static str) -> App {
        let app = self.feature::<Proxy>().with_gateway_ports();
        app.on_start(async move |node| {
            if node.service::<Proxy>().is_none() {
                tracing::warn!("proxy.listen is not set, so this node does not serve the gateway's routes");
            }
            start_default_routes(&node, routes).await
        })
    }
}
