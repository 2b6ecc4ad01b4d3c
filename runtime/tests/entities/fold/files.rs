//! The files of one point, how a test gets them without a schedule, and their fold.

use std::path::Path;
use std::sync::Arc;

use synod::internal::storage::{LogMarks, SimDisk};
use synod::internal::{
    BackupFold, BackupSegment, FoldReport, LogBackup, LogBackupOptions, LogCut, ProgramMachines, log_backup,
};
use synod::services::backup::{BackupError, ClusterBackupOptions};
use synod::sim::{GroupState, group_states};

use crate::entities::backup::back_up;
use crate::entities::world::World;

/// Budgets with which each shard goes to the disk and each entry is a run, a few entries are a run, and all stays in memory.
pub(super) const BUDGETS: [usize; 3] = [0, 8 << 10, 32 << 20];

#[derive(Clone, Default)]
pub(super) struct PointFiles {
    pub(super) base: Vec<u8>,
    pub(super) segments: Vec<Vec<u8>>,
    pub(super) later: Vec<Vec<u8>>,
    pub(super) skip: Vec<String>,
}

/// Takes a segment whenever the test asks for one.
pub(super) struct Chain {
    log: LogBackup,
    saved: LogMarks,
    pub(super) files: PointFiles,
}

impl PointFiles {
    /// The point of the segment at this position. The segments after it are its later files.
    pub(super) fn at(&self, position: usize) -> Self {
        let (segments, later) = self.segments.split_at(position + 1);
        Self { segments: segments.to_vec(), later: later.to_vec(), ..self.clone() }
    }

    pub(super) fn fold(
        &self,
        machines: &ProgramMachines,
        budget: usize,
    ) -> Result<(Vec<u8>, FoldReport), BackupError> {
        self.write(self.begin(machines, budget)?)
    }

    /// Folds up to the marks of a full backup, and compares each group with it.
    pub(super) fn assert_folds_to(&self, full: &[GroupState], machines: &ProgramMachines, budget: usize) {
        let mut fold = self.begin(machines, budget).expect("the segments are whole");
        fold.end_at(&|part, section| index_in(full, part, section));
        let folded = group_states(&self.write(fold).expect("no segment is missing").0);
        assert_same(&folded, full);
    }

    fn begin(&self, machines: &ProgramMachines, budget: usize) -> Result<BackupFold, BackupError> {
        let mut fold = BackupFold::within(Arc::new(SimDisk::default()), &[machines], budget)?;
        fold.leave_at_base(&self.skip);
        for (number, segment) in self.segments.iter().enumerate() {
            fold.add_segment(&mut &segment[..], Path::new(&format!("segment-{number}")))?;
        }
        for file in &self.later {
            fold.add_later(&mut &file[..], Path::new("later"))?;
        }
        Ok(fold)
    }

    fn write(&self, fold: BackupFold) -> Result<(Vec<u8>, FoldReport), BackupError> {
        let mut file = Vec::new();
        let report = fold.write((&mut &self.base[..], Path::new("base")), &mut file, &mut |_| {})?;
        Ok((file, report))
    }
}

impl Chain {
    pub(super) async fn begin(world: &World) -> Self {
        let log = log_backup(&world.node("a"), "test", LogBackupOptions::default());
        let first = log.begin().await.expect("nothing fails");
        let mut chain = Self { log, saved: LogMarks::default(), files: PointFiles::default() };
        chain.store(first).await;
        chain.files.base = full_backup(world).await;
        chain
    }

    /// Gives the position of the new segment.
    pub(super) async fn cut(&mut self) -> usize {
        let Ok(LogCut::Segment(segment)) = self.log.cut(&self.saved).await else {
            panic!("it gives no segment")
        };
        self.store(segment).await;
        self.files.segments.len() - 1
    }

    async fn store(&mut self, mut segment: BackupSegment) {
        let mut file = Vec::new();
        while let Some(piece) = segment.next().await.expect("nothing fails") {
            file.extend_from_slice(&piece);
        }
        self.files.segments.push(file);
        self.saved = segment.header().marks.clone();
        self.log.confirm(&self.saved).await;
    }
}

pub(super) async fn full_backup(world: &World) -> Vec<u8> {
    back_up(&world.node("writer"), ClusterBackupOptions::default()).await.expect("nothing fails")
}

pub(super) fn index_in(states: &[GroupState], part: &str, section: u32) -> u64 {
    states.iter().find(|it| it.part == part && it.section == section).map_or(0, |it| it.index)
}

pub(super) fn assert_same(folded: &[GroupState], expected: &[GroupState]) {
    assert_eq!(folded.len(), expected.len());
    for (one, other) in folded.iter().zip(expected) {
        assert_eq!((&one.part, one.section, one.index), (&other.part, other.section, other.index));
        let same = one.bytes.iter().zip(&other.bytes).take_while(|(one, other)| one == other).count();
        let rest = |state: &GroupState| format!("{:.200}", state.bytes[same..].escape_ascii().to_string());
        assert_eq!(rest(one), rest(other), "section {} of {}, from byte {same}", one.section, one.part);
    }
}
