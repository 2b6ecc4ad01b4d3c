//! Checks the history and the disks at the end of a run.

use crate::sim::{Ending, Violation, World};
use crate::store::causal::comparison::REPAIRED;
use crate::store::causal::record::{CausalRecord, VALUES, stored_key, winner};
use crate::store::causal::simulation::sessions::{CausalSessions, key_bytes};
use crate::store::causal::state::Causal;
use crate::store::invariants::{Guarantee, Resolution, StoreHistory, check};
use crate::types::{NodeId, Timestamp};

pub(super) fn judge(
    world: &World<Causal, ()>,
    sessions: &CausalSessions,
    losses: &[(Timestamp, NodeId)],
    resolution: Resolution,
) -> Result<(), Violation> {
    let machines = || world.nodes().iter().filter_map(|node| Some((node, node.machine()?)));
    for (node, machine) in machines() {
        let records = node.disk().durable().all_keyed();
        let stored = records.filter(|it| matches!(it.1, CausalRecord::Values(_))).count() as u64;
        if machine.status.keys != stored {
            let details = format!("{} keys of {stored} are counted", machine.status.keys);
            return Err(world.violation("status", details));
        }
    }
    if world.reached().contains_key(REPAIRED) {
        return Err(world
            .violation("equal vectors have equal values", "a comparison found a missing value".to_owned()));
    }
    if resolution == Resolution::LastWriterWins {
        check_winners(world, sessions)?;
    }
    check(Guarantee::Causal, resolution, &sessions.history)
        .map_err(|anomaly| world.violation("causal consistency", anomaly.to_string()))?;
    // A write may be missing only if as many disks were lost as had confirmed it. It then counts as unknown.
    let mut surviving = StoreHistory::default();
    for (position, operation) in sessions.history.operations().iter().enumerate() {
        let is_excused = sessions.acknowledged.get(&position).is_some_and(|write| {
            let lost = || losses.iter().filter(|(at, _)| *at >= operation.invoked);
            let is_kept = machines().any(|(_, it)| write.dot.is_some_and(|dot| it.applied.covers(dot)));
            !is_kept && lost().count() >= write.w && lost().any(|(_, node)| *node == write.node)
        });
        let copy = surviving.invoke(operation.invoked, operation.client, operation.action.clone());
        match &operation.ending {
            Ending::Ok(values) if !is_excused => surviving.succeed(operation.ended, copy, values.clone()),
            Ending::Fail => surviving.fail(operation.ended, copy),
            Ending::Ok(_) | Ending::Info => {}
        }
    }
    check(Guarantee::Eventual, resolution, &surviving)
        .map_err(|anomaly| world.violation("eventual consistency", anomaly.to_string()))
}

/// No value outlives a write or delete with a higher stamp, whether or not a read has shown that.
fn check_winners(world: &World<Causal, ()>, sessions: &CausalSessions) -> Result<(), Violation> {
    for (position, write) in &sessions.acknowledged {
        let key = sessions.history.operations()[*position].action.key();
        for node in world.nodes() {
            if node.machine().zip(write.dot).is_some_and(|(it, dot)| it.applied.covers(dot))
                && let Some(CausalRecord::Values(siblings)) =
                    node.disk().durable().keyed(&stored_key(VALUES, &key_bytes(key)))
                && winner(siblings).is_some_and(|it| it.stamp < write.stamp)
            {
                let details =
                    format!("key {key} has {siblings:?} at node {}, after {:?}", node.id(), write.stamp);
                return Err(world.violation("the last writer wins", details));
            }
        }
    }
    Ok(())
}
