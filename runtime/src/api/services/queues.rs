//! Reliable delivery: a [`ReliableSender`] on one node, a [`ReliableReceiver`] on another, and a queue between them that has a name.
//!
//! What was accepted is delivered until the receiver's handler confirms it, whatever becomes of connections, receivers and, unless the queue is
//! in memory, of the sender's process. Thin typed handles: what is sent when, and again, the machine decides (`synod_protocols::delivery`), and the
//! one driver carries it out. A plain tell is cheaper and comes back when it is not delivered; this is for who would only send it again.

pub use synod_cluster::queue_error::{QueueError, SendError};
pub use synod_cluster::queues::{
    Delivered, Order, ReceiveError, ReceiverOptions, ReliableReceiver, ReliableSender, SenderOptions,
    Sequence, StreamId, UnreadableMessage,
};
