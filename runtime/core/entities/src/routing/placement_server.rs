//! Serves the pools and their placements to clients and to nodes outside a cluster.

use std::sync::Arc;

use actix::{Actor, Context, Handler, MessageResult};
use synod_protocols::LogIndex;
use synod_wire::address::node_id;
use synod_wire::encode_body;

use crate::messages::interfaces::{HostDiskApi, PlacementApi, SchemaApi};
use crate::messages::placement::{AskPlacement, AskPoolPlacement, AskPools, PlacementReply};
use crate::naming::pool::PoolName;
use crate::routing::pools::Pools;

/// Runs on each host, and answers for all pools.
#[derive(synod_macros::Remote)]
#[remote(PlacementApi, HostDiskApi, SchemaApi, clients(PlacementApi))]
pub(crate) struct PlacementServer(pub(crate) Arc<Pools>);

impl Actor for PlacementServer {
    type Context = Context<Self>;
}

impl Handler<AskPlacement> for PlacementServer {
    type Result = MessageResult<AskPlacement>;

    fn handle(&mut self, AskPlacement { after }: AskPlacement, _: &mut Context<Self>) -> Self::Result {
        MessageResult(self.reply(&PoolName::default(), after))
    }
}

impl Handler<AskPoolPlacement> for PlacementServer {
    type Result = MessageResult<AskPoolPlacement>;

    fn handle(&mut self, ask: AskPoolPlacement, _: &mut Context<Self>) -> Self::Result {
        MessageResult(self.reply(&PoolName::new(&ask.pool), ask.after))
    }
}

impl Handler<AskPools> for PlacementServer {
    type Result = MessageResult<AskPools>;

    fn handle(&mut self, _: AskPools, _: &mut Context<Self>) -> Self::Result {
        MessageResult(self.0.listing())
    }
}

impl PlacementServer {
    fn reply(&self, pool: &PoolName, after: u64) -> PlacementReply {
        let Some(placements) = self.0.placements(pool) else { return PlacementReply::default() };
        let (LogIndex(index), placement) = placements.known();
        let view = placements.cluster.as_ref().map(|cluster| cluster.view()).unwrap_or_default();
        let hosts = view.present().filter(|(name, _)| placement.hosts.contains_key(&node_id(name)));
        PlacementReply {
            index,
            placement: if index > after { encode_body(&*placement) } else { Default::default() },
            endpoints: hosts.map(|(name, member)| (name.to_string(), member.endpoint.clone())).collect(),
        }
    }
}
