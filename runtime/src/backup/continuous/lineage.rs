//! The clusters that have written to a place, and which of them follows which. It does no I/O.
//!
//! Each cluster stores empty files: `.cluster.IDENTITY.ORIGIN.TIME` for itself, and `.cluster.IDENTITY.saw.OTHER` for each other cluster
//! whose files it finds. Two clusters that saw each other ran at the same time, whatever their clocks said. Release 0.4.0 stores
//! no such files, so only dates order its clusters.
//!
//! `….saw.OTHER.NUMBER` also has the other cluster's last segment at that moment. A later segment shows that both ran at the same
//! time, even if the other cluster has recorded nothing.

use synod_protocols::small_code::SortCold;

use super::names::{CLUSTER_FILE, PLACE_FILE, SCHEDULE_FILE, SegmentId, timeline_of, timeline_of_backup};

/// The beginnings of the names of the hidden files that show a cluster.
pub(super) const CLUSTER_PREFIXES: [&str; 3] = [CLUSTER_FILE, SCHEDULE_FILE, PLACE_FILE];
const FOUNDED: &str = "founded";
const RESTORED: &str = "restored";
const SAW: &str = "saw";

/// One cluster that has files in a place.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PlaceCluster {
    /// Its name, if one of its backups was read.
    pub name: Option<String>,
    /// The node that wrote that backup.
    pub node: Option<String>,
    /// The earliest and the latest date of its files, in milliseconds since 1970.
    pub dates_ms: Option<(u64, u64)>,
    pub(super) timeline: u64,
    /// Whether it is known to have no full backup.
    pub(super) lacks_backup: bool,
    origin: Option<ClusterOrigin>,
    seen: Vec<u64>,
    /// For a timeline in `seen`, the number of its last segment when this cluster found it.
    seen_ends: Vec<(u64, u64)>,
    /// The number of its last segment, or 0.
    last_segment: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ClusterOrigin {
    /// It began without data, so it continues no other cluster.
    Founded,
    /// A restore or a recovery made it.
    Restored,
}

impl PlaceCluster {
    /// Its identity, as the names of its files have it.
    #[must_use]
    pub fn identity(&self) -> String {
        format!("{:016x}", self.timeline)
    }

    /// Whether the name of a file that has `identity` is of this cluster.
    #[must_use]
    pub fn has_identity(&self, identity: &str) -> bool {
        timeline_of(identity) == Some(self.timeline)
    }

    /// Whether it has stored its own record. Otherwise only its dates show which cluster it follows.
    pub(super) const fn is_recorded(&self) -> bool {
        self.origin.is_some()
    }

    pub(super) fn add_segment(&mut self, id: SegmentId) {
        self.last_segment = self.last_segment.max(id.number);
        self.add_date(id.time_ms);
    }

    pub(super) fn add_date(&mut self, time_ms: u64) {
        let (first_ms, last_ms) = self.dates_ms.unwrap_or((time_ms, time_ms));
        self.dates_ms = Some((first_ms.min(time_ms), last_ms.max(time_ms)));
    }

    /// Whether it began after `other` had ended, and can have its data.
    pub(super) fn follows(&self, other: &Self) -> bool {
        let is_unrelated = self.origin == Some(ClusterOrigin::Founded) && !other.lacks_backup;
        if is_unrelated || other.seen.contains(&self.timeline) {
            return false;
        }
        if other.origin.is_some() && self.seen.contains(&other.timeline) {
            let has_gone_on =
                |&(timeline, end): &(u64, u64)| timeline == other.timeline && other.last_segment > end;
            return !self.seen_ends.iter().any(has_gone_on);
        }
        self.dates_ms.map(|(first_ms, _)| first_ms) > other.dates_ms.map(|(_, last_ms)| last_ms)
    }

    fn has_sibling_in(&self, clusters: &[Self]) -> bool {
        clusters.iter().any(|it| !self.is_in_line_with(it))
    }

    fn is_in_line_with(&self, other: &Self) -> bool {
        self.timeline == other.timeline || self.follows(other) || other.follows(self)
    }
}

