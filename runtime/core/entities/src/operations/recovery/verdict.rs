//! Decides from the reports of its replicas whether a shard has lost its majority, and where it goes on. No I/O.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use synod_protocols::NodeId;
use synod_protocols::quorum::Tally;
use synod_protocols::raft::Membership;
use synod_protocols::shard::Placement;
use synod_protocols::small_code::SortCold;

use crate::messages::recovery::ReplicaReport;
use crate::persistence::recovery_epoch::{ShardRecovery, is_recovering};

/// A shard that cannot elect a leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LostShard {
    /// Its pool.
    pub pool: String,
    /// Its number.
    pub shard: u32,
    /// What a recovery does with it.
    pub fate: ShardFate,
    /// The node on which it goes on, or would begin empty. `None` while it is waiting.
    pub node: Option<String>,
    /// The replicas that have data, the best one first.
    pub replicas: Vec<SurvivingReplica>,
    /// The hosts that may have a replica, did not answer, and are not known to be lost.
    pub waiting_for: Vec<String>,
    /// The hosts whose replicas cannot start, because a file is damaged or missing. Those may have later changes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub damaged: Vec<String>,
    /// While it is recovering, the index at which it goes on. The restore of an earlier backup needs this as its floor.
    #[serde(default)]
    pub floor: Option<u64>,
}

/// A replica of a [`LostShard`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SurvivingReplica {
    /// Its node.
    pub node: String,
    /// The term of the last entry in its log.
    pub term: u64,
    /// The index of that entry.
    pub index: u64,
}

/// What a recovery does with a [`LostShard`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ShardFate {
    /// It goes on from the best replica.
    Recoverable,
    /// No replica has data. It begins empty if the operator says so.
    NoReplica,
    /// Nothing: a silent node may have its majority or a better replica, or no host runs.
    Waiting,
    /// Its recovery is decided, and has not ended yet.
    Recovering,
}

/// What the replicas of one shard have answered.
pub(crate) type Reports = BTreeMap<NodeId, ReplicaReport>;

/// What is known of the hosts of a pool.
pub(crate) struct PoolSurvey<'a> {
    pub(crate) pool: String,
    pub(crate) placement: &'a Placement,
    /// The nodes with a link to this one, and this one.
    pub(crate) linked: &'a BTreeSet<NodeId>,
    /// The nodes that the operator has given up, and that have no link.
    pub(crate) gone: &'a BTreeSet<NodeId>,
}

/// Whether these replicas have a leader, or can elect one (Raft §5.4.1).
pub(crate) fn has_majority(reports: &Reports) -> bool {
    reports.iter().filter(|(_, report)| report.has_voice).any(|(node, candidate)| {
        let grants = |voter| reports.get(&voter).is_some_and(|it| it.has_voice && it.end <= candidate.end);
        Membership::decode(&candidate.membership).is_some_and(|membership| {
            // Only voters campaign, so only they forget a leader that is gone.
            candidate.knows_leader && membership.is_voter(*node)
                || membership.quorum().tally(|voter| Some(grants(voter))) == Tally::Won
        })
    })
}

