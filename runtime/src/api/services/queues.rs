//! Reliable delivery: a [`ReliableSender`] on one node, a [`ReliableReceiver`] on another, and a queue between them that has a name.
//!
//! A message that the sender has accepted is delivered again until the receiver confirms it, also after a lost link or a restart of
//! the receiver. It also survives a restart of the sender, unless the queue is in memory. A plain tell is cheaper, but may be lost.

pub use synod_cluster::queue_error::{QueueError, SendError};
pub use synod_cluster::queues::{
    Delivered, Order, ReceiveError, ReceiverOptions, ReliableReceiver, ReliableSender, SenderOptions,
    Sequence, StreamId, UnreadableMessage,
};
