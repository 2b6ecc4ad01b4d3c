//! Says when a shard that this host leads calls for a division. That is advice, and does not fail `status`.

use std::sync::atomic::Ordering;

use synod_cluster::node::{Problem, ProblemKind};
use synod_protocols::raft::Role;

use crate::control::local_replicas::LocalReplicas;

/// A move, a repair and a purge each copy a whole table.
const TABLE_BYTES_MAX: u64 = 16 << 30;
/// Below this, a larger budget is the remedy.
const MEMORY_BYTES_MIN: usize = 64 << 20;

pub(super) fn shard_advice(replicas: &LocalReplicas) -> Option<Problem> {
    let (host, placements) = (&replicas.host, &replicas.host.placements);
    let threads = placements.known().1.hosts.len() * host.system.env().spawner.places();
    let is_hot =
        host.quarantine.has_hot_thread.load(Ordering::Relaxed) && (placements.shards() as usize) < threads;
    let mut led = replicas.journals();
    led.retain(|(_, journal)| journal.replica().shared.standing().get().role == Role::Leader);
    let large = led.iter().find_map(|(shard, journal)| {
        let (table, memory) =
            journal.inspect(|it| (it.space().stored, it.usage().pinned + it.outbox().reminder_bytes()));
        excess(table, memory, host.budget.total()).map(|excess| format!("shard {shard} {excess}"))
    });
    let hot =
        "one thread of this node's shards is 90 % busy, and the pool has too few shards to use all threads";
    let cause = large.or_else(|| (is_hot && !led.is_empty()).then(|| hot.to_owned()))?;
    let text = format!("{cause}: if this lasts, divide the shards with `synod restore --shards`");
    Some(Problem::new("shards", placements.pool.label(&text)).of_kind(ProblemKind::CopyBehind))
}

fn excess(table_bytes: u64, memory_bytes: usize, budget_bytes: usize) -> Option<&'static str> {
    if memory_bytes > MEMORY_BYTES_MIN.max(budget_bytes / 2) {
        return Some("always needs over half of the memory budget, which further hosts cannot share");
    }
    (table_bytes > TABLE_BYTES_MAX).then_some("has over 16 GiB, so its moves and repairs take long")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_large_table_or_much_fixed_memory_calls_for_more_shards() {
        assert_eq!([excess(16 << 30, 128 << 20, 256 << 20), excess(0, 1 << 20, 0)], [None, None]);
        assert!(excess(17 << 30, 0, 256 << 20).unwrap().contains("16 GiB"));
        assert!(excess(0, 129 << 20, 256 << 20).unwrap().contains("memory"));
    }
}
