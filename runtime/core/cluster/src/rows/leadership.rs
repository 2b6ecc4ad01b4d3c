//! Waits for this node to become the leader of the first map, and to lose that role.

use std::future::pending;

use synod_protocols::Term;
use synod_protocols::raft::Role;

use crate::members::Cluster;

/// The term in which this node leads, as soon as it does. `None` when the node has shut down.
pub(super) async fn gained(cluster: &Cluster) -> Option<Term> {
    tokio::select! {
        biased;
        () = cluster.ended() => None,
        term = changed(cluster, None) => term,
    }
}

/// Completes when this node no longer leads in `term`.
pub(super) async fn lost(cluster: &Cluster, term: Term) {
    tokio::select! {
        biased;
        () = cluster.ended() => {}
        _ = changed(cluster, Some(term)) => {}
    }
}

/// The term in which this node leads, or `None`, as soon as that differs from `known`.
async fn changed(cluster: &Cluster, known: Option<Term>) -> Option<Term> {
    let Some(replicated) = cluster.map().replicated() else { return pending().await };
    let shared = &replicated.replica().shared;
    let mut standing = shared.standing();
    loop {
        let now = standing.see();
        let term = (now.role == Role::Leader && !shared.has_stopped()).then_some(now.term);
        if term != known {
            return term;
        }
        tokio::select! {
            biased;
            () = standing.changed() => {}
            () = shared.stopped(), if known.is_some() => {}
        }
    }
}