/// The clusters that the hidden files and the scheduled backups among `names` show.
pub(super) fn clusters_in(names: &[String]) -> Vec<PlaceCluster> {
    let mut clusters = Vec::new();
    for name in names {
        // A place that was emptied can get a cluster's next backup before its hidden files.
        if let Some(timeline) = timeline_of_backup(name) {
            cluster_entry(&mut clusters, timeline);
        }
        let Some(prefix) = CLUSTER_PREFIXES.into_iter().find(|it| name.starts_with(it)) else { continue };
        let mut fields = name[prefix.len()..].split('.');
        let Some(timeline) = fields.next().and_then(timeline_of) else { continue };
        let cluster = cluster_entry(&mut clusters, timeline);
        let date = match (prefix, fields.next()) {
            (PLACE_FILE, date) => date,
            (CLUSTER_FILE, Some(SAW)) => {
                let other = fields.next().and_then(timeline_of);
                let end = fields.next().and_then(|it| it.parse::<u64>().ok());
                cluster.seen.extend(other);
                cluster.seen_ends.extend(other.zip(end));
                None
            }
            (CLUSTER_FILE, Some(FOUNDED)) => {
                cluster.origin = Some(ClusterOrigin::Founded);
                fields.next()
            }
            (CLUSTER_FILE, Some(RESTORED)) => {
                cluster.origin = Some(ClusterOrigin::Restored);
                fields.next()
            }
            _ => None,
        };
        if let Some(time_ms) = date.and_then(|it| it.parse().ok()) {
            cluster.add_date(time_ms);
        }
    }
    clusters
}

pub(super) fn cluster_entry(clusters: &mut Vec<PlaceCluster>, timeline: u64) -> &mut PlaceCluster {
    let at = clusters.iter().position(|it| it.timeline == timeline).unwrap_or_else(|| {
        clusters.push(PlaceCluster { timeline, ..PlaceCluster::default() });
        clusters.len() - 1
    });
    &mut clusters[at]
}

/// The files that the cluster `timeline` has to add to `names`, in the order in which to store them.
///
/// `ends` are the last segments of the other clusters.
pub(super) fn missing_records(
    names: &[String],
    ends: &[SegmentId],
    timeline: u64,
    origin: ClusterOrigin,
    since_ms: u64,
) -> Vec<String> {
    let mut clusters = clusters_in(names);
    let own = cluster_entry(&mut clusters, timeline).clone();
    let prefix = format!("{CLUSTER_FILE}{timeline:016x}");
    let unseen = clusters.iter().filter(|it| it.timeline != timeline && !own.seen.contains(&it.timeline));
    let record_of = |other: &PlaceCluster| match ends.iter().find(|it| it.timeline == other.timeline) {
        Some(end) => format!("{prefix}.{SAW}.{}.{}", other.identity(), end.number),
        None => format!("{prefix}.{SAW}.{}", other.identity()),
    };
    let mut records: Vec<String> = unseen.map(record_of).collect();
    if own.origin.is_none() {
        let origin = match origin {
            ClusterOrigin::Founded => FOUNDED,
            ClusterOrigin::Restored => RESTORED,
        };
        records.push(format!("{prefix}.{origin}.{since_ms:013}"));
    }
    records
}

/// The identities of the other clusters in `names` that the cluster `timeline` does not follow, or that are siblings of each other.
///
/// `ends` are the last segments of the other clusters.
pub(super) fn siblings_of(names: &[String], ends: &[SegmentId], timeline: u64) -> Vec<String> {
    let mut others = clusters_in(names);
    for end in ends {
        cluster_entry(&mut others, end.timeline).add_segment(*end);
    }
    let own = cluster_entry(&mut others, timeline).clone();
    others.retain(|it| it.timeline != timeline);
    let siblings = others.iter().filter(|it| !own.follows(it) || it.has_sibling_in(&others));
    siblings.map(PlaceCluster::identity).collect()
}

/// The cluster that follows all others. `None` if two are siblings, because no file shows which of them a later cluster continues.
pub(super) fn last_of(clusters: &[PlaceCluster]) -> Option<&PlaceCluster> {
    if clusters.iter().any(|it| it.has_sibling_in(clusters)) {
        return None;
    }
    clusters.iter().find(|last| clusters.iter().all(|it| it.timeline == last.timeline || last.follows(it)))
}

/// `chosen` with its predecessors and successors, from the oldest on. It leaves out those that are siblings of each other,
/// and successors that may continue a sibling of `chosen`.
pub(super) fn line_of(clusters: &[PlaceCluster], chosen: &PlaceCluster) -> Vec<PlaceCluster> {
    let (mut related, siblings): (Vec<&PlaceCluster>, Vec<&PlaceCluster>) =
        clusters.iter().partition(|it| it.is_in_line_with(chosen));
    related.retain(|it| !it.follows(chosen) || !siblings.iter().any(|sibling| it.follows(sibling)));
    let ordered = related.iter().filter(|one| related.iter().all(|other| one.is_in_line_with(other)));
    let mut line: Vec<PlaceCluster> = ordered.map(|it| (*it).clone()).collect();
    line.sort_cold_by_key(|one| related.iter().filter(|other| one.follows(other)).count());
    line
}
