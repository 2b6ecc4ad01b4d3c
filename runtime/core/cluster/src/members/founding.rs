//! Prepares a node's entry into its cluster: whom it may found with, and whether a lone founder founds at all.

use std::collections::BTreeSet;
use std::time::Duration;

use synod_actors::actor::ActorSystem;
use synod_actors::boxed_join::join_all;
use synod_actors::links::{ClusterIdentity, FormatLevel};
use synod_protocols::prng::Prng;
use synod_protocols::raft::Raft;
use synod_protocols::{LogIndex, Protocol};
use synod_transport::PeerName;
use synod_wire::address::MachineId;
use tokio::time::{sleep, timeout};

use crate::kv::Kv;
use crate::members::labels::write_identity;
use crate::members::saved_members::SavedMembers;
use crate::members::server::ask;
use crate::members::view::MemberState;
use crate::node::{Founders, KV, Node};
use crate::service_error::ServiceError;

/// How long an empty lone founder waits for the addresses that it dials. A cluster may exist there.
const DIAL_TIMEOUT: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Tells the links who founds, and whom the node remembers as members.
pub(crate) fn prepare(system: &ActorSystem, founders: &Founders, memory: Option<&SavedMembers>) {
    let greetings = &system.core.greetings;
    greetings.first_map.get_or_init(|| MachineId::of(Raft::NAME, KV));
    let all: BTreeSet<PeerName> = founders.voters.iter().chain(&founders.witnesses).cloned().collect();
    greetings.with(|admission| {
        if let Some(memory) = memory {
            admission.members = memory.endpoints.keys().filter_map(|name| PeerName::new(name)).collect();
            admission.is_only_voter = memory.core.is_only(system.name());
        }
        admission.enter(all);
    });
    system.core.greet_all();
}

/// Whether this node is the only founder, has an empty directory, and is a member of a cluster that exists. It then joins that one.
/// Otherwise an empty lone founder stores the identity of its new cluster before it writes an entry.
///
/// # Errors
/// [`ServiceError::Settings`] if the identity cannot be stored.
pub(crate) async fn has_lost_its_cluster(node: &Node, founders: &Founders) -> Result<bool, ServiceError> {
    let (system, greetings) = (node.system(), &node.system().core.greetings);
    let origin = || greetings.with(|admission| admission.origin().clone());
    let is_alone = founders.voters == [node.name().clone()] && founders.witnesses.is_empty();
    // A log that replaces a damaged one does not lead by itself.
    let Some(log) = node.log().ok().filter(|log| is_alone && log.replaces().is_none()) else {
        return Ok(false);
    };
    if origin().has_entries {
        return Ok(false);
    }
    let is_restored = origin().backup != 0;
    if !is_restored && system.core.links.dialled() > 0 && origin().identity.is_none() {
        let is_member = timeout(DIAL_TIMEOUT, until_listed(system)).await.is_ok();
        if is_member {
            return Ok(true);
        }
    }
    // The number of the log, so that a restart before the first entry recognises the identity as its own.
    let number = log.store_id().0;
    let linked = system.core.links.member_peers();
    // A restored cluster takes its level from the first map.
    let level = if is_restored { FormatLevel::ZERO } else { greetings.with(|it| it.founding_level(&linked)) };
    let own = ClusterIdentity { number, level, ..new_identity(system, origin().last_index) };
    let (identity, founds) = greetings.with(|admission| {
        let identity = admission.origin().identity.clone().unwrap_or(own);
        let founds = is_restored || identity.number == number;
        admission.is_only_voter = founds;
        admission.identify(identity.clone());
        (identity, founds)
    });
    let stored = system.env().on_disk("identity", move |disk| write_identity(disk, &identity)).await;
    stored
        .map_err(|error| ServiceError::Settings(format!("cannot store the cluster's identity: {error}")))?;
    Ok(!founds)
}

/// Completes when a peer's cluster has this node as a member. Peers of earlier versions send no identity, and have to be asked.
async fn until_listed(system: &ActorSystem) {
    let lists = |peer: PeerName| async move {
        let reply = timeout(DIAL_TIMEOUT / 2, ask(system, &peer, 0)).await.ok().flatten()?;
        (reply.members.get(system.name().as_str())?.state != MemberState::Removed).then_some(())
    };
    while system.core.greetings.with(|admission| admission.origin().identity.is_none())
        && join_all(system.members().into_iter().map(lists)).await.iter().all(Option::is_none)
    {
        sleep(POLL_INTERVAL).await;
    }
}

/// The same as [`prepare`] for a first map that the program has started itself, under any name.
pub(crate) async fn prepare_for(system: &ActorSystem, map: &Kv) {
    let mut founders = Founders::default();
    if let (Some(replicated), Ok(status)) = (map.replicated(), map.status().await) {
        let is_restored = system.core.greetings.with(|admission| admission.origin().backup != 0);
        if status.last_index == LogIndex::ZERO {
            founders.voters = status.voters.iter().filter_map(|voter| replicated.name_of(*voter)).collect();
        } else if !is_restored {
            system.core.greetings.with(|admission| admission.fill());
        }
    }
    prepare(system, &founders, None);
}

/// An identity for the cluster whose first map is at `index`.
pub(crate) fn new_identity(system: &ActorSystem, index: LogIndex) -> ClusterIdentity {
    let env = system.env();
    ClusterIdentity {
        number: Prng::fork(env.seed, index.0).next_u64(),
        index,
        since_ms: u64::try_from(env.clock.wall().as_millis()).unwrap_or(u64::MAX),
        backup: system.core.greetings.with(|admission| admission.origin().backup),
        ..ClusterIdentity::default()
    }
}
