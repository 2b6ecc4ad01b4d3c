//! [`Projection`]: the program's code that applies a feed to a read side, its sink.

use std::error::Error;

use futures_util::future::LocalBoxFuture;

use crate::features::feeds::batch::{FeedBatch, items_of};
use crate::features::feeds::offset::FeedOffset;
use crate::features::feeds::reader::{EncodedBatch, FeedReader};
use crate::model::entity::Entity;

/// Applies the feed of one kind to a read side, such as a table in a database. [`Node::projection`](crate::NodeEntities::projection) runs it.
///
/// Each shard's owner calls it with one batch at a time, on the shard's thread, so it must not block. After an error, a panic or 60 s, the owner
/// waits, calls [`offset`](Projection::offset), and goes on from there. A call is dropped when its node loses the shard.
///
/// ```
/// use synod::prelude::*;
/// use synod::services::entities::{FeedBatch, FeedChange, Projection};
/// # #[derive(Default, Serialize, Deserialize)]
/// # struct Counter;
/// # impl Entity for Counter { type Event = u64; fn apply(&mut self, _: u64) {} }
///
/// /// For `App::projection("audit", async |_node| Ok(Audit))`.
/// struct Audit;
///
/// impl Projection for Audit {
///     type Entity = Counter; // an entity whose events are numbers
///
///     async fn apply(&self, batch: FeedBatch<Counter>) -> Result<(), Box<dyn std::error::Error>> {
///         for item in batch.items {
///             if let FeedChange::Event(added) = item.change {
///                 tracing::info!("event {} of {} added {added}", item.number, item.id);
///             }
///         }
///         Ok(())
///     }
/// }
/// ```
pub trait Projection: Send + Sync + 'static {
    /// The type of the kind's entities.
    type Entity: Entity;

    /// Applies a batch. It may come again, unless the sink stores its offset.
    fn apply(&self, batch: FeedBatch<Self::Entity>) -> impl Future<Output = Result<(), Box<dyn Error>>>;

    /// The offset from which a shard goes on. `None` begins from the states. The default is the one that synod has `recorded`.
    ///
    /// To apply each change exactly once, store [`FeedBatch::offset`] atomically with the batch's effect, and return it here.
    /// An idle shard calls it every 10 s, so a database that went back catches up.
    fn offset(
        &self,
        _shard: u32,
        recorded: Option<FeedOffset>,
    ) -> impl Future<Output = Result<Option<FeedOffset>, Box<dyn Error>>> {
        async { Ok(recorded) }
    }
}

pub(crate) type SinkFuture<'a, T> = LocalBoxFuture<'a, Result<T, Box<dyn Error>>>;

/// A projection without its type.
pub(crate) trait ErasedProjection: Send + Sync {
    fn deliver(
        &self,
        from: &FeedReader,
        previous: Option<FeedOffset>,
        batch: EncodedBatch,
    ) -> SinkFuture<'_, ()>;

    fn resume(&self, shard: u32, recorded: Option<FeedOffset>) -> SinkFuture<'_, Option<FeedOffset>>;
}

impl<P: Projection> ErasedProjection for P {
    fn deliver(
        &self,
        from: &FeedReader,
        previous: Option<FeedOffset>,
        batch: EncodedBatch,
    ) -> SinkFuture<'_, ()> {
        let (shard, token, EncodedBatch { reset, offset, entries }) = (from.shard, from.tenure.0, batch);
        Box::pin(async move {
            let items = items_of(entries)?;
            self.apply(FeedBatch { shard, reset, previous, offset, token, items }).await
        })
    }

    fn resume(&self, shard: u32, recorded: Option<FeedOffset>) -> SinkFuture<'_, Option<FeedOffset>> {
        Box::pin(async move { self.offset(shard, recorded).await })
    }
}
