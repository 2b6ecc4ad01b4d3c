//! The numbers of a shard's entities, workflows and idempotency keys, so that status and metrics need no scan.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};
use synod_actors::entity_name::kind_of;

use crate::persistence::annotations::is_counter;
use crate::persistence::side_records::{FAR_REMINDERS, SideRecord, entity_of, split_owner};
use crate::persistence::table::format::{RecordExpiry, is_expired};

const COUNTED: [SideRecord; 5] =
    [SideRecord::Open, SideRecord::Runnable, SideRecord::Paused, SideRecord::Ended, SideRecord::Answer];

/// A number may be too low, even negative, while the table takes a new name for a stored one. A run of changes stores differences.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct RecordCounts {
    kinds: Vec<(Box<str>, i64)>,
    side: SideCounts,
    /// The parts of `side` that expire, the earliest first.
    expiring: VecDeque<(u64, SideCounts)>,
    /// When the last such record of each kind expires.
    last_expiries: Vec<(Box<str>, u64)>,
    /// The log time of the last expiry.
    pub(super) now: u64,
}

/// In the order of [`COUNTED`].
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct SideCounts([i32; COUNTED.len()]);

impl RecordCounts {
    /// A record was added (1) or removed (-1).
    pub(super) fn add(&mut self, name: &str, expiry: RecordExpiry, by: i32) {
        if !is_counter(name) {
            return self.add_kind(kind_of(name), by.into());
        }
        if name.starts_with(FAR_REMINDERS) {
            // Until a merge of all runs finds none.
            return self.keep_kind(owning_kind(name), u64::MAX);
        }
        let counted = COUNTED.iter().position(|record| name.starts_with(record.prefix()));
        let Some(counted) = counted.filter(|_| !is_expired(expiry, self.now)) else { return };
        self.side.0[counted] += by;
        let Some(due) = expiry.map(u64::from) else { return };
        self.expiring_at(due).0[counted] += by;
        self.keep_kind(owning_kind(name), due);
    }

    /// Adds those of another run.
    pub(super) fn absorb(&mut self, other: &Self) {
        other.kinds.iter().for_each(|(kind, count)| self.add_kind(kind, *count));
        self.side.absorb(other.side);
        other.expiring.iter().for_each(|(due, counts)| self.expiring_at(*due).absorb(*counts));
        other.last_expiries.iter().for_each(|(kind, due)| self.keep_kind(kind, *due));
        self.expire(self.now.max(other.now));
    }

    fn add_kind(&mut self, kind: &str, by: i64) {
        match self.kinds.binary_search_by(|(known, _)| (**known).cmp(kind)) {
            Ok(at) => self.kinds[at].1 += by,
            Err(at) => self.kinds.insert(at, (kind.into(), by)),
        }
    }

    fn expiring_at(&mut self, due: u64) -> &mut SideCounts {
        let at = self.expiring.binary_search_by_key(&due, |(due, _)| *due).unwrap_or_else(|at| {
            self.expiring.insert(at, (due, SideCounts::default()));
            at
        });
        &mut self.expiring[at].1
    }

    fn keep_kind(&mut self, kind: &str, due: u64) {
        match self.last_expiries.iter_mut().find(|(known, _)| **known == *kind) {
            Some((_, last)) => *last = due.max(*last),
            None => self.last_expiries.push((kind.into(), due)),
        }
    }

    pub(super) fn expire(&mut self, now: u64) {
        self.now = now;
        while let Some((_, expired)) = self.expiring.pop_front_if(|(due, _)| *due <= now) {
            self.side.0.iter_mut().zip(expired.0).for_each(|(count, expired)| *count -= expired);
        }
    }

    /// The log time at which the next records expire.
    pub(crate) fn next_expiry(&self) -> Option<u64> {
        self.expiring.front().map(|(due, _)| *due)
    }

    /// Whether an entity of the kind has a record, a result, a far reminder or an idempotency key.
    pub(crate) fn has_kind(&self, kind: &str) -> bool {
        self.kinds().any(|(known, _)| known == kind)
            || self.last_expiries.iter().any(|(known, last)| **known == *kind && *last > self.now)
    }

    /// How many entities have a record, for each kind that has any.
    pub(crate) fn kinds(&self) -> impl Iterator<Item = (&str, usize)> {
        self.kinds.iter().filter(|(_, count)| *count > 0).map(|(kind, count)| (&**kind, *count as usize))
    }

    pub(crate) const fn side(&self) -> SideCounts {
        self.side
    }
}

impl SideCounts {
    /// The workflows that run, wait, are paused and have ended, and then the keys.
    pub(crate) fn by_state(self) -> [u32; 5] {
        let [open, running, paused, ended, keys] = self.0;
        [running, open - running - paused, paused, ended, keys].map(|count| count.max(0) as u32)
    }

    fn absorb(&mut self, other: Self) {
        self.0.iter_mut().zip(other.0).for_each(|(count, added)| *count += added);
    }
}

fn owning_kind(record: &str) -> &str {
    kind_of(entity_of(split_owner(record).0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_far_reminder_keeps_the_kind_of_its_entity_or_workflow() {
        for owner in ["cart/one".to_owned(), SideRecord::Open.name("cart/one", "checkout")] {
            let mut counts = RecordCounts::default();
            counts.add(&format!("{FAR_REMINDERS}{owner}\ntimer"), None, 1);
            assert!(counts.has_kind("cart"), "{owner}");
        }
    }
}
