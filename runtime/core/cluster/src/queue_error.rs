//! The errors of opening a queue, sending to it and receiving from it.

use synod_protocols::Outcome;
use synod_storage::WriteFault;

use crate::driver::CommandError;

/// Why a node has no sender or no receiver of a queue.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QueueError {
    /// The node has a sender with other options.
    #[error("this node sends to the queue {0:?} already, with other options")]
    OtherOptions(String),
    /// The node has a receiver. Options say how many messages it is handed at a time.
    #[error("this node takes from the queue {0:?} already")]
    Taken(String),
    /// The disk holds messages of a durable queue of this name.
    #[error("the queue {0:?} was durable, and its messages are on the disk: open it without `in_memory`")]
    Durable(String),
    /// The disk does not take the name of the durable queue.
    #[error("the disk does not take the name of the queue: {0}")]
    Unnamed(#[from] WriteFault),
    /// The node is going down.
    #[error("the node is going down: {0}")]
    Gone(#[from] CommandError),
}

/// Why a message was not accepted, or nothing is known of it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SendError {
    /// As much is unconfirmed as may be, or a drain has paused the sends. Not accepted.
    #[error("as many messages are unconfirmed as may be")]
    Full,
    /// A message has at most [`crate::queues::ReliableSender::MESSAGE_BYTES_MAX`] bytes, and no more than all unconfirmed ones together. Not
    /// accepted.
    #[error("a message of {bytes} bytes is too large for the queue")]
    TooLarge {
        /// How many it has.
        bytes: usize,
    },
    /// The message's own `Serialize` refuses, or the request may only read. Not accepted.
    #[error("the message cannot be encoded: {0}")]
    Encode(String),
    /// The disk has no room. Not accepted.
    #[error("the disk has no room")]
    NoSpace,
    /// No message was accepted under this number.
    #[error("no message was accepted under this number")]
    Unknown,
    /// Too many wait for confirmations already. The message was accepted, and is delivered all the same.
    #[error("too many wait for confirmations")]
    Crowded,
    /// The machine did not answer, or the node has left its cluster.
    #[error("the queue is closed or does not answer, as when its node stops or is drained: {0}")]
    Command(#[from] CommandError),
}

impl SendError {
    /// Whether the message may be delivered all the same.
    #[must_use]
    pub const fn outcome(&self) -> Outcome {
        match self {
            Self::Full | Self::TooLarge { .. } | Self::Encode(_) | Self::NoSpace | Self::Unknown => {
                Outcome::NotExecuted
            }
            Self::Crowded => Outcome::Unknown,
            Self::Command(error) => error.outcome(),
        }
    }
}
