//! The metrics of an actor system.

use synod_telemetry::{Counter, CounterFamily, Gauge, Histogram, HistogramFamily, Metrics};
use synod_wire::error::Cause;

use super::terminated::Reason;

/// What an actor system counts.
pub struct ActorCounters {
    pub(crate) dead_letters: CounterFamily,
    pub(crate) refused: CounterFamily,
    pub(crate) hostile: CounterFamily,
    pub(crate) limits: CounterFamily,
    /// Requests that were not begun because their callers had given up.
    pub(crate) cancelled: Counter,
    pub(crate) restarts: CounterFamily,
    pub(crate) escalations: Counter,
    pub(crate) actors: Gauge,
    /// Peers that were taken for dead and have not started again.
    pub(crate) quarantined: Gauge,
    /// Messages of peers that wait before actors.
    pub(crate) waiting: Gauge,
    /// Pairs of an actor and a link of which the actor's mailbox keeps account.
    pub(crate) accounts: Gauge,
    /// This node's asks to entities, by pool.
    pub entity_waits: HistogramFamily,
    pub entity_calls: HistogramFamily,
    pub entity_refusals: CounterFamily,
}

const CALL_BOUNDS_SECONDS: [f64; 13] =
    [0.000_1, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 5.0];

/// The labels of `synod_frames_malformed`. Each is exported from the start, with zero.
const FAULTS: [&str; 8] = ["truncated", "kind", "flags", "number", "datagram", "protocol", "bulk", "body"];

/// The labels of `synod_peer_limits_reached`.
const LIMITS: [&str; 5] = ["asks", "watches", "answers", "interfaces", "bulk"];

/// The reasons for which an actor restarts.
const RESTARTED: [Reason; 3] = [Reason::Panicked, Reason::Stopped, Reason::Escalated];

impl ActorCounters {
    pub(crate) fn new(metrics: &Metrics) -> Self {
        let counters = Self {
            dead_letters: metrics
                .counters("synod_dead_letters", "Messages that came back to this node, by cause"),
            refused: metrics
                .counters("synod_messages_refused", "Messages of peers that were not delivered, by cause"),
            hostile: metrics
                .counters("synod_frames_malformed", "Frames of peers that could not be read, by fault"),
            limits: metrics
                .counters("synod_peer_limits_reached", "Refusals to peers that had their share, by limit"),
            cancelled: metrics
                .counter("synod_asks_cancelled", "Requests not begun because their callers had given up"),
            restarts: metrics.counters("synod_actor_restarts", "Restarts of actors, by what ended them"),
            escalations: metrics.counter("synod_actor_escalations", "Children that took their parent along"),
            actors: metrics.gauge("synod_actors", "Living actors"),
            quarantined: metrics.gauge(
                "synod_peers_quarantined",
                "Peers that were taken for dead and have not started again",
            ),
            waiting: metrics.gauge("synod_feed_messages", "Messages of peers that wait before actors"),
            accounts: metrics.gauge("synod_feed_accounts", "Links of which feeds of actors keep account"),
            entity_waits: metrics.histograms(
                "synod_entity_wait_seconds",
                "Time that an ask to an entity waits in its sender's queue, for one ask in seven",
                || Histogram::new(CALL_BOUNDS_SECONDS),
            ),
            entity_calls: metrics.histograms(
                "synod_entity_call_seconds",
                "Whole time until an entity's answer reaches the sender, for one ask in seven",
                || Histogram::new(CALL_BOUNDS_SECONDS),
            ),
            entity_refusals: metrics.counters(
                "synod_entity_overload_refusals",
                "Asks that failed as not executed because their shard could not keep up",
            ),
        };
        for fault in FAULTS {
            counters.hostile.get_or_create(&vec![("fault", fault.to_owned())]).inc_by(0);
        }
        for limit in LIMITS {
            counters.limits.get_or_create(&vec![("limit", limit.to_owned())]).inc_by(0);
        }
        for reason in RESTARTED {
            counters.restarts.get_or_create(&vec![("reason", reason.as_str().to_owned())]).inc_by(0);
        }
        for cause in Cause::ALL.map(|(_, _, cause)| cause.to_owned()) {
            counters.refused.get_or_create(&vec![("cause", cause.clone())]).inc_by(0);
            counters.dead_letters.get_or_create(&vec![("cause", cause)]).inc_by(0);
        }
        counters
    }

    /// Counts a restart of an actor.
    pub(crate) fn restarted(&self, fallen: Reason) {
        self.restarts.get_or_create(&vec![("reason", fallen.as_str().to_owned())]).inc();
    }
}
