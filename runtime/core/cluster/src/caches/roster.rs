//! Keeps a cache's roster, which is a row of the first map. Each read of it renews this node's lease.
//!
//! A node adds itself, and removes hosts that the cluster's view no longer has.

use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use synod_protocols::coherence::{OwnerOfKey, Roster, RosterEpoch};
use synod_protocols::shard::{Ring, RingNode};
use synod_protocols::small_code::CollectMap;
use synod_protocols::{Incarnation, NodeId};
use synod_wire::address::node_id;
use synod_wire::{Form, decode, encode};
use tokio::time::sleep;

use crate::caches::engine::CacheEngine;
use crate::kv::{CACHE_KEYS, Consistency, KvCause, KvError, VALUE_LIMIT};
use crate::members::Cluster;
use crate::row_requests::compare_and_set;

/// The time between two reads of the roster: a sixth of the lease, so that the lease outlasts an election.
const RENEWAL_INTERVAL: Duration = Duration::from_millis(500);
/// The time before a failed read is repeated.
const PAUSE: Duration = Duration::from_millis(50);
/// Maximum time for one read or write.
pub(super) const DEADLINE: Duration = Duration::from_secs(1);

pub(super) async fn enrol(engine: &CacheEngine, cluster: &Cluster) {
    let mut views = cluster.views();
    loop {
        match renew(engine, cluster).await {
            Ok(true) => {}
            Ok(false) => tokio::select! {
                biased;
                () = engine.roster_is_old.notified() => {}
                Ok(()) = views.changed() => {}
                () = sleep(RENEWAL_INTERVAL) => {}
            },
            Err(error) => {
                tracing::debug!(cache = engine.name, %error, "cannot renew the cache's lease");
                sleep(PAUSE).await;
            }
        }
    }
}

/// Stops serving and leaves the roster, so that other nodes take the keys over at once.
pub(super) async fn withdraw(engine: &CacheEngine, cluster: &Cluster) {
    engine.step(|machine, _| machine.stop());
    while !matches!(renew(engine, cluster).await, Ok(false)) {
        sleep(PAUSE).await;
    }
}

/// Reads the roster, and writes the next one if it needs a change. Returns whether it did.
async fn renew(engine: &CacheEngine, cluster: &Cluster) -> Result<bool, KvError> {
    let (key, asked) = (format!("{CACHE_KEYS}{}", engine.name), engine.clock.now());
    let read = cluster.map().get_within(DEADLINE, &key, Consistency::Linearizable).await?;
    let (roster, before) = match read.value {
        Some(row) => {
            let roster = decode(&row.value, VALUE_LIMIT);
            (roster.map_err(|_| KvError::not_executed(KvCause::Unsupported))?, Some(row.index))
        }
        // Each epoch takes an entry of the log, so this one is later than all of a row that was deleted.
        None => (Roster { epoch: RosterEpoch(read.index.0), ..Roster::default() }, None),
    };
    let (view, incarnation) = (cluster.view(), Incarnation(cluster.system().incarnation()));
    let members =
        view.present().map(|(name, member)| (node_id(name), Incarnation(member.incarnation))).collect_map();
    let next = engine.step(|machine, now| {
        // Other nodes give an absent row another epoch, so it is never adopted.
        if before.is_some() {
            machine.confirm(now, asked, incarnation, &roster, placement);
        }
        machine.proposal(now, incarnation, &roster, view.number, &members)
    });
    if next == roster {
        return Ok(false);
    }
    let mut value = BytesMut::new();
    encode(&next, Form::Named, &mut value).expect("a derived Serialize of plain data does not refuse");
    compare_and_set(cluster.map(), &key, before, Some(value.freeze()), DEADLINE).await?;
    Ok(true)
}

/// The ring of the hosts, each named by its number in hexadecimal.
fn placement(roster: &Roster) -> OwnerOfKey {
    let hosts: Vec<NodeId> = roster.hosts.keys().copied().collect();
    if let [only] = hosts[..] {
        return Arc::new(move |_| only);
    }
    let nodes = hosts.iter().map(|host| RingNode::new(format!("{:016x}", host.0)));
    let ring = Ring::new(nodes, Ring::POINTS).expect("the hosts differ, and fit into one row");
    Arc::new(move |key| {
        // Both lists are in the order of the numbers.
        let place = ring.owner(tag(key)).and_then(|owner| ring.nodes().element_offset(owner));
        hosts[place.expect("this node is on the ring")]
    })
}

/// The part of a key that decides its owner: what stands in its first braces, as in Redis Cluster, or else all of it.
pub(super) fn tag(key: &[u8]) -> &[u8] {
    let Some(open) = key.iter().position(|byte| *byte == b'{') else { return key };
    let rest = &key[open + 1..];
    match rest.iter().position(|byte| *byte == b'}') {
        Some(length @ 1..) => &rest[..length],
        Some(0) | None => key,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_braces_decide_unless_they_are_empty() {
        for (key, decides) in
            [("a", "a"), ("a{b}{c}", "b"), ("a{}{c}", "a{}{c}"), ("}a{", "}a{"), ("{{b}}", "{b")]
        {
            assert_eq!(tag(key.as_bytes()), decides.as_bytes());
        }
    }
}