impl PoolSurvey<'_> {
    /// `None` if the shard works. Otherwise what the operator sees, and the recovery if one is possible.
    ///
    /// `vacant` are the hosts that have reported that their disks have nothing of the shard.
    pub(crate) fn judge(
        &self,
        shard: u32,
        reports: &Reports,
        vacant: &BTreeSet<NodeId>,
    ) -> Option<(LostShard, Option<ShardRecovery>)> {
        let (place, name) =
            (&self.placement.shards[shard as usize], |it| self.placement.name_of(it).to_owned());
        let listed = || place.replicas.iter().map(|replica| replica.node);
        let has_data = |report: &ReplicaReport| report.end.1 > 0;
        let has_failed = |node| {
            self.gone.contains(&node) || place.has_moved && reports.get(&node).is_some_and(|it| !has_data(it))
        };
        let is_under_way = is_recovering(place) && !listed().any(has_failed);
        if !is_under_way && has_majority(reports) {
            return None;
        }
        let mut survivors: Vec<_> = reports.iter().filter(|(_, report)| has_data(report)).collect();
        survivors.sort_cold_by_key(|(_, report)| {
            (std::cmp::Reverse(report.end), report.is_impaired == Some(true))
        });
        // The placement may be older than the shard's members, after a recovery of the first map.
        let voters = survivors.first().and_then(|(_, best)| Membership::decode(&best.membership));
        let is_down = |node: &NodeId| self.placement.hosts.contains_key(node) && !self.linked.contains(node);
        let unlisted =
            voters.iter().flat_map(Membership::voters).filter(|it| is_down(it) && place.on(*it).is_none());
        // Any host that runs may have a replica on its disk. One that has answered also runs a version that can recover a shard.
        let others =
            self.running().filter(|it| !is_under_way && place.on(*it).is_none() && !vacant.contains(it));
        let silent = listed().chain(unlisted.filter(|_| !is_recovering(place))).chain(others);
        let silent = silent.filter(|node| !reports.contains_key(node) && !self.gone.contains(node));
        let best = survivors.first().map(|(best, _)| **best);
        let waiting_for: Vec<String> = silent.map(name).collect();
        let (fate, node) = match (best, self.empty_host(shard)) {
            _ if is_under_way => (ShardFate::Recovering, listed().next()),
            _ if !waiting_for.is_empty() => (ShardFate::Waiting, None),
            (Some(best), _) => (ShardFate::Recoverable, Some(best)),
            (None, Some(host)) => (ShardFate::NoReplica, Some(host)),
            (None, None) => (ShardFate::Waiting, None),
        };
        let memberships = reports.values().filter_map(|report| Membership::decode(&report.membership));
        let members =
            memberships.flat_map(|it| it.members().keys().copied().chain(it.voters()).collect::<Vec<_>>());
        let recovery = node.filter(|_| !is_under_way).map(|node| ShardRecovery {
            shard,
            epoch: place.epoch,
            node,
            has_data: fate == ShardFate::Recoverable,
            members: members.chain(reports.keys().copied()).collect(),
        });
        let replicas = survivors.iter().map(|(node, report)| SurvivingReplica {
            node: name(**node),
            term: report.end.0,
            index: report.end.1,
        });
        let (pool, node, replicas) = (self.pool.clone(), node.map(name), replicas.collect());
        let floor = is_under_way.then_some(place.epoch);
        let damaged =
            reports.iter().filter(|(_, it)| it.is_unusable()).map(|(node, _)| name(*node)).collect();
        Some((LostShard { pool, shard, fate, node, replicas, waiting_for, damaged, floor }, recovery))
    }

    /// Where a shard without data would begin.
    fn empty_host(&self, shard: u32) -> Option<NodeId> {
        let is_wanted = |node: &NodeId| self.placement.hosts[node].is_wanted();
        let best = self.running().map(|node| is_wanted(&node)).max()?;
        let hosts: Vec<NodeId> = self.running().filter(|node| is_wanted(node) == best).collect();
        Some(hosts[shard as usize % hosts.len()])
    }

    /// The hosts that have a link.
    pub(crate) fn running(&self) -> impl Iterator<Item = NodeId> {
        self.placement.hosts.keys().copied().filter(|node| self.linked.contains(node))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::persistence::recovery_epoch::STRIDE;

    /// A replica of a group of the nodes 1, 2 and 3.
    fn report(node: u64, term: u64, index: u64) -> (NodeId, ReplicaReport) {
        let membership = Membership::founding(&[1, 2, 3].map(NodeId).into(), &BTreeSet::new()).encode();
        let end = (term, index);
        (
            NodeId(node),
            ReplicaReport {
                end,
                membership,
                has_voice: index > 0,
                knows_leader: false,
                is_impaired: None,
                snapshot_bytes: 0,
            },
        )
    }

    fn founded() -> Placement {
        Placement::founding([1, 2, 3].map(|node| (NodeId(node), format!("n{node}"))), 1)
    }

    fn judge(
        placement: &Placement,
        gone: &[u64],
        reports: &[(NodeId, ReplicaReport)],
    ) -> Option<(LostShard, Option<ShardRecovery>)> {
        let (linked, gone) =
            (reports.iter().map(|it| it.0).collect(), gone.iter().copied().map(NodeId).collect());
        let survey = PoolSurvey { pool: String::new(), placement, linked: &linked, gone: &gone };
        survey.judge(0, &reports.iter().cloned().collect(), &BTreeSet::new())
    }

    #[test]
    fn only_a_shard_that_cannot_elect_is_recovered_and_from_the_latest_log() {
        let mute = |(node, report)| (node, ReplicaReport { has_voice: false, ..report });
        let led = |(node, report)| (node, ReplicaReport { knows_leader: true, ..report });
        let impaired = |(node, report)| (node, ReplicaReport { is_impaired: Some(true), ..report });
        let unusable = |node| (NodeId(node), ReplicaReport::unusable());
        for (gone, reports, expected) in [
            (&[3][..], vec![report(1, 2, 9), report(2, 2, 7)], None),
            (&[2, 3], vec![led(report(1, 2, 9))], None),
            (&[2, 3], vec![report(1, 2, 9)], Some((ShardFate::Recoverable, "n1"))),
            (&[3], vec![report(1, 2, 9)], Some((ShardFate::Waiting, ""))),
            (
                &[],
                vec![report(1, 0, 0), report(2, 1, 4), report(3, 0, 0)],
                Some((ShardFate::Recoverable, "n2")),
            ),
            (&[3], vec![report(1, 2, 9), mute(report(2, 3, 8))], Some((ShardFate::Recoverable, "n2"))),
            (
                &[3],
                vec![impaired(report(1, 2, 9)), mute(report(2, 2, 9))],
                Some((ShardFate::Recoverable, "n2")),
            ),
            (
                &[3],
                vec![impaired(report(1, 2, 9)), mute(report(2, 2, 8))],
                Some((ShardFate::Recoverable, "n1")),
            ),
            (&[], vec![unusable(1), report(2, 1, 4), unusable(3)], Some((ShardFate::Recoverable, "n2"))),
            (&[], vec![unusable(1), report(2, 1, 4), report(3, 1, 4)], None),
            (&[3], vec![unusable(1), unusable(2)], Some((ShardFate::NoReplica, "n1"))),
            (&[1, 2], vec![report(3, 0, 0)], Some((ShardFate::NoReplica, "n3"))),
            (&[1, 2, 3], vec![], Some((ShardFate::Waiting, ""))),
        ] {
            let found = judge(&founded(), gone, &reports);
            let found = found.as_ref().map(|(it, _)| (it.fate, it.node.as_deref().unwrap_or_default()));
            assert_eq!(found, expected, "without {gone:?}: {reports:?}");
        }
    }

    #[test]
    fn a_recovery_is_decided_once_and_again_only_if_its_node_is_lost_too() {
        let (mut placement, reports) = (founded(), [report(1, 2, 9)]);
        let recovery = judge(&placement, &[2, 3], &reports).unwrap().1.unwrap();
        assert!(recovery.enter(&mut placement, STRIDE) && !recovery.enter(&mut placement, 2 * STRIDE));
        let (shard, again) = judge(&placement, &[2, 3], &reports).unwrap();
        assert_eq!((shard.fate, again), (ShardFate::Recovering, None));
        assert_eq!(judge(&placement, &[], &[report(1, 0, 0)]).unwrap().0.fate, ShardFate::NoReplica);
        let second = judge(&placement, &[1], &[report(2, 2, 7)]).unwrap().1.unwrap();
        assert!(second.enter(&mut placement, 2 * STRIDE));
        let erases: Vec<bool> = placement.hosts.values().map(|host| host.leftovers.contains(&0)).collect();
        assert_eq!(erases, [true, false, true]);
    }

    #[test]
    fn a_replica_that_did_not_report_is_not_given_up() {
        let (mut stale, reports) = (founded(), [report(1, 2, 9)]);
        stale.shards[0].replicas.retain(|replica| replica.node != NodeId(3));
        assert_eq!(judge(&stale, &[2], &reports).unwrap().0.waiting_for, ["n3"]);

        let mut placement = founded();
        assert!(judge(&placement, &[2, 3], &reports).unwrap().1.unwrap().enter(&mut placement, STRIDE));
        let (linked, gone) = ([NodeId(2)].into(), [NodeId(1)].into());
        let survey = PoolSurvey { pool: String::new(), placement: &placement, linked: &linked, gone: &gone };
        let (shard, _) = survey.judge(0, &Reports::new(), &BTreeSet::new()).unwrap();
        assert_eq!((shard.fate, shard.waiting_for), (ShardFate::Waiting, vec!["n2".to_owned()]));
        let (shard, _) = survey.judge(0, &[report(2, 2, 7)].into(), &BTreeSet::new()).unwrap();
        assert_eq!((shard.fate, shard.node.as_deref()), (ShardFate::Recoverable, Some("n2")));
    }
}
