//! Tells peers what this node has subscribers for: when that changes, and over each new connection.

use std::sync::{Arc, Weak};
use std::time::Duration;

use synod_transport::LinkError;
use tokio::time::sleep;

use crate::actor::ActorSystem;
use crate::services::topics::frames::TopicFrame;
use crate::services::topics::inbox::TopicInbox;
use crate::services::topics::registry::TopicRegistry;

/// How long to wait before a peer is told whose link had no room.
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

impl TopicRegistry {
    /// The topics of a node, told to its peers from here on until the registry is dropped.
    pub(crate) fn start(system: &ActorSystem) -> Arc<Self> {
        let registry = Arc::new(Self::new(system.clone()));
        registry.courier().subscribe(TopicFrame::spoken(), Arc::new(TopicInbox(Arc::downgrade(&registry))));
        registry.miss_what_was_said();
        system.core.run(0, exchange(Arc::downgrade(&registry)));
        registry
    }
}

async fn exchange(registry: Weak<TopicRegistry>) {
    let Some(changed) = registry.upgrade().map(|registry| registry.changed.clone()) else { return };
    let mut is_done = true;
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
        is_done = tell(&registry);
    }
}

/// Tells everybody everything; `false` when a link had no room.
fn tell(registry: &TopicRegistry) -> bool {
    let mut is_done = true;
    loop {
        let mut was_told = false;
        for outgoing in registry.pending_frames() {
            let sent = registry
                .courier()
                .send(outgoing.to, TopicFrame::protocol(), &mut |form, out| outgoing.word.write(form, out));
            match sent {
                Ok(()) => {
                    registry.told(&outgoing);
                    was_told = true;
                }
                Err(LinkError::Full) => is_done = false,
                // The registry hears that it is gone, and is told when there is another.
                Err(LinkError::Closed | LinkError::Broken(_)) => {}
                // No link refuses so little. One that does costs that peer its topics, not everybody theirs.
                Err(error @ LinkError::TooLarge { .. }) => {
                    let peer = registry.courier().name_of(outgoing.to);
                    tracing::warn!(peer, %error, "a peer cannot be told of subscribers here");
                }
            }
        }
        if !was_told {
            return is_done;
        }
    }
}
