//! Reads from a place the line of clusters that a restore follows, and as few names of segments as the question needs.

use std::io;
use std::path::Path;

use synod_macros::boxed;
use synod_protocols::small_code::SortCold;
use synod_storage::ArchiveReader;

use super::index::{FullBackup, PlaceIndex};
use super::lineage::{PlaceCluster, cluster_entry, clusters_in, last_of, line_of};
use super::names::{BaseMarker, SEGMENT_FOLDER, SegmentName, timeline_of};
use super::place::{BackupPlace, HEADER_BYTES_MAX};
use super::segment_listing::{list_from, list_tail, list_timelines, timeline_prefix};

/// How many backups of a cluster are tried for its name, if they are damaged.
const NAME_ATTEMPTS: usize = 3;
/// Maximum number of names that one pruning lists. The next pruning goes on from there.
const PRUNED_NAMES_MAX: usize = 100_000;

/// A place, and a listing of its top level.
pub struct PlaceReader<'a> {
    /// The place.
    pub place: &'a dyn BackupPlace,
    /// The names in its top level.
    pub names: &'a [String],
    /// The scheduled backups among them.
    pub backups: Vec<FullBackup>,
}

/// What a restore asks of a place.
#[derive(Clone, Copy, Debug, Default)]
pub struct HistoryQuery<'a> {
    /// The name in the node's file. Clusters of other names count only if none has this one.
    pub cluster: Option<&'a str>,
    /// The cluster that the operator has chosen.
    pub identity: Option<&'a str>,
    /// The time of the point. `None` for the latest one.
    pub at_ms: Option<u64>,
}

/// One line of clusters.
pub struct PlaceHistory {
    /// It has the point that was asked for, and the later files. It may lack earlier points.
    pub index: PlaceIndex,
    /// The predecessors of the chosen cluster from the oldest on, and then that cluster. Empty if the place has none.
    pub line: Vec<PlaceCluster>,
    /// The clusters that give neither points nor erasures.
    pub others: Vec<PlaceCluster>,
}

/// Why no line of clusters was read.
#[derive(Debug)]
pub enum NoHistory {
    /// The place cannot be read.
    Io(io::Error),
    /// The query chooses none of these clusters.
    Unchosen(Vec<PlaceCluster>),
}

impl PlaceHistory {
    /// The first date of the chosen cluster, if it is the last of its line only because that date is after `plausible_ms`.
    #[must_use]
    pub fn future_start_ms(&self, plausible_ms: u64) -> Option<u64> {
        let (chosen, earlier) = self.line.split_last()?;
        let (start_ms, _) = chosen.dates_ms?;
        let has_rival =
            earlier.iter().filter_map(|it| it.dates_ms).any(|(first_ms, _)| first_ms <= plausible_ms);
        (start_ms > plausible_ms && has_rival && !chosen.is_recorded()).then_some(start_ms)
    }
}

