//! The messages between the replicas of a causal store.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::store::causal::record::{PageDigest, SnapshotPage, Update};
use crate::store::version::{Actor, Stamp, VersionVector};

/// A message between replicas. Except for [`Message::Counter`], it names only writes that are durable at its sender.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Message {
    /// What the sender has.
    Have {
        /// Its writes.
        clock: VersionVector,
        /// Those of them that its log may lack.
        floor: VersionVector,
        /// Asks for an answer that repeats this number.
        round: Option<u64>,
        /// The last round that the sender received.
        echo: u64,
    },
    /// A new write of the sender.
    Push {
        /// Its dependencies.
        after: VersionVector,
        /// The write.
        update: Update,
    },
    /// Asks for writes from the log.
    Pull {
        /// What the sender has.
        clock: VersionVector,
    },
    /// Answers a pull.
    Batch {
        /// The clock of the pull.
        after: VersionVector,
        /// Each depends only on `after` and those before it.
        updates: Vec<Update>,
    },
    /// Asks for a page of a snapshot.
    Copy {
        /// Drawn for each transfer.
        transfer: u64,
        /// The end of the page before.
        after: Option<Bytes>,
    },
    /// A page of a snapshot.
    Page {
        /// The end of the page before.
        after: Option<Bytes>,
        /// The writes of the snapshot.
        clock: VersionVector,
        /// Their highest stamp.
        stamp: Stamp,
        /// The page.
        page: SnapshotPage,
    },
    /// Asks how far the actor on the sender's disk has come.
    AskCounter {
        /// The actor.
        actor: Actor,
        /// Differs for each start of the sender.
        round: u64,
    },
    /// The answer to that.
    Counter {
        /// The round of the question.
        round: u64,
        /// The highest counter that the sender has received, durable or not.
        counter: u64,
    },
    /// Asks for the values of some keys, if they differ from the sender's.
    Compare(PageDigest),
    /// The answer to that.
    Values {
        /// The round of the question.
        round: u64,
        /// Has no entries if the digests are equal.
        page: SnapshotPage,
    },
}
