//! Topics: a publication goes to the current subscribers on all nodes. Each gets it at most once, and may miss it.

mod error;
mod exchange;
mod fanout;
mod frames;
mod inbox;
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
pub use frames::{Notice, TopicFrame};
pub use peer_values::PeerValues;
pub use registry::TopicRegistry;
pub use subscription::SubscriberGuard;
pub use subscription::Subscription;
pub use topic::{Publication, Topic};