impl PlaceReader<'_> {
    /// Chooses a cluster, and lists the segments of its line.
    ///
    /// # Errors
    /// [`NoHistory`] if only an operator can choose, or the place cannot be read.
    #[boxed]
    pub async fn history(&self, query: &HistoryQuery<'_>) -> Result<PlaceHistory, NoHistory> {
        let (mut clusters, mut names) = (Vec::new(), Vec::new());
        for mut cluster in self.clusters().await.map_err(NoHistory::Io)? {
            let tail = self.tail(cluster.timeline, query.at_ms).await.map_err(NoHistory::Io)?;
            if let Some(last) = tail.iter().rev().find_map(|it| SegmentName::parse(it)) {
                cluster.add_segment(last.id);
            } else if cluster.lacks_backup {
                continue;
            }
            self.read_name(&mut cluster).await.map_err(NoHistory::Io)?;
            clusters.push(cluster);
            names.extend(tail);
        }
        let (mut line, length) =
            choose(&clusters, query).ok_or_else(|| NoHistory::Unchosen(clusters.clone()))?;
        let timelines: Vec<u64> = line.iter().map(|it| it.timeline).collect();
        clusters.retain(|it| !timelines.contains(&it.timeline));
        let index = PlaceIndex::of_line(self.backups.clone(), &names, &timelines, length);
        line.truncate(length);
        Ok(PlaceHistory { index, line, others: clusters })
    }

    /// The points of all clusters. It lists each segment.
    ///
    /// # Errors
    /// The place cannot be read.
    #[boxed]
    pub async fn whole_index(&self) -> io::Result<PlaceIndex> {
        let mut names = Vec::new();
        for timeline in list_timelines(self.place).await? {
            names.extend(list_from(self.place, timeline, 0).await?.names);
        }
        Ok(PlaceIndex::new(self.backups.clone(), &names))
    }

    /// As [`PlaceIndex::lacks_marker`].
    ///
    /// # Errors
    /// The place cannot be read.
    #[boxed]
    pub async fn lacks_marker(&self, identity: &str, taken_ms: u64) -> io::Result<bool> {
        let Some(timeline) = timeline_of(identity) else { return Ok(false) };
        let names = self.tail(timeline, None).await?;
        Ok(PlaceIndex::new(self.backups.clone(), &names).lacks_marker(identity, taken_ms))
    }

    /// As [`PlaceIndex::obsolete`]. It lists the segments only up to the oldest base.
    ///
    /// # Errors
    /// The place cannot be read.
    #[boxed]
    pub async fn obsolete(&self, identity: &str) -> io::Result<Vec<String>> {
        let Some(timeline) = timeline_of(identity) else { return Ok(Vec::new()) };
        let (prefix, mut names) = (timeline_prefix(timeline), Vec::<String>::new());
        let mut is_last = false;
        while !is_last && names.len() < PRUNED_NAMES_MAX {
            let page =
                self.place.list(SEGMENT_FOLDER, &prefix, names.last().map_or("", String::as_str)).await?;
            is_last = page.is_last || page.names.is_empty() || self.has_base(&page.names, &|_, _| true);
            names.extend(page.names);
        }
        Ok(PlaceIndex::new(self.backups.clone(), &names).obsolete(identity))
    }

    /// The clusters of which the place has any file.
    async fn clusters(&self) -> io::Result<Vec<PlaceCluster>> {
        let mut clusters = clusters_in(self.names);
        for timeline in list_timelines(self.place).await? {
            cluster_entry(&mut clusters, timeline);
        }
        for cluster in &mut clusters {
            cluster.lacks_backup = true;
        }
        for backup in &self.backups {
            let Some(timeline) = backup.timeline else { continue };
            let cluster = cluster_entry(&mut clusters, timeline);
            cluster.lacks_backup = false;
            cluster.add_date(backup.order().0);
        }
        Ok(clusters)
    }

    /// The names of a timeline from a base on that ended by `at_ms`. That base is complete, if the timeline has a complete backup.
    async fn tail(&self, timeline: u64, at_ms: Option<u64>) -> io::Result<Vec<String>> {
        let has_complete = self.backups.iter().any(|it| it.timeline == Some(timeline) && it.is_complete);
        let fits = |marker: &BaseMarker, base: &FullBackup| {
            (base.is_complete || !has_complete) && at_ms.is_none_or(|at_ms| marker.ended_ms <= at_ms)
        };
        let has_backup = self.backups.iter().any(|it| it.timeline == Some(timeline));
        list_tail(self.place, timeline, &|names: &[String]| !has_backup || self.has_base(names, &fits)).await
    }

    fn has_base(&self, names: &[String], fits: &dyn Fn(&BaseMarker, &FullBackup) -> bool) -> bool {
        let mut markers = names.iter().filter_map(|it| BaseMarker::parse(it));
        markers.any(|marker| self.backups.iter().any(|it| it.name == marker.base && fits(&marker, it)))
    }

    async fn read_name(&self, cluster: &mut PlaceCluster) -> io::Result<()> {
        let mut backups: Vec<&FullBackup> =
            self.backups.iter().filter(|it| it.timeline == Some(cluster.timeline)).collect();
        backups.sort_cold_by_key(|it| it.order());
        for backup in backups.into_iter().rev().take(NAME_ATTEMPTS) {
            let beginning = self.place.get(&backup.name, HEADER_BYTES_MAX).await?;
            if let Ok(archive) = ArchiveReader::open(beginning.as_slice(), Path::new(&backup.name)) {
                cluster.name = Some(archive.header().cluster.clone());
                cluster.node = Some(archive.header().node.clone());
                break;
            }
        }
        Ok(())
    }
}

/// The line of the cluster that a query chooses, and the length of its part that ends with that cluster.
fn choose(clusters: &[PlaceCluster], query: &HistoryQuery<'_>) -> Option<(Vec<PlaceCluster>, usize)> {
    let named = match query.identity {
        Some(identity) => Some(clusters.iter().find(|it| it.has_identity(identity))?),
        None if clusters.is_empty() => return Some((Vec::new(), 0)),
        None => None,
    };
    let names = || clusters.iter().filter_map(|it| it.name.as_deref());
    let name = match (named, query.cluster) {
        (Some(cluster), _) => cluster.name.as_deref(),
        (None, Some(wanted)) if names().any(|it| it == wanted) => Some(wanted),
        // A restore may rename a cluster, but has to know which one.
        (None, Some(_)) if names().min() != names().max() => return None,
        (None, _) => None,
    };
    let fits = |it: &&PlaceCluster| name.is_none() || it.name.is_none() || it.name.as_deref() == name;
    let candidates: Vec<PlaceCluster> = clusters.iter().filter(fits).cloned().collect();
    let chosen = named.or_else(|| last_of(&candidates))?;
    let line = line_of(&candidates, chosen);
    let length = line.iter().position(|it| it.timeline == chosen.timeline)? + 1;
    Some((line, length))
}
