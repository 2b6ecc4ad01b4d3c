//! Applies committed entries to the applications.
//!
//! What it does to them is theirs; when it is committed, the machines say.

use std::collections::VecDeque;
use std::mem;

use synod_actors::overload::TURN;
use synod_protocols::log::Entries;
use synod_protocols::{Input, Protocol, Timestamp};

use crate::driver::machine_instance::MachineInstance;
use crate::driver::machines::Hosted;
use crate::driver::panic_guard::guard;
use crate::driver::state::Driver;

/// Bytes of answers after which an application has done enough for one turn.
const ANSWERS_BYTES: usize = 4 << 20;

/// When an application has done enough for one turn.
#[derive(Clone, Copy)]
pub(crate) struct ApplyLimit {
    answers_bytes: usize,
    /// By [`Clock::work_time_lately`](synod_actors::env::Clock::work_time_lately).
    until: Timestamp,
}

impl ApplyLimit {
    pub(crate) const NONE: Self = Self { answers_bytes: usize::MAX, until: Timestamp::NEVER };
}

impl<P: Protocol> Driver<P> {
    /// Lets what was committed take effect, while the network and the disk are at work.
    ///
    /// The rest waits for the next turn after long answers, which must not pile up here, and after slow entries, which must not delay heartbeats.
    pub(crate) fn apply_committed(&mut self, now: Timestamp) {
        if self.applying.is_empty() {
            return;
        }
        let mut began = self.clock.work_time_lately();
        let limit = ApplyLimit { answers_bytes: ANSWERS_BYTES, until: began.after(TURN) };
        while let Some((instance, entries)) = self.applying.pop_front() {
            let mut committed = VecDeque::from([entries]);
            while let Some((_, more)) = self.applying.pop_front_if(|(next, _)| *next == instance) {
                committed.push_back(more);
            }
            let offered = count_of(&committed);
            let input = self.catch_up(instance, &mut committed, limit);
            let left = count_of(&committed);
            let ended = self.clock.work_time_lately();
            if let Some(hosted) = self.machines.get_mut(&instance.machine) {
                hosted.backlog.note_applied(offered - left, ended.since(began));
            }
            // Before the machine hears of the others: a snapshot that it asks for then waits for them.
            for left in committed.into_iter().rev() {
                self.applying.push_front((instance, left));
            }
            if let Some(input) = input {
                self.step(now, instance.machine, input);
            }
            if left > 0 || ended >= limit.until {
                self.move_to_back(instance);
                break;
            }
            began = ended;
        }
        self.go_out(now);
    }

    /// Lets committed entries take effect on a machine's application, up to the limit; gives the input that says so. What is left stays in
    /// `committed`.
    pub(crate) fn catch_up(
        &mut self,
        instance: MachineInstance,
        committed: &mut VecDeque<Entries>,
        limit: ApplyLimit,
    ) -> Option<Input<P>> {
        // Nothing takes effect behind a command that did not: a machine that is to fail before the turn ends is not asked again.
        let can_go_on = |hosted: &&mut Box<Hosted<P>>| {
            hosted.instance == instance && !hosted.core.has_failed() && !self.broken.contains(&instance)
        };
        let Some(hosted) = self.machines.get_mut(&instance.machine).filter(can_go_on) else {
            committed.clear();
            return None;
        };
        let (mut upto, mut results, mut wake, mut bytes) = (None, Vec::new(), None, 0);
        while let Some(entries) = committed.pop_front() {
            let last = entries.last().map(|entry| entry.index);
            let (host, is_heard) = (&mut hosted.host, !hosted.core.questions.is_empty());
            let effected = guard::<P, _>(&hosted.name, || match is_heard {
                true => host.apply(entries),
                false => host.apply_unheard(entries),
            });
            let Some(effected) = effected else {
                self.broken.push(instance);
                committed.clear();
                break;
            };
            upto = effected.left.first().map(|next| next.index.previous()).or(last).or(upto);
            bytes += effected.results.iter().map(|(_, result)| result.len()).sum::<usize>();
            wake = effected.wake;
            if results.is_empty() {
                results = effected.results;
            } else {
                results.extend(effected.results);
            }
            if effected.is_stuck {
                self.broken.push(instance);
                committed.clear();
            } else if !effected.left.is_empty() {
                committed.push_front(effected.left);
            }
            if committed.is_empty()
                || bytes >= limit.answers_bytes
                || self.clock.work_time_lately() >= limit.until
            {
                break;
            }
        }
        Some(Input::Applied { upto: upto?, results, wake })
    }

    /// Lets the other machines go first in the next turn.
    fn move_to_back(&mut self, instance: MachineInstance) {
        let mut own = self.take_committed(instance);
        self.applying.append(&mut own);
    }

    /// Takes a machine's entries out of those that wait.
    pub(crate) fn take_committed(
        &mut self,
        instance: MachineInstance,
    ) -> VecDeque<(MachineInstance, Entries)> {
        let (own, others) =
            mem::take(&mut self.applying).into_iter().partition(|(whose, _)| *whose == instance);
        self.applying = others;
        own
    }
}

fn count_of(committed: &VecDeque<Entries>) -> usize {
    committed.iter().map(|entries| entries.len()).sum()
}
