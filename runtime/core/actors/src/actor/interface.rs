//! The traits that define an interface, its messages, and the actors that serve it.
//!
//! `interface!` and `#[derive(Remote)]` implement these traits; they contain data, no control flow.

use std::any::TypeId;

use actix::{Actor, Context, Supervised};
use synod_wire::MessageShape;

use super::catalogue::InterfaceKey;
use super::handling::dispatch::Entry;
use super::remote_message::RemoteMessage;
use super::restarts::Restarts;
use crate::links::Quarantine;

/// A set of messages under a name: all that a caller needs to know of an actor.
pub trait Interface: Send + Sync + 'static {
    /// The stable name.
    const NAME: &'static str;
    /// Whether its messages come and go in quarantine: after a watcher was told that the peer is down, until that has started again.
    const IN_QUARANTINE: bool = false;

    /// The messages in the interface's order.
    fn messages() -> Vec<MessageShape>;
}

/// An interface that has message `M`.
#[diagnostic::on_unimplemented(
    message = "the interface `{Self}` has no message `{M}`",
    note = "an `#[actor]` or `#[entity]` has one message for each public method, such as `MeterAdd` for `Meter::add`: use that type, \
            also as the type of a topic, and make `{M}` a parameter of the method",
    note = "for an interface that `interface!` declares, write `{M}` between its braces"
)]
pub trait Accepts<M: RemoteMessage>: Interface {
    /// The message's position in [`Interface::messages`].
    const POSITION: u16;
}

/// An interface all of whose messages `A` handles.
#[diagnostic::on_unimplemented(
    message = "`{A}` does not handle every message of the interface `{Self}`",
    note = "implement actix's `Handler` on `{A}` for each message of `{Self}`, with `type Context = Context<Self>`"
)]
pub trait Serves<A: Actor<Context = Context<A>>>: Interface {
    /// How `A` handles them, in the interface's order.
    fn entries() -> Vec<Entry<A>>;
}

/// An actor that can be called from other nodes. Derive it: the derive also implements actix's `Supervised`.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be called from other nodes",
    note = "write `#[derive(Remote)]` and `#[remote(Interface)]` on it"
)]
pub trait Remote: Actor<Context = Context<Self>> + Supervised {
    /// How many messages wait before it.
    const MAILBOX: usize = 1024;
    /// When, and how often, it is started again.
    const RESTARTS: Restarts = Restarts::DEFAULT;
    /// Maximum number of futures of its handlers that run at once. Further messages wait in the mailbox. Default: no limit.
    const OPEN_FUTURES_MAX: usize = usize::MAX;
    /// Parameters that earlier versions of its messages had, and that this one drops on purpose.
    ///
    /// A message with any other unknown parameter is refused, unless its value is `None`, zero or empty.
    const REMOVED: &'static [&'static str] = &[];
    #[doc(hidden)]
    const HAS_OWN_RESTARTS: bool = false;
    #[doc(hidden)]
    const HAS_OWN_SUPERVISED: bool = false;
    /// An `impl Remote` by hand sets neither.
    #[doc(hidden)]
    const HAS_DERIVED_SUPERVISED: bool = false;
    #[doc(hidden)]
    const HAS_ASYNC_METHODS: bool = false;
    /// Those in `reads(…)`. The next two follow from the signatures of methods.
    #[doc(hidden)]
    const READING_MESSAGE_IDS: &'static [&'static str] = &[];
    #[doc(hidden)]
    const READING_METHOD_IDS: &'static [&'static str] = &[];
    #[doc(hidden)]
    const MUTATING_METHOD_IDS: &'static [&'static str] = &[];

    /// The interfaces it serves.
    fn serves() -> Vec<Served<Self>>;
}

/// An interface as one actor type serves it.
pub struct Served<A: Actor<Context = Context<A>>> {
    pub(crate) key: InterfaceKey,
    pub(crate) clients: bool,
    pub(crate) entries: Vec<Entry<A>>,
}

impl<A: Actor<Context = Context<A>>> Served<A> {
    /// For members of the cluster only.
    #[must_use]
    pub fn to_members<I: Serves<A>>() -> Self {
        Self { key: key::<I>(), clients: false, entries: I::entries() }
    }

    /// For clients too, unless a message contains the `#[caller]` of an entity's method, which they could choose.
    #[must_use]
    pub fn to_clients<I: Serves<A>>() -> Self {
        let served = Self::to_members::<I>();
        Self { clients: !served.entries.iter().any(|entry| entry.takes_caller), ..served }
    }
}

/// The key of an interface.
pub(crate) fn key<I: Interface>() -> InterfaceKey {
    let quarantine = if I::IN_QUARANTINE { Quarantine::Spares } else { Quarantine::Holds };
    InterfaceKey { id: TypeId::of::<I>(), name: I::NAME, quarantine, messages: I::messages }
}
