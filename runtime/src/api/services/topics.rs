//! Topics: a publication goes to the current subscribers on all nodes. Each gets it at most once, and may miss it.
//!
//! A publication is one frame to each node with subscribers, however many there are; that node hands it to each of them. Every node tells
//! its peers which topics it has subscribers for, so other nodes get no frame. Fire and forget: what a subscriber, a
//! link or a node has no room for is dropped and counted, and the publisher never waits. Subscribers learn that they may have [`Missed`]
//! something. For what must arrive there are asks and queues.

pub use synod_cluster::topics::{
    Missed, Publication, PublishError, SubscribeError, Subscription, Topic, TopicError,
};
