//! Takes the cuts of a continuous backup, and decides whether one is needed and whether it continues the last one.
//!
//! A cut copies nothing. It marks the shards as a full backup freezes them, and then the first map and the declared state machines.

use std::collections::BTreeSet;
use std::time::Duration;

use synod_actors::boxed_join::join_all;
use synod_cluster::backup_parts::messages::GroupProgress;
use synod_cluster::hosting::members_by_id;
use synod_cluster::node::{BackupError, KV, Node};
use synod_cluster::replicated::{
    ActorForwarder, Forward, LeaderReply, LeaderRequest, Proof, machine_of_part, part_of_service,
    service_of_part,
};
use synod_entities::{PoolName, mark_shards};
use synod_protocols::raft::Restoration;
use synod_protocols::small_code::SortCold;
use synod_protocols::{LogIndex, NodeId};
use synod_storage::{GroupMark, LogMarks};
use tokio::time::{Instant, sleep};

/// How long a group may take to find its leader.
const MARK_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// The members that have answered, this node first, each with its replicas in the order of their names.
pub(super) struct MemberProgress(pub(super) Vec<(String, Vec<GroupProgress>)>);

pub(super) struct MarkedCut {
    pub(super) marks: LogMarks,
    pub(super) is_moment: bool,
    /// The parts of the declared state machines that no leader has marked.
    pub(super) behind: Vec<String>,
}

impl MemberProgress {
    /// The members that have a replica of a group, each with its progress.
    pub(super) fn of<'a>(&'a self, service: &str) -> Vec<(&'a str, &'a GroupProgress)> {
        let mut found = Vec::new();
        for (member, groups) in &self.0 {
            if let Ok(at) = groups.binary_search_by(|it| it.service.as_str().cmp(service)) {
                found.push((member.as_str(), &groups[at]));
            }
        }
        found
    }

    /// Whether a group may have a write after its mark, or has not reached its mark and so may have lost entries.
    pub(super) fn has_changed(&self, group: &GroupMark) -> bool {
        let replicas = self.of(&service_of(group));
        if replicas.is_empty() {
            // The program may no longer declare it.
            return machine_of_part(&group.part).is_none();
        }
        replicas.iter().any(|(_, it)| it.written > group.index.0)
            || replicas.iter().all(|(_, it)| it.applied < group.index.0)
    }

    /// The parts of the declared state machines that run or have a mark, without the skipped ones.
    pub(super) fn machines(&self, saved: &LogMarks, skip: &BTreeSet<String>) -> BTreeSet<String> {
        let running = self.0.iter().flat_map(|(_, groups)| groups).map(|it| part_of_service(&it.service));
        let mut parts = BTreeSet::new();
        for part in running.chain(saved.groups.iter().map(|it| it.part.clone())) {
            if machine_of_part(&part).is_some() && !skip.contains(&part) {
                parts.insert(part);
            }
        }
        parts
    }
}

/// Takes a cut. A state machine without a leader keeps its mark of `saved`, so that it does not stop the backup of the others.
///
/// `slow` counts the attempts in which the hosts of the shards were too slow.
pub(super) async fn mark(
    node: &Node,
    progress: &MemberProgress,
    machines: BTreeSet<String>,
    saved: &LogMarks,
    slow: &mut u32,
) -> Result<MarkedCut, BackupError> {
    let taken_ms = node.env().clock.wall().as_millis() as u64;
    let (mut groups, is_moment) = mark_shards(node, slow).await?;
    // After the shards, so that the first map has the schemas and formats on which their entries rely.
    let mut parts = vec![part_of_service(KV)];
    parts.extend(machines);
    let indexes = join_all(parts.iter().map(|part| mark_service(node, progress, part))).await;
    let mut behind = Vec::new();
    for (part, index) in parts.into_iter().zip(indexes) {
        if let Some(index) = index {
            groups.push(GroupMark { part, section: 0, index, checksum: 0 });
        } else if machine_of_part(&part).is_some() {
            groups.extend(saved.groups.iter().find(|it| it.part == part).cloned());
            behind.push(part);
        } else {
            return Err(BackupError::of("the first map has no leader that answers"));
        }
    }
    groups.sort_cold_by(|one, other| (&one.part, one.section).cmp(&(&other.part, other.section)));
    Ok(MarkedCut { marks: LogMarks { timeline: saved.timeline, taken_ms, groups }, is_moment, behind })
}

/// Why no entries lead from `saved` to `marks`.
pub(super) fn discontinuity(saved: &LogMarks, marks: &LogMarks) -> Option<String> {
    if !marks.has_groups_of(saved) {
        return Some("the cluster has other pools or state machines than at the last segment".to_owned());
    }
    let is_broken = |(from, to): &(&GroupMark, &GroupMark)| {
        to.index < from.index || Restoration::parts(from.index, to.index)
    };
    saved.groups.iter().zip(&marks.groups).find(is_broken).map(|(group, _)| other_history(group))
}

pub(super) fn other_history(group: &GroupMark) -> String {
    format!("{} was recovered or set back since the last segment", service_of(group))
}

/// The name of a group's replicated service.
pub(super) fn service_of(group: &GroupMark) -> String {
    match PoolName::of_backup_part(&group.part) {
        Some(pool) => pool.group(group.section),
        None => service_of_part(&group.part).unwrap_or_default().to_owned(),
    }
}

/// The commit index of a service. `None` if no leader answers in time.
async fn mark_service(node: &Node, progress: &MemberProgress, part: &str) -> Option<LogIndex> {
    let service = service_of_part(part)?;
    let members = members_by_id(progress.of(service).into_iter().map(|(member, _)| member)).ok()?;
    let ids: Vec<NodeId> = members.keys().copied().collect();
    let replicas = ActorForwarder::new(node.system().clone(), service, members);
    let until = Instant::now() + MARK_TIMEOUT;
    while !ids.is_empty() && Instant::now() < until {
        for id in &ids {
            // The round proves that no other leader has committed more.
            let reply = replicas.ask(*id, LeaderRequest::ReadIndex(Proof::Round), MARK_TIMEOUT).await;
            if let Ok(LeaderReply::Index(index)) = reply {
                return Some(index);
            }
        }
        sleep(RETRY_DELAY).await;
    }
    None
}
