//! The versions of one key: dotted version vectors, siblings, and the stamps of last-writer-wins.
//!
//! Values are bytes, and nothing here merges two of them. Almeida et al., "Scalable and Accurate Causality Tracking for Eventually
//! Consistent Stores" (DAIS 2014) §6; Kulkarni et al., "Logical Physical Clocks" (OPODIS 2014).

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The source of a series of writes. It never gives one counter to two writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Actor(pub u64);

/// The identity of one write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Dot {
    /// The source.
    pub actor: Actor,
    /// The position in the actor's series, from 1.
    pub counter: u64,
}

/// A reading of a hybrid clock: microseconds since 1970, or more where that is needed to follow an earlier write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Stamp(pub u64);

/// A set of dots that has, of each actor, all up to some counter.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "Vec<Dot>", into = "Vec<Dot>")]
pub struct VersionVector(Vec<Dot>);

/// What a store does with writes of one key of which neither has seen the other.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Conflicts {
    /// Keeps all of them, until a write with their context replaces them.
    #[default]
    Siblings,
    /// Keeps the one with the highest stamp.
    LastWriterWins,
}

/// One write that no other has replaced.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Sibling {
    /// Its identity.
    pub dot: Dot,
    /// Its time.
    pub stamp: Stamp,
    /// `None` for a deletion.
    pub value: Option<Bytes>,
}

/// What a replica has of one key. Replicas that have merged the same states are equal, in whichever order they did.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Versions {
    /// The siblings and all writes that they replaced. Last-writer-wins does not need it.
    pub(crate) clock: VersionVector,
    /// Ascending by dot.
    pub(crate) siblings: Vec<Sibling>,
    /// Writes that were replaced by name before they arrived, until the clock covers them. Ascending.
    pub(crate) replaced: Vec<Dot>,
}

impl Stamp {
    /// The stamp of a write that follows this one, on a node whose wall clock shows `wall`.
    #[must_use]
    pub fn next(self, wall: Self) -> Self {
        wall.max(Self(self.0.saturating_add(1)))
    }
}

impl VersionVector {
    /// The highest counter of an actor; 0 if there is none.
    #[must_use]
    pub fn counter(&self, actor: Actor) -> u64 {
        self.0.binary_search_by_key(&actor, |dot| dot.actor).map_or(0, |at| self.0[at].counter)
    }

    /// Whether the dot is in the set.
    #[must_use]
    pub fn covers(&self, dot: Dot) -> bool {
        dot.counter <= self.counter(dot.actor)
    }

    /// Whether all dots of the other set are in this one.
    #[must_use]
    pub fn includes(&self, other: &Self) -> bool {
        other.0.iter().all(|dot| self.covers(*dot))
    }

    /// Adds a dot and all earlier ones of its actor.
    pub fn add(&mut self, dot: Dot) {
        match self.0.binary_search_by_key(&dot.actor, |dot| dot.actor) {
            Ok(at) => self.0[at].counter = self.0[at].counter.max(dot.counter),
            Err(at) if dot.counter > 0 => self.0.insert(at, dot),
            Err(_) => {}
        }
    }

    /// Adds all dots of another set.
    pub fn join(&mut self, other: &Self) {
        other.0.iter().for_each(|dot| self.add(*dot));
    }

    /// The last dot of each actor, ascending by actor.
    #[must_use]
    pub fn dots(&self) -> &[Dot] {
        &self.0
    }
}

impl From<Vec<Dot>> for VersionVector {
    fn from(mut dots: Vec<Dot>) -> Self {
        dots.retain(|dot| dot.counter > 0);
        dots.sort_unstable_by_key(|dot| (dot.actor, std::cmp::Reverse(dot.counter)));
        dots.dedup_by_key(|dot| dot.actor);
        Self(dots)
    }
}

impl From<VersionVector> for Vec<Dot> {
    fn from(vector: VersionVector) -> Self {
        vector.0
    }
}

impl Versions {
    /// The writes that no other has replaced, deletions included.
    #[must_use]
    pub fn siblings(&self) -> &[Sibling] {
        &self.siblings
    }

    /// The siblings and all writes that they replaced.
    #[must_use]
    pub const fn clock(&self) -> &VersionVector {
        &self.clock
    }

    /// The values of the siblings, oldest stamp first.
    #[must_use]
    pub fn values(&self) -> Vec<Bytes> {
        let mut siblings: Vec<&Sibling> = self.siblings.iter().collect();
        siblings.sort_by_key(|sibling| (sibling.stamp, sibling.dot));
        siblings.into_iter().filter_map(|sibling| sibling.value.clone()).collect()
    }

    /// The highest stamp.
    #[must_use]
    pub fn stamp(&self) -> Stamp {
        self.siblings.iter().map(|sibling| sibling.stamp).max().unwrap_or_default()
    }

    /// Whether nothing is known of the key.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.siblings.is_empty() && self.clock.0.is_empty()
    }

    /// Whether the key was written and has no value.
    #[must_use]
    pub fn is_tombstone(&self) -> bool {
        !self.is_empty() && self.siblings.iter().all(|sibling| sibling.value.is_none())
    }

    /// The approximate size, encoded.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let values = self.siblings.iter().map(|it| 32 + it.value.as_ref().map_or(0, Bytes::len));
        16 * (self.clock.0.len() + self.replaced.len()) + values.sum::<usize>()
    }

    /// Adds a write that replaces the siblings in `seen`. This state must include all earlier writes of the write's actor to this key.
    pub fn write(&mut self, seen: &VersionVector, sibling: Sibling) {
        self.siblings.retain(|it| !seen.covers(it.dot));
        self.clock.join(seen);
        self.clock.add(sibling.dot);
        self.siblings.push(sibling);
        self.siblings.sort_by_key(|it| it.dot);
        self.replace([]);
    }

    /// Removes these writes and no earlier ones of their actors, now or when they arrive.
    pub fn replace(&mut self, dots: impl IntoIterator<Item = Dot>) {
        self.replaced.extend(dots);
        self.siblings.retain(|it| !self.replaced.contains(&it.dot));
        self.replaced.retain(|dot| !self.clock.covers(*dot));
        self.replaced.sort_unstable();
        self.replaced.dedup();
    }

    /// Merges the state of another replica into this one.
    pub fn merge(&mut self, other: &Self, conflicts: Conflicts) {
        match conflicts {
            Conflicts::Siblings => {
                let is_shared = |dot| other.siblings.iter().any(|it| it.dot == dot);
                self.siblings.retain(|it| !other.clock.covers(it.dot) || is_shared(it.dot));
                // An older copy of a disk may have given one dot to two values. Both stay.
                let is_live = |dot| !self.clock.covers(dot) || self.siblings.iter().any(|it| it.dot == dot);
                let added = other.siblings.iter().filter(|it| is_live(it.dot) && !self.siblings.contains(it));
                self.siblings.extend(added.cloned().collect::<Vec<_>>());
                self.siblings.sort_by(|a, b| (a.dot, a.stamp, &a.value).cmp(&(b.dot, b.stamp, &b.value)));
                self.siblings.dedup();
            }
            Conflicts::LastWriterWins => {
                let last = self
                    .siblings
                    .iter()
                    .chain(&other.siblings)
                    .max_by_key(|it| (it.stamp, it.dot, &it.value));
                self.siblings = last.cloned().into_iter().collect();
            }
        }
        self.clock.join(&other.clock);
        self.replace(other.replaced.iter().copied());
    }
}
