//! The steps of a fold, and the header and contents of its result.

use std::io::{self, BufWriter, Read, Write};
use std::path::Path;
use std::sync::Arc;

use synod_cluster::kv::Map;
use synod_cluster::node::{BackupError, KV};
use synod_cluster::registers::REGISTER_PARTS;
use synod_cluster::replicated::{OpenReplay, StateReplay, machine_of_part, part_of_service};
use synod_entities::PoolName;
use synod_storage::{
    ArchiveContents, ArchiveEncoder, ArchiveHeader, ArchivePart, ArchiveReader, BackupFault, Disk, LogMarks,
    ScratchStore, SectionHeader, SegmentHeader, SegmentReader,
};
use synod_wire::address::stable_hash;
use synod_wire::encode_body;

use crate::backup::fold::entry_spool::EntrySpool;
use crate::backup::fold::later_history::LaterHistory;
use crate::backup::fold::sections::{SectionFold, group_of};
use crate::backup::program_machines::{EMPTY_PART_BYTES_MAX, ProgramMachines};

/// The budget for the changes of a shard. Buffers of entries take another quarter of it.
const MEMORY_BYTES: usize = 32 << 20;
/// The size of the data in a frame of the result.
const FRAME_BYTES: usize = 128 << 10;

/// Makes an ordinary backup of a base and its segments. Each method blocks.
pub struct BackupFold {
    scratch: ScratchStore,
    spool: EntrySpool,
    memory_bytes: usize,
    /// The parts of the services whose code the program has.
    services: Vec<(String, OpenReplay)>,
    /// The last segment.
    point: Option<SegmentHeader>,
    /// Whether the base is a point of a continuous backup, which stands for later times too.
    is_continuous: bool,
    later: LaterHistory,
}

/// What a fold has written.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct FoldReport {
    /// That of the new backup. Folds of the same files by the same program give the same one.
    pub header: ArchiveHeader,
    /// As [`ArchiveContents::stale`].
    pub stale: Vec<String>,
    /// The declared state machines for which this program computes another state than their leaders had.
    pub differing: Vec<String>,
    /// The clusters of other names whose erasures were among the later files. Those were not applied.
    pub other_clusters: Vec<String>,
    /// The number of entries that it has applied.
    pub entries: u64,
    /// The number of entities that it has erased, because they were erased after the point.
    pub erased: u64,
}

/// Encodes the data of the present section.
struct ArchiveOutput<'a> {
    encoder: ArchiveEncoder,
    out: &'a mut dyn Write,
}

impl BackupFold {
    /// `scratch` is an empty disk, which the caller deletes afterwards. It needs room for all entries, and twice the largest shard.
    ///
    /// # Errors
    /// [`BackupError`] if the disk fails.
    pub fn new(scratch: Arc<dyn Disk>, machines: &[&ProgramMachines]) -> Result<Self, BackupError> {
        Self::within(scratch, machines, MEMORY_BYTES)
    }

    /// The same with another budget for the changes of a shard than 32 MiB.
    ///
    /// # Errors
    /// As [`BackupFold::new`].
    pub fn within(
        scratch: Arc<dyn Disk>,
        machines: &[&ProgramMachines],
        memory_bytes: usize,
    ) -> Result<Self, BackupError> {
        let scratch = ScratchStore::open(scratch).map_err(no_scratch)?;
        let spool = EntrySpool::new(&*scratch.disk, memory_bytes).map_err(no_scratch)?;
        let mut services = Vec::from_iter(machines.iter().flat_map(|it| it.replays()));
        services.push((part_of_service(KV), StateReplay::open::<Map>));
        Ok(Self {
            scratch,
            spool,
            memory_bytes,
            services,
            point: None,
            is_continuous: false,
            later: LaterHistory::default(),
        })
    }

    /// Keeps these declared state machines as the base has them, and runs none of their code. Other names have no effect.
    pub fn leave_at_base(&mut self, parts: &[String]) {
        self.services.retain(|(part, _)| !parts.contains(part) || *part == part_of_service(KV));
    }

    /// Counts the parts that only full backups have as stale even if no segment is added. Their writes cause no segment.
    pub fn set_continuous(&mut self) {
        self.is_continuous = true;
    }

    /// Verifies a segment, and takes its entries. Segments may overlap each other and the base. The last one is the point.
    ///
    /// # Errors
    /// [`BackupError`] if it is damaged or of another cluster, or the disk fails. The fold is of no use then.
    pub fn add_segment(&mut self, segment: &mut dyn Read, path: &Path) -> Result<(), BackupError> {
        let mut segment = SegmentReader::open(segment, path).map_err(unread)?;
        let header = segment.header().clone();
        if self.point.as_ref().is_some_and(|last| last.identity != header.identity) {
            return Err(BackupError::OtherCluster(path.display().to_string()));
        }
        while let Some(position) = segment.next_group().map_err(unread)? {
            let mark = &header.marks.groups[position];
            let group = group_of(&mark.part, mark.section);
            while let Some(entry) = segment.next_of_group().map_err(unread)? {
                self.spool.push(group, entry).map_err(no_scratch)?;
            }
        }
        self.point = Some(header);
        Ok(())
    }

