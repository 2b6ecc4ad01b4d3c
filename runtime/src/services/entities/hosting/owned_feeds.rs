//! The feeds of a shard and their running projections, during one tenure. `feeding` connects them with the region.

use std::sync::Arc;

use synod_protocols::vec_map::VecMap;

use crate::services::entities::feeds::reader::FeedReader;
use crate::services::entities::feeds::records::kind_of_segment;
use crate::services::entities::feeds::registry::Projections;
use crate::services::entities::feeds::runner::RunningProjection;
use crate::services::entities::feeds::tail::FeedTail;
use crate::services::entities::persistence::change::{EntityAction, ShardChange};

/// Empty without a tenure, and in a program without feeds.
#[derive(Default)]
pub(crate) struct OwnedFeeds {
    pub(crate) by_kind: VecMap<String, OwnedFeed>,
    /// The node's projections, and how many of them were looked at.
    pub(crate) registry: Option<(Arc<Projections>, usize)>,
    pub(crate) running: Vec<RunningProjection>,
}

pub(crate) struct OwnedFeed {
    pub(crate) tail: FeedTail,
    pub(crate) reader: Arc<FeedReader>,
    pub(crate) is_open: bool,
    /// The last round that changed it, until readers were told that it is committed.
    pub(crate) unannounced: Option<u64>,
}

impl OwnedFeeds {
    /// Gives the entry of a feed its segment. Other changes stay as they are.
    pub(crate) fn place(&mut self, mut change: ShardChange, round: u64) -> ShardChange {
        if let ShardChange::Entity { name, deed: EntityAction::Event(entry) } = &mut change
            && let Some(feed) = kind_of_segment(name).and_then(|kind| self.by_kind.lookup_mut(kind))
        {
            *name = feed.tail.append(entry);
            feed.unannounced = Some(round);
        }
        change
    }

    /// The changes that bring all feeds within their limits.
    pub(crate) fn trim(&mut self) -> Vec<ShardChange> {
        let mut changes = Vec::new();
        for feed in self.by_kind.values_mut() {
            changes.extend(std::iter::from_fn(|| feed.tail.trim()));
        }
        changes
    }

    /// Wakes the readers of feeds that have rounds under way.
    pub(crate) fn announce(&mut self, is_settled: impl Fn(u64) -> bool) {
        for feed in self.by_kind.values_mut().filter(|feed| feed.unannounced.is_some()) {
            feed.unannounced.take_if(|round| is_settled(*round));
            feed.reader.news.set(());
        }
    }
}

impl Drop for OwnedFeed {
    /// Readers that wait find out that the tenure has ended.
    fn drop(&mut self) {
        self.reader.news.set(());
    }
}
