//! Lets a handler finish after its client has left, so that no request stops halfway. Its connection closes at once.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll};

use actix_web::Error;
use actix_web::dev::ServiceResponse;
use actix_web::http::Version;
use actix_web::web::Data;
use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use synod::node::{Node, Service};
use synod::telemetry::Gauge;

/// Maximum number of handlers that go on without a client. Further ones are cancelled.
const ABANDONED_MAX: usize = 65_536;

/// The handling of one request. If the server drops it, it goes on in a task.
pub(crate) struct RunningRequest {
    /// `None` once it has ended or panicked.
    answering: Option<LocalBoxFuture<'static, Result<ServiceResponse, Error>>>,
    /// The number of open connections. `None` in a simulation, which drops a request only with its node.
    connections: Option<Gauge>,
    node: Data<Node>,
}

/// The number of a node's handlers whose clients have left.
#[derive(Default)]
struct AbandonedRequests(AtomicUsize);

/// Counts a request as abandoned, and its connection as closed. The server does the latter only when the request is dropped.
struct AbandonedGuard(Arc<AbandonedRequests>, Gauge);

impl Service for AbandonedRequests {}

impl RunningRequest {
    pub(crate) fn new(
        answering: impl Future<Output = Result<ServiceResponse, Error>> + 'static,
        version: Version,
        connections: Option<Gauge>,
        node: Data<Node>,
    ) -> Self {
        // A connection of HTTP/2 outlasts a cancelled request, so it stays counted.
        let connections =
            connections.map(|open| if version < Version::HTTP_2 { open } else { Gauge::default() });
        Self { answering: Some(answering.boxed_local()), connections, node }
    }
}

impl Future for RunningRequest {
    type Output = Result<ServiceResponse, Error>;

    fn poll(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<Self::Output> {
        let mut answering = self.answering.take().expect("a request is not polled after its answer");
        let answer = answering.poll_unpin(task);
        if answer.is_pending() {
            self.answering = Some(answering);
        }
        answer
    }
}

impl Drop for RunningRequest {
    fn drop(&mut self) {
        let (Some(answering), Some(connections)) = (self.answering.take(), self.connections.take()) else {
            return;
        };
        let Some(counted) = AbandonedRequests::of(&self.node).count(connections) else {
            return tracing::warn!(
                "a handler is cancelled, because {ABANDONED_MAX} others run without a client"
            );
        };
        actix_rt::spawn(answering.map(move |_| drop(counted)).boxed_local());
    }
}

/// Whether a handler of this node goes on without its client.
pub(crate) fn has_abandoned_requests(node: &Node) -> bool {
    node.service::<AbandonedRequests>().is_some_and(|requests| requests.0.load(Relaxed) > 0)
}

impl AbandonedRequests {
    fn of(node: &Node) -> Arc<Self> {
        node.service().unwrap_or_else(|| {
            // If two threads add one, both find the first.
            node.add_service(Arc::new(Self::default()));
            node.service().unwrap_or_default()
        })
    }

    /// `None` if there are too many.
    fn count(self: Arc<Self>, connections: Gauge) -> Option<AbandonedGuard> {
        let others = self.0.fetch_add(1, Relaxed);
        connections.dec();
        let counted = AbandonedGuard(self, connections);
        (others < ABANDONED_MAX).then_some(counted)
    }
}

impl Drop for AbandonedGuard {
    fn drop(&mut self) {
        self.0.0.fetch_sub(1, Relaxed);
        self.1.inc();
    }
}
