//! Clients for a process that is no member of a cluster, such as a sidecar. That process supplies their instances.

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use synod::env::Clock;
use synod::protocols::Timestamp;
use synod::protocols::prng::Prng;
use synod::protocols::resilience::BreakerConfig;
use synod::telemetry::Metrics;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::calls::attempts::Callee;
use crate::calls::metrics::CallFamilies;
use crate::calls::policy::Policy;
use crate::calls::pool::{InstancePool, Reach};
use crate::calls::pool_sources::PoolSources;
use crate::calls::protection::Protection;
use crate::calls::service_client::ServiceClient;
use crate::registry::{Health, Instance, InstanceList, ServiceFollower};

/// Creates the clients of one process.
pub struct DetachedCalls {
    families: CallFamilies,
    zone: String,
    rng: Prng,
}

/// A client, and its list of instances.
pub struct DetachedClient {
    client: ServiceClient,
    list: watch::Sender<Arc<InstanceList>>,
}

struct ProcessClock(Instant);

impl DetachedCalls {
    /// Its clients prefer instances in `zone`, unless that is empty.
    #[must_use]
    pub fn new(metrics: &Metrics, zone: String, seed: u64) -> Self {
        Self { families: CallFamilies::register(metrics), zone, rng: Prng::new(seed) }
    }

    /// A client without instances. The name becomes a label of the metrics.
    pub fn client(&mut self, service: &str, mut policy: Policy) -> DetachedClient {
        policy.breaker.get_or_insert_with(BreakerConfig::for_outages);
        let (metrics, clock) = (self.families.of(service), Arc::new(ProcessClock(Instant::now())));
        let protection =
            Arc::new(Protection::new(service.into(), policy, metrics, clock, self.rng.next_u64()));
        let (list, follower) = watch::channel(InstanceList::unregistered(service, &[]));
        let sources = PoolSources::Detached { follower: ServiceFollower(follower), zone: self.zone.clone() };
        let pool = Some(InstancePool::new(sources, protection.clone(), Reach::Address, self.rng.next_u64()));
        DetachedClient { client: ServiceClient(Arc::new(Callee { protection, pool })), list }
    }
}

impl DetachedClient {
    /// The client for calls.
    #[must_use]
    pub const fn client(&self) -> &ServiceClient {
        &self.client
    }

    /// Replaces the instances. The balancer keeps its figures on those that stay.
    pub fn set_instances(&self, instances: &[(Instance, Health)]) {
        self.list.send_modify(|list| *list = InstanceList::unregistered(&list.service, instances));
    }
}

impl Clock for ProcessClock {
    fn now(&self) -> Timestamp {
        Timestamp::ZERO.after(self.0.elapsed())
    }

    fn wall(&self) -> Duration {
        UNIX_EPOCH.elapsed().unwrap_or_default()
    }
}
