//! The locked entities of one shard, and the messages that wait for them. A new owner makes it anew from the stored intents.

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::time::Duration;

use crate::Timestamp;
use crate::shard::deduplication::MessageId;
use crate::shard::transaction::chain::ChainRank;

/// How long a lock may stop the queues of senders. Later its messages go back, and wait there without delaying others.
pub const LOCK_WAIT: Duration = Duration::from_millis(200);
/// How long the first waiting message of a sender keeps its place while locks change hands.
const FIRST_WAIT: Duration = Duration::from_secs(2);

/// What a message needs. `K` names an entity.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LockClaim<K> {
    /// The message.
    pub message: MessageId,
    /// It is addressed to the first one.
    pub entities: Vec<K>,
    /// The rank of the first one.
    pub rank: ChainRank,
    /// Whether it will hold the entities beyond its own commit.
    pub takes_locks: bool,
}

/// A message that waits.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LockWaiter<K, M> {
    /// What it needs.
    pub claim: LockClaim<K>,
    /// When it began to wait.
    pub since: Timestamp,
    /// Its content.
    pub content: M,
}

/// The locks of one tenure. All are exclusive.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LockTable<K, M> {
    /// Since when each is held.
    held: BTreeMap<K, Timestamp>,
    /// In the order of arrival.
    waiting: Vec<LockWaiter<K, M>>,
}

impl<K, M> Default for LockTable<K, M> {
    fn default() -> Self {
        Self { held: BTreeMap::new(), waiting: Vec::new() }
    }
}

impl<K: Ord + Clone, M> LockTable<K, M> {
    /// An intent holds these entities.
    pub fn lock(&mut self, entities: &[K], now: Timestamp) {
        for entity in entities {
            let earlier = self.held.insert(entity.clone(), now);
            debug_assert!(earlier.is_none(), "an entity has one intent");
        }
    }

    /// Their intent is decided.
    pub fn unlock(&mut self, entities: &[K]) {
        entities.iter().for_each(|entity| _ = self.held.remove(entity));
    }

    /// How many entities are locked.
    #[must_use]
    pub fn locked(&self) -> usize {
        self.held.len()
    }

    /// Whether a message waits.
    #[must_use]
    pub const fn has_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// The messages that wait.
    pub fn waiting_messages(&self) -> impl Iterator<Item = MessageId> {
        self.waiting.iter().map(|it| it.claim.message)
    }

    /// Whether a message of this sender waits.
    #[must_use]
    pub fn holds_back(&self, sender: u64) -> bool {
        self.waiting.iter().any(|it| it.claim.message.sender == sender)
    }

    /// Whether an intent holds the entity.
    pub fn is_locked<Q: Ord + ?Sized>(&self, entity: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.held.contains_key(entity)
    }

    /// Whether a message to one entity has to wait, also if it only reads.
    pub fn blocks_message<Q: Ord + ?Sized>(&self, message: MessageId, entity: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.is_locked(entity) || self.waiting.iter().any(|earlier| earlier.claim.precedes(message, entity))
    }

    /// Whether a link has to wait.
    #[must_use]
    pub fn blocks(&self, claim: &LockClaim<K>) -> bool {
        // New locks must not starve a link that needs many entities. A waiter of another rank may wait for this very transaction.
        let is_rival = |earlier: &LockClaim<K>| {
            earlier.rank == claim.rank && earlier.entities.iter().any(|it| claim.entities.contains(it))
        };
        claim.entities.iter().any(|entity| self.is_locked(entity))
            || claim.entities.first().is_some_and(|first| self.blocks_message(claim.message, first))
            || (claim.takes_locks && self.waiting.iter().any(|earlier| is_rival(&earlier.claim)))
    }

    /// Puts a message behind those that wait.
    pub fn wait(&mut self, waiter: LockWaiter<K, M>) {
        self.waiting.push(waiter);
    }

    /// Takes all messages out. Handle each in order, or let it wait again if the table blocks it.
    pub fn take_waiting(&mut self) -> Vec<LockWaiter<K, M>> {
        std::mem::take(&mut self.waiting)
    }

    /// Takes out the messages that go back to their senders, and later ones that must not overtake them.
    pub fn take_overdue(&mut self, now: Timestamp) -> Vec<LockWaiter<K, M>> {
        let mut overdue = Vec::<LockWaiter<K, M>>::new();
        for waiter in self.take_waiting() {
            let (LockClaim { message, entities, .. }, waited) = (&waiter.claim, now.since(waiter.since));
            let is_first = || self.waiting.iter().all(|it| it.claim.message.sender != message.sender);
            let follows = |first| overdue.iter().any(|it| it.claim.precedes::<K>(*message, first));
            let is_overdue =
                entities.iter().filter_map(|it| self.held.get(it)).any(|at| now.since(*at) >= LOCK_WAIT)
                    || waited >= FIRST_WAIT
                    || (waited >= LOCK_WAIT && !is_first())
                    || entities.first().is_some_and(follows);
            if is_overdue { overdue.push(waiter) } else { self.waiting.push(waiter) }
        }
        overdue
    }
}

impl<K> LockClaim<K> {
    /// Whether its sender has sent it to this entity before `message`.
    fn precedes<Q: Eq + ?Sized>(&self, message: MessageId, entity: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.message.sender == message.sender
            && self.message.number < message.number
            && self.entities.first().is_some_and(|first| first.borrow() == entity)
    }
}
