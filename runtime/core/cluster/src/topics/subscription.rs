//! [`Subscription`]: what is published to a topic, for a program that is no actor.

use std::future::ready;
use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use futures_util::future::BoxFuture;
use tokio::sync::Notify;
use tokio::sync::mpsc::{Receiver, channel};

use crate::topics::error::{HidesMissed, Missed};
use crate::topics::fanout::{ErasedFanout, SubscriberFn, SubscriberId};
use crate::topics::registry::TopicRegistry;

/// The publications of a topic, until it is dropped. It gets each later one, or reports that it has [`Missed`] some.
pub struct Subscription<M> {
    /// Each with the number of gaps before it.
    publications: Receiver<(u64, M)>,
    gaps: Arc<GapCount>,
    /// How many gaps the reader has learned of.
    reported: u64,
    /// The publication after the gap that was reported last.
    after_gap: Option<Box<M>>,
    guard: SubscriberGuard,
}

/// Ends a subscription when it is dropped. It keeps nothing of its node in memory.
pub struct SubscriberGuard {
    pub(super) registry: Weak<TopicRegistry>,
    pub(super) fanout: Weak<dyn ErasedFanout>,
    pub(super) topic: String,
    pub(super) who: SubscriberId,
}

/// Gaps are counted beside the queue, so that they take no room from publications.
#[derive(Default)]
struct GapCount {
    count: AtomicU64,
    raised: Notify,
}

impl<M: Send + 'static> Subscription<M> {
    pub(super) fn new(room: NonZeroUsize, enter: &dyn Fn(SubscriberFn<M>) -> SubscriberGuard) -> Self {
        let (sender, publications) = channel(room.get());
        let gaps = Arc::<GapCount>::default();
        let counted = gaps.clone();
        let callback: SubscriberFn<M> = Arc::new(move |received: Result<M, Missed>| match received {
            Ok(message) => sender.try_send((counted.count.load(Ordering::Acquire), message)).is_ok(),
            Err(Missed) => {
                counted.count.fetch_add(1, Ordering::AcqRel);
                counted.raised.notify_one();
                true
            }
        });
        Self { publications, gaps, reported: 0, after_gap: None, guard: enter(callback) }
    }
}

impl<M> Subscription<M> {
    /// Waits until the other nodes publish to this subscription, as [`Topic::ready`](crate::topics::Topic::ready) does.
    pub fn ready(&self) -> BoxFuture<'static, ()> {
        self.guard.ready()
    }

    /// ```compile_fail,E0277
    /// async fn read(mut sales: synod::prelude::Subscription<u8>) {
    ///     sales.next().await;
    /// }
    /// ```
    #[doc(hidden)]
    pub async fn next(&mut self) -> Option<M>
    where
        M: HidesMissed,
    {
        self.next_ignoring_missed().await
    }

    /// As [`Subscription::next_or_missed`], but it does not report losses.
    pub async fn next_ignoring_missed(&mut self) -> Option<M> {
        if let Some(message) = self.after_gap.take() {
            return Some(*message);
        }
        let (gaps, message) = self.publications.recv().await?;
        self.reported = gaps;
        Some(message)
    }

    /// Waits for the next publication. `None` once the node is gone and all earlier ones are taken.
    ///
    /// It gives an `Err` at each place where publications may be missing. The subscription goes on after it.
    pub async fn next_or_missed(&mut self) -> Option<Result<M, Missed>> {
        if let Some(message) = self.after_gap.take() {
            return Some(Ok(*message));
        }
        let (gaps, message) = loop {
            let gaps = self.gaps.count.load(Ordering::Acquire);
            if gaps > self.reported && self.publications.is_empty() {
                self.reported = gaps;
                return Some(Err(Missed));
            }
            tokio::select! {
                biased;
                next = self.publications.recv() => break next?,
                () = self.gaps.raised.notified() => {}
            }
        };
        if gaps <= self.reported {
            return Some(Ok(message));
        }
        self.reported = gaps;
        self.after_gap = Some(Box::new(message));
        Some(Err(Missed))
    }
}

impl SubscriberGuard {
    /// As [`Subscription::ready`].
    pub fn ready(&self) -> BoxFuture<'static, ()> {
        match self.registry.upgrade() {
            Some(registry) => registry.ready(&self.topic),
            None => Box::pin(ready(())),
        }
    }
}

impl Drop for SubscriberGuard {
    fn drop(&mut self) {
        if let (Some(registry), Some(fanout)) = (self.registry.upgrade(), self.fanout.upgrade()) {
            fanout.leave(self.who);
            registry.settle(&self.topic);
        }
    }
}
