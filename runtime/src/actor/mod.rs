//! Actors that other nodes can call: plain actix actors behind a bounded mailbox, named by references that travel.
//!
//! A message goes from an [`ActorRef`] along its route: into the target's mailbox as it is when the target is on this node, onto a
//! link encoded when it is not. The mailbox's pump hands it to the handler on the actor's own thread; the supervisor keeps mailbox and
//! reference when the handler panics. Nothing vanishes: what is not delivered comes back as an [`crate::error::AskError`] or a
//! [`DeadLetter`].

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
mod system;
mod target;
mod terminated;
mod untyped;

pub(crate) use self::core::Core;
pub(crate) use call_rules::{RuledCall, RuledMessage};
pub(crate) use entity_router::{EntityEnvelope, EntityRouter, TRANSIENT, number_of};
pub(crate) use failures::DeclaredActor;
pub(crate) use lifecycle::declared::declared;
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
pub use invocation::Invocation;
pub use lifecycle::factory::{Factory, Scope};
pub use lifecycle::spawn::{SpawnError, Spawned};
pub use lookup::LookupError;
pub use named::{NamedAsk, NamedRef};
pub use policy::{Callers, Policy};
pub use reference::ActorRef;
pub use remote_message::{RemoteMessage, RemoteValue};
pub use restarts::{Beyond, Restarts, When};
pub use sending::ask::Ask;
pub use settings::{Limits, Settings};
#[doc(hidden)]
pub use share_counter::{CallerShare, ShareCharge, ShareCounter, counted_address};
pub use system::ActorSystem;
pub use terminated::{BondEnded, CutOff, Reason, Terminated};
#[doc(hidden)]
pub use untyped::UntypedRef;