    /// Takes the erasures and the floor from a base or a segment that follows the point. Call it after the last [`BackupFold::add_segment`].
    ///
    /// # Errors
    /// [`BackupError`] if it is damaged. The fold can go on, and may then lack erasures.
    pub fn add_later(&mut self, file: &mut dyn Read, path: &Path) -> Result<(), BackupError> {
        self.later
            .add((file, path), self.point.as_ref())
            .map_err(|error| BackupError::Damaged(error.to_string()))
    }

    /// Moves the point back to other marks, so that a test can compare the result with a full backup.
    #[cfg(feature = "sim")]
    pub fn end_at(&mut self, index_of: &dyn Fn(&str, u32) -> u64) {
        for mark in self.point.iter_mut().flat_map(|point| &mut point.marks.groups) {
            mark.index.0 = index_of(&mark.part, mark.section);
        }
    }

    /// The parts that the point does not cover, or whose code the program lacks. That includes those which the schedule skips.
    #[must_use]
    pub fn stale_parts(&self) -> Vec<String> {
        let Some(point) = &self.point else { return Vec::new() };
        let mut parts = point.uncovered.clone();
        for part in point.marks.groups.iter().map(|mark| &mark.part) {
            let is_folded = PoolName::is_backup_part(part) || replay_of(&self.services, part).is_some();
            // A machine that is behind may have been removed, which only the base shows.
            if !is_folded && !point.behind.contains(part) {
                add_once(&mut parts, part);
            }
        }
        parts
    }

    /// Reads the base once, and writes the backup. `progress` gets the percentage of the entries that are applied.
    ///
    /// # Errors
    /// [`BackupError`] if an entry is missing, or the base is damaged or does not fit the segments. `out` is no backup then.
    pub fn write(
        self,
        (base, path): (&mut dyn Read, &Path),
        out: &mut dyn Write,
        progress: &mut dyn FnMut(u64),
    ) -> Result<FoldReport, BackupError> {
        let mut report = FoldReport { stale: self.stale_parts(), ..FoldReport::default() };
        let Self { scratch, mut spool, memory_bytes, services, point, is_continuous, later } = self;
        let mut archive = ArchiveReader::open(base, path).map_err(unread)?;
        let base = archive.header().clone();
        if point.as_ref().is_some_and(|point| point.cluster != base.cluster) {
            return Err(BackupError::OtherCluster(path.display().to_string()));
        }
        let mut marks = point.as_ref().map_or_else(LogMarks::default, |point| point.marks.clone());
        marks.taken_ms = marks.taken_ms.max(base.taken_ms);
        let floor = later.floor().max(base.floor);
        let (erasures, other_clusters) = later.into_erasures(&base.cluster);
        // Nodes found a cluster only from backups with the same id.
        let id = stable_hash(&encode_body(&(base.id, &marks, floor, erasures.hash(), &report.stale)));
        report.other_clusters = other_clusters;
        report.header = base;
        report.header.id = id;
        report.header.taken_ms = marks.taken_ms;
        report.header.floor = floor;

        spool.flush().map_err(no_scratch)?;
        let (encoder, first) = ArchiveEncoder::begin(&report.header);
        out.write_all(&first).map_err(unwritten)?;
        let mut output = ArchiveOutput { encoder, out };
        let mut fold = SectionFold {
            scratch: &scratch,
            spool,
            memory_bytes,
            marks: &marks,
            erasures,
            progress,
            erased: 0,
        };
        while let Some(section) = archive.next_section().map_err(unread)? {
            let folded = fold_section(&mut fold, &services, (&section, &mut archive), path, &mut output);
            let differs = folded.map_err(|error| failed(&section, &error))?;
            if differs {
                report.differing.push(machine_of_part(&section.part).unwrap_or(&section.part).to_owned());
            }
        }
        report.entries = fold.spool.replayed;
        report.erased = fold.erased;
        let mut contents = archive.verify().map_err(unread)?;
        if let Some(point) = &point {
            update_contents(&mut contents, point, &mut report)?;
        } else if is_continuous {
            report.stale = uncovered_parts(&contents);
            report.stale.iter().for_each(|part| add_once(&mut contents.stale, part));
        }
        output.finish(contents).map_err(unwritten)?;
        Ok(report)
    }
}

