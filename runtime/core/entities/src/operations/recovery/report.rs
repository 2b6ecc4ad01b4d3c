//! Tells where the log of a replica ends that does not run, by reading the disk. The region answers for one that runs.

use actix::{Context, Handler, ResponseFuture};
use synod_cluster::node::Node;
use synod_cluster::stopped_replica::at_rest::end_at_rest;
use synod_protocols::Protocol;
use synod_protocols::raft::Raft;
use synod_wire::address::MachineId;

use crate::messages::recovery::{AskStoredReplica, ReplicaReport};
use crate::naming::pool::PoolName;
use crate::routing::placement_server::PlacementServer;

impl Handler<AskStoredReplica> for PlacementServer {
    type Result = ResponseFuture<Result<Option<ReplicaReport>, String>>;

    fn handle(&mut self, ask: AskStoredReplica, _: &mut Context<Self>) -> Self::Result {
        let (node, service) = (Node::around(&self.0.system), PoolName::new(&ask.pool).group(ask.shard));
        Box::pin(async move {
            let store = node.as_ref().and_then(|node| node.drivers()).ok_or("it shuts down")?.store();
            if store.snapshots().is_unusable(MachineId::of(Raft::NAME, &service)) {
                return Ok(Some(ReplicaReport::unusable()));
            }
            let end = end_at_rest(store, &service).await.map_err(|fault| fault.to_string())?;
            Ok(end.map(|meta| ReplicaReport {
                end: (meta.term.0, meta.index.0),
                membership: meta.configuration,
                has_voice: false,
                knows_leader: false,
                is_impaired: None,
                snapshot_bytes: 0,
            }))
        })
    }
}
