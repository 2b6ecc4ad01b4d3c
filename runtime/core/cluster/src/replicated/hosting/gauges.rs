//! The state of a node's replicas as gauges, measured when the metrics are read.

use std::sync::Arc;

use synod_actors::actor::ActorSystem;
use synod_actors::links::Links;
use synod_protocols::LogIndex;
use synod_protocols::raft::{Role, Status};
use synod_telemetry::{Gauge, GaugeFamily, Labels};
use synod_transport::PeerName;

use crate::replicated::error::ReplicaError;
use crate::replicated::membership::names::VOTER_MACHINES;

/// The gauges of a node's replicas.
pub(crate) struct ReplicaGauges {
    node: PeerName,
    links: Arc<Links>,
    services: Gauge,
    stopped: GaugeFamily,
    differs: GaugeFamily,
    has_leader: GaugeFamily,
    leads: GaugeFamily,
    term: GaugeFamily,
    commit: GaugeFamily,
    applied: GaugeFamily,
    lag: GaugeFamily,
}

impl ReplicaGauges {
    pub(crate) fn new(system: &ActorSystem) -> Self {
        let metrics = system.metrics();
        Self {
            node: system.name().clone(),
            links: system.core.links.clone(),
            services: metrics.gauge("synod_services", "Replicated services of which this node has a replica"),
            stopped: metrics.gauges("synod_service_stopped", "Whether the replica has stopped, by service"),
            differs: metrics.gauges(
                "synod_service_differs",
                "Whether the replica was found with another state than its leader, by service",
            ),
            has_leader: metrics.gauges("synod_service_has_leader", "Whether a leader is known, by service"),
            leads: metrics.gauges("synod_service_is_leader", "Whether this node leads, by service"),
            term: metrics.gauges("synod_service_term", "The current term, by service"),
            commit: metrics.gauges("synod_service_commit_index", "The last committed index, by service"),
            applied: metrics.gauges("synod_service_applied_index", "The last applied index, by service"),
            lag: metrics.gauges(
                "synod_service_member_lag_entries",
                "Entries of the leader's log that a member has not on its disk, by service and member; told by the leader",
            ),
        }
    }

    /// Shows how many services there are.
    pub(crate) fn count(&self, services: usize) {
        self.services.set(whole(services as u64));
    }

    /// Shows how services stand, in place of what was shown before.
    pub(crate) fn tell<'a>(
        &self,
        told: impl Iterator<Item = (&'a String, &'a Option<Result<Status, ReplicaError>>)>,
        has_mismatch: &dyn Fn(&str) -> bool,
    ) {
        let Self { stopped, differs, has_leader, leads, term, commit, applied, lag, .. } = self;
        for family in [stopped, differs, has_leader, leads, term, commit, applied, lag] {
            family.clear();
        }
        for (service, status) in told {
            if let Some(status) = status {
                self.tell_service(service, status, has_mismatch);
            }
        }
    }

    fn tell_service(
        &self,
        service: &str,
        status: &Result<Status, ReplicaError>,
        has_mismatch: &dyn Fn(&str) -> bool,
    ) {
        let labels: Labels = vec![("service", service.to_owned())];
        let set = |family: &GaugeFamily, value: i64| _ = family.get_or_create(&labels).set(value);
        set(&self.stopped, status.is_err().into());
        let Ok(status) = status else { return set(&self.has_leader, 0) };
        if service.starts_with(VOTER_MACHINES) {
            let is_member = status.membership.member(status.id).is_some();
            set(&self.differs, (is_member && has_mismatch(service)).into());
        }
        set(&self.has_leader, status.leader.is_some().into());
        set(&self.leads, (status.role == Role::Leader).into());
        set(&self.term, whole(status.term.0));
        set(&self.commit, whole(status.commit.0));
        set(&self.applied, whole(status.applied.0));
        let own = (status.role == Role::Leader).then_some((&status.id, &status.durable_index));
        for (&member, &LogIndex(matched)) in status.match_index.iter().chain(own) {
            let name = if member == status.id { Some(self.node.clone()) } else { self.links.name_of(member) };
            let name = name.map_or_else(|| member.to_string(), |name| name.to_string());
            let labels: Labels = vec![("service", service.to_owned()), ("member", name)];
            self.lag.get_or_create(&labels).set(whole(status.last_index.0.saturating_sub(matched)));
        }
    }
}

fn whole(value: u64) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}
