//! Reliable delivery: a [`ReliableSender`] on one node, a [`ReliableReceiver`] on another, and a queue between them that has a name.

mod catalog;
mod delivered;
mod end;
mod health;
mod host;
mod intake;
mod meters;
mod node;
mod opening;
mod options;
mod receiver;
mod sender;

pub use delivered::Delivered;
pub use node::Queues;
pub use options::{ReceiverOptions, SenderOptions};
pub use receiver::{ReceiveError, ReliableReceiver, UnreadableMessage};
pub use sender::ReliableSender;
pub use synod_protocols::delivery::{Order, Sequence, StreamId};
