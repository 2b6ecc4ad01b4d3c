//! The time of a host's handlers and commits, by pool, shard, method and entity.

use std::sync::Arc;
use std::time::Duration;

use synod_actors::env::Clock;
use synod_cluster::node::{Node, Service};
use synod_telemetry::{LoadKey, LoadProfile, LoadRanking, LoadSample, NodeLoad};

/// Recording takes about a thousandth of this.
const SLOW_HANDLER: Duration = Duration::from_millis(1);
const SLOW_COMMIT: Duration = Duration::from_millis(100);

/// One for all pools of a node. Its times count from the origin of the node's clock.
pub(super) struct HostLoad {
    clock: Arc<dyn Clock>,
    pub(super) handlers: LoadProfile,
    commits: LoadProfile,
}

impl HostLoad {
    pub(super) fn start(node: &Node) -> Arc<Self> {
        let load = Arc::new(Self {
            clock: node.env().clock.clone(),
            handlers: LoadProfile::new(LoadRanking::Time, SLOW_HANDLER),
            commits: LoadProfile::new(LoadRanking::Time, SLOW_COMMIT),
        });
        node.add_service(load.clone());
        load
    }

    pub(super) fn record_handler(&self, sample: LoadSample, kind: &str, entity: LoadKey<&str>) {
        let pool = LoadKey { scope: entity.scope, ..LoadKey::default() };
        let shard = LoadKey { shard: entity.shard, ..pool };
        let method = LoadKey { name: kind, method: entity.method, ..pool };
        self.handlers.record(sample, &[pool, shard, method, entity]);
    }

    pub(super) fn count_commit(&self, now: Duration, time: Duration, pool: &str, shard: u32) {
        if let Some(sample) = self.commits.sample(now, time) {
            let pool = LoadKey { scope: pool, ..LoadKey::default() };
            self.commits.record(sample, &[pool, LoadKey { shard, ..pool }]);
        }
    }
}

impl Service for HostLoad {
    fn report_load(&self, load: &mut NodeLoad) {
        let now = Duration::from_nanos(self.clock.now().0);
        load.pools = self.handlers.rows(now, 0);
        load.shards = self.handlers.rows(now, 1);
        load.methods = self.handlers.rows(now, 2);
        load.entities = self.handlers.rows(now, 3);
        load.pool_commits = self.commits.rows(now, 0);
        load.shard_commits = self.commits.rows(now, 1);
    }
}
