//! The topics that this node and its peers have subscribers for.
//!
//! Two tables that only their versions hold together: the own one changes by steps, each a version; a peer is told what changed since
//! the version it was told last, and the whole over each new connection. A peer's word counts over the connection it came on, if it
//! follows what is known. No frame, no lock and no time stands here.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// How often a node's interest has changed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Version(pub u64);

/// What a node calls a topic that it has subscribers for; never used again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TopicNumber(pub u64);

/// A step of a node's interest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// The topic.
    pub topic: String,
    /// What the node calls it; `None` when nobody there subscribes to it any more.
    pub number: Option<TopicNumber>,
}

/// What this node has subscribers for.
#[derive(Clone, Debug, Default)]
pub struct Own {
    version: Version,
    last: TopicNumber,
    /// The last step of each topic, by its version.
    steps: BTreeMap<Version, Change>,
    /// Where each topic's last step stands.
    at: BTreeMap<String, Version>,
    /// No step up to this version is an end.
    forgotten: Version,
}

/// What one peer has subscribers for, as far as it told.
#[derive(Clone, Debug, Default)]
pub struct Theirs {
    version: Version,
    topics: BTreeMap<String, TopicNumber>,
    /// Whether something was passed over that broke a bound.
    is_cut: bool,
}

/// How many topics of a peer are remembered. What it subscribes to beyond them is passed over.
pub const TOPICS_MAX: usize = 1 << 16;
/// The longest name of a topic, in bytes.
pub const NAME_BYTES_MAX: usize = 256;

impl Own {
    /// Somebody subscribes to a topic to which nobody did; gives its number.
    pub fn begin(&mut self, topic: &str) -> TopicNumber {
        self.last = TopicNumber(self.last.0 + 1);
        self.step(topic, Some(self.last));
        self.last
    }

    /// Nobody subscribes to a topic any more.
    pub fn end(&mut self, topic: &str) {
        self.step(topic, None);
    }

    /// The present version.
    #[must_use]
    pub fn version(&self) -> Version {
        self.version
    }

    /// The number of the topic that began last. Numbers grow with the versions of their steps.
    pub(super) fn last(&self) -> TopicNumber {
        self.last
    }

    /// What changed after a version, at most so many steps, and the version that is known with them. From nothing on, what has ended is left
    /// out.
    #[must_use]
    pub fn since(&self, base: Version, most: usize) -> (Version, Vec<Change>) {
        let after = self.steps.range(Version(base.0 + 1)..);
        let told = after.filter(|(_, change)| base > Version(0) || change.number.is_some());
        let told: Vec<_> = told.take(most).collect();
        let upto = match told.last() {
            Some(&(&version, _)) if told.len() == most => version,
            Some(_) | None => self.version,
        };
        (upto, told.into_iter().map(|(_, change)| change.clone()).collect())
    }

    /// Forgets what has ended, up to a version that everybody was told.
    pub fn forget(&mut self, upto: Version) {
        if upto <= self.forgotten {
            return;
        }
        let unseen = self.steps.range(self.forgotten..=upto);
        let ended = unseen.filter(|(_, change)| change.number.is_none());
        for version in ended.map(|(&version, _)| version).collect::<Vec<_>>() {
            if let Some(change) = self.steps.remove(&version) {
                self.at.remove(&change.topic);
            }
        }
        self.forgotten = upto.min(self.version);
    }

    fn step(&mut self, topic: &str, number: Option<TopicNumber>) {
        self.version = Version(self.version.0 + 1);
        if let Some(before) = self.at.insert(topic.to_owned(), self.version) {
            self.steps.remove(&before);
        }
        self.steps.insert(self.version, Change { topic: topic.to_owned(), number });
    }
}

/// What became of a peer's word.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Learned {
    /// It was news, or known already.
    Well,
    /// Something is missing, of which there was no word or for which there was no room: the whole is wanted.
    Gap,
    /// It was news, but for what breaks a bound, which is not remembered. Said of the first such word only.
    Cut,
}

impl Theirs {
    /// Takes what changed between two versions into account; from nothing on it is the whole.
    pub fn learn(&mut self, base: Version, version: Version, changes: &[Change]) -> Learned {
        if base == Version(0) {
            *self = Self::default();
        } else if version <= self.version {
            return Learned::Well;
        } else if base != self.version {
            return Learned::Gap;
        }
        let (was_cut, mut has_room_again) = (self.is_cut, false);
        for Change { topic, number } in changes {
            match number {
                Some(number) if self.has_room(topic) => drop(self.topics.insert(topic.clone(), *number)),
                Some(_) => self.is_cut = true,
                None => {
                    let is_gone = self.topics.remove(topic).is_some();
                    // So many have ended since that the whole is worth its price.
                    has_room_again |= is_gone && self.is_cut && self.topics.len() == TOPICS_MAX / 2;
                }
            }
        }
        self.version = version;
        if has_room_again {
            self.is_cut = false;
            return Learned::Gap;
        }
        if self.is_cut && !was_cut { Learned::Cut } else { Learned::Well }
    }

