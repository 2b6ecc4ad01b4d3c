//! `synod chaos --workload entities`: messages to cells, and the count of moved shards.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use serde_json::{Map, json};
use ureq::http::Method;

use super::cells::{CellAccess, host_cells};
use super::drain::{NODES_MIN, drain_in_turn};
use crate::chaos::{Assessment, ChaosEntry, ChaosWorkload, KeyOperation, Reply};
use crate::client::{Answer, Endpoint, Path, Request};
use crate::workloads::workload::Workload;

pub(crate) fn workload() -> Workload {
    let about = "Entities, on four nodes or more. One node after the other is drained, so that shards move. \
                 Clients go on for up to 30 s more until a shard has moved. Without a move the verdict is unknown";
    Workload::new("entities").with_chaos(ChaosEntry {
        has_alias: true,
        nodes_min: Some((NODES_MIN, "with fewer, no shard can move")),
        host: host_cells,
        ..ChaosEntry::new(about, |_| Box::new(EntityChaos::default()))
    })
}

#[derive(Default)]
struct EntityChaos {
    /// Number of replicas of shards that have left a drained node.
    moves: AtomicU64,
}

impl ChaosWorkload for EntityChaos {
    fn request(&self, key: &str, operation: KeyOperation, _: &str) -> Request {
        let body = serde_json::to_vec(&access_of(operation)).expect("numbers are JSON");
        Request { method: Method::POST, ..Request::write(Path::of_entity("cell", key, "chaos.Access"), body) }
    }

    fn interpret(&self, operation: KeyOperation, answer: &Answer) -> Option<Reply> {
        (answer.status == 200).then(|| found(operation, answer))
    }

    fn disturb(&self, names: &[String], endpoints: &[Endpoint], stop: &AtomicBool) {
        drain_in_turn(names, endpoints, &self.moves, stop);
    }

    fn assess(&self) -> Assessment {
        let moves = self.moves.load(Ordering::Relaxed);
        Assessment {
            inconclusive: (moves == 0).then_some("no shard has moved"),
            text: format!("moves of shards: {moves}\n"),
            json: Map::from_iter([("moves".to_owned(), json!(moves))]),
            ..Assessment::default()
        }
    }
}

pub(crate) fn access_of(operation: KeyOperation) -> CellAccess {
    match operation {
        KeyOperation::Read => CellAccess::Read,
        KeyOperation::Write(value) => CellAccess::Write(Some(value)),
        KeyOperation::CompareAndSet(seen, new) => {
            CellAccess::CompareAndSet { expected: seen.map(|it| it.value), new }
        }
        KeyOperation::Delete => CellAccess::Write(None),
    }
}

/// What the value means that an entity had before an operation.
pub(crate) fn found(operation: KeyOperation, answer: &Answer) -> Reply {
    // Nobody wrote what cannot be read: let the judge find it.
    let before = serde_json::from_slice(&answer.body).unwrap_or(Some(u64::MAX));
    match operation {
        KeyOperation::Read => Reply::Value(before),
        KeyOperation::Write(_) | KeyOperation::Delete => Reply::Done,
        KeyOperation::CompareAndSet(seen, _) => Reply::Swapped(seen.map(|it| it.value) == before),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_proves_nothing_until_a_shard_has_moved() {
        let inconclusive = |moves: u64| EntityChaos { moves: moves.into() }.assess().inconclusive;
        assert_eq!((inconclusive(0), inconclusive(1)), (Some("no shard has moved"), None));
    }
}
