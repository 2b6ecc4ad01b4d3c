//! The instances of one service in a node's mirror.

use std::collections::BTreeMap;
use std::sync::Arc;

use synod::telemetry::Gauge;
use tokio::time::Instant;

use crate::registry::list::{InstanceList, RegisteredInstance};

pub(super) struct MirroredService {
    pub(super) instances: BTreeMap<String, Arc<RegisteredInstance>>,
    pub(super) index: u64,
    /// `None` from a change until it is read.
    pub(super) list: Option<Arc<InstanceList>>,
    pub(super) gauges: [Gauge; 3],
    /// Since when no instance is available, unless all are in maintenance.
    pub(super) dead_since: Option<Instant>,
}

impl MirroredService {
    pub(super) const fn new(index: u64, gauges: [Gauge; 3]) -> Self {
        Self { instances: BTreeMap::new(), index, list: None, gauges, dead_since: None }
    }

    pub(super) fn list(&mut self, name: &str) -> Arc<InstanceList> {
        let build = || {
            let instances = self.instances.values().cloned().collect();
            Arc::new(InstanceList { service: name.to_owned(), index: self.index, instances })
        };
        self.list.get_or_insert_with(build).clone()
    }

    /// Ends a batch of changes, whose highest log index is `index`.
    pub(super) fn advance(&mut self, index: u64) {
        (self.index, self.list) = (index.max(self.index + 1), None);
        let all = || self.instances.values();
        let is_dead = !all().any(|it| it.is_available()) && all().any(|it| it.maintenance.is_none());
        self.dead_since = is_dead.then(|| self.dead_since.unwrap_or_else(Instant::now));
    }
}