    /// What the peer calls a topic, if somebody subscribes to it there.
    #[must_use]
    pub fn number(&self, topic: &str) -> Option<TopicNumber> {
        self.topics.get(topic).copied()
    }

    fn has_room(&self, topic: &str) -> bool {
        topic.len() <= NAME_BYTES_MAX && (self.topics.len() < TOPICS_MAX || self.topics.contains_key(topic))
    }

    /// The topics somebody subscribes to there.
    pub fn topics(&self) -> impl Iterator<Item = &str> {
        self.topics.keys().map(String::as_str)
    }
}

#[cfg(test)]
mod tests {
    use synod_protocols::prng::Prng;

    use super::*;

    fn pass(own: &Own, theirs: &mut Theirs, told: &mut Version, most: usize) -> Learned {
        let (version, changes) = own.since(*told, most);
        let learned = theirs.learn(*told, version, &changes);
        *told = version;
        learned
    }

    #[test]
    fn whoever_is_told_in_whatever_pieces_comes_to_know_the_same() {
        for seed in 0..200 {
            let mut rng = Prng::new(seed);
            let (mut own, mut model) = (Own::default(), BTreeMap::new());
            let (mut theirs, mut told) = (Theirs::default(), Version(0));
            for _ in 0..rng.below(200) {
                let topic = format!("t{}", rng.below(12));
                match rng.below(5) {
                    0..2 if !model.contains_key(&topic) => {
                        model.insert(topic.clone(), own.begin(&topic));
                    }
                    2 if model.remove(&topic).is_some() => own.end(&topic),
                    3 => assert_eq!(pass(&own, &mut theirs, &mut told, 3), Learned::Well),
                    // Another connection.
                    4 if rng.below(10) == 0 => (theirs, told) = (Theirs::default(), Version(0)),
                    _ if rng.below(10) == 0 => own.forget(told),
                    _ => {}
                }
            }
            while told < own.version() {
                assert_eq!(pass(&own, &mut theirs, &mut told, 3), Learned::Well);
            }
            assert_eq!(theirs.topics, model, "seed {seed}");
        }
    }

    #[test]
    fn what_does_not_follow_is_a_gap_and_what_came_before_is_passed_over() {
        let (mut own, mut theirs, mut told) = (Own::default(), Theirs::default(), Version(0));
        let first = own.begin("a");
        pass(&own, &mut theirs, &mut told, 9);
        let (version, changes) = own.since(Version(0), 9);
        own.begin("b");
        own.end("a");
        let (missed, _) = own.since(told, 1);
        let (last, rest) = own.since(missed, 9);
        assert_eq!(theirs.learn(missed, last, &rest), Learned::Gap);
        assert_eq!(theirs.number("a"), Some(first), "nothing of it was taken");
        assert_eq!(theirs.learn(Version(0), version, &changes), Learned::Well, "the whole, again");
        let (last, both) = own.since(told, 9);
        assert_eq!(theirs.learn(told, last, &both), Learned::Well);
        assert_eq!(theirs.learn(told, last, &both), Learned::Well, "twice is once");
        assert_eq!(theirs.topics().collect::<Vec<_>>(), ["b"]);
    }

    #[test]
    fn of_more_topics_than_are_remembered_the_first_are_and_nothing_is_asked_for_again() {
        let (mut own, mut theirs, mut told) = (Own::default(), Theirs::default(), Version(0));
        let name = |number: usize| format!("t{number}");
        for number in 0..TOPICS_MAX + 1_000 {
            own.begin(&name(number));
        }
        let mut learned = Vec::new();
        while told < own.version() {
            learned.push(pass(&own, &mut theirs, &mut told, 100));
        }
        learned.retain(|learned| *learned != Learned::Well);
        assert_eq!(learned, [Learned::Cut], "it is said once");
        assert_eq!(theirs.topics().count(), TOPICS_MAX);
        assert!(theirs.number(&name(TOPICS_MAX - 1)).is_some() && theirs.number(&name(TOPICS_MAX)).is_none());

        // What was passed over is asked for once there is much room for it.
        let mut asked = 0;
        for number in 0..TOPICS_MAX {
            own.end(&name(number));
            if pass(&own, &mut theirs, &mut told, 100) == Learned::Gap {
                (asked, told) = (asked + 1, Version(0));
            }
        }
        while told < own.version() {
            assert_eq!(pass(&own, &mut theirs, &mut told, 100), Learned::Well);
        }
        assert_eq!((asked, theirs.topics().count()), (1, 1_000));
    }

    #[test]
    fn a_name_that_is_too_long_is_passed_over() {
        let mut theirs = Theirs::default();
        let name = |length: usize| Change { topic: "x".repeat(length), number: Some(TopicNumber(1)) };
        let changes = [name(NAME_BYTES_MAX + 1), name(NAME_BYTES_MAX)];
        assert_eq!(theirs.learn(Version(0), Version(1), &changes), Learned::Cut);
        assert_eq!(theirs.topics().map(str::len).collect::<Vec<_>>(), [NAME_BYTES_MAX]);
        assert_eq!(theirs.learn(Version(1), Version(2), &[name(1)]), Learned::Well);
    }
}
