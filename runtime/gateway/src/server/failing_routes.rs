//! Reports the routes of a port whose requests keep failing, with the last cause.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::{BoxFuture, ready};
use parking_lot::Mutex;
use synod::Node;
use synod::node::{Problem, ProblemKind, Service};
use tokio::time::Instant;

/// A route is reported from so many more failures than successes. Twice as many successes always end that.
const EXCESS_MIN: u32 = 5;
/// A failover takes less time.
const DURATION_MIN: Duration = Duration::from_secs(5);
/// A route is forgotten so long after its last failure.
const MEMORY: Duration = Duration::from_secs(30);
const ROUTES_MAX: usize = 32;
const CAUSE_CHARS_MAX: usize = 200;

/// The recent failures of one port.
pub struct FailingRoutes {
    port: &'static str,
    /// Spares successful requests the lock.
    has_any: AtomicBool,
    routes: Mutex<Vec<FailingRoute>>,
}

struct FailingRoute {
    name: String,
    excess: u32,
    first: Instant,
    last: Instant,
    cause: String,
    is_reported: bool,
}

impl FailingRoutes {
    /// Reports to this node. `port` is the owner of the routes, such as `the API gateway`.
    #[must_use]
    pub fn start(node: &Node, port: &'static str) -> Arc<Self> {
        let routes = Arc::new(Self { port, has_any: AtomicBool::new(false), routes: Mutex::default() });
        node.add_service(routes.clone());
        routes
    }

    /// Counts a success. It asks for the route only while some route has failures.
    pub fn succeeded<R: AsRef<str>>(&self, route: impl FnOnce() -> R) {
        if self.has_any.load(Ordering::Relaxed) {
            let name = route();
            self.with_recent(|routes| {
                routes.iter_mut().filter(|it| it.name == name.as_ref()).for_each(|it| it.excess -= 1)
            });
        }
    }

    /// Counts a failure. Every client with a token can read `cause`.
    pub fn failed(&self, name: &str, cause: &str) {
        let now = Instant::now();
        self.with_recent(|routes| {
            if routes.len() < ROUTES_MAX && routes.iter().all(|it| it.name != name) {
                let (name, cause) = (name.to_owned(), String::new());
                routes.push(FailingRoute {
                    name,
                    excess: 0,
                    first: now,
                    last: now,
                    cause,
                    is_reported: false,
                });
            }
            let Some(route) = routes.iter_mut().find(|it| it.name == name) else { return };
            (route.excess, route.last) = ((route.excess + 1).min(2 * EXCESS_MIN), now);
            route.cause = cause
                .chars()
                .take(CAUSE_CHARS_MAX)
                .map(|it| if it.is_control() { ' ' } else { it })
                .collect();
            if !route.is_reported && route.excess >= EXCESS_MIN && now - route.first >= DURATION_MIN {
                route.is_reported = true;
                tracing::warn!(route = name, cause = route.cause, "requests to {} keep failing", self.port);
            }
        });
    }

    fn with_recent<T>(&self, work: impl FnOnce(&mut Vec<FailingRoute>) -> T) -> T {
        let (now, mut routes) = (Instant::now(), self.routes.lock());
        routes.retain(|it| it.excess > 0 && now < it.last + MEMORY);
        let result = work(&mut routes);
        self.has_any.store(!routes.is_empty(), Ordering::Relaxed);
        result
    }
}

impl Service for FailingRoutes {
    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let problem = |FailingRoute { name, cause, .. }: &FailingRoute| {
            let text =
                format!("most requests to the route {name} of {} fail: the last had {cause}", self.port);
            Problem::new("requests", text).of_kind(ProblemKind::FailingRequests)
        };
        Box::pin(ready(self.with_recent(|all| all.iter().filter(|it| it.is_reported).map(problem).collect())))
    }
}
