//! The recent requests of a port by route and by caller, for `synod top`.

use std::sync::Arc;
use std::time::Duration;

use synod::Node;
use synod::internal::telemetry::{LoadKey, LoadProfile, LoadRanking, LoadSample, NodeLoad};
use synod::node::Service;
use tokio::time::Instant;

const SLOW_REQUEST: Duration = Duration::from_secs(1);

/// The profile of one port.
pub struct RequestLoad {
    port: &'static str,
    origin: Instant,
    profile: LoadProfile,
}

impl RequestLoad {
    /// Reports to this node. `port` is `program` or `gateway`.
    #[must_use]
    pub fn start(node: &Node, port: &'static str) -> Arc<Self> {
        let profile = LoadProfile::new(LoadRanking::Calls, SLOW_REQUEST);
        let load = Arc::new(Self { port, origin: Instant::now(), profile });
        node.add_service(load.clone());
        load
    }

    /// Decides whether to record a request.
    #[inline]
    pub fn sample(&self, began: Instant, time: Duration, status: u16) -> Option<LoadSample> {
        let mut sample = self.profile.sample(began.saturating_duration_since(self.origin) + time, time)?;
        sample.has_failed = status >= 500;
        Some(sample)
    }

    /// `caller` is the name in the request's token, or else its address.
    pub fn record(&self, sample: LoadSample, route: &str, caller: &str) {
        let keys = [route, caller].map(|name| LoadKey { scope: self.port, name, ..LoadKey::default() });
        self.profile.record(sample, &keys);
    }
}

impl Service for RequestLoad {
    fn report_load(&self, load: &mut NodeLoad) {
        let now = self.origin.elapsed();
        load.routes.extend(self.profile.rows(now, 0));
        load.callers.extend(self.profile.rows(now, 1));
    }
}
