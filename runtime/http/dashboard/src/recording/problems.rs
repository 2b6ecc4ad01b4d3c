//! Remembers since when each problem of a node exists.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use synod::node::Problem;

use super::events::{EventKind, ObservedEvent, Severity, shortened};

/// Maximum number of problems of a node.
const PROBLEMS_MAX: usize = 64;
/// A shorter problem, as in a node's start, is no event.
const EVENT_AFTER_MS: u64 = 4_000;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct OpenProblem {
    pub(crate) service: String,
    pub(crate) text: String,
    pub(crate) since_ms: u64,
}

/// The open problems by their identity, each with whether it has had its event.
#[derive(Default)]
pub(super) struct ProblemTracker(BTreeMap<String, (OpenProblem, bool)>);

impl OpenProblem {
    /// Stays the same while only numbers in the text change, such as a lag.
    pub(crate) fn identity(&self) -> String {
        let words = self.text.split(' ').filter(|word| word.contains(char::is_alphabetic));
        [self.service.as_str()].into_iter().chain(words).collect::<Vec<_>>().join(" ")
    }
}

impl ProblemTracker {
    /// Takes the present problems, and returns the events of those that began or ended.
    pub(super) fn update(&mut self, now_ms: u64, problems: Vec<Problem>) -> Vec<ObservedEvent> {
        let event = |at_ms, level, text| ObservedEvent::new(at_ms, EventKind::Problem, level, text);
        let (mut before, mut events) = (std::mem::take(&mut self.0), Vec::new());
        for Problem { service, text, .. } in problems.into_iter().take(PROBLEMS_MAX) {
            let mut open =
                OpenProblem { service: shortened(service), text: shortened(text), since_ms: now_ms };
            let (identity, mut has_event) = (open.identity(), false);
            if let Some((earlier, had_event)) = before.remove(&identity) {
                (open.since_ms, has_event) = (earlier.since_ms, had_event);
            }
            if !has_event && now_ms.saturating_sub(open.since_ms) >= EVENT_AFTER_MS {
                events.push(event(open.since_ms, Severity::Warning, open.text.clone()));
                has_event = true;
            }
            self.0.entry(identity).or_insert((open, has_event));
        }
        let ended = before.into_values().filter(|(_, has_event)| *has_event);
        events
            .extend(ended.map(|(open, _)| event(now_ms, Severity::Info, format!("resolved: {}", open.text))));
        events
    }

    pub(super) fn open(&self) -> Vec<OpenProblem> {
        self.0.values().map(|(open, _)| open.clone()).collect()
    }
}
