//! Reads and changes the rows of a map that does not run.

use serde::Deserialize;
use synod_cluster::StateMachine;
use synod_cluster::driver::Host;
use synod_cluster::groups::Listed;
use synod_cluster::kv::{Answer, Command, KeyValue, Map, Operation, Query, Range, Txn};
use synod_cluster::members::{FOUNDER_KEYS, PARTS_KEYS, lists_parts};
use synod_cluster::registers::REGISTER_KEYS;
use synod_cluster::replicated::pack;
use synod_cluster::rows::prefix_of;
use synod_cluster::state_machines::MACHINE_KEYS;
use synod_cluster::stopped_replica::at_rest::Replayed;
use synod_cluster::stopped_replica::error::OfflineFault;
use synod_cluster::stopped_replica::restore::put;
use synod_entities::PLACEMENT_KEY;
use synod_protocols::log::{Body, Entry, SnapshotMeta};
use synod_protocols::raft::Restoration;
use synod_storage::Store;
use synod_wire::address::MachineId;
use synod_wire::decode;

/// The name under which `synod-store` opens its rows.
const STORES: &str = "synod-stores";

/// The part of such a row that a restore reads.
#[derive(Deserialize)]
struct CataloguedStore {
    definition: ReplicaCount,
}

#[derive(Deserialize)]
struct ReplicaCount {
    n: Option<usize>,
}

pub(super) async fn place(
    store: &Store,
    machine: MachineId,
    restoration: Restoration,
    mut found: Replayed<Map>,
) -> Result<(), OfflineFault> {
    let state = found.host.snapshot();
    put(store, machine, restoration, move |out| state.write_to(out)).await
}

/// Changes the state as by a command at the index at which the group goes on.
pub(super) fn change(
    found: &mut Replayed<Map>,
    meta: &SnapshotMeta,
    then: Vec<Operation>,
) -> Result<(), OfflineFault> {
    let command = Command::Txn(Txn { then, ..Txn::default() });
    let payload = pack(&command).map_err(|error| OfflineFault::Record(error.to_string()))?;
    let body = Body::Command { session: None, payload };
    let entry = Entry { term: meta.term, index: meta.index, time: meta.time, body };
    let is_done = found.host.apply_unheard(vec![entry].into()).left.is_empty();
    is_done
        .then_some(())
        .ok_or_else(|| OfflineFault::Record("the lists of the cluster are too long".to_owned()))
}

pub(super) fn groups(first: &Replayed<Map>) -> Vec<Listed> {
    let prefix = Listed::key("");
    let listed = |row: KeyValue| Listed::read(row.key.strip_prefix(&prefix)?, &row.value, row.index);
    rows(first, &prefix).into_iter().filter_map(listed).collect()
}

/// The name and N of each store with a ring.
pub(super) fn ring_stores(first: &Replayed<Map>) -> Vec<(String, usize)> {
    let prefix = prefix_of(STORES).expect("the name is valid and not reserved");
    let ring = |row: KeyValue| {
        let store: CataloguedStore = decode(&row.value, usize::MAX).ok()?;
        Some((row.key.strip_prefix(&prefix)?.to_owned(), store.definition.n?))
    };
    rows(first, &prefix).into_iter().filter_map(ring).collect()
}

/// The kinds of data that the cluster of this first map keeps elsewhere.
pub(super) fn other_data(first: &Replayed<Map>) -> Vec<&'static str> {
    let has_rows = |prefix: &str| !rows(first, prefix).is_empty();
    let stores = prefix_of(STORES).expect("the name is valid and not reserved");
    let mut kinds = vec![
        ("entities", has_rows(PLACEMENT_KEY)),
        ("groups", !groups(first).is_empty()),
        ("registers", has_rows(REGISTER_KEYS)),
        ("stores", has_rows(&stores)),
        ("state machines", has_rows(MACHINE_KEYS) || has_rows(FOUNDER_KEYS)),
    ];
    kinds.retain(|(_, exists)| *exists);
    // Only these rows show Byzantine groups and a program's own services. They also list most of the above.
    if kinds.is_empty() && rows(first, PARTS_KEYS).iter().any(|row| lists_parts(&row.value)) {
        return vec!["services"];
    }
    kinds.into_iter().map(|(kind, _)| kind).collect()
}

/// All rows below `prefix`.
pub(super) fn rows(found: &Replayed<Map>, prefix: &str) -> Vec<KeyValue> {
    let state = found.shared.state();
    let mut rows: Vec<KeyValue> = Vec::new();
    loop {
        let after = rows.last().map(|row| row.key.clone());
        let range = Range { prefix: prefix.to_owned(), after, limit: usize::MAX };
        match state.application.machine.query(Query::Range(range)) {
            Answer::Rows(page) if !page.is_empty() => rows.extend(page),
            Answer::Rows(_) | Answer::Value(_) | Answer::Several(_) | Answer::Count(_) => return rows,
        }
    }
}
