//! The named pool of shards that a program hosts, and the section `[pool]` of the node's file.

use serde::Deserialize;
use synod::node::{ConfigError, Node};
use synod::services::ServiceError;
use synod::services::entities::{EntityOptions, Kinds, NodeEntities};
use synod::services::members::Cluster;

use crate::settings::Source;

pub(crate) const POOL_SECTION: &str = "pool";

pub(crate) struct ProgramPool {
    pub(crate) name: &'static str,
    /// Empty for the founders of the cluster.
    pub(crate) founders: Vec<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct PoolSection {
    #[serde(default)]
    founders: Vec<String>,
}

impl ProgramPool {
    pub(crate) fn read(&mut self, source: Source<'_>) -> Result<(), ConfigError> {
        self.founders = source.read::<PoolSection>(POOL_SECTION)?.founders;
        Ok(())
    }

    /// Hosts the pool, unless the node is a witness.
    pub(crate) async fn host(
        self,
        node: &Node,
        cluster: &Cluster,
        kinds: Kinds,
        options: EntityOptions,
    ) -> Result<(), ServiceError> {
        let (Self { name, mut founders }, core) = (self, cluster.founders());
        if core.witnesses.contains(node.name()) {
            return Ok(());
        }
        if founders.is_empty() {
            // The founders of the cluster may run another program.
            if !core.voters.contains(node.name()) {
                return Err(ServiceError::Settings(format!(
                    "this node did not found the cluster: set pool.founders to the first hosts of the pool {name}"
                )));
            }
            founders = core.voters.iter().map(ToString::to_string).collect();
        }
        node.host_pool(name, founders, kinds, options).await
    }
}
