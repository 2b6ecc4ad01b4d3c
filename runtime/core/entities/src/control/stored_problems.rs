//! Reports stored data that needs an operator: transactions that stay open, entities whose kind this program lacks, and
//! data that this program has refused.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

use futures_util::future::{BoxFuture, ready};
use synod_actors::entity_name::kind_of;
use synod_cluster::node::{Problem, Service};
use synod_protocols::raft::Role;

use crate::control::local_replicas::LocalReplicas;
use crate::control::shard_advice::shard_advice;
use crate::features::transactions::inspection::open_in;
use crate::messages::transactions::OpenTransaction;
use crate::naming::placement_key::{changed_placement, shard_of};
use crate::routing::pools::Pools;

/// Failovers and the hold of a backup take less.
const OPEN_MS_MAX: u64 = 15_000;

/// For the shards of one pool that this host leads.
pub(crate) struct StoredProblems(Weak<LocalReplicas>);

impl StoredProblems {
    pub(crate) fn add(replicas: &Arc<LocalReplicas>) {
        replicas.node.add_service(Arc::new(Self(Arc::downgrade(replicas))));
    }
}

impl Service for StoredProblems {
    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        Box::pin(ready(self.0.upgrade().map(|replicas| problems_of(&replicas)).unwrap_or_default()))
    }
}

fn problems_of(replicas: &LocalReplicas) -> Vec<Problem> {
    let hosted: Vec<String> = replicas.host.kinds.names().map(str::to_owned).collect();
    let now_ms = replicas.node.env().clock.wall().as_millis() as u64;
    let (mut late, mut lacking) = (Vec::new(), BTreeSet::new());
    for (_, journal) in replicas.journals() {
        if journal.replica().shared.standing().get().role == Role::Leader {
            journal.inspect(|journal| {
                late.extend(open_in(journal, now_ms).into_iter().filter(|it| it.age_ms > OPEN_MS_MAX));
                for (kind, _) in journal.table().counts().kinds() {
                    if replicas.host.kinds.find(kind).is_none() {
                        lacking.insert(kind.to_owned());
                    }
                }
            });
        }
    }
    // One that was passed on waits for a later shard than its next.
    let oldest = late.iter().max_by_key(|it| (!it.is_passed_on, it.age_ms));
    let waiting = oldest.map(|it| Problem::new("transactions", explain(replicas, it, late.len())));
    let lacking = lacking.iter().map(|kind| Problem::new("shards", explain_lacking(kind, &hosted)));
    waiting
        .into_iter()
        .chain(lacking)
        .chain(replicas.host.refusals.problems())
        .chain(shard_advice(replicas))
        .collect()
}

fn explain_lacking(kind: &str, hosted: &[String]) -> String {
    let cure = if kind.ends_with(".jobs") {
        "add Kinds::with_jobs".to_owned()
    } else {
        format!("write `was = {kind:?}` in #[entity] if you renamed it")
    };
    changed_placement(kind, hosted).unwrap_or_else(|| {
        format!(
            "the kind {kind:?} has stored entities, and this program lacks it: {cure}, \
             or list them with `synod entities ids {kind}` and erase them"
        )
    })
}

/// Names no entity, because reading the status needs no right to see ids.
fn explain(replicas: &LocalReplicas, oldest: &OpenTransaction, count: usize) -> String {
    let OpenTransaction { id, waits_for, age_ms, .. } = oldest;
    let pool = Pools::of(replicas.node.system()).and_then(|pools| pools.known_of_kind(kind_of(waits_for)));
    let place = pool.map_or("a pool that has not started".to_owned(), |pool| {
        let shard = shard_of(waits_for.as_bytes(), pool.placements().shards());
        format!("shard {shard} of the pool {}", pool.name())
    });
    let later = if oldest.is_passed_on { " or a later one" } else { "" };
    format!(
        "the transaction {id} has locked entities for {} s, and waits for {place}{later} ({count} waiting here): \
         mend what `synod status` reports about links or that shard, then see `synod entities transactions`",
        age_ms / 1000
    )
}
