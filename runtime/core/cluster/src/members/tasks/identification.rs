//! Agrees on the cluster's identity through a row of the first map, stores it, tells the peers, and stops a node that must not serve.
//!
//! Data from before release 0.2.0 has no such row, and gets its identity from its first leader after the migration.

use std::sync::Arc;
use std::time::Duration;

use synod_actors::links::{ClusterIdentity, Eviction, FormatLevel, GREETING_BYTES_MAX};
use synod_actors::retry::Backoff;
use synod_protocols::LogIndex;
use synod_protocols::raft::{Restoration, Role, Status};
use synod_wire::decode;
use tokio::time::{sleep, timeout};

use crate::kv::{Consistency, Kv, KvError, Read};
use crate::members::founding::new_identity;
use crate::members::labels;
use crate::members::labels::STOPPED;
use crate::members::local_view::LocalView;
use crate::node::Node;
use crate::replicated::DEADLINE;
use crate::row_requests::{ConditionalWrite, compare_and_set, write_together};
use crate::service_error::ServiceError;

/// The key of the identity in the first map.
pub const IDENTITY_KEY: &str = "synod/names/cluster/identity";
/// The key of the release that founded the cluster. Restores and recoveries keep it, and releases up to 0.4.0 never write it.
pub(crate) const FOUNDING_RELEASE_KEY: &str = "synod/names/cluster/founding-release";

/// The first and the longest pause between two reads of the row, or of the replica's status.
const BACKOFF: Backoff = Backoff::between(Duration::from_millis(20), Duration::from_secs(2));

/// Refuses a first map that another member wrote. Only directories of earlier versions lack their node's name.
///
/// # Errors
/// [`ServiceError::Settings`] with both names.
pub(crate) async fn check_first_map(node: &Node, map: &Kv) -> Result<(), ServiceError> {
    let (Ok(log), Some(replicated)) = (node.log(), map.replicated()) else { return Ok(()) };
    let Ok(status) = replicated.status().await else { return Ok(()) };
    let mut members = status.membership.members().iter();
    if let Some((&owner, _)) = members.find(|(id, it)| **id != node.id() && it.store == Some(log.store_id()))
    {
        let owner = replicated.name_of(owner).map_or_else(|| owner.to_string(), |name| name.to_string());
        let refusal = labels::belongs_to(&owner, node.name());
        return Err(ServiceError::Settings(format!("cannot use the directory: {refusal}")));
    }
    let name = node.name().clone();
    let labelled = node.env().on_disk("identity", move |disk| match labels::check_owner(disk, &name)? {
        true => Ok(()),
        false => labels::write_owner(disk, &name),
    });
    if let Err(error) = labelled.await {
        tracing::warn!(node = %node.name(), %error, "cannot write the node's name into its directory");
    }
    Ok(())
}

/// Reads the identity from the first map. The leader writes it if the map has none since its founding, restore or recovery.
pub(crate) async fn agree(local: Arc<LocalView>) {
    let mut pauses = local.system.pauses(BACKOFF);
    let agreed = loop {
        match read_or_propose(&local).await {
            Ok(IdentityRow::Agreed(identity, _)) => break identity,
            Ok(IdentityRow::Missing) => {}
            Err(error) => {
                tracing::debug!(node = %local.system.name(), %error, "the identity was not read");
                // Founders may have waited long for each other. The identity has to follow their first leader at once.
                let replicated = local.map.replicated();
                if let Some(replicated) =
                    replicated.filter(|it| it.replica().shared.standing().get().leader.is_none())
                {
                    let _no_leader = timeout(BACKOFF.most, replicated.leader()).await;
                    pauses.reset();
                }
            }
        }
        sleep(pauses.take()).await;
    };
    let own = local.system.core.greetings.with(|admission| {
        if admission.origin().identity.is_none() {
            admission.identify(agreed.clone());
        }
        admission.origin().identity.clone()
    });
    // The handshake compares identities only if both ends know theirs, so a node of another cluster can get this far.
    if let Some(own) =
        own.filter(|own| own.number != agreed.number && !own.predecessors.contains(&agreed.number))
    {
        let reason = format!(
            "its directory belongs to cluster {own}, but the leader that it reaches belongs to cluster {agreed}. \
             Move the directory aside to join that cluster"
        );
        stop(&local, reason).await;
    }
}

/// What the first map says of the cluster's identity.
pub(crate) enum IdentityRow {
    /// The identity, and the index of its row.
    Agreed(ClusterIdentity, LogIndex),
    /// The leader has still to write it.
    Missing,
}

/// Reads the row, and takes its format level. The leader proposes a missing row.
pub(crate) async fn read_or_propose(local: &LocalView) -> Result<IdentityRow, KvError> {
    let core = &local.system.core;
    let Read { value: row, index } = local.map.get(IDENTITY_KEY, Consistency::Linearizable).await?;
    let written = row.as_ref().map(|row| row.index);
    let stored: Option<ClusterIdentity> = row.and_then(|row| decode(&row.value, GREETING_BYTES_MAX).ok());
    // A row from before a restore names another cluster, but its level is that of the data.
    if let Some(identity) = &stored {
        core.greetings.with(|admission| {
            admission.row_level = identity.level;
            admission.raise_level(identity.level.max(FormatLevel::BASE));
        });
    }
    if let Some((identity, written)) = stored.zip(written).filter(|(_, at)| !Restoration::parts(*at, index)) {
        core.greetings.with(|admission| admission.learn_closure(&identity));
        return Ok(IdentityRow::Agreed(identity, written));
    }
    let linked = core.links.member_peers();
    let founding = core.greetings.with(|it| it.is_founding().then(|| it.founding_level(&linked)));
    let level = core.greetings.level().max(founding.filter(|_| written.is_none()).unwrap_or_default());
    if local.map.status().await.is_ok_and(|status| status.role == Role::Leader) {
        let own = core.greetings.with(|admission| admission.origin().identity.clone());
        let identity = ClusterIdentity { level, ..own.unwrap_or_else(|| new_identity(&local.system, index)) };
        if written.is_none() && level == FormatLevel::LATEST {
            write_together(&local.map, founding_rows(&identity)).await?;
        } else {
            compare_and_set(&local.map, IDENTITY_KEY, written, Some(identity.encoded()), DEADLINE).await?;
        }
    }
    Ok(IdentityRow::Missing)
}

