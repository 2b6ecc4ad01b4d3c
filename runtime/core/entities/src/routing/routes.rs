//! The routing table of one node, from kinds to pools, and the messages that wait for an entry.

use std::collections::BTreeMap;
use std::sync::Arc;

use synod_actors::actor::EntityEnvelope;
use synod_actors::entity_name::{KindAlias, kind_of};
use synod_wire::error::Cause;
use tokio::time::Instant;

use crate::naming::pool::PoolName;
use crate::routing::handle::Entities;
use crate::routing::shard_queue::WAITING_MAX;

/// The routing table of a node.
#[derive(Default)]
pub(crate) struct KindRoutes {
    pub(crate) pools: BTreeMap<PoolName, Arc<Entities>>,
    /// The pools that the program hosts or reaches by name, in the order of its calls.
    pub(crate) declared: Vec<PoolName>,
    /// The kinds that this node is to host. The directory overrules them.
    pub(crate) hosted: BTreeMap<String, PoolName>,
    /// The kinds in the directory. `None` until it was read.
    pub(crate) listed: Option<BTreeMap<String, PoolName>>,
    /// Those of this program and of the directory. The first of a name counts, so a name never changes its meaning.
    pub(crate) aliases: Vec<KindAlias>,
    /// The pools whose number of shards was known at the last flush. Messages for others wait.
    counted: Vec<PoolName>,
    /// Messages without a route, each with the number of its arrival.
    waiting: Vec<(u64, EntityEnvelope)>,
    bytes: usize,
    pub(crate) arrivals: u64,
}

impl KindRoutes {
    /// The default pool, if the cluster is known to have no other.
    pub(crate) fn sole(&self) -> Option<&Arc<Entities>> {
        let is_sole = self.listed.as_ref()?.values().chain(self.pools.keys()).all(PoolName::is_default);
        self.default_pool().filter(|_| is_sole)
    }

    pub(crate) fn default_pool(&self) -> Option<&Arc<Entities>> {
        self.pools.get(&PoolName::default())
    }

    pub(crate) fn find(&self, kind: &str) -> Option<&Arc<Entities>> {
        self.pool_of(kind).map_or_else(|| self.sole(), |pool| self.pools.get(pool))
    }

    pub(crate) fn pool_of(&self, kind: &str) -> Option<&PoolName> {
        let kind = self.alias(kind).map_or(kind, |it| it.stored.as_str());
        self.listed_pool_of(kind).or_else(|| self.hosted.get(kind))
    }

    pub(crate) fn listed_pool_of(&self, kind: &str) -> Option<&PoolName> {
        self.listed.as_ref()?.get(kind)
    }

    pub(crate) fn alias(&self, name: &str) -> Option<&KindAlias> {
        self.aliases.iter().find(|it| it.name == name)
    }

    pub(crate) fn is_counted(&self, pool: &Entities) -> bool {
        self.counted.contains(&pool.placements().pool)
    }

    /// Whether the directory or a number of shards is still unknown.
    pub(crate) fn is_incomplete(&self) -> bool {
        self.listed.is_none() || self.pools.values().any(|pool| !pool.placements().is_counted())
    }

    /// The pools for whose number of shards no message waits.
    pub(crate) fn settled_pools(&self) -> Vec<PoolName> {
        let settled =
            self.pools.iter().filter(|(_, pool)| !self.has_waiting() || pool.placements().is_counted());
        settled.map(|(name, _)| name.clone()).collect()
    }

    fn note_counts(&mut self) {
        for (name, pool) in &self.pools {
            // A pool without kinds is new or has no cluster, so it was not divided.
            if self.listed.as_ref().is_some_and(|kinds| kinds.values().all(|it| it != name)) {
                pool.placements().confirm_count();
            }
            if pool.placements().is_counted() && !self.counted.contains(name) {
                self.counted.push(name.clone());
            }
        }
    }

    pub(crate) const fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Keeps a message until [`KindRoutes::flush`] finds its pool, or gives it back because too many wait.
    #[expect(clippy::result_large_err, reason = "a refused envelope goes back to its sender")]
    pub(crate) fn hold(&mut self, mut envelope: EntityEnvelope) -> Result<(), EntityEnvelope> {
        if self.waiting.len() >= WAITING_MAX.0 || self.bytes >= WAITING_MAX.1 {
            return Err(envelope);
        }
        envelope.note_accepted();
        self.arrivals += 1;
        self.bytes += envelope.body.len();
        self.waiting.push((self.arrivals, envelope));
        Ok(())
    }

    /// Passes the waiting messages on, in order. Gives those that fail.
    ///
    /// The directory was read after the arrival `checked`. Earlier messages to kinds that it lacks go to the default pool, if there is one.
    pub(crate) fn flush(&mut self, checked: u64) -> Vec<(EntityEnvelope, Cause)> {
        self.note_counts();
        let (mut failed, now) = (Vec::new(), Instant::now());
        for (arrival, envelope) in std::mem::take(&mut self.waiting) {
            let kind = kind_of(&envelope.entity);
            let is_unknown = arrival <= checked && self.pool_of(kind).is_none();
            match self.find(kind).or_else(|| self.default_pool().filter(|_| is_unknown)) {
                Some(pool) if self.is_counted(pool) => {
                    failed.extend(pool.enqueue(envelope).err().map(|it| (it, Cause::MailboxFull)));
                }
                None if is_unknown => failed.push((envelope, Cause::Unsupported)),
                _ if envelope.until <= now => failed.push((envelope, Cause::Timeout)),
                _ => self.waiting.push((arrival, envelope)),
            }
        }
        self.bytes = self.waiting.iter().map(|(_, envelope)| envelope.body.len()).sum();
        failed
    }

    /// Drops the waiting messages.
    pub(crate) fn close(&mut self) {
        self.waiting.clear();
    }
}
