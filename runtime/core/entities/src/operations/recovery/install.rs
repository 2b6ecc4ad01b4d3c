//! Makes this node's replica the only voter of its shard, with everything in its log.
//!
//! Index, term and the numbers of the outbox all go on above the shard's new epoch. So fencing tokens grow, no old replica is followed, and
//! no receiver takes a new message for one that it has a receipt for.

use std::io;

use synod_cluster::StateMachine;
use synod_cluster::node::Node;
use synod_cluster::replicated::write_no_sessions;
use synod_cluster::stopped_replica::at_rest::{AtRest, amended_at_rest};
use synod_cluster::stopped_replica::error::OfflineFault;
use synod_cluster::stopped_replica::restore::put_running;
use synod_protocols::log::Position;
use synod_protocols::raft::{Raft, Restoration};
use synod_protocols::shard::ShardPlace;
use synod_protocols::{LogIndex, LogTime, Protocol, StoreId, Term};
use synod_wire::address::MachineId;

use crate::persistence::journal::Journal;
use crate::persistence::recovery_epoch::recovered_replica;

/// Whether the shard is to go on from this node, and the disk does not say so yet.
pub(crate) fn is_due(node: &Node, service: &str, place: &ShardPlace) -> bool {
    let (Some(replica), Some(drivers)) = (recovered_replica(place), node.drivers()) else { return false };
    let snapshot = drivers.store().snapshots().newest(MachineId::of(Raft::NAME, service));
    replica.node == node.id() && snapshot.is_none_or(|meta| meta.index.0 < replica.since)
}

/// Rewrites a replica that does not run and [is due](is_due). After a crash the disk has the old state or the new one.
pub(crate) async fn install(node: &Node, service: &str, place: &ShardPlace) -> Result<(), OfflineFault> {
    let (store, since) = (node.drivers().ok_or(OfflineFault::Stopped)?.store(), place.epoch);
    let machine = MachineId::of(Raft::NAME, service);
    let skip = move |journal: &mut Journal| journal.skip_sends_to(since);
    store.find_again(machine).await?;
    let (state, time) = match amended_at_rest(store, service, Journal::default(), skip).await {
        Ok(AtRest { meta, state, .. }) => (Some(state), meta.time),
        // The disk was lost after the decision. Only an operator lets a shard begin empty.
        Err(OfflineFault::Nothing(_)) if place.has_moved => return Ok(()),
        Err(OfflineFault::Nothing(_)) => (None, LogTime::ZERO),
        Err(fault) => return Err(fault),
    };
    let has_data = state.is_some();
    let copy = move |out: &mut dyn io::Write| match state {
        Some(state) => state.write_to(out),
        None => {
            let mut empty = Journal::default();
            skip(&mut empty);
            write_no_sessions(out)?;
            empty.snapshot().write_to(out)
        }
    };
    let disk = StoreId(store.log().store_id().0.wrapping_add(since));
    let end = Position { term: Term(since), index: LogIndex(since - 1) };
    let restoration = Restoration::of_survivor(node.id(), disk, end.term, end, time);
    put_running(store, machine, restoration, copy).await?;
    tracing::warn!(node = %node.name(), service, has_data, "a shard was recovered, and goes on from this node");
    Ok(())
}
