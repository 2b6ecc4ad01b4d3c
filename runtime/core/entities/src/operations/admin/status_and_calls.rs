//! The status of shards, and untyped messages from outside the cluster.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt, stream};
use synod_actors::actor::{CallRules, EntityEnvelope, EntityRouter, number_of};
use synod_actors::entity_name::{is_kind, name_of};
use synod_macros::boxed;
use synod_protocols::LogIndex;
use synod_protocols::shard::Placement;
use synod_telemetry::TraceContext;
use synod_wire::error::{AskError, Cause};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use crate::messages::gateway::{GatewayAccess, RULED};
use crate::messages::live::LIVE_ASK;
use crate::messages::placement::ShardStatus;
use crate::messages::transactions::TRANSACT;
use crate::routing::handle::Entities;
use crate::routing::locator::status_on;
use crate::routing::pools::Pools;

/// How many shards are asked at a time.
pub(crate) const CONCURRENT_MAX: usize = 64;

impl Entities {
    /// How each shard stands on the node that hosts it. A shard without a host is told as one of the nodes that keep it sees it.
    #[boxed]
    pub async fn shards(&self) -> Vec<ShardStatus> {
        let shards = 0..self.placements().shards();
        stream::iter(shards).map(|shard| self.shard(shard)).buffered(CONCURRENT_MAX).collect().await
    }

    /// The status of this node's replica of a shard.
    #[doc(hidden)]
    #[boxed]
    pub async fn local_shard(&self, shard: u32) -> Option<ShardStatus> {
        status_on(self.system(), &self.placements().pool, self.system().name().as_str(), shard).await
    }

    /// The placement as this node last saw it.
    #[doc(hidden)]
    #[must_use]
    pub fn known_placement(&self) -> Arc<Placement> {
        self.placements().known().1
    }

    /// Whether that placement was read from the first map. Until then it is that of the founders.
    #[doc(hidden)]
    #[must_use]
    pub fn has_read_placement(&self) -> bool {
        self.placements().known().0 != LogIndex::ZERO
    }

    /// Sends an entity a message from outside the cluster, encoded as a named map, and waits for the answer. Only kinds that are open to clients
    /// ([`Kinds::open_to_clients`](crate::model::kinds::registry::Kinds::open_to_clients)) receive such messages. The kind may be in any pool.
    ///
    /// # Errors
    /// [`AskError`] says whether the message may have taken effect.
    pub async fn call(
        &self,
        kind: &str,
        id: &str,
        message: &str,
        body: Bytes,
        limit: Duration,
    ) -> Result<Bytes, AskError> {
        self.call_with(GatewayAccess::Outsider, (kind, id), message, body, limit).await
    }

    /// As [`Entities::call`], for the API gateway.
    #[doc(hidden)]
    pub async fn call_with(
        &self,
        access: GatewayAccess,
        (kind, id): (&str, &str),
        message: &str,
        body: Bytes,
        limit: Duration,
    ) -> Result<Bytes, AskError> {
        // The caller may have a right to this one entity, and a transaction names others.
        if !is_kind(kind) || matches!(number_of(message), TRANSACT | LIVE_ASK | RULED) {
            return Err(AskError::not_executed(Cause::Denied));
        }
        let until = Instant::now() + limit;
        let (sender, answer) = oneshot::channel();
        let envelope = EntityEnvelope {
            entity: name_of(kind, id).ok_or(AskError::not_executed(Cause::TooLarge))?.into(),
            message: number_of(message),
            id: "",
            body,
            until,
            is_foreign: access.is_outsider(),
            answer: Some(sender),
            tell: None,
            trace: TraceContext::current().map(Box::new),
            effect: None,
        };
        let pools = Pools::of(self.system()).ok_or(AskError::not_executed(Cause::Unreachable))?;
        if let Some(asking) = CallRules::current().and_then(|rules| pools.clone().ask_by(rules, &envelope)) {
            return asking.await;
        }
        pools.accept(envelope).map_err(|_| AskError::not_executed(Cause::MailboxFull))?;
        let answer = timeout_at(until, answer).await.map_err(|_late| AskError::unknown(Cause::Timeout))?;
        answer.unwrap_or(Err(AskError::unknown(Cause::Cancelled)))
    }

    pub(crate) async fn shard(&self, shard: u32) -> ShardStatus {
        let nodes = self.placements().nodes(shard);
        let mut seen = ShardStatus { shard, nodes: nodes.clone(), ..ShardStatus::default() };
        for node in nodes {
            let Some(status) = status_on(self.system(), &self.placements().pool, &node, shard).await else {
                continue;
            };
            if status.host == Some(node) {
                return status;
            }
            seen = status;
        }
        seen
    }
}
