//! Asks a directory or a bucket about its clusters and segments, for code that blocks.

use synod::internal::{
    HistoryQuery, NoHistory, PLACE_FILE, PlaceCluster, PlaceHistory, PlaceIndex, PlaceReader,
};

use super::blocking::block_on;
use super::listing::scheduled_backup;
use super::location::BackupLocation;
use super::report::utc;
use crate::failure::Failure;
use crate::table::printable;

impl BackupLocation {
    /// The line of clusters that `query` chooses, as if the `damaged` backups were gone. The inner error has the clusters to choose from.
    pub(super) fn history(
        &self,
        query: HistoryQuery<'_>,
        damaged: &[String],
    ) -> Result<Result<PlaceHistory, Vec<PlaceCluster>>, Failure> {
        let mut names = self.names("")?;
        names.retain(|name| !damaged.contains(name));
        match block_on(Box::pin(self.reader(&names).history(&query)))? {
            Ok(history) => Ok(Ok(history)),
            Err(NoHistory::Unchosen(clusters)) => Ok(Err(clusters)),
            Err(NoHistory::Io(error)) => Err(Failure::of(error)),
        }
    }

    /// The points of all its clusters. It lists each segment.
    pub(super) fn whole_index(&self) -> Result<PlaceIndex, Failure> {
        let names = self.names("")?;
        block_on(Box::pin(self.reader(&names).whole_index()))?.map_err(Failure::of)
    }

    /// Whether a cluster has bases, and its backup that began at `taken_ms` is none.
    pub fn lacks_marker(&self, identity: &str, taken_ms: u64) -> Result<bool, Failure> {
        let names = self.names("")?;
        block_on(Box::pin(self.reader(&names).lacks_marker(identity, taken_ms)))?.map_err(Failure::of)
    }

    /// Deletes the segments of a cluster that no point needs.
    pub fn prune_segments(&self, identity: &str) -> Result<(), Failure> {
        let names = self.names("")?;
        if !names.iter().any(|name| name.starts_with(PLACE_FILE)) {
            return Ok(());
        }
        let obsolete = block_on(Box::pin(self.reader(&names).obsolete(identity)))?.map_err(Failure::of)?;
        obsolete.iter().try_for_each(|name| self.remove(name))
    }

    fn reader<'a>(&'a self, names: &'a [String]) -> PlaceReader<'a> {
        let backups = names.iter().filter_map(|name| scheduled_backup(names, name)).collect();
        PlaceReader { place: self, names, backups }
    }
}

/// Each cluster with what an operator can recognise it by.
pub(super) fn described_clusters(clusters: &[PlaceCluster]) -> String {
    let describe = |cluster: &PlaceCluster| {
        let mut facts = Vec::new();
        facts.extend(cluster.name.as_ref().map(|name| format!("named {name}")));
        facts.extend(cluster.node.as_ref().map(|node| format!("saved by {node}")));
        facts.extend(
            cluster.dates_ms.map(|(from, to)| format!("from {} to {}", utc(from / 1000), utc(to / 1000))),
        );
        format!("{} ({})", cluster.identity(), facts.join(", "))
    };
    printable(&clusters.iter().map(describe).collect::<Vec<_>>().join(" and "))
}
