//! The way of a transaction through its shards. It does not run handlers, and stores nothing.

/// How long after its deadline a transaction may go on if it meets no lock. The clocks of hosts may differ by this much.
const LATE_MAX_MS: u64 = 60_000;

/// Where the entities of a kind stand in every chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ChainRank {
    /// By pool and shard.
    Usual,
    /// Behind all usual ones. The last link holds no lock, so this suits a kind with hot entities.
    Last,
}

/// What a message between two shards is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum OutboxTraffic {
    /// It belongs to no chain that holds a lock.
    Send,
    /// It passes a transaction to its next link, which has this rank.
    Prepare(ChainRank),
    /// It commits or aborts an intent.
    Decision,
}

/// Where a link stands in its chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkPlace {
    /// A later link may keep the idempotency key.
    BeforeKey,
    /// Further links follow.
    Inner,
    /// None follows.
    Last,
}

/// What a link has found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkVote {
    /// All its handlers have accepted their messages.
    Accepted,
    /// A handler has refused its message, or failed.
    Refused,
    /// No handler decides: the transaction is late, forbidden or a repetition.
    Stopped,
}

/// What a link does, in one commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkStep {
    /// Stores its changes as an intent, and passes the transaction on. Only a decision ends the intent.
    Prepare,
    /// The same without changes, to the links that may have the key. The refusal may be an effect of an earlier run with that key.
    PassRefusal,
    /// Applies its changes, and sends each earlier link the decision.
    Commit,
    /// Drops its changes, and sends each earlier link the decision.
    Abort,
}

impl OutboxTraffic {
    /// Its queue between two shards. A queue stops while one of its messages waits for a lock, so it must not carry what that lock waits for.
    /// Receipts store the number.
    #[must_use]
    pub const fn lane(self) -> u8 {
        match self {
            Self::Send => 0,
            Self::Prepare(ChainRank::Usual) => 1,
            Self::Prepare(ChainRank::Last) => 2,
            Self::Decision => 3,
        }
    }
}

impl LinkPlace {
    /// The step that follows from a vote.
    #[must_use]
    pub const fn step(self, vote: LinkVote) -> LinkStep {
        match (vote, self) {
            (LinkVote::Accepted, Self::BeforeKey | Self::Inner) => LinkStep::Prepare,
            (LinkVote::Accepted, Self::Last) => LinkStep::Commit,
            (LinkVote::Refused, Self::BeforeKey) => LinkStep::PassRefusal,
            (LinkVote::Refused, Self::Inner | Self::Last) | (LinkVote::Stopped, _) => LinkStep::Abort,
        }
    }
}

/// Sorts the messages of a transaction. `place` gives the rank of a message's entity, and a value that orders pools and shards.
pub fn chain_order<T, P: Ord>(messages: &mut [T], place: impl FnMut(&T) -> (ChainRank, P)) {
    messages.sort_by_cached_key(place);
}

/// How many of the remaining messages a shard handles as one link, after `earlier` links. `rank_here` is `None` for an entity of another shard.
pub fn link_length<T>(messages: &[T], earlier: usize, rank_here: impl Fn(&T) -> Option<ChainRank>) -> usize {
    if earlier == 0 && messages.iter().all(|message| rank_here(message).is_some()) {
        return messages.len();
    }
    let Some(rank) = messages.first().and_then(&rank_here) else { return messages.len().min(1) };
    messages.iter().take_while(|message| rank_here(message) == Some(rank)).count()
}

/// Whether a link gives up a transaction that it has not passed on.
pub fn is_expired(deadline_ms: u64, now_ms: u64, is_blocked: impl FnOnce() -> bool) -> bool {
    now_ms > deadline_ms && (now_ms - deadline_ms > LATE_MAX_MS || is_blocked())
}
