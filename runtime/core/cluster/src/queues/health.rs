//! Judges whether a queue works, from what this node's sender and receiver see. Lists the messages that cannot be read.

use std::time::Duration;

use parking_lot::Mutex;
use serde_json::{Value, json};
use synod_protocols::delivery::Ticket;
use synod_telemetry::{Counter, Gauge};
use tokio::time::Instant;

use crate::monitors::work_monitor::{STALL_TIME, StallTimer, WatchedWork};
use crate::queues::meters::QueueMeters;

/// How long a failed message is reported. It comes again sooner than that, unless another receiver has confirmed it.
const REPORT_TIME: Duration = Duration::from_secs(30);
/// A message keeps failing if it is dropped again after so many attempts.
const FAILED_ATTEMPTS_MIN: u32 = 5;
/// Maximum number of listed messages.
const LISTED_MAX: usize = 100;

/// The health of this node's end of a queue.
pub(super) struct QueueHealth {
    name: String,
    confirmed: Counter,
    unconfirmed: Gauge,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    stall: StallTimer,
    overdue_after: Option<Duration>,
    /// Each message that cannot be read, with the end of its report.
    unreadable: Vec<(Ticket, Instant)>,
    /// The end of the report of a message that keeps failing.
    failing_until: Option<Instant>,
}

impl QueueHealth {
    pub(super) fn new(name: &str, meters: &QueueMeters) -> Self {
        let confirmed = meters.confirmed.clone();
        let unconfirmed = meters.unconfirmed.clone();
        Self { name: name.to_owned(), confirmed, unconfirmed, state: Mutex::default() }
    }

    pub(super) fn set_overdue_after(&self, time: Duration) {
        self.state.lock().overdue_after = Some(time);
    }

    /// Lists a message that cannot be read. Returns whether it is new in the list.
    pub(super) fn note_unreadable(&self, ticket: Ticket) -> bool {
        let now = Instant::now();
        let listed = &mut self.state.lock().unreadable;
        listed.retain(|(_, until)| now < *until);
        if let Some((_, until)) = listed.iter_mut().find(|(known, _)| *known == ticket) {
            *until = now + REPORT_TIME;
            return false;
        }
        let has_room = listed.len() < LISTED_MAX;
        listed.extend(has_room.then_some((ticket, now + REPORT_TIME)));
        has_room
    }

    /// The program has dropped a message that it had dropped `attempts` times before.
    pub(super) fn note_dropped(&self, attempts: u32) {
        if attempts >= FAILED_ATTEMPTS_MIN {
            self.state.lock().failing_until = Some(Instant::now() + REPORT_TIME);
        }
    }

    /// The listed messages, for the node's status.
    pub(super) fn unreadable(&self) -> Vec<Value> {
        let now = Instant::now();
        let describe = |Ticket { stream, sequence, .. }: &Ticket| json!({ "queue": self.name, "stream": stream.0.to_string(), "sequence": sequence.0 });
        let state = self.state.lock();
        state
            .unreadable
            .iter()
            .filter(|(_, until)| now < *until)
            .map(|(ticket, _)| describe(ticket))
            .collect()
    }
}

impl WatchedWork for QueueHealth {
    fn problem(&self, now: Instant) -> Option<String> {
        let mut state = self.state.lock();
        let confirmed = (self.unconfirmed.get() > 0).then(|| self.confirmed.get());
        let stalled = state.stall.observe(confirmed, now);
        let overdue_after = state.overdue_after.unwrap_or(STALL_TIME);
        let what = if state.unreadable.iter().any(|(_, until)| now < *until) {
            "has set aside messages that its receiver cannot read, and stops when too many have passed them: \
             see the node's log, and run a program that reads them"
        } else if state.failing_until.is_some_and(|until| now < until) {
            "has a message that its receiver keeps dropping: mend the receiver, or let it confirm the message"
        } else if stalled >= overdue_after {
            "is overdue, because no receiver confirms its messages: check that one runs, can read them and does not hang. \
             If a message takes this long, set `SenderOptions::overdue_after`"
        } else {
            return None;
        };
        Some(format!("the queue {} {what}", self.name))
    }
}
