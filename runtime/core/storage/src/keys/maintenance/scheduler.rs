//! Schedules the work between writes in bounded steps: first cleaning, then index files.

use std::collections::BTreeSet;
use std::io;

use parking_lot::Mutex;

use super::catalog::Catalog;
use super::clean::SegmentCleaning;
use super::progress::Progress;
use crate::keys::appender::Appender;
use crate::keys::memory::view::KeysView;
use crate::keys::segment::KeysSegment;

/// A step goes through this part of a segment at least. No write waits for more than a few of them.
const STEPS: u64 = 256;
/// For each byte that is written, maintenance tasks go through so many. A segment that is cleaned is up to half in use: that makes two bytes to clean for each
/// one that is overwritten, and one more to copy. What is written and what is copied has to be listed.
const PACE: u64 = 4;

/// A segment is cleaned when less than this many thousandths of it are of use.
const KEPT: u64 = 500;
/// The same on a full disk, where copying much for little is better than refusing a write.
const KEPT_WHEN_FULL: u64 = 900;

/// What is under way, and what cannot be done.
#[derive(Default)]
pub(crate) struct KeysMaintenance {
    task: Option<MaintenanceTask>,
    /// Segments before this one are cleaned, however much of them is of use.
    pub(crate) retired_before: u32,
    /// Segments that cannot be read whole. They stay as they are until the store is opened again.
    unreadable: BTreeSet<u32>,
    /// Segments for whose index file there was no space.
    without_catalog: BTreeSet<u32>,
    /// How much had been appended when the last step ended.
    seen: u64,
    /// How many bytes maintenance tasks are behind.
    debt: u64,
}

enum MaintenanceTask {
    Clean(SegmentCleaning),
    List(Catalog),
}

impl KeysMaintenance {
    /// Does a step, larger when writes are fast, and more of them when they are a whole segment ahead; true when there is more to do.
    pub(crate) fn tend(&mut self, appender: &mut Appender, view: &Mutex<KeysView>) -> io::Result<bool> {
        let segment = appender.options.segment_bytes;
        self.debt += PACE * (appender.appended - self.seen);
        loop {
            let budget = self.debt.clamp(segment / STEPS, segment / 8);
            let is_more = self.step(appender, view, budget)?;
            self.seen = appender.appended;
            self.debt = if is_more { self.debt.saturating_sub(budget) } else { 0 };
            if self.debt < segment {
                return Ok(is_more);
            }
        }
    }

    fn step(&mut self, appender: &mut Appender, view: &Mutex<KeysView>, budget: u64) -> io::Result<bool> {
        let task = match self.task.take() {
            Some(task) => Some(task),
            None => self.choose(appender, view)?,
        };
        let Some(mut task) = task else { return Ok(false) };
        let (number, progress) = match &mut task {
            MaintenanceTask::Clean(cleaning) => (cleaning.number(), cleaning.step(appender, view, budget)?),
            MaintenanceTask::List(catalog) => (catalog.number(), catalog.step(appender, view, budget)?),
        };
        match (progress, &task) {
            (Progress::Underway, _) => self.task = Some(task),
            (Progress::Done, _) => {}
            (Progress::NoSpace, MaintenanceTask::Clean(_)) => return Ok(false),
            (Progress::NoSpace, MaintenanceTask::List(_)) => drop(self.without_catalog.insert(number)),
            (Progress::Unreadable, _) => {
                appender.counters.corruptions.inc();
                tracing::error!(
                    segment = number,
                    "a segment of the keyed store is damaged, its space is not reclaimed"
                );
                self.unreadable.insert(number);
            }
        }
        Ok(true)
    }

    /// What to do next: the segment from which most is reclaimed, then one that has no index file.
    fn choose(&self, appender: &mut Appender, view: &Mutex<KeysView>) -> io::Result<Option<MaintenanceTask>> {
        let Some(newest) = appender.newest.as_ref().map(|newest| newest.number) else { return Ok(None) };
        let (candidates, unlisted) = {
            let view = view.lock();
            let oldest = view.index.segments.keys().next().copied();
            let full =
                view.index.segments.range(..newest).filter(|(number, _)| !self.unreadable.contains(number));
            let full: Vec<(u32, &KeysSegment)> = full.map(|(&number, segment)| (number, segment)).collect();
            let unlisted = full
                .iter()
                .find(|(number, segment)| !segment.listed && !self.without_catalog.contains(number));
            let mut candidates = candidates(&full, oldest, appender);
            candidates.extend(full.first().map(|(number, _)| *number).filter(|it| *it < self.retired_before));
            (candidates, unlisted.map(|(number, _)| *number))
        };
        for number in candidates {
            if let Some(cleaning) = SegmentCleaning::begin(appender, view, number)? {
                return Ok(Some(MaintenanceTask::Clean(cleaning)));
            }
        }
        let view = view.lock();
        let segment = unlisted.and_then(|number| Some((number, view.index.segments.get(&number)?)));
        Ok(segment
            .map(|(number, segment)| MaintenanceTask::List(Catalog::begin(appender.store, number, segment))))
    }
}

/// The segments to clean, the one with the least to copy first: those of which more than half is of no use, or less on a full disk. If there are
/// none and the whole is too large all the same, deletions take the space. They are of no use in the oldest segment, so that one goes.
fn candidates(full: &[(u32, &KeysSegment)], oldest: Option<u32>, appender: &Appender) -> Vec<u32> {
    let limit = if appender.short_of_space { KEPT_WHEN_FULL } else { KEPT };
    let kept = |number: u32, segment: &KeysSegment| segment.to_copy(Some(number) == oldest);
    let mut wasted: Vec<(u64, u32)> = full
        .iter()
        .map(|&(number, segment)| (kept(number, segment) * 1000 / u64::from(segment.length).max(1), number))
        .filter(|(share, _)| *share < limit)
        .collect();
    wasted.sort_unstable();
    let length: u64 = full.iter().map(|(_, segment)| u64::from(segment.length)).sum();
    let live: u64 = full.iter().map(|(_, segment)| segment.live).sum();
    if wasted.is_empty() && length > 2 * live + appender.options.segment_bytes {
        // If the oldest one cannot be read, deletions stay of use.
        return full.iter().map(|(number, _)| *number).filter(|number| Some(*number) == oldest).collect();
    }
    wasted.into_iter().map(|(_, number)| number).collect()
}
