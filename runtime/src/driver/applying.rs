//! Applies committed entries to the applications.
//!
//! What it does to them is theirs; when it is committed, the machines say.

use std::collections::VecDeque;

use synod_protocols::log::Entries;
use synod_protocols::{Input, Protocol, Timestamp};

use crate::driver::machine_instance::MachineInstance;
use crate::driver::machines::Hosted;
use crate::driver::panic_guard::guard;
use crate::driver::state::Driver;

/// Bytes of answers after which an application has done enough for one turn.
const ANSWERS_BYTES: usize = 4 << 20;

impl<P: Protocol> Driver<P> {
    /// Lets what was committed take effect, while the network and the disk are at work. After long answers the rest waits for the next turn:
    /// they are not to pile up here.
    pub(crate) fn apply_committed(&mut self, now: Timestamp) {
        if self.applying.is_empty() {
            return;
        }
        let mut has_left_some = false;
        while !has_left_some && let Some((instance, entries)) = self.applying.pop_front() {
            let mut committed = VecDeque::from([entries]);
            while let Some((_, more)) = self.applying.pop_front_if(|(next, _)| *next == instance) {
                committed.push_back(more);
            }
            let input = self.catch_up(instance, &mut committed, ANSWERS_BYTES);
            has_left_some = !committed.is_empty();
            // Before the machine hears of the others: a snapshot that it asks for then waits for them.
            for left in committed.into_iter().rev() {
                self.applying.push_front((instance, left));
            }
            if let Some(input) = input {
                self.step(now, instance.machine, input);
            }
        }
        self.go_out(now);
    }

    /// Lets committed entries take effect on a machine's application, until the answers have `most` bytes; gives the input that says so. What is
    /// left stays in `committed`.
    pub(crate) fn catch_up(
        &mut self,
        instance: MachineInstance,
        committed: &mut VecDeque<Entries>,
        most: usize,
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
        while bytes < most
            && let Some(entries) = committed.pop_front()
        {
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
        }
        Some(Input::Applied { upto: upto?, results, wake })
    }
}
