//! Keeps a tenth of a port's connections free of long responses, shares the others among clients, and reports a port that is nearly full.
//!
//! The port's server enforces the limit itself.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, ready};
use parking_lot::Mutex;
use synod::Node;
use synod::internal::actors::actor::{CallerShare, ShareCharge, ShareCounter};
use synod::node::{Problem, ProblemKind, Service};
use synod::telemetry::Gauge;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

/// How long the problem stays after a refusal, so that it lasts while clients come and go.
const REPORTED_FOR: Duration = Duration::from_secs(15);

/// The use of one port's connections.
pub struct ConnectionLimit {
    setting: &'static str,
    connections_max: usize,
    long_max: usize,
    open: Gauge,
    long: Arc<Semaphore>,
    last_refusal: Mutex<Option<Instant>>,
    shares: ShareCounter,
    last_share_refusal: Mutex<Option<Instant>>,
}

impl ConnectionLimit {
    /// The sentence for a client whose long response is refused.
    pub const REFUSAL: &'static str = "this node has too many open streams: try again, or use another node";

    /// The sentence for a client that has its share of the long responses.
    pub const OVER_SHARE: &'static str =
        "this client has its share of the node's sockets and streams: close some first";

    /// Reports to this node. The server counts its connections in `open`, and takes their maximum from the key `setting`.
    #[must_use]
    pub fn start(node: &Node, setting: &'static str, connections_max: usize, open: Gauge) -> Arc<Self> {
        let long_max = (connections_max - connections_max.div_ceil(10)).clamp(1, Semaphore::MAX_PERMITS);
        let long = Arc::new(Semaphore::new(long_max));
        let limit = Arc::new(Self {
            setting,
            connections_max,
            long_max,
            open,
            long,
            last_refusal: Mutex::default(),
            shares: ShareCounter::default(),
            last_share_refusal: Mutex::default(),
        });
        node.add_service(limit.clone());
        limit
    }

    /// Lets a response keep its connection until the permit is dropped. `None` if there is no room.
    #[must_use]
    pub fn admit_long(&self) -> Option<OwnedSemaphorePermit> {
        let permit = self.long.clone().try_acquire_owned().ok();
        if permit.is_none() && !is_recent(self.last_refusal.lock().replace(Instant::now())) {
            tracing::warn!("{}", self.complaint());
        }
        permit
    }

    /// Counts a long response for its client until the charge is dropped. `None` if the client has its share.
    ///
    /// `unlisted_proxy` is a private peer whose `X-Forwarded-For` was ignored. The warning names it.
    #[must_use]
    pub fn admit_client(&self, client: CallerShare, unlisted_proxy: Option<IpAddr>) -> Option<ShareCharge> {
        let charge = self.shares.enter(client, self.long_max);
        if charge.is_none() && !is_recent(self.last_share_refusal.lock().replace(Instant::now())) {
            let advice = match unlisted_proxy {
                Some(peer) => format!(
                    "The node ignores the X-Forwarded-For of its peer {peer}. If that is your proxy and sets the \
                     header itself, add \"{peer}\" to `listen.trusted_proxies`"
                ),
                None => {
                    "If it is a proxy, let it set X-Forwarded-For and list it in `listen.trusted_proxies`"
                        .to_owned()
                }
            };
            tracing::warn!(
                "a client has its share of a port's sockets and streams, and gets no more. {advice}, or raise `{}`",
                self.setting
            );
        }
        charge
    }

    fn complaint(&self) -> String {
        let Self { setting, connections_max, .. } = self;
        let open = self.open.get();
        let long = self.long_max - self.long.available_permits();
        format!(
            "a port is running out of connections, with {open} of {connections_max} open and {long} held by \
             live reads or other streams: raise `{setting}` and `ulimit -n`, or add nodes"
        )
    }
}

impl Service for ConnectionLimit {
    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let is_full = self.open.get() >= self.long_max as i64 || is_recent(*self.last_refusal.lock());
        let problem =
            is_full.then(|| Problem::new("connections", self.complaint()).of_kind(ProblemKind::PortFull));
        Box::pin(ready(Vec::from_iter(problem)))
    }
}

fn is_recent(refusal: Option<Instant>) -> bool {
    refusal.is_some_and(|it| it.elapsed() < REPORTED_FOR)
}
