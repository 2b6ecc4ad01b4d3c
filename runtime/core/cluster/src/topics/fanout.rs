//! Delivers a publication to all subscribers of a node, in order. One task for each topic decodes it once.
//!
//! What waits for it is bounded; a subscriber without room misses what is published meanwhile, and nobody waits for it.
//! Subscribers learn of each gap at its place among the publications.

use std::any::Any;
use std::collections::BTreeMap;
use std::mem;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use synod_actors::actor::Core;
use synod_wire::Decoder;
use tokio::sync::mpsc::{Receiver, Sender, channel};

use crate::topics::error::Missed;
use crate::topics::meters::{Dropped, TopicMeters};
use crate::topics::peer_values::PeerValues;

/// How many publications wait for the task of a topic at most, and how many bytes of those that came from other nodes: how much memory a value
/// of this node takes is not known.
const WAITING_MAX: usize = 4096;
const WAITING_BYTES_MAX: usize = 16 << 20;
/// After how many of them the task lets others go first.
const YIELD_AFTER: usize = 16;

/// The subscribers of a topic without the type of its messages.
pub(super) trait ErasedFanout: Any + Send + Sync {
    /// Takes a publication of another node. Does not block.
    fn offer(&self, payload: Bytes);

    /// Tells the subscribers that they may have missed publications, after those that wait. Does not block.
    fn note_gap(&self);

    fn peer_values(&self) -> &Arc<PeerValues>;

    /// Takes a subscriber out; says whether it was one.
    fn leave(&self, who: SubscriberId) -> bool;

    /// Ends every subscription.
    fn end(&self);

    /// Whether nobody subscribes. Does not block.
    fn is_empty(&self) -> bool;

    /// The subscribers with the type.
    fn as_any(self: Arc<Self>) -> Arc<dyn Any + Send + Sync>;
}

/// What a subscriber does with a publication or a gap; `false` when it has no room for the publication.
pub(super) type SubscriberFn<M> = Arc<dyn Fn(Result<M, Missed>) -> bool + Send + Sync>;

/// Who a subscriber is among those of its topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SubscriberId {
    /// An actor.
    Actor(u64),
    /// A subscription of a program, by the order in which they came.
    Stream(u64),
    /// The same, for a bridge: it does not get what bridges relay.
    Bridge(u64),
}

/// The subscribers of a topic.
pub(super) struct TopicFanout<M> {
    meters: TopicMeters,
    /// Locked for a change or a look only. Whoever hands on a publication, which runs the message's own code, keeps what it has seen, and a
    /// change is made to a copy then.
    subscribers: Mutex<Arc<BTreeMap<SubscriberId, SubscriberFn<M>>>>,
    /// How many there are, for those who may not wait.
    count: AtomicUsize,
    waiting: Sender<QueuedPublication<M>>,
    /// Whether a gap follows all that waits, and has found no room there yet.
    has_gap: Mutex<bool>,
    bytes: AtomicUsize,
    peer_values: Arc<PeerValues>,
    /// How many programs have ever subscribed.
    streams: AtomicU64,
}

enum QueuedPublication<M> {
    /// From another node.
    Frame(Bytes),
    /// From this one.
    Value(M),
    /// From a bridge on this one.
    Relayed(M),
    /// Publications may be missing here.
    Gap,
}