fn founding_rows(identity: &ClusterIdentity) -> Vec<ConditionalWrite> {
    let row = |key: &str, value| ConditionalWrite { key: key.to_owned(), before: None, value };
    vec![row(IDENTITY_KEY, identity.encoded()), row(FOUNDING_RELEASE_KEY, env!("CARGO_PKG_VERSION").into())]
}

/// Notes when this node's replica is no longer empty.
pub(crate) async fn await_entries(local: Arc<LocalView>) {
    let greetings = &local.system.core.greetings;
    let Some(replicated) = local.map.replicated() else { return };
    let mut pauses = local.system.pauses(BACKOFF);
    while !greetings.with(|admission| admission.origin().has_entries) {
        replicated.leader().await;
        if replicated.status().await.is_ok_and(|status| knows_disks(&status)) {
            return greetings.with(|admission| admission.fill());
        }
        sleep(pauses.take()).await;
    }
}

/// Whether a replica has enough of the log to know if its disk may vote. With less it could still elect another empty one.
fn knows_disks(status: &Status) -> bool {
    match status.membership.member(status.id) {
        Some(member) => member.store.is_some(),
        None => status.last_index.0 > 0,
    }
}

/// Follows the changes of this node's greeting until the node has to stop.
pub(crate) async fn maintain(local: Arc<LocalView>) {
    let (system, mut stored) = (&local.system, None);
    let mut changes = system.core.greetings.changes();
    loop {
        system.core.greet_all();
        let (identity, eviction) =
            system.core.greetings.with(|it| (it.origin().identity.clone(), it.eviction().cloned()));
        if let Some(eviction) = eviction {
            return stop(&local, explain(&eviction, identity.as_ref())).await;
        }
        let identity = identity.map(|it| ClusterIdentity { level: system.core.greetings.level(), ..it });
        if let Some(identity) = identity.filter(|identity| Some(identity) != stored.as_ref()) {
            if let Err(error) = store(&local, identity.clone()).await {
                tracing::debug!(node = %system.name(), %error, "the cluster's identity is not stored yet");
                // The disk may be full. An eviction does not wait for room.
                let _unchanged = timeout(BACKOFF.most, changes.changed()).await;
                continue;
            }
            tracing::info!(node = %system.name(), %identity, format_level = identity.level.0, "the cluster has its identity");
            system.core.greetings.confirm_closure(identity.closure);
            stored = Some(identity);
        }
        // The sender lives as long as `local`.
        let _ = changes.changed().await;
    }
}

async fn store(local: &LocalView, identity: ClusterIdentity) -> std::io::Result<()> {
    let store = local.system.env().on_disk("identity", move |disk| {
        labels::write_level(disk, identity.level)?;
        if labels::read_identity(disk)?.as_ref() == Some(&identity) {
            return Ok(());
        }
        labels::write_identity(disk, &identity)
    });
    store.await.map(drop)
}

fn explain(eviction: &Eviction, own: Option<&ClusterIdentity>) -> String {
    let own = own.map_or_else(|| "its cluster".to_owned(), |own| format!("cluster {own}"));
    let (cause, at) = match eviction {
        Eviction::Recovered { peer, at, successor } => (
            format!("{own} was recovered without this node, and goes on at {peer} as cluster {successor}"),
            at,
        ),
        Eviction::Duplicate { peer, at, other } => {
            let cause = format!(
                "this node began {own} on an empty or restored directory, but it is a member of cluster {other} at {peer}"
            );
            (cause, at)
        }
    };
    let address = at.map_or_else(|| "HOST:PORT".to_owned(), |at| at.to_string());
    format!(
        "{cause}. To join that cluster, move the directory aside, remove [members] and [peers] from the node's file, \
         and set join = \"{address}\". The directory has the writes that this node accepted meanwhile"
    )
}

/// Ends all replicas of this node, keeps it from starting again, and lets `Node::failed` complete.
async fn stop(local: &LocalView, cause: String) {
    let Some(node) = Node::around(&local.system) else { return };
    let reason = format!(
        "{cause}. To keep using it instead, stop the nodes of the other cluster and delete its file `{STOPPED}`"
    );
    tracing::error!(node = %node.name(), reason, "this node stops serving");
    let Some(drivers) = node.drivers() else { return };
    let text = reason.clone();
    let marked = node.env().on_disk("identity", move |disk| labels::write_stopped(disk, &text));
    if let (Err(error), ()) = tokio::join!(marked, drivers.shutdown()) {
        tracing::error!(node = %node.name(), %error, "cannot mark the directory: do not start the node on it");
    }
    drivers.evict(&reason);
}
