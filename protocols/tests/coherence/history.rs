//! The invariants, judged by what clients see. Times are nanoseconds of the simulation, and no two events share one.

use std::collections::{BTreeMap, BTreeSet};

use synod_protocols::coherence::{Hit, Stamp};

/// An operation of a client.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Operation {
    pub(crate) process: u64,
    pub(crate) key: u8,
    pub(crate) begun: u64,
}

/// Where a value came from, and since when a write that begins has to replace it.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Source {
    Open,
    Written(u64),
    /// Its load began then.
    Loaded(u64),
    /// Its writer gave up then. Only writes of that process have to replace it.
    GivenUp(u64),
    NotExecuted,
}

#[derive(Default)]
pub(crate) struct History {
    pub(crate) seed: u64,
    /// By value, with its time to live.
    pub(crate) values: Vec<(Operation, Source, Option<u64>)>,
    pub(crate) reached: BTreeMap<&'static str, u64>,
    /// Completed writes by key, in the order of their ends.
    writes: BTreeMap<u8, Vec<(Operation, u64)>>,
    stamps: BTreeMap<usize, Stamp>,
    swapped: BTreeSet<Stamp>,
}

impl History {
    pub(crate) fn check(&self, holds: bool, invariant: &str, now: u64) {
        assert!(holds, "\nseed {}: {invariant} broken at {now} ns", self.seed);
    }

    pub(crate) fn reach(&mut self, path: &'static str) {
        *self.reached.entry(path).or_default() += 1;
    }

    pub(crate) fn wrote(&mut self, write: Operation, now: u64) {
        self.writes.entry(write.key).or_default().push((write, now));
    }

    pub(crate) fn swapped(&mut self, stamp: Stamp, now: u64) {
        let is_first = self.swapped.insert(stamp);
        self.check(is_first, "one conditional write for each value", now);
        self.reach("swapped");
    }

    /// Judges a read that may be `staleness` behind.
    pub(crate) fn read(&mut self, read: Operation, hit: &Hit, staleness: u64) {
        let (number, now) = (usize::from_le_bytes(hit.value[..].try_into().unwrap()), read.begun);
        let (origin, source, life) = self.values[number];
        self.check(origin.key == read.key, "a value belongs to its key", now);
        self.check(!matches!(source, Source::NotExecuted), "a refused write has no effect", now);
        let stamp = *self.stamps.entry(number).or_insert(hit.stamp);
        self.check(stamp == hit.stamp, "a write takes effect once", now);
        if let (Source::Written(at), Some(life)) = (source, life) {
            self.check(now < at + life + life / 10, "an expired value is not read", now);
        }
        let mut is_stale = false;
        let writes = self.writes.get(&read.key).into_iter().flatten().rev();
        for (write, ended) in writes.take_while(|(_, ended)| *ended > origin.begun) {
            let (replaces, invariant) = match source {
                Source::Open | Source::NotExecuted => continue,
                Source::Written(at) => (at < write.begun, "bounded staleness"),
                Source::Loaded(at) => (at < write.begun, "a load does not outlive a later write"),
                Source::GivenUp(at) => {
                    (at < write.begun && write.process == origin.process, "order of a node's writes")
                }
            };
            if replaces && *ended < now {
                self.check(now <= ended + staleness, invariant, now);
                self.check(write.process != read.process, "a node reads its own writes", now);
                is_stale = true;
            }
        }
        if is_stale {
            self.reach("stale copy");
        }
    }
}
