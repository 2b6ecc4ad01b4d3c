//! The feeds of a shard and their running projections, during one tenure.

use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use actix::ResponseFuture;
use synod_actors::actor::ActorSystem;
use synod_cluster::node::Node;
use synod_cluster::replicated::Watched;
use synod_protocols::shard::OwnerEpoch;
use synod_protocols::vec_map::VecMap;
use tokio::time::timeout;

use crate::features::feeds::declaration::FeedOptions;
use crate::features::feeds::offset::FeedOffset;
use crate::features::feeds::reader::{EncodedBatch, FeedFailure, FeedReader};
use crate::features::feeds::registry::Projections;
use crate::features::feeds::runner::RunningProjection;
use crate::features::feeds::tail::FeedTail;
use crate::features::shard_turn::ShardTurn;
use crate::messages::feeds::{AskFeed, FeedReply};
use crate::persistence::change::{EntityAction, ShardChange};
use crate::persistence::feed_segments::kind_of_segment;

/// Empty without a tenure, and in a program without feeds.
#[derive(Default)]
pub(crate) struct OwnedFeeds {
    by_kind: VecMap<String, OwnedFeed>,
    /// The node's projections, and how many of them were looked at.
    registry: Option<(Arc<Projections>, usize)>,
    running: Vec<RunningProjection>,
}

pub(crate) struct OwnedFeed {
    tail: FeedTail,
    reader: Arc<FeedReader>,
    is_open: bool,
    /// The last round that changed it, until readers were told that it is committed.
    unannounced: Option<u64>,
}

impl OwnedFeeds {
    pub(crate) fn insert(&mut self, feed: OwnedFeed) {
        self.by_kind.insert(feed.reader.kind.clone(), feed);
    }

    /// Starts the node's projections. Call it when all feeds are inserted.
    pub(crate) fn start(&mut self, system: &ActorSystem) {
        if !self.by_kind.is_empty() {
            self.registry = Node::around(system).and_then(|node| Some((node.service()?, 0)));
            self.start_projections();
        }
    }

    /// Starts new projections, and gives the changes that record the offsets of all.
    pub(crate) fn tick(&mut self) -> Vec<ShardChange> {
        self.start_projections();
        self.running.iter_mut().filter_map(RunningProjection::record).collect()
    }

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
            feed.reader.news.set(feed.tail.end());
        }
    }

    /// Answers a reader on another node.
    pub(crate) fn read(
        &self,
        turn: &dyn ShardTurn,
        AskFeed { kind, after, wait_ms }: AskFeed,
    ) -> ResponseFuture<Option<FeedReply>> {
        let feed = self.by_kind.get(&kind).filter(|feed| feed.is_open && turn.tenure().is_some());
        let Some(reader) = feed.map(|feed| feed.reader.clone()) else {
            return Box::pin(ready(turn.tenure().map(|_| FeedReply::Closed)));
        };
        Box::pin(async move {
            let after: Option<FeedOffset> = after.and_then(|text| text.parse().ok());
            match poll(&reader, after.as_ref(), Duration::from_millis(wait_ms)).await {
                Ok(EncodedBatch { reset, offset, entries }) => {
                    Some(FeedReply::Batch { reset, offset: offset.to_string(), entries })
                }
                Err(FeedFailure::Failed(reason)) => Some(FeedReply::Unreadable(reason)),
                Err(FeedFailure::NotOwner) => None,
            }
        })
    }

    fn start_projections(&mut self) {
        let Self { by_kind, registry: Some((registry, known)), running } = self else {
            return;
        };
        for projection in registry.after(*known) {
            *known += 1;
            if let Some(feed) = by_kind.get(&projection.kind) {
                running.push(RunningProjection::start(projection, feed.reader.clone()));
            }
        }
    }
}

impl OwnedFeed {
    /// Takes a feed over at the start of a tenure.
    pub(crate) fn open(
        turn: &mut dyn ShardTurn,
        tenure: OwnerEpoch,
        kind: &str,
        options: FeedOptions,
    ) -> Self {
        let shard = turn.shard();
        let bytes = options.bytes / u64::from(shard.shards);
        let seed = shard.system.env().clock.wall().as_nanos() as u64;
        let (tail, changes) = shard.journal.inspect(|journal| FeedTail::open(journal, kind, bytes, seed));
        let reader = Arc::new(FeedReader {
            system: shard.system.clone(),
            kinds: shard.kinds.clone(),
            pages: shard.pages.clone(),
            quarantine: shard.quarantine.clone(),
            journal: shard.journal.clone(),
            kind: kind.to_owned(),
            shard: shard.number,
            tenure,
            news: Watched::new(tail.end()),
            kept_bytes: bytes,
        });
        let mut unannounced = None;
        for change in changes {
            unannounced = Some(turn.stage(vec![change]));
        }
        Self { tail, reader, is_open: options.is_open, unannounced }
    }
}

impl Drop for OwnedFeed {
    /// Readers that wait find out that the tenure has ended.
    fn drop(&mut self) {
        self.reader.news.set(self.tail.end());
    }
}

async fn poll(
    reader: &Arc<FeedReader>,
    after: Option<&FeedOffset>,
    wait: Duration,
) -> Result<EncodedBatch, FeedFailure> {
    reader.confirm().await?;
    let mut news = reader.news.watch();
    let batch = reader.read(after).await?;
    if Some(&batch.offset) != after || timeout(wait, news.changed()).await.is_err() {
        return Ok(batch);
    }
    reader.read(after).await
}
