//! Topics: what is published under a name reaches, once and without a promise, whoever subscribes to it at that moment, wherever.
//!
//! A publication is one frame to each node with subscribers, however many there are; that node hands it to each of them. Every node tells
//! its peers what it has subscribers for (`interest`), so that nothing goes where nobody listens. Fire and forget: what a subscriber, a
//! link or a node has no room for is dropped and counted, and the publisher never waits. Subscribers learn that they may have [`Missed`]
//! something. For what must arrive there are asks and queues.

pub use synod_cluster::topics::{
    Missed, Publication, PublishError, SubscribeError, Subscription, Topic, TopicError,
};