/// Says whether the result differs from the leader's state.
fn fold_section(
    fold: &mut SectionFold<'_>,
    services: &[(String, OpenReplay)],
    (section, base): (&SectionHeader, &mut dyn Read),
    path: &Path,
    output: &mut ArchiveOutput<'_>,
) -> io::Result<bool> {
    output.out.write_all(&output.encoder.section(section))?;
    let (mut out, mut differs) = (BufWriter::with_capacity(FRAME_BYTES, output), false);
    if let Some(pool) = PoolName::of_backup_part(&section.part) {
        fold.shard(&pool, (section, base), &mut out)?;
    } else if let Some(open) = replay_of(services, &section.part) {
        differs = fold.service(open, (section, base), path, &mut out)?;
    } else {
        io::copy(base, &mut out)?;
    }
    out.flush()?;
    Ok(differs)
}

/// Makes the contents of the base those of the point, and completes the list of stale parts.
fn update_contents(
    contents: &mut ArchiveContents,
    point: &SegmentHeader,
    report: &mut FoldReport,
) -> Result<(), BackupError> {
    for mark in &point.marks.groups {
        let is_in_base =
            contents.parts.iter().any(|part| part.name == mark.part && mark.section < part.sections);
        if !is_in_base && PoolName::is_backup_part(&mark.part) {
            return Err(BackupError::of(format!("the base lacks shard {} of {}", mark.section, mark.part)));
        }
        // If it is behind and the base lacks it, the program has removed it.
        if is_in_base == point.behind.contains(&mark.part) {
            add_once(&mut report.stale, &mark.part);
        }
    }
    for part in contents.parts.iter().filter(|part| part.bytes > EMPTY_PART_BYTES_MAX) {
        // A pool without marks began after the point.
        if point.marks.index_of(&part.name, 0).is_none() && !PoolName::is_backup_part(&part.name) {
            add_once(&mut report.stale, &part.name);
        }
    }
    report.stale.retain(|part| !contents.left_out.contains(part));
    report.stale.iter().for_each(|part| add_once(&mut contents.stale, part));
    report.differing.iter().for_each(|machine| add_once(&mut contents.differing, machine));
    // The base may be ahead of the point.
    contents.is_moment &= point.is_moment;
    contents.is_final = false;
    Ok(())
}

/// The parts of a base that segments do not carry. Every cluster has a store of registers, so an empty one does not count.
#[must_use]
pub fn uncovered_parts(contents: &ArchiveContents) -> Vec<String> {
    let is_uncovered = |part: &&ArchivePart| {
        let name = part.name.as_str();
        let has_log =
            PoolName::is_backup_part(name) || name == part_of_service(KV) || machine_of_part(name).is_some();
        let is_unused = name.starts_with(REGISTER_PARTS) && part.bytes <= EMPTY_PART_BYTES_MAX;
        !has_log && !is_unused
    };
    contents.parts.iter().filter(is_uncovered).map(|part| part.name.clone()).collect()
}

impl ArchiveOutput<'_> {
    fn finish(mut self, contents: ArchiveContents) -> io::Result<()> {
        let parts = std::mem::take(&mut self.encoder.contents.parts);
        self.encoder.contents = contents;
        self.encoder.contents.parts = parts;
        self.out.write_all(&self.encoder.finish())?;
        self.out.flush()
    }
}

impl Write for ArchiveOutput<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.out.write_all(&self.encoder.data(bytes))?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn replay_of(services: &[(String, OpenReplay)], part: &str) -> Option<OpenReplay> {
    services.iter().find(|(known, _)| known == part).map(|(_, open)| *open)
}

fn add_once(names: &mut Vec<String>, name: &str) {
    if names.iter().all(|known| known != name) {
        names.push(name.to_owned());
    }
}

fn failed(SectionHeader { part, section }: &SectionHeader, error: &io::Error) -> BackupError {
    if machine_of_part(part).is_some() {
        return BackupError::Unfolded { part: part.clone(), cause: error.to_string() };
    }
    let shard = if PoolName::is_backup_part(part) { format!("shard {section} of ") } else { String::new() };
    BackupError::of(format!("cannot fold {shard}{part}: {error}"))
}

fn unread(fault: BackupFault) -> BackupError {
    match fault {
        BackupFault::Read { .. } | BackupFault::Write { .. } => BackupError::Io(fault.to_string()),
        BackupFault::Version { .. } => BackupError::of(fault),
        BackupFault::Foreign { .. } | BackupFault::Damaged { .. } | BackupFault::Cut { .. } => {
            BackupError::Damaged(fault.to_string())
        }
    }
}

fn no_scratch(error: io::Error) -> BackupError {
    BackupError::Io(format!("cannot write temporary files: {error}"))
}

fn unwritten(error: io::Error) -> BackupError {
    BackupError::Io(format!("cannot write the backup: {error}"))
}
