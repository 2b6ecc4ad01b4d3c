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

mod bond_messages;
mod bond_table;
mod bonds;
mod call_outcomes;
mod call_rules;
mod catalogue;
mod core;
mod counters;
mod dead_letter;
pub(crate) mod discovery;
mod entity_router;
mod error_encoding;
mod failures;
mod greeting;
mod handling;
mod incarnation;
mod interface;
mod invocation;
mod lifecycle;
mod link_courier;
mod lookup;
mod mailbox;
mod named;
mod offer;
mod open_tells;
#[cfg(test)]
mod parked;
mod policy;
mod recipient;
mod reference;
mod registry;
mod remote_message;
pub(crate) mod request_schemas;
mod restarts;
mod sending;
mod settings;
pub(crate) mod share_counter;
mod shutdown_state;
mod streaming;
mod system;
mod target;
mod terminated;
mod untyped;

pub(crate) use self::core::Core;
pub(crate) use call_rules::{RuledCall, RuledMessage};
pub(crate) use entity_router::{EntityEnvelope, EntityRouter, TRANSIENT, number_of};
pub(crate) use failures::DeclaredActor;
pub(crate) use lifecycle::declared::declared;
pub(crate) use lifecycle::grace::Grace;
pub(crate) use lifecycle::watch::{enter_watch, leave_watch};
pub(crate) use lookup::answer_lookup;
pub(crate) use mailbox::item::PushedFrames;
pub(crate) use mailbox::queue::Mailbox;
pub(crate) use mailbox::window_accounts::{AccountClosing, WindowUpdate};
#[cfg(test)]
pub(crate) use parked::Parked;
pub(crate) use registry::ActorWatcher;
pub(crate) use sending::entity_target::EntityTarget;

pub use crate::inbound::SystemError;
pub use crate::retry::Backoff;
pub use bonds::bond::BondError;
#[doc(hidden)]
pub use call_rules::{CallEffect, CallRefusal, CallRules};
pub use dead_letter::{DeadLetter, DeadLetterHook};
#[doc(hidden)]
pub use handling::async_method::AsyncMethod;
#[doc(hidden)]
pub use handling::dispatch::Entry;
#[doc(hidden)]
pub use interface::Served;
pub use interface::{Accepts, Interface, Remote, Serves};
#[doc(hidden)]
pub use invocation::CallsWith;
pub use invocation::Invocation;
pub use lifecycle::factory::{Factory, Scope};
pub use lifecycle::spawn::{SpawnError, Spawned};
pub use lookup::LookupError;
pub use named::{NamedAsk, NamedRef};
pub use policy::{Callers, Policy};
pub use reference::ActorRef;
pub use remote_message::{CloneMessage, RemoteMessage, RemoteValue};
pub use restarts::{Beyond, Restarts, When};
pub use sending::ask::Ask;
pub use settings::{Limits, Settings};
#[doc(hidden)]
pub use share_counter::{CallerShare, ShareCharge, ShareCounter, counted_address};
pub use streaming::{StreamError, Streaming};
pub use system::ActorSystem;
pub use terminated::{BondEnded, CutOff, Reason, Terminated};
#[doc(hidden)]
pub use untyped::UntypedRef;
