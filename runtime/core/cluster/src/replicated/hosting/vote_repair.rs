//! Moves the votes of lost and leaving members in the maps that this node leads. `synod_protocols::repair` chooses the successors.
//!
//! The goal of a change is in the group's log, so the next leader continues it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use synod_protocols::NodeId;
use synod_protocols::raft::{Duty, Flaw, Role, Status};
use synod_protocols::repair::{RepairRoster, RepairStanding, VotePlan};
use tokio::time::timeout;

use crate::node::KV;
use crate::replicated::audience::Audience;
use crate::replicated::error::ReplicaCause;
use crate::replicated::hosting::replicas::Replicas;
use crate::replicated::membership::change::Change;
use crate::replicated::membership::names::{SHARD_GROUPS, VOTER_MACHINES};
use crate::replicated::proof::Proof;
use crate::replicated::request::LeaderRequest;
use crate::replicated::routing::actor_forwarder::ActorForwarder;
use crate::replicated::routing::forward::Forward;

/// How long a request is waited for. A change of members goes on afterwards.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// What the cluster asks of all groups.
pub(crate) struct VoteDemand {
    pub(crate) roster: RepairRoster,
    pub(crate) spares: BTreeSet<NodeId>,
    /// The members that are drained or removed. They lose their votes even without a spare.
    pub(crate) leaving: BTreeSet<NodeId>,
    pub(crate) removed: BTreeSet<NodeId>,
    /// Members, each with the one that an operator wants in its place. A member with a new disk succeeds itself.
    pub(crate) successors: Vec<(NodeId, NodeId)>,
    /// Whether a spare that does not run a group may still be starting it.
    pub(crate) awaits_spares: bool,
}

/// Records that a group has lost votes for which there was no spare.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Vacancies {
    pub(crate) wanted: usize,
    /// The votes that were left. If the group has fewer, an operator has made it smaller.
    pub(crate) left: usize,
    /// False if the members of a map were only drained. An operator does that on purpose, and the votes return by themselves.
    pub(crate) is_problem: bool,
}

/// The next step for one group.
#[derive(Default)]
pub(crate) struct VoteRepair {
    pub(crate) change: Option<Change>,
    /// The stand-ins before and after the change.
    pub(crate) stand_ins: BTreeSet<NodeId>,
    pub(crate) vacancies: Option<Vacancies>,
    /// The lost members that still vote.
    pub(crate) lost: BTreeSet<NodeId>,
    /// The lost members for which there is no spare.
    pub(crate) unreplaced: BTreeSet<NodeId>,
    /// Whether a change is under way.
    pub(crate) is_changing: bool,
}

impl Replicas {
    /// The first map, the named groups and the program's own services that this node leads, in that order.
    pub(crate) fn led_for_repair(&self) -> Vec<String> {
        let (mut maps, mut own) = (Vec::new(), Vec::new());
        for service in self.led() {
            if is_map(&service) {
                maps.push(service);
            } else if !service.starts_with(SHARD_GROUPS) && !service.starts_with(VOTER_MACHINES) {
                own.push(service);
            }
        }
        maps.append(&mut own);
        maps
    }

    /// Decides the next step for a group. `None` unless this node leads it.
    pub(crate) async fn plan_votes(
        &self,
        service: &str,
        demand: &VoteDemand,
        stand_ins: &BTreeSet<NodeId>,
        vacancies: Option<Vacancies>,
    ) -> Option<VoteRepair> {
        let status = timeout(REQUEST_TIMEOUT, self.replica(service)?.status()).await.ok()?.ok();
        let status = status.filter(|it| it.role == Role::Leader)?;
        if !is_map(service) {
            return Some(demand.drop_leavers(&status, vacancies));
        }
        let Status { membership, membership_index, voters, flaws, .. } = status;
        let with = |duty: Duty| -> BTreeSet<NodeId> {
            let wanted = membership.goal().unwrap_or(membership.members());
            wanted.iter().filter(|(_, member)| member.duty == duty).map(|(node, _)| *node).collect()
        };
        let present = VotePlan::new(with(Duty::Voter), with(Duty::Witness), stand_ins);
        let (VoteDemand { roster, leaving, successors, .. }, votes) = (demand, present.electors().len());
        let vacancies = vacancies.filter(|it| votes >= it.left);
        // An even number tolerates no more failures than one vote less.
        let wanted = (votes.saturating_sub(1) | 1).max(vacancies.map_or(0, |it| it.wanted));
        let (lost, up) = (roster.with(RepairStanding::Lost), roster.with(RepairStanding::Up));
        let mut going = &lost | leaving;
        if !voters.is_disjoint(&going) || vacancies.is_some() {
            // A successor that fails before it votes gets no delay of its own.
            going.extend(
                present.voters.difference(&voters).filter(|it| !up.contains(it) || flaws.contains_key(it)),
            );
        }
        let mut spares = demand.spares.clone();
        let plan = loop {
            let plan = demand.plan(&present, &going, wanted, &spares);
            match self.first_without_replica(service, &(&plan.voters - &present.voters) - &voters).await {
                Some(unfit) => spares.remove(&unfit),
                None => break plan,
            };
        };
        let left = plan.electors().len();
        if plan.voters.is_empty() || left < votes && !demand.may_shrink(&voters, &plan, &spares) {
            return None;
        }
        let (mut replace, returned) = (plan.electors(), roster.with(RepairStanding::Returned));
        let learners = &demand.learners(with(Duty::Learner)) - &replace;
        replace.extend(&learners);
        replace.retain(|node| returned.contains(node) || successors.contains(&(*node, *node)));
        replace.retain(|node| flaws.get(node) == Some(&Flaw::OtherDisk { rejoins: false }));
        let differs = plan.electors() != present.electors() || learners != with(Duty::Learner);
        let change = (differs || !replace.is_empty()).then(|| Change {
            learners,
            voters: plan.voters.clone(),
            witnesses: plan.witnesses.clone(),
            replace,
            since: Some(membership_index),
        });
        let rests = change.is_none() && membership.goal().is_none();
        let is_problem = vacancies.is_some_and(|it| it.is_problem) || !voters.is_disjoint(&demand.removed);
        // A vote that this change adds does not count yet, because the change may fail.
        let unfilled = (left < wanted).then(|| Vacancies { wanted, left: left.min(votes), is_problem });
        Some(VoteRepair {
            vacancies: unfilled.or(vacancies.filter(|_| !rests)),
            change,
            stand_ins: if rests { plan.stand_ins.clone() } else { &plan.stand_ins | stand_ins },
            unreplaced: &plan.electors() & &going,
            is_changing: membership.goal().is_some(),
            lost: &voters & &lost,
        })
    }

