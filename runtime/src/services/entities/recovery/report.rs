//! Tells where the log of this node's replica ends, and whether its vote counts.

use actix::{Context, Handler, ResponseFuture};

use crate::node::Node;
use crate::services::entities::hosting::region::Region;
use crate::services::entities::routing::messages::{AskReplica, ReplicaReport};
use crate::services::offline::term_at;

impl Handler<AskReplica> for Region {
    type Result = ResponseFuture<Option<ReplicaReport>>;

    fn handle(&mut self, _: AskReplica, _: &mut Context<Self>) -> Self::Result {
        let (journal, node) = (self.journal.clone(), Node::around(&self.host.system));
        let service = self.host.placements.pool.group(self.shard);
        // A group that sleeps does not notice what it has lost.
        journal.replica().wake();
        Box::pin(async move {
            let (node, status) = (node?, journal.status().await.ok()?);
            let (index, membership) = (status.durable_index, &status.membership);
            // Only a replica with a leader compacts the entry away meanwhile.
            let term = term_at(node.drivers()?.store(), &service, index).await.unwrap_or(status.term);
            Some(ReplicaReport {
                end: (term.0, index.0),
                membership: membership.encode(),
                has_voice: membership.member(status.id).is_some() && !status.flaws.contains_key(&status.id),
                knows_leader: status.leader.is_some(),
            })
        })
    }
}
