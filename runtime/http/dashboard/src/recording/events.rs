//! The events that one node has observed. Each kind has a ring of its own, so that many moves of shards displace no failure.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};
use synod::protocols::small_code::SortCold;
use synod::protocols::vec_map::VecMap;

/// Maximum number of events of each kind.
const EVENTS_MAX: usize = 200;
/// Maximum size of a text that a node keeps.
const TEXT_BYTES_MAX: usize = 1_000;
/// Maximum number of names in a sentence.
const LISTED_MAX: usize = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum EventKind {
    Member,
    Election,
    Move,
    Breaker,
    Setting,
    Problem,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Severity {
    Info,
    Warning,
    Critical,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ObservedEvent {
    pub(crate) at_ms: u64,
    pub(crate) kind: EventKind,
    pub(crate) level: Severity,
    pub(crate) text: String,
    /// The same on all nodes, whenever they observe the event. Without it, equal texts at about the same time are one event.
    pub(crate) id: Option<String>,
    /// The key for which a client needs `read` to see it.
    pub(crate) right: Option<String>,
}

#[derive(Default)]
pub(crate) struct EventRings(VecMap<EventKind, VecDeque<(u64, ObservedEvent)>>, u64);

impl ObservedEvent {
    pub(super) fn new(at_ms: u64, kind: EventKind, level: Severity, text: String) -> Self {
        Self { at_ms, kind, level, text: shortened(text), id: None, right: None }
    }

    pub(super) fn with_id(self, id: String) -> Self {
        Self { id: Some(id), ..self }
    }

    pub(super) fn with_right(self, right: Option<String>) -> Self {
        Self { right, ..self }
    }
}

impl EventRings {
    pub(super) fn push(&mut self, event: ObservedEvent) {
        let Self(rings, pushed) = self;
        let ring = rings.entry(event.kind, Default::default);
        if ring.len() == EVENTS_MAX {
            ring.pop_front();
        }
        *pushed += 1;
        ring.push_back((*pushed, event));
    }

    /// The last `count` events of one kind or of all, the oldest first.
    pub(crate) fn last(&self, kind: Option<EventKind>, count: usize) -> Vec<ObservedEvent> {
        let rings = self.0.iter().filter(|(own, _)| kind.is_none_or(|kind| kind == **own));
        let mut events: Vec<_> = rings.flat_map(|(_, ring)| ring).collect();
        events.sort_cold_by_key(|(number, event)| (event.at_ms, *number));
        events[events.len().saturating_sub(count)..].iter().map(|(_, event)| event.clone()).collect()
    }
}

/// The first names with commas between them, and the number of the others.
pub(crate) fn listed(names: &[impl ToString]) -> String {
    let first: Vec<String> = names.iter().take(LISTED_MAX).map(ToString::to_string).collect();
    match names.len() - first.len() {
        0 => first.join(", "),
        more => format!("{} and {more} more", first.join(", ")),
    }
}

pub(super) fn shortened(mut text: String) -> String {
    if text.len() > TEXT_BYTES_MAX {
        text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX - '…'.len_utf8()));
        text.push('…');
    }
    text
}
