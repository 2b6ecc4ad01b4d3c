//! The metrics of a node's topics.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use synod_telemetry::{Counter, CounterFamily, Gauge, Metrics};
use tokio::time::Instant;

/// Minimum time between two warnings about unreadable publications.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Why a publication did not reach somebody.
#[derive(Clone, Copy, Debug)]
pub(super) enum Dropped {
    /// The subscriber has no room.
    Subscriber,
    /// More waits on this node to be handed to subscribers than it hands on.
    Node,
    /// The link to a node with subscribers has no room or is gone, or the message cannot be encoded for it.
    Link,
    /// It is none of the subscribers' type, or that type's own code panicked.
    Unreadable,
}

/// The metrics of all topics of a node.
#[derive(Clone)]
pub(super) struct TopicMeters {
    pub(super) published: Counter,
    pub(super) frames: Counter,
    pub(super) delivered: Counter,
    pub(super) gaps: Counter,
    pub(super) subscribers: Gauge,
    pub(super) topics: Gauge,
    subscriber_full: Counter,
    node_full: Counter,
    link: Counter,
    unreadable: Counter,
    warned_at: Arc<Mutex<Option<Instant>>>,
}

impl TopicMeters {
    pub(super) fn new(metrics: &Metrics) -> Self {
        let dropped: CounterFamily = metrics
            .counters("synod_topic_dropped", "Publications that did not reach somebody, by where they ended");
        let reason = |reason: &str| dropped.get_or_create_owned(&vec![("at", reason.to_owned())]);
        Self {
            published: metrics.counter("synod_topic_published", "Publications on this node"),
            frames: metrics.counter("synod_topic_frames", "Publications sent to other nodes"),
            delivered: metrics.counter("synod_topic_delivered", "Publications handed to subscribers here"),
            gaps: metrics
                .counter("synod_topic_gaps", "Times that a topic on this node may have missed publications"),
            subscribers: metrics.gauge("synod_topic_subscribers", "Subscriptions on this node"),
            topics: metrics.gauge("synod_topics", "Topics that somebody on this node holds or subscribes to"),
            subscriber_full: reason("subscriber"),
            node_full: reason("node"),
            link: reason("link"),
            unreadable: reason("unreadable"),
            warned_at: Arc::default(),
        }
    }

    /// No `check` knows the type of a topic, so the log has to show that two programs disagree on it.
    pub(super) fn note_unreadable(&self, kind: &str, error: &dyn Display) {
        self.unreadable.inc();
        let mut warned_at = self.warned_at.lock();
        if warned_at.is_none_or(|it| it.elapsed() >= WARNING_INTERVAL) {
            *warned_at = Some(Instant::now());
            tracing::warn!(%error, kind, "a publication cannot be read, and is dropped: give a changed type a new topic");
        }
    }

    pub(super) fn dropped(&self, at: Dropped) -> &Counter {
        match at {
            Dropped::Subscriber => &self.subscriber_full,
            Dropped::Node => &self.node_full,
            Dropped::Link => &self.link,
            Dropped::Unreadable => &self.unreadable,
        }
    }
}
