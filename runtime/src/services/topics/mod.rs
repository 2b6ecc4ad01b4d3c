//! Topics: what is published under a name reaches, once and without a promise, whoever subscribes to it at that moment, wherever.
//!
//! A publication is one frame to each node with subscribers, however many there are; that node hands it to each of them. Every node tells
//! its peers what it has subscribers for (`interest`), so that nothing goes where nobody listens. Fire and forget: what a subscriber, a
//! link or a node has no room for is dropped and counted, and the publisher never waits. Subscribers learn that they may have [`Missed`]
//! something. For what must arrive there are asks and queues.

mod error;
mod exchange;
mod fanout;
mod frames;
mod inbox;
#[doc(hidden)]
pub mod interest;
mod meters;
mod peer;
mod peer_values;
mod publication_times;
mod registry;
mod sender;
mod subscription;
mod topic;

pub use error::{Missed, PublishError, SubscribeError, TopicError};
#[cfg(feature = "sim")]
pub(crate) use frames::{Notice, TopicFrame};
#[doc(hidden)]
pub use peer_values::PeerValues;
pub(crate) use registry::TopicRegistry;
#[doc(hidden)]
pub use subscription::SubscriberGuard;
pub use subscription::Subscription;
pub use topic::{Publication, Topic};