    /// Asks this node's replica for a change, and says whether it is done. The group refuses it if its members have changed since the plan.
    pub(crate) async fn begin_change(&self, service: &str, change: Change) -> bool {
        let Some(replica) = self.replica(service) else { return false };
        let answer =
            timeout(REQUEST_TIMEOUT, replica.answer(Audience::Members, LeaderRequest::Change(change))).await;
        if let Ok(Err(error)) = &answer {
            tracing::warn!(node = %self.system.name(), service, %error, "self-repair could not change the voters yet");
        }
        matches!(answer, Ok(Ok(_)))
    }

    /// One of `nodes` that does not answer as a replica of the service, such as a member without a directory.
    pub async fn first_without_replica(&self, service: &str, nodes: BTreeSet<NodeId>) -> Option<NodeId> {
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

impl VoteDemand {
    /// The step for a service of the program. Only the program chooses successors, so a drain leaves a problem too.
    fn drop_leavers(&self, status: &Status, vacancies: Option<Vacancies>) -> VoteRepair {
        let (membership, leaves) = (&status.membership, |node: &NodeId| self.leaving.contains(node));
        let voting = || membership.members().iter().filter(|(_, member)| member.votes());
        let (votes, left) = (voting().count(), voting().filter(|(node, _)| !leaves(node)).count());
        let recorded = vacancies.filter(|it| votes >= it.left).map_or(0, |it| it.wanted);
        // A fourth vote tolerates no more failures, but a second one is a second copy.
        let wanted = recorded.max(if votes > 2 { (votes - 1) | 1 } else { votes });
        // A change that waits for a node that goes would never end.
        let may_change = membership.goal().is_none_or(|goal| goal.keys().any(leaves));
        VoteRepair {
            change: Change::without((membership, status.membership_index), &self.leaving)
                .filter(|_| may_change),
            vacancies: (1..wanted).contains(&left).then_some(Vacancies { wanted, left, is_problem: true }),
            ..VoteRepair::default()
        }
    }

    fn plan(
        &self,
        present: &VotePlan,
        going: &BTreeSet<NodeId>,
        wanted: usize,
        spares: &BTreeSet<NodeId>,
    ) -> VotePlan {
        let mut plan = present.clone();
        for (old, new) in
            self.successors.iter().filter(|(old, new)| going.contains(old) && spares.contains(new))
        {
            plan = plan.repaired(&self.roster, &[*old].into(), &[*new].into());
            // The choice holds even if a better zone has a spare.
            plan.stand_ins.remove(new);
        }
        plan = plan.repaired(&self.roster, going, spares);
        (plan.voters, plan.witnesses) = (&plan.voters - &self.leaving, &plan.witnesses - &self.leaving);
        plan.fill(&self.roster, wanted, spares);
        plan
    }

    /// Whether the group may go on with the fewer votes of `plan`. `spares` lacks those that do not run the group.
    fn may_shrink(&self, voters: &BTreeSet<NodeId>, plan: &VotePlan, spares: &BTreeSet<NodeId>) -> bool {
        let fit = &self.roster.with(RepairStanding::Up) | &self.roster.with(RepairStanding::Returned);
        let electors = plan.electors();
        // A running voter may be the only one that the others reach.
        let keeps_quorum =
            (voters - &electors).is_subset(&self.removed) || 2 * (&electors & &fit).len() > electors.len();
        keeps_quorum && !(self.awaits_spares && *spares != self.spares)
    }

    /// A learner that leaves is replaced only by a named successor.
    fn learners(&self, mut learners: BTreeSet<NodeId>) -> BTreeSet<NodeId> {
        for (old, new) in &self.successors {
            if self.leaving.contains(old) && self.spares.contains(new) && learners.contains(old) {
                learners.insert(*new);
            }
        }
        &learners - &self.leaving
    }
}

/// Whether a service is the first map or a named group.
pub(crate) fn is_map(service: &str) -> bool {
    service.split('/').next() == Some(KV)
}
