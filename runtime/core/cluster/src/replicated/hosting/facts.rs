//! The facts of a node's replicas: the voters of each group, and which of their copies count.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use synod_actors::actor::ActorSystem;
use synod_protocols::raft::{Flaw, Role, Status};
use synod_protocols::{LogIndex, NodeId};
use synod_wire::address::stable_hash;
use tokio::time::sleep;

use crate::node::{CopySet, CopyState, KV};
use crate::replicated::hosting::catch_up::CatchUp;
use crate::replicated::hosting::server::ErasedReplica;
use crate::replicated::membership::names::{VOTER_MACHINES, group_of, readds_members, shard_of};

/// The pauses in which a handover can end, and followers can store what was committed at the first look.
const PAUSES_MS: [u64; 4] = [10, 40, 150, 300];

/// `founding` tells apart the services of a program that have one name.
pub(crate) async fn of_replica(
    system: &ActorSystem,
    catch_up: &CatchUp,
    service: Arc<str>,
    founding: u64,
    replica: Arc<dyn ErasedReplica>,
) -> Option<CopySet> {
    let mut set = describe(&service, founding);
    let Some((status, committed)) = settled(system, &*replica).await else {
        set.own = Some(CopyState::Failed);
        return Some(set);
    };
    set.own = own_state(&status);
    if set.own == Some(CopyState::Current) && !catch_up.is_done(&service) {
        set.own = Some(CopyState::Behind);
    }
    if !has_copy(&status) {
        // Every node runs each listed group, so a group is missed when all its members are silent.
        return (set.own.is_some() || group_of(&service).is_some()).then_some(set);
    }
    let name = |id: NodeId| {
        let name = if id == status.id { Some(system.name().clone()) } else { system.core.links.name_of(id) };
        name.map_or_else(|| id.to_string(), |name| name.to_string())
    };
    for members in [status.membership.members()].into_iter().chain(status.membership.outgoing()) {
        set.add_majority(members.iter().filter(|(_, it)| it.votes()).map(|(id, _)| name(*id)).collect());
        set.witnesses.extend(members.iter().filter(|(_, it)| !it.duty.holds_data()).map(|(id, _)| name(*id)));
    }
    if replica.digests().is_some_and(|it| it.mismatch().is_some()) {
        set.differing_machine = service.strip_prefix(VOTER_MACHINES).map(str::to_owned);
    }
    set.epoch = (status.term.0, status.membership_index.0);
    if status.role == Role::Leader {
        set.epoch.1 = u64::MAX;
        set.others.extend(lagging(&status, committed).into_iter().map(|id| (name(id), CopyState::Behind)));
        for (id, flaw) in &status.flaws {
            let state = match flaw {
                Flaw::OtherDisk { rejoins } if *rejoins || readds_members(&service) => CopyState::Behind,
                Flaw::OtherDisk { .. } => CopyState::Lost,
                Flaw::OtherDuty => CopyState::Failed,
                Flaw::SetBack => CopyState::Reverted,
            };
            set.others.insert(name(*id), state);
        }
    }
    Some(set)
}

fn describe(service: &str, founding: u64) -> CopySet {
    if service == KV {
        return CopySet::of_first_map();
    }
    if let Some((pool, shard)) = shard_of(service) {
        return CopySet::of_shard(pool, shard);
    }
    let Some(group) = group_of(service) else {
        return CopySet { variant: founding, ..CopySet::new("replicas", format!("the service {service}")) };
    };
    CopySet {
        variant: stable_hash(service.as_bytes()),
        replace_command: Some(format!("synod member --group {group} replace NODE")),
        recovery_advice: CopySet::of_first_map().recovery_advice,
        ..CopySet::new("replicas", format!("the group {group}"))
    }
}

/// The replica's status, and its commit index at the first look. `None` if it has stopped.
async fn settled(system: &ActorSystem, replica: &dyn ErasedReplica) -> Option<(Status, LogIndex)> {
    let mut status = replica.status().await.ok()?;
    let (committed, was_set_back) = (status.commit, is_set_back(&status));
    let is_linked = |id| system.core.links.location_of(id).is_some_and(|(.., is_up)| is_up);
    for pause in PAUSES_MS {
        let elects = has_copy(&status) && status.leader.is_none();
        if !elects && !lagging(&status, committed).into_iter().any(is_linked) {
            break;
        }
        sleep(Duration::from_millis(pause)).await;
        // A replica that has moved away meanwhile has not failed.
        let Ok(later) = replica.status().await else { break };
        // A volume that returns after its replacement looks set back. Its leader knows better, but may have reported already.
        if is_set_back(&later) && !was_set_back {
            break;
        }
        status = later;
    }
    Some((status, committed))
}

/// The voters that lack entries up to `committed`. Only a leader knows any.
fn lagging(status: &Status, committed: LogIndex) -> BTreeSet<NodeId> {
    let lags = |id: &NodeId| *id != status.id && status.match_index.get(id).is_none_or(|it| *it < committed);
    status.voters.iter().copied().filter(|id| status.role == Role::Leader && lags(id)).collect()
}

/// An empty replica knows only the founders, and one that was removed knows former members.
fn has_copy(status: &Status) -> bool {
    status.last_index > LogIndex::ZERO && status.membership.member(status.id).is_some()
}

fn is_set_back(status: &Status) -> bool {
    status.flaws.get(&status.id) == Some(&Flaw::SetBack)
}

fn own_state(status: &Status) -> Option<CopyState> {
    let votes =
        has_copy(status) && status.voters.contains(&status.id) && !status.flaws.contains_key(&status.id);
    match (votes, status.leader) {
        // Only a leader could give it a vote.
        (false, None) => None,
        _ if !status.space => Some(CopyState::Full),
        _ if is_set_back(status) => Some(CopyState::Reverted),
        (false, Some(_)) => Some(CopyState::Behind),
        (true, None) => Some(CopyState::Leaderless),
        (true, Some(_)) => Some(CopyState::Current),
    }
}
