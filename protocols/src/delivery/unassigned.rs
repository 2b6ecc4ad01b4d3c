//! A producer's messages that are on no channel. A message that a handler returned waits before it is sent again.

use std::collections::{BTreeMap, BTreeSet};

use crate::delivery::config::Config;
use crate::delivery::numbers::Sequence;
use crate::types::{NodeId, Timestamp};

/// The messages that are on no channel.
#[derive(Clone, Debug, Default)]
pub(super) struct Unassigned {
    due: BTreeSet<Sequence>,
    resting: BTreeSet<(Timestamp, Sequence)>,
    /// What consumers have given back, until it is confirmed.
    returned: BTreeMap<Sequence, Redelivery>,
}

#[derive(Clone, Copy, Debug)]
struct Redelivery {
    /// None when no handler had it.
    attempts: u32,
    /// Whose handler gave it back, and until when it waits for somebody else.
    avoided: Option<(NodeId, Timestamp)>,
}

impl Unassigned {
    /// Whether something rests that somebody else is to have.
    pub(super) fn has_resting(&self) -> bool {
        !self.resting.is_empty()
    }

    /// A message may go to anybody.
    pub(super) fn add(&mut self, sequence: Sequence) {
        self.due.insert(sequence);
    }

    /// A consumer has given a message back. What its handler never had may go at once.
    pub(super) fn give_back(
        &mut self,
        now: Timestamp,
        from: NodeId,
        sequence: Sequence,
        attempts: u32,
        config: &Config,
    ) {
        if attempts <= self.attempts(sequence) {
            self.returned.entry(sequence).or_insert(Redelivery { attempts, avoided: None });
            return self.add(sequence);
        }
        let until = now.after(config.rest(attempts));
        let avoided = Some((from, until.after(config.patience)));
        self.returned.insert(sequence, Redelivery { attempts, avoided });
        self.resting.insert((until, sequence));
    }

    /// Ends what is over by now.
    pub(super) fn wake(&mut self, now: Timestamp) {
        while let Some(&(until, sequence)) = self.resting.first()
            && until <= now
        {
            self.resting.pop_first();
            self.due.insert(sequence);
        }
        for returned in self.returned.values_mut() {
            returned.avoided.take_if(|(_, until)| *until <= now);
        }
    }

    /// The first message behind another one that may go.
    pub(super) fn after(&self, sequence: Sequence) -> Option<Sequence> {
        self.due.range(sequence.next()..).next().copied()
    }

    /// The consumer's node that is to have a message only if there is no other.
    pub(super) fn avoided(&self, sequence: Sequence) -> Option<NodeId> {
        self.returned.get(&sequence)?.avoided.map(|(node, _)| node)
    }

    /// How often handlers have had a message in vain.
    pub(super) fn attempts(&self, sequence: Sequence) -> u32 {
        self.returned.get(&sequence).map_or(0, |returned| returned.attempts)
    }

    /// Whether a consumer has given a message back, whatever its handler had to do with it.
    pub(super) fn was_returned(&self, sequence: Sequence) -> bool {
        self.returned.contains_key(&sequence)
    }

    /// A message is on a channel.
    pub(super) fn remove(&mut self, sequence: Sequence) {
        self.due.remove(&sequence);
        if let Some(returned) = self.returned.get_mut(&sequence) {
            returned.avoided = None;
        }
    }

    /// A message is confirmed.
    pub(super) fn forget(&mut self, sequence: Sequence) {
        self.returned.remove(&sequence);
    }

    /// When something is over.
    pub(super) fn deadline(&self) -> Option<Timestamp> {
        let avoided = self.returned.values().filter_map(|returned| Some(returned.avoided?.1));
        avoided.chain(self.resting.first().map(|(until, _)| *until)).min()
    }
}

impl FromIterator<Sequence> for Unassigned {
    fn from_iter<I: IntoIterator<Item = Sequence>>(sequences: I) -> Self {
        Self { due: sequences.into_iter().collect(), ..Self::default() }
    }
}
