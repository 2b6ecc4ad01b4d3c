//! Computes how many more nodes may fail, from the nodes that answer. The view cannot tell, because it stands still without a majority.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use synod::protocols::shard::ShardPlace;
use synod::protocols::vec_map::VecMap;
use synod::services::entities::Entities;
use synod::services::members::ClusterStatus;

use crate::reports::messages::HealthReport;
use crate::reports::survey::Silence;

/// The state of the cluster that the overview judges.
pub(super) struct ClusterHealth {
    pub(super) status: ClusterStatus,
    pub(super) reports: VecMap<String, HealthReport>,
    pub(super) silent: BTreeMap<String, Silence>,
}

/// How many more nodes the first map or the shards can lose.
pub(super) enum Tolerance {
    /// There is nothing to lose, or this node does not know its members.
    Unknown,
    Spare(usize),
    /// So many groups lack a majority, for want of these nodes.
    Lost {
        groups: usize,
        missing: BTreeSet<String>,
    },
}

impl ClusterHealth {
    pub(super) fn first_map(&self) -> Tolerance {
        let electors: Vec<&str> =
            self.status.voters.iter().chain(&self.status.witnesses).map(|it| it.as_str()).collect();
        let is_counted = |name: &str| !self.reports.values().any(|report| report.uncounted.contains(name));
        Tolerance::of(&electors, |name| self.runs(name) && is_counted(name))
    }

    /// That of the weakest shard. A replica that is arriving has no vote yet.
    pub(super) fn shards(&self, pools: &[Arc<Entities>]) -> Tolerance {
        let mut weakest = Tolerance::Unknown;
        for placement in
            pools.iter().filter(|pool| pool.has_read_placement()).map(|pool| pool.known_placement())
        {
            let of_shard = |place: &ShardPlace| {
                let voters =
                    place.replicas.iter().filter(|it| place.moving.is_none() || it.since < place.epoch);
                let voters: Vec<&str> = voters.map(|replica| placement.name_of(replica.node)).collect();
                Tolerance::of(&voters, |name| self.runs(name))
            };
            weakest = placement.shards.iter().map(of_shard).fold(weakest, Tolerance::and);
        }
        weakest
    }

    /// The leader of the first map in the highest term that a member reports. `None` inside if that term has none.
    pub(super) fn leader(&self) -> Option<Option<&str>> {
        let (_, leader) = self.reports.values().filter_map(|report| report.first_map.as_ref()).max()?;
        Some(leader.as_deref())
    }

    /// Since when a member has given no sign, as far as any node knows.
    pub(super) fn silent_since_ms(&self, wanted: &str) -> Option<u64> {
        let member = self.status.view.members.iter().find(|(name, _)| name.as_str() == wanted);
        match self.silent.get(wanted) {
            Some(Silence::Down | Silence::NoDashboard) => member.map(|(_, member)| member.since_ms),
            Some(Silence::NoAnswer) | None => {
                self.reports.values().filter_map(|report| report.unreachable.get(wanted)).min().copied()
            }
        }
    }

    fn runs(&self, name: &str) -> bool {
        self.reports.lookup(name).is_some() || self.silent.get(name) == Some(&Silence::NoDashboard)
    }
}

impl Tolerance {
    pub(super) const fn spare(&self) -> Option<usize> {
        match self {
            Self::Spare(spare) => Some(*spare),
            Self::Unknown | Self::Lost { .. } => None,
        }
    }

    /// The tolerance of both together.
    pub(super) fn and(self, other: Self) -> Self {
        match (self, other) {
            (Self::Lost { groups, mut missing }, Self::Lost { groups: more, missing: others }) => {
                missing.extend(others);
                Self::Lost { groups: groups + more, missing }
            }
            (lost @ Self::Lost { .. }, _) | (_, lost @ Self::Lost { .. }) => lost,
            (Self::Spare(one), Self::Spare(other)) => Self::Spare(one.min(other)),
            (Self::Unknown, known) | (known, Self::Unknown) => known,
        }
    }

    fn of(voters: &[&str], runs: impl Fn(&str) -> bool) -> Self {
        if voters.is_empty() {
            return Self::Unknown;
        }
        let missing: BTreeSet<String> =
            voters.iter().filter(|it| !runs(it)).map(ToString::to_string).collect();
        let spare = (voters.len() - missing.len()).checked_sub(voters.len() / 2 + 1);
        spare.map_or(Self::Lost { groups: 1, missing }, Self::Spare)
    }
}
