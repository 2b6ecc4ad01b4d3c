//! The documents of the configuration centre that a program follows.

use synod::node::Node;
use synod::services::entities::Kinds;
use synod_discovery::config::{ConfigCentre, LiveConfig};

/// Lets entities read a document that the node follows.
pub(crate) struct FollowedDocument {
    name: &'static str,
    add: fn(&'static str, &Node, Kinds) -> Kinds,
}

impl FollowedDocument {
    pub(crate) fn of<T: Send + Sync + 'static>(name: &'static str) -> Self {
        Self { name, add: add::<T> }
    }

    pub(crate) fn add_to_kinds(&self, node: &Node, kinds: Kinds) -> Kinds {
        (self.add)(self.name, node, kinds)
    }
}

fn add<T: Send + Sync + 'static>(name: &'static str, node: &Node, kinds: Kinds) -> Kinds {
    let Some((centre, config)) = ConfigCentre::of(node).zip(LiveConfig::<T>::of(node)) else { return kinds };
    // A node that is not ready still gets messages. Its entities must not store what follows from a provisional default.
    let is_loaded = centre.load_check(name);
    kinds.with_live_settings(move || is_loaded().then(|| config.get()))
}
