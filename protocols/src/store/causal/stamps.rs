//! Gives each write a stamp above those of all applied writes, which follows the wall clock again after a clock was wrong.
//!
//! The high bits of a stamp are its *era*, and the low ones a time. If the highest stamp is far ahead of the clock, a write begins the next
//! era. Replicas that do so independently choose the same one, so their clocks decide between their writes.

use crate::store::causal::peer::{OtherReplica, RETRY_TICKS};
use crate::store::causal::state::Causal;
use crate::store::context::NUMBER_MAX;
use crate::store::version::Stamp;

/// The microseconds of an era. They reach the year 2112.
const ERA_MICROS: u64 = 1 << 52;
/// Maximum lead of stamps over the clock within an era.
const LEAD_MICROS_MAX: u64 = 10_000_000;
/// So many eras may begin without a pause.
const QUICK_ERAS: u64 = 16;

impl Causal {
    pub(super) fn next_stamp(&mut self, wall: Stamp) -> Stamp {
        self.note_era();
        let (era, next_from) = self.era;
        let now = era * ERA_MICROS + wall.0.min(ERA_MICROS - 1);
        let is_ahead = self.stamp.0.saturating_sub(now) > LEAD_MICROS_MAX;
        let may_begin = self.keeps_one() && self.tick >= next_from && era + 2 < NUMBER_MAX / ERA_MICROS;
        self.stamp.next(Stamp(if is_ahead && may_begin { now + ERA_MICROS } else { now }))
    }

    /// The pauses between eras grow, so that a clock has to stay wrong for a year to use them up.
    pub(super) fn note_era(&mut self) {
        let era = self.stamp.0 / ERA_MICROS;
        if era != self.era.0 {
            self.era = (era, self.tick + era.saturating_sub(QUICK_ERAS).pow(2));
        }
    }

    /// Whether an empty replica is about to receive its first stamp. A write before that might be late.
    pub(super) fn waits_for_stamp(&self) -> bool {
        let has_writes = |peer: &OtherReplica| !peer.floor.dots().is_empty();
        let may_report = |peer: &OtherReplica| peer.heard.is_none() && self.tick < RETRY_TICKS;
        self.keeps_one()
            && self.stamp == Stamp::default()
            && (self.reachable_members().any(has_writes) || self.peers.values().any(may_report))
    }
}
