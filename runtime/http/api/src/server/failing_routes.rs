//! Reports the routes of a port whose requests keep failing, with the last cause.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::future::{BoxFuture, ready};
use parking_lot::RwLock;
use synod::Node;
use synod::internal::telemetry::FailureShare;
use synod::node::{Problem, ProblemKind, Service};

const ROUTES_MAX: usize = 256;

/// The recent failures of one port.
pub struct FailingRoutes {
    port: &'static str,
    /// Spares successful requests the lock.
    has_any: AtomicBool,
    routes: RwLock<Vec<FailingRoute>>,
}

struct FailingRoute {
    name: String,
    share: FailureShare,
    is_reported: bool,
}

impl FailingRoutes {
    /// Reports to this node. `port` is the owner of the routes, such as `the API gateway`.
    #[must_use]
    pub fn start(node: &Node, port: &'static str) -> Arc<Self> {
        let routes = Arc::new(Self { port, has_any: AtomicBool::new(false), routes: RwLock::default() });
        node.add_service(routes.clone());
        routes
    }

    /// Counts a success. It asks for the route only while some route has failures.
    pub fn succeeded<R: AsRef<str>>(&self, route: impl FnOnce() -> R) {
        if self.has_any.load(Ordering::Relaxed) {
            let name = route();
            self.routes
                .read()
                .iter()
                .filter(|it| it.name == name.as_ref())
                .for_each(|it| it.share.succeeded());
        }
    }

    /// Counts a failure. Every client with a token can read `cause`.
    pub fn failed(&self, name: &str, cause: &str) {
        let mut routes = self.routes.write();
        if !routes.iter().any(|it| it.name == name && it.share.has_failures()) {
            routes.retain(|it| it.share.has_failures());
            routes.push(FailingRoute {
                name: name.to_owned(),
                share: FailureShare::default(),
                is_reported: false,
            });
            routes.truncate(ROUTES_MAX);
        }
        self.has_any.store(true, Ordering::Relaxed);
        let Some(route) = routes.iter_mut().find(|it| it.name == name) else { return };
        route.share.failed(&cause);
        if !route.is_reported
            && let Some(cause) = self.complaint(route)
        {
            route.is_reported = true;
            tracing::warn!(route = name, cause, "requests to {} keep failing", self.port);
        }
    }

    /// Whether over half of the requests to some route keep failing.
    #[doc(hidden)]
    #[must_use]
    pub fn has_outage(&self) -> bool {
        self.routes.read().iter().any(|it| it.share.fails_mostly())
    }

    fn complaint(&self, route: &FailingRoute) -> Option<String> {
        route.share.complaint(&format_args!("requests to the route {} of {}", route.name, self.port))
    }
}

impl Service for FailingRoutes {
    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let problem = |text: String| Problem::new("requests", text).of_kind(ProblemKind::FailingRequests);
        let mut routes = self.routes.write();
        routes.retain(|it| it.share.has_failures());
        self.has_any.store(!routes.is_empty(), Ordering::Relaxed);
        Box::pin(ready(routes.iter().filter_map(|it| self.complaint(it)).map(problem).collect()))
    }
}
