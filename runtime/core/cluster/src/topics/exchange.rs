//! Starts the topics of a node, and the task that sends what no caller sends: frames for new connections, and those that found no room.

use std::sync::{Arc, Weak};
use std::time::Duration;

use synod_actors::actor::ActorSystem;
use tokio::time::{Instant, sleep};

use crate::topics::frames::TopicFrame;
use crate::topics::inbox::TopicInbox;
use crate::topics::registry::TopicRegistry;

/// The pause before another attempt on a full link, and between two reports of losses.
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

impl TopicRegistry {
    /// The topics of a node, told to its peers from here on until the registry is dropped.
    pub fn start(system: &ActorSystem) -> Arc<Self> {
        let registry = Arc::new(Self::new(system.clone()));
        registry
            .sender
            .courier
            .subscribe(TopicFrame::spoken(), Arc::new(TopicInbox(Arc::downgrade(&registry))));
        registry.miss_what_was_said();
        system.core.run(0, exchange(Arc::downgrade(&registry)));
        registry
    }
}

async fn exchange(registry: Weak<TopicRegistry>) {
    let Some(changed) = registry.upgrade().map(|registry| registry.changed.clone()) else { return };
    let mut is_done = true;
    let mut report_at = Instant::now();
    loop {
        if is_done {
            changed.notified().await;
        } else {
            tokio::select! {
                biased;
                () = changed.notified() => {}
                () = sleep(RETRY_INTERVAL) => {}
            }
        }
        let Some(registry) = registry.upgrade() else { return };
        if report_at <= Instant::now() {
            registry.sender.report_losses();
            report_at = Instant::now() + RETRY_INTERVAL;
        }
        is_done = registry.retry() && !registry.sender.has_losses();
    }
}
