//! The kinds that have a feed, and the limits of each.

use std::sync::Arc;

use synod_actors::entity_name::kind_of;
use synod_protocols::vec_map::VecMap;

use crate::model::kinds::registry::Kinds;
use crate::model::settings::EntitySettings;

const DEFAULT_BYTES: u64 = 256 << 20;

/// The feeds by kind. They are among the host's settings, which every turn of an entity has.
#[derive(Clone, Default)]
struct DeclaredFeeds(VecMap<String, FeedOptions>);

#[derive(Clone, Copy, Debug)]
pub(crate) struct FeedOptions {
    /// For all shards together.
    pub(crate) bytes: u64,
    pub(crate) is_open: bool,
}

impl Kinds {
    /// Keeps the latest events of a kind for [projections](crate::NodeEntities::projection): 256 MiB, divided among the shards.
    #[must_use]
    pub fn with_feed(self, kind: &str) -> Self {
        self.change_feed(kind, |_| ())
    }

    /// The same with another size. A reader that falls behind by more than a shard's share gets a reset.
    #[must_use]
    pub fn with_feed_bytes(self, kind: &str, bytes: u64) -> Self {
        self.change_feed(kind, |options| options.bytes = bytes)
    }

    /// Gives a kind a feed that clients read over HTTP, with all events and states. It does not let them send messages.
    #[must_use]
    pub fn with_open_feed(self, kind: &str) -> Self {
        self.change_feed(kind, |options| options.is_open = true)
    }

    pub(crate) fn feeds(&self) -> impl Iterator<Item = (&str, FeedOptions)> {
        let feeds = self.settings.peek::<DeclaredFeeds>().into_iter().flat_map(|feeds| &feeds.0);
        feeds.map(|(kind, options)| (kind.as_str(), *options))
    }

    fn change_feed(mut self, kind: &str, change: impl FnOnce(&mut FeedOptions)) -> Self {
        if self.find(kind).is_none() {
            let mistake = format!("no kind of entities is called {kind:?}: add the kind before its feed");
            self.mistake.get_or_insert(mistake);
        }
        let mut feeds = self.settings.peek::<DeclaredFeeds>().cloned().unwrap_or_default();
        let default = FeedOptions { bytes: DEFAULT_BYTES, is_open: false };
        change(feeds.0.entry(kind.to_owned(), || default));
        self.with_settings(Arc::new(feeds))
    }
}

/// Whether the kind of an entity has a feed.
pub(crate) fn has_feed(settings: &EntitySettings, entity: &str) -> bool {
    settings.peek::<DeclaredFeeds>().is_some_and(|feeds| feeds.0.lookup(kind_of(entity)).is_some())
}
