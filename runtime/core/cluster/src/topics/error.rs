//! The errors of topics. A topic without subscribers is no error.

/// Why a node has no handle of a topic.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TopicError {
    /// A name has at most 256 bytes.
    #[error("the name of a topic has 1 to 256 bytes")]
    Name,
    /// On this node the topic has messages of another type.
    #[error("the topic {0:?} has messages of another type on this node")]
    OtherType(String),
}

/// Why a publication went to no other node. Subscribers on the publishing node hear it all the same.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PublishError {
    /// The message's own `Serialize` refuses. Also in a request that may only read, and then no subscriber gets it.
    #[error("the message cannot be encoded for other nodes: {0}")]
    Encode(String),
    /// What goes to other nodes has at most [`crate::topics::Publication::BYTES_MAX`] bytes.
    #[error("a publication of {bytes} bytes is too large for other nodes")]
    TooLarge {
        /// How many it has.
        bytes: usize,
    },
}

/// Why an actor was not subscribed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SubscribeError {
    /// Actors subscribe on their own node.
    #[error("the actor lives on another node: subscribe it there")]
    Elsewhere,
    /// The actor subscribes to the topic already.
    #[error("the actor subscribes to the topic already")]
    Twice,
}

/// A subscriber may have missed publications: it or a node had no room for them, a connection between nodes has ended or begun,
/// or another node has published before it learned of the subscription.
///
/// The subscription goes on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the subscriber may have missed publications")]
#[non_exhaustive]
pub struct Missed;

/// No type implements it, so the compiler refuses the methods that would hide a loss without saying so in their names.
#[diagnostic::on_unimplemented(
    message = "a topic's subscriber has to say what it does when it misses publications",
    label = "this call would hide the loss",
    note = "write `next_or_missed` for `next`, and `subscribe_with_missed` for `subscribe`",
    note = "to skip losses, write `next_ignoring_missed` or `subscribe_ignoring_missed`"
)]
pub trait HidesMissed {}