impl<M: DeserializeOwned + Clone + Send + 'static> TopicFanout<M> {
    /// A topic without subscribers, whose task runs at this place of the node.
    pub(super) fn start(core: &Arc<Core>, place: usize, meters: TopicMeters) -> Arc<Self> {
        let (waiting, publications) = channel(WAITING_MAX);
        meters.topics.inc();
        let fanout = Arc::new(Self {
            meters,
            subscribers: Mutex::default(),
            count: AtomicUsize::new(0),
            waiting,
            has_gap: Mutex::new(false),
            bytes: AtomicUsize::new(0),
            peer_values: Arc::default(),
            streams: AtomicU64::new(0),
        });
        // It ends with the last handle and the last subscriber: nobody can publish or hears anything then.
        let work = Arc::downgrade(&fanout);
        let decoder = Decoder::new(core.clone());
        let limit = core.settings.limits.message_bytes_max;
        core.run(place, spread(work, publications, decoder, limit));
        fanout
    }

    /// Another program, whichever handle of the topic it has.
    pub(super) fn newcomer(&self) -> u64 {
        self.streams.fetch_add(1, Ordering::Relaxed)
    }

    /// Adds a subscriber; `false` when it is one.
    pub(super) fn enter(&self, who: SubscriberId, callback: SubscriberFn<M>) -> bool {
        let mut subscribers = self.subscribers.lock();
        if subscribers.contains_key(&who) {
            return false;
        }
        Arc::make_mut(&mut subscribers).insert(who, callback);
        self.count.store(subscribers.len(), Ordering::Relaxed);
        self.meters.subscribers.inc();
        true
    }

    /// Takes a publication of this node. Does not block.
    pub(super) fn offer_value(&self, message: M) {
        self.enqueue(QueuedPublication::Value(message));
    }

    /// Takes what a bridge relays, if others than bridges subscribe. Does not block.
    pub(super) fn offer_relayed(&self, message: M) {
        // Bridges are the last in the order.
        let is_wanted =
            !matches!(self.subscribers.lock().keys().next(), None | Some(SubscriberId::Bridge(_)));
        if is_wanted {
            self.enqueue(QueuedPublication::Relayed(message));
        }
    }

    /// Returns `false` if the publication found no room, and is dropped.
    fn enqueue(&self, publication: QueuedPublication<M>) -> bool {
        let mut has_gap = self.has_gap.lock();
        self.enqueue_gap(&mut has_gap);
        if !*has_gap && let Ok(place) = self.waiting.try_reserve() {
            place.send(publication);
            return true;
        }
        *has_gap = true;
        // The message's own `Drop` may publish.
        drop(has_gap);
        self.meters.dropped(Dropped::Node).inc();
        false
    }

    fn enqueue_gap(&self, has_gap: &mut bool) {
        if *has_gap && let Ok(place) = self.waiting.try_reserve() {
            place.send(QueuedPublication::Gap);
            *has_gap = false;
        }
    }

    fn hand_gap(&self) {
        self.meters.gaps.inc();
        let subscribers = self.subscribers.lock().clone();
        for callback in subscribers.values() {
            callback(Err(Missed));
        }
    }

    fn hand(&self, publication: QueuedPublication<M>, decoder: &mut Decoder, limit: usize) {
        let is_relayed = matches!(publication, QueuedPublication::Relayed(_));
        let message = match publication {
            QueuedPublication::Value(message) | QueuedPublication::Relayed(message) => message,
            QueuedPublication::Frame(payload) => {
                self.bytes.fetch_sub(payload.len(), Ordering::Relaxed);
                match decoder.decode_guarded(&payload, limit) {
                    Ok(message) => message,
                    Err(error) => {
                        self.meters.note_unreadable(std::any::type_name::<M>(), &error);
                        return self.hand_gap();
                    }
                }
            }
            QueuedPublication::Gap => return self.hand_gap(),
        };
        let subscribers = self.subscribers.lock().clone();
        let (mut heard, mut missed) = (0, 0);
        let handed = catch_unwind(AssertUnwindSafe(|| {
            for (_, callback) in
                subscribers.iter().filter(|(who, _)| !(is_relayed && matches!(who, SubscriberId::Bridge(_))))
            {
                if callback(Ok(message.clone())) {
                    heard += 1;
                } else {
                    missed += 1;
                    callback(Err(Missed));
                }
            }
        }));
        if handed.is_err() {
            tracing::debug!(kind = std::any::type_name::<M>(), "a publication's `Clone` panicked");
            self.meters.dropped(Dropped::Unreadable).inc();
            self.hand_gap();
        }
        // The last copy of it.
        if catch_unwind(AssertUnwindSafe(|| drop(message))).is_err() {
            tracing::debug!(kind = std::any::type_name::<M>(), "a publication's `Drop` panicked");
        }
        self.meters.delivered.inc_by(heard);
        self.meters.dropped(Dropped::Subscriber).inc_by(missed);
    }
}

impl<M: DeserializeOwned + Clone + Send + 'static> ErasedFanout for TopicFanout<M> {
    fn offer(&self, payload: Bytes) {
        let bytes = payload.len();
        let before = self.bytes.fetch_add(bytes, Ordering::Relaxed);
        if before + bytes > WAITING_BYTES_MAX {
            self.meters.dropped(Dropped::Node).inc();
            self.note_gap();
        } else if self.enqueue(QueuedPublication::Frame(payload)) {
            return;
        }
        self.bytes.fetch_sub(bytes, Ordering::Relaxed);
    }

    fn note_gap(&self) {
        let mut has_gap = self.has_gap.lock();
        *has_gap = true;
        self.enqueue_gap(&mut has_gap);
    }

    fn peer_values(&self) -> &Arc<PeerValues> {
        &self.peer_values
    }

    fn leave(&self, who: SubscriberId) -> bool {
        let mut subscribers = self.subscribers.lock();
        if !subscribers.contains_key(&who) {
            return false;
        }
        let gone = Arc::make_mut(&mut subscribers).remove(&who);
        self.count.store(subscribers.len(), Ordering::Relaxed);
        drop(subscribers);
        drop(gone);
        self.meters.subscribers.dec();
        true
    }

    fn end(&self) {
        let mut subscribers = self.subscribers.lock();
        let gone = mem::take(&mut *subscribers);
        self.count.store(0, Ordering::Relaxed);
        drop(subscribers);
        self.meters.subscribers.dec_by(gone.len() as i64);
    }

    fn is_empty(&self) -> bool {
        self.count.load(Ordering::Relaxed) == 0
    }

    fn as_any(self: Arc<Self>) -> Arc<dyn Any + Send + Sync> {
        self
    }
}

impl<M> Drop for TopicFanout<M> {
    fn drop(&mut self) {
        self.meters.topics.dec();
    }
}

async fn spread<M: DeserializeOwned + Clone + Send + 'static>(
    fanout: Weak<TopicFanout<M>>,
    mut publications: Receiver<QueuedPublication<M>>,
    mut decoder: Decoder,
    limit: usize,
) {
    let mut batch = Vec::new();
    while publications.recv_many(&mut batch, YIELD_AFTER).await > 0 {
        let Some(fanout) = fanout.upgrade() else { return };
        for publication in batch.drain(..) {
            fanout.hand(publication, &mut decoder, limit);
        }
        fanout.enqueue_gap(&mut fanout.has_gap.lock());
        drop(fanout);
        tokio::task::yield_now().await;
    }
}
