//! Moves the votes of lost members in the maps that this node leads. `synod_protocols::repair` chooses the successors.
//!
//! The goal of a change is in the group's log, so the next leader continues it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use synod_protocols::NodeId;
use synod_protocols::raft::{Duty, Flaw, Role, Status};
use synod_protocols::repair::{RepairRoster, RepairStanding, VotePlan};
use tokio::time::timeout;

use crate::node::KV;
use crate::services::replicated::audience::Audience;
use crate::services::replicated::error::ReplicaCause;
use crate::services::replicated::hosting::replicas::Replicas;
use crate::services::replicated::membership::change::Change;
use crate::services::replicated::proof::Proof;
use crate::services::replicated::request::LeaderRequest;
use crate::services::replicated::routing::actor_forwarder::ActorForwarder;
use crate::services::replicated::routing::forward::Forward;

/// How long a request is waited for. A change of members goes on afterwards.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// The next step for one group.
pub(crate) struct VoteRepair {
    pub(crate) change: Option<Change>,
    /// The stand-ins before and after the change.
    pub(crate) stand_ins: BTreeSet<NodeId>,
    /// The lost members that still vote.
    pub(crate) lost: BTreeSet<NodeId>,
    /// The lost members for which there is no spare.
    pub(crate) unreplaced: BTreeSet<NodeId>,
    /// Whether a change is under way.
    pub(crate) is_changing: bool,
}

impl Replicas {
    /// The first map and the named groups that this node leads, in that order. A program chooses the members of its own services.
    pub(crate) fn led_maps(&self) -> Vec<String> {
        let led = self.standings().into_iter().filter(|(_, standing)| standing.role == Role::Leader);
        led.map(|(service, _)| service.to_string()).filter(|it| it.split('/').next() == Some(KV)).collect()
    }

    /// Decides the next step for a group. `None` unless this node leads it.
    pub(crate) async fn plan_votes(
        &self,
        service: &str,
        roster: &RepairRoster,
        mut spares: BTreeSet<NodeId>,
        stand_ins: &BTreeSet<NodeId>,
    ) -> Option<VoteRepair> {
        let status = timeout(REQUEST_TIMEOUT, self.replica(service)?.status()).await.ok()?.ok();
        let Status { membership, membership_index, voters, flaws, .. } =
            status.filter(|it| it.role == Role::Leader)?;
        let with = |duty: Duty| -> BTreeSet<NodeId> {
            let wanted = membership.goal().unwrap_or(membership.members());
            wanted.iter().filter(|(_, member)| member.duty == duty).map(|(node, _)| *node).collect()
        };
        let present = VotePlan::new(with(Duty::Voter), with(Duty::Witness), stand_ins);
        let (mut going, up) = (roster.with(RepairStanding::Lost), roster.with(RepairStanding::Up));
        let lost = &voters & &going;
        if !lost.is_empty() {
            // A successor that fails before it votes gets no delay of its own.
            going.extend(
                present.voters.difference(&voters).filter(|it| !up.contains(it) || flaws.contains_key(it)),
            );
        }
        let plan = loop {
            let plan = present.repaired(roster, &going, &spares);
            match self.first_without_replica(service, &plan.voters - &present.voters).await {
                Some(unfit) => spares.remove(&unfit),
                None => break plan,
            };
        };
        let mut replace = &plan.electors() & &roster.with(RepairStanding::Returned);
        replace.retain(|node| flaws.get(node) == Some(&Flaw::OtherDisk { rejoins: false }));
        let change = (plan.voters != present.voters || !replace.is_empty()).then(|| Change {
            learners: &with(Duty::Learner) - &plan.voters,
            voters: plan.voters.clone(),
            witnesses: plan.witnesses.clone(),
            replace,
            since: Some(membership_index),
        });
        let rests = change.is_none() && membership.goal().is_none();
        Some(VoteRepair {
            change,
            stand_ins: if rests { plan.stand_ins.clone() } else { &plan.stand_ins | stand_ins },
            unreplaced: &plan.electors() & &going,
            is_changing: membership.goal().is_some(),
            lost,
        })
    }

    /// Asks this node's replica for a change. The group refuses it if its members have changed since the plan.
    pub(crate) async fn begin_change(&self, service: &str, change: Change) {
        let Some(replica) = self.replica(service) else { return };
        let asked = replica.answer(Audience::Members, LeaderRequest::Change(change));
        if let Ok(Err(error)) = timeout(REQUEST_TIMEOUT, asked).await {
            tracing::warn!(node = %self.system.name(), service, %error, "self-repair could not change the voters yet");
        }
    }

    /// One of `nodes` that does not answer as a replica of the service, such as a member without a directory.
    pub(crate) async fn first_without_replica(
        &self,
        service: &str,
        nodes: BTreeSet<NodeId>,
    ) -> Option<NodeId> {
        for node in nodes {
            let named = BTreeMap::from_iter(self.system.core.links.name_of(node).map(|name| (node, name)));
            let forwarder =
                ActorForwarder::new(self.system.clone(), service, named).sharing(self.refs.clone());
            let answer = forwarder.ask(node, LeaderRequest::ReadIndex(Proof::Round), REQUEST_TIMEOUT).await;
            if !answer.is_err_and(|error| matches!(error.cause, ReplicaCause::NotLeader { .. })) {
                return Some(node);
            }
        }
        None
    }
}
