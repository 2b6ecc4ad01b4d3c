//! Reads what a point needs from the bases and segments after it: the erasures, and how far log indexes got.

use std::error::Error;
use std::io::{self, Read};
use std::path::Path;

use synod_cluster::node::KV;
use synod_cluster::replicated::part_of_service;
use synod_entities::{LaterErasures, PoolName, RESTORE_STRIDE};
use synod_protocols::LogIndex;
use synod_protocols::vec_map::VecMap;
use synod_storage::{ArchiveReader, BackupReader, SegmentHeader, SegmentReader, is_segment};

#[derive(Default)]
pub(super) struct LaterHistory {
    /// By the name of the cluster, because several may share a place.
    erasures: VecMap<String, LaterErasures>,
    highest: LogIndex,
}

impl LaterHistory {
    /// Adds a base or a segment. What it has read before an error stays.
    pub(super) fn add(
        &mut self,
        (file, path): (&mut dyn Read, &Path),
        point: Option<&SegmentHeader>,
    ) -> Result<(), Box<dyn Error>> {
        let mut beginning = Vec::new();
        (&mut *file).take(12).read_to_end(&mut beginning).map_err(|error| in_file(path, &error))?;
        let file: &mut dyn Read = &mut beginning.as_slice().chain(file);
        if is_segment(&beginning) { self.add_segment(file, path, point) } else { self.add_base(file, path) }
    }

    /// The floor for a restore. It changes only with a restore or a recovery, so folds of one point agree on it.
    pub(super) const fn floor(&self) -> u64 {
        self.highest.0 - self.highest.0 % RESTORE_STRIDE
    }

    /// The erasures of a cluster, and the names of the other clusters that have some.
    pub(super) fn into_erasures(self, cluster: &str) -> (LaterErasures, Vec<String>) {
        let (mut own, mut others) = (LaterErasures::default(), Vec::new());
        for (name, erasures) in self.erasures {
            if name == cluster {
                own = erasures;
            } else if !erasures.is_empty() {
                others.push(name);
            }
        }
        (own, others)
    }

    fn add_segment(
        &mut self,
        file: &mut dyn Read,
        path: &Path,
        point: Option<&SegmentHeader>,
    ) -> Result<(), Box<dyn Error>> {
        let mut segment = SegmentReader::open(file, path)?;
        let header = segment.header().clone();
        self.highest = header.marks.groups.iter().map(|mark| mark.index).fold(self.highest, Ord::max);
        let point = point.filter(|point| point.identity == header.identity);
        let erasures = self.erasures_of(&header.cluster);
        while let Some(position) = segment.next_group()? {
            let group = &header.marks.groups[position];
            let Some(pool) = PoolName::of_backup_part(&group.part) else { continue };
            let mark = point.and_then(|point| point.marks.index_of(&group.part, group.section));
            while let Some(entry) = segment.next_of_group()? {
                let follows_point = mark.is_some_and(|mark| entry.index > mark);
                erasures.add_entry(&pool, &entry, follows_point).map_err(|error| in_file(path, &error))?;
            }
        }
        Ok(())
    }

    fn add_base(&mut self, file: &mut dyn Read, path: &Path) -> Result<(), Box<dyn Error>> {
        let mut archive = ArchiveReader::open(file, path)?;
        let cluster = archive.header().cluster.clone();
        while let Some(section) = archive.next_section()? {
            let state: &mut dyn Read = &mut archive;
            let index = if let Some(pool) = PoolName::of_backup_part(&section.part) {
                self.erasures_of(&cluster).add_section(&pool, state).map_err(|error| in_file(path, &error))?
            } else if section.part == part_of_service(KV) {
                BackupReader::open(state, path)?.header().index
            } else {
                continue;
            };
            self.highest = self.highest.max(index);
        }
        Ok(())
    }

    fn erasures_of(&mut self, cluster: &str) -> &mut LaterErasures {
        self.erasures.entry(cluster.to_owned(), LaterErasures::default)
    }
}

fn in_file(path: &Path, error: &io::Error) -> String {
    format!("cannot read the erasures in {}: {error}", path.display())
}
