//! Giving space back: the oldest segment is removed once nothing in it is of use, and what little is of use is appended again.
//!
//! Always the oldest one, so that a record which forgets others is never removed before them (Rosenblum and Ousterhout, SOSP
//! 1991, §3.4, with the age as the only policy: its cost is bounded because it runs only while most of the log is garbage, or there is no
//! other room).

use std::io;

use crate::log::engine::Engine;
use crate::log::fault::JobFault;
use crate::log::segment::{directory, limit, segment_path};

/// How much is appended again before a commit gets its turn.
const SLICE: u64 = 256 << 10;

impl Engine {
    /// Whether the oldest segment should go: it is of no use, or more than half of the log is garbage. For want of room, half a segment
    /// of garbage is enough, as long as what is of use fits into the segment that is left.
    pub(crate) fn wants_cleaning(&self) -> bool {
        let oldest = self.cleaning.oldest;
        if oldest >= self.head.segment {
            return false;
        }
        let of_use = self.index.live_in(oldest);
        let closed =
            self.segments.range(..self.head.segment).map(|(_, segment)| segment.capacity).sum::<u64>();
        if of_use == 0 || self.has_room() {
            return of_use == 0
                || oldest < self.cleaning.retired_before
                || closed > 2 * self.index.live() + self.options.segment_bytes;
        }
        let closed_of_use = self.index.live() - self.index.live_in(self.head.segment);
        let usable = self.segments.range(..self.head.segment).map(|(_, segment)| limit(segment.capacity));
        usable.sum::<u64>() > closed_of_use + self.options.segment_bytes / 2
            && self.head.offset + of_use <= self.room_in_head()
    }

    /// Begins a new segment, and has all earlier ones cleaned. Gives its number, or `None` without room.
    pub(crate) fn retire_segments(&mut self) -> io::Result<Option<u64>> {
        // The second one keeps room for entries.
        self.reserve_ahead(2)?;
        if self.spares.len() < 2 {
            return Ok(None);
        }
        self.rotate()?;
        self.cleaning.retired_before = self.head.segment;
        Ok(Some(self.head.segment))
    }

    /// How far the last segment may be filled with what is moved. Some room stays for ballots: should somebody else take what the removal
    /// gives back, there is none but that.
    fn room_in_head(&self) -> u64 {
        // A segment of an earlier start may be smaller than what is kept now.
        limit(self.head.capacity).saturating_sub(self.options.kept_for_cells / 2)
    }

    /// Does what has to be done now and then; true if there is more of it.
    pub(crate) fn tend(&mut self) -> Result<bool, JobFault> {
        self.reserve_ahead(1)?;
        self.write_zeros()?;
        self.clean()
    }

    /// Takes one step towards the removal of the oldest segment; true if another step is wanted at once.
    ///
    /// What is appended again comes before the mark that says that the segment is not needed, and that mark is durable before the
    /// segment goes. A crash in between leaves a log with the same content: a mark behind a torn record is cut with it.
    fn clean(&mut self) -> Result<bool, JobFault> {
        if !self.wants_cleaning() {
            self.cleaning.candidates = None;
            return Ok(false);
        }
        let victim = self.cleaning.oldest;
        let mut candidates = self.cleaning.candidates.take().unwrap_or_else(|| self.index.in_segment(victim));
        let mut copied = 0;
        // Without room the rest goes at once: what was written in between could take the place that it needs.
        while copied < SLICE || !self.has_room() {
            let Some((machine, kind, place, slot)) = candidates.pop() else { break };
            if !self.index.is_live(machine, kind, place, slot) {
                continue;
            }
            let has_room = self.has_room();
            if !has_room && self.head.offset + self.index.live_in(victim) > self.room_in_head() {
                // Without candidates the next step looks again; until there is room for all of it nothing is moved.
                self.flush()?;
                return Ok(false);
            }
            let body = self.load(machine, place, slot)?;
            self.append(kind, machine, place, &body)?;
            if has_room {
                self.reserve_ahead(1)?;
            }
            copied += slot.size();
            if self.buffer.len() as u64 >= SLICE {
                self.flush()?;
            }
        }
        self.counters.copied_bytes.inc_by(copied);
        self.flush()?;
        if !candidates.is_empty() {
            self.cleaning.candidates = Some(candidates);
            return Ok(true);
        }
        Ok(self.remove_oldest()?)
    }

    fn remove_oldest(&mut self) -> io::Result<bool> {
        let victim = self.cleaning.oldest;
        debug_assert_eq!(self.index.live_in(victim), 0, "what is of use has been appended again");
        self.cleaning.oldest = victim + 1;
        if !self.mark(self.marks_limit()) {
            // The room for marks is used up; the head of the next segment says it too, but there is none yet.
            self.cleaning.oldest = victim;
            return Ok(false);
        }
        self.sync()?;
        self.segments.remove(&victim);
        self.disk.remove(&segment_path(victim))?;
        self.disk.sync_directory(directory())?;
        self.counters.reclaimed.inc();
        self.counters.segments.set(self.segments.len() as i64);
        self.reserve_ahead(1)?;
        Ok(self.wants_cleaning())
    }
}
