//! Actors that you call with typed messages, on this node or on another.
//!
//! An actor keeps its state in memory, and handles one message at a time. Use one for a connection, a worker or a session. Its state
//! ends with its node, so keep data that has to survive in an [entity](crate::services::entities). `synod_app::sockets` gives each
//! WebSocket an actor.
//!
//! The attribute [`actor`](macro@crate::actor) turns each `pub` method into a message, and writes a reference with the same methods,
//! here `GreeterRef`:
//!
//! ```
//! use synod::prelude::*;
//!
//! #[derive(Default)]
//! struct Greeter {
//!     guests: u64,
//! }
//!
//! #[actor("greeter")]
//! impl Greeter {
//!     pub fn greet(&mut self, name: String) -> String {
//!         self.guests += 1;
//!         format!("Hello, {name}! You are guest {}.", self.guests)
//!     }
//! }
//!
//! async fn welcome(node: &Node) -> Result<String, Box<dyn std::error::Error>> {
//!     node.spawn("greeter", Greeter::default).await?;
//!
//!     // These lines work on every node of the cluster.
//!     let greeter = GreeterRef::from(node.lookup("greeter").await?);
//!     greeter.greet("Bob").tell().await?; // does not wait for the answer
//!     Ok(greeter.greet("Ada").await?)
//! }
//! ```
//!
//! # What you can do
//!
//! | to | use |
//! |---|---|
//! | start an actor | [`Node::spawn`](crate::Node::spawn), which takes a [`Factory`] |
//! | find an actor by its name | [`Node::lookup`](crate::Node::lookup), or a [`NamedRef`] if the actor can move |
//! | call it, with or without an answer | [`Invocation`], which each method of a reference returns |
//! | answer with many items, or take them | [`Streaming`] |
//! | pass an actor's address in a message | [`ActorRef`] |
//! | choose how often it restarts after a panic | [`Restarts`] |
//! | start a child that ends with its parent | [`Scope::spawn_child`] |
//! | learn when and why an actor has ended | [`Node::watch`](crate::Node::watch), [`Terminated`] |
//! | stop it after its queued messages | [`ActorSystem::drain`] |
//! | restrict who may call it | [`Callers`] |
//! | let other nodes call an existing actix actor | [`Remote`], [`RemoteMessage`], [`Interface`] |
//!
//! # When something fails
//!
//! A mailbox is bounded, so senders wait when an actor falls behind. If a handler panics, the factory creates the actor again, and its
//! mailbox and references stay valid.
//!
//! A call without an answer ends in an [`AskError`](crate::error::AskError), which tells you whether the message may have been handled.
//! A tell that the node accepted but cannot deliver becomes a [`DeadLetter`].
//!
//! Actors share threads, so a handler must not block. Write an `async fn`, or move blocking work to `spawn_blocking`.

pub use synod_actors::actor::{
    Accepts, ActorRef, ActorSystem, Ask, Beyond, BondEnded, BondError, Callers, CallsWith, CloneMessage,
    CutOff, DeadLetter, DeadLetterHook, Factory, Interface, Invocation, Limits, LookupError, NamedAsk,
    NamedRef, Policy, Reason, Remote, RemoteMessage, RemoteValue, Restarts, Scope, Serves, Settings,
    SpawnError, Spawned, StreamError, Streaming, Terminated, When,
};
pub use synod_actors::inbound::SystemError;
pub use synod_actors::retry::Backoff;
