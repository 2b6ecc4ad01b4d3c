//! Moves leadership away from a node that is fenced or demoted, or whose disk hangs.

use std::collections::BTreeSet;

use synod_actors::boxed_join::join_all;
use synod_protocols::NodeId;
use synod_protocols::quorum::Tally;
use synod_protocols::raft::Role;
use synod_wire::address::node_id;
use synod_wire::error::Cause;

use crate::replicated::audience::Audience;
use crate::replicated::hosting::progress_server::{SERVICES_MAX, progress_on};
use crate::replicated::hosting::replicas::Replicas;
use crate::replicated::request::LeaderRequest;

/// Maximum number of committed entries that a successor lacks. The group takes no writes while it catches up.
const BEHIND_MAX: u64 = 1_024;

impl Replicas {
    /// The services that this node leads, in order.
    pub(crate) fn led(&self) -> Vec<String> {
        let led = self.standings().into_iter().filter(|(_, standing)| standing.role == Role::Leader);
        led.map(|(service, _)| service.to_string()).collect()
    }

    /// The voters of a service that has no other members.
    pub(crate) async fn sole_voters(&self, service: &str) -> Option<Vec<NodeId>> {
        let replica = self.replica(service)?;
        let status = replica.status().await.ok()?;
        (status.membership.members().len() == status.voters.len())
            .then(|| status.voters.iter().copied().collect())
    }

    /// Hands these services to linked voters. One that has only `avoided` ones stays here.
    pub(crate) async fn hand_over_avoiding(&self, services: &[String], avoided: &BTreeSet<NodeId>) {
        let linked: Vec<NodeId> =
            self.system.members().iter().chain([self.system.name()]).map(node_id).collect();
        self.hand_all(services, &linked, avoided).await;
    }

    /// Call it repeatedly while the disk hangs.
    pub async fn evacuate(&self) {
        self.hand_over_led().await;
        self.show_leaders().await;
    }

    /// Redirects the callers of all services to leaders whose terms this node's disk has not stored yet.
    pub(crate) async fn show_leaders(&self) {
        for batch in self.services().chunks(SERVICES_MAX) {
            join_all(batch.iter().map(|service| self.show_leader(service))).await;
        }
    }

    /// Raft announces a leader only once its term is stored. Until then this node would keep its shards, and not redirect their callers.
    async fn show_leader(&self, service: &str) -> Option<()> {
        let replica = self.replica(service)?;
        let status = replica.status().await.ok()?;
        replica.follow_early(status.term, status.leader.filter(|leader| *leader != status.id)?);
        Some(())
    }

    /// Hands over the groups that have a quorum of working disks. The others could elect no leader, and this one still serves reads.
    async fn hand_over_led(&self) {
        let led = self.led();
        if led.is_empty() {
            return;
        }
        let ask = |peer| async move {
            let answer = progress_on(&self.system, &peer, Vec::new()).await;
            answer
                .map_or_else(|cause| cause == Cause::NoSuchActor, |it| !it.is_disk_slow)
                .then(|| node_id(&peer))
        };
        let working: Vec<NodeId> =
            join_all(self.system.members().into_iter().map(ask)).await.into_iter().flatten().collect();
        self.hand_all(&led, &working, &BTreeSet::new()).await;
    }

    async fn hand_all(&self, services: &[String], working: &[NodeId], avoided: &BTreeSet<NodeId>) {
        for batch in services.chunks(SERVICES_MAX) {
            join_all(batch.iter().map(|service| self.hand_to_any(service, working, avoided))).await;
        }
    }

    async fn hand_to_any(&self, service: &str, working: &[NodeId], avoided: &BTreeSet<NodeId>) -> Option<()> {
        let replica = self.replica(service)?;
        let status = replica.status().await.ok()?;
        let works = |node: NodeId| working.contains(&node) && !status.flaws.contains_key(&node);
        if status.membership.quorum().tally(|node| Some(works(node))) != Tally::Won {
            return None;
        }
        let may_lead =
            |node| status.membership.member(node).is_some_and(|it| it.votes() && it.duty.holds_data());
        let voters = status.match_index.iter().filter(|(node, matched)| {
            works(**node)
                && may_lead(**node)
                && !avoided.contains(node)
                && matched.0 + BEHIND_MAX >= status.commit.0
        });
        let successor = *voters.max_by_key(|(_, matched)| **matched)?.0;
        replica.answer(Audience::Members, LeaderRequest::Transfer(Some(successor))).await.ok().map(drop)
    }
}
