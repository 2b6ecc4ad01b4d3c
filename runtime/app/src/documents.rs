//! The documents of the configuration centre that a program follows.

use synod::node::Node;
use synod::services::entities::Kinds;
use synod_discovery::config::LiveConfig;

/// Lets entities read a document that the node follows.
pub(crate) struct FollowedDocument {
    add: fn(&Node, Kinds) -> Kinds,
}

impl FollowedDocument {
    pub(crate) fn of<T: Send + Sync + 'static>() -> Self {
        Self { add: add::<T> }
    }

    pub(crate) fn add_to_kinds(&self, node: &Node, kinds: Kinds) -> Kinds {
        (self.add)(node, kinds)
    }
}

fn add<T: Send + Sync + 'static>(node: &Node, kinds: Kinds) -> Kinds {
    let Some(config) = LiveConfig::<T>::of(node) else { return kinds };
    // A node that is not ready still gets messages. Its entities must not store what follows from a provisional default.
    kinds.with_live_settings(move || config.try_get())
}
