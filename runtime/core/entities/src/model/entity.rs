//! [`Entity`]: a state that changes only by events, and answers messages.

use std::any::{Any, type_name};
use std::fmt::Display;
use std::ops::Deref;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_actors::actor::{Accepts, RemoteMessage, number_of};
use synod_actors::entity_name::{EntityName, id_of, name_of};
use synod_wire::error::{AskError, Cause};
use synod_wire::scope::{AnyNode, DecodeGuard, may_have_ignored, storing};
use synod_wire::{
    Form, JsonAnswer, MessageSource, Rewriter, SpeltNumbers, Unwritten, check_decoded, check_parameters,
    decode, encode_within, widen_header,
};

use crate::model::error_answer::is_error;
use crate::model::one_way::check_infallible;
use crate::model::settings::EntitySettings;
use crate::model::state_version::StateVersion;
use crate::model::transaction_call::TransactionCall;
use crate::model::turn_rows::TurnRows;
use crate::model::unique_ids::{TurnIds, UniqueIds};
use crate::persistence::change::EntityAction;
use crate::persistence::outbox::OutboxMessage;
use crate::persistence::starting_state::StartingState;

/// Maximum size of an encoded event, and of the encoded state of an entity, in bytes. One message may change three times as much.
pub const EVENT_BYTES_MAX: usize = 1 << 20;

/// A state with a name, of which the cluster keeps one.
///
/// It is what its events made of the `Default` with which it began. Events and snapshots of the state stand on disks, so later versions of the program have to read them:
/// give new fields `#[serde(default)]`, and leave the variants of events that were persisted.
///
/// ```
/// use synod::prelude::*;
///
/// #[derive(Default, Serialize, Deserialize)]
/// struct Cart {
///     items: Vec<String>,
/// }
///
/// #[entity("cart")]
/// impl Cart {
///     // The attribute implements `Entity` from this method, with `Event = String`.
///     fn apply(&mut self, added: String) {
///         self.items.push(added);
///     }
///
///     pub fn add(cart: &mut Live<Self>, item: String) {
///         cart.persist(item);
///     }
/// }
/// ```
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not an entity, because it has no `apply`",
    label = "needs `fn apply`",
    note = "write `fn apply(&mut self, event: YourEvent)` in its `#[entity(\"kind\")]` block",
    note = "an entity that keeps only rows writes `fn apply(&mut self, (): ()) {{}}`"
)]
pub trait Entity: Default + Serialize + DeserializeOwned + Send + 'static {
    /// What can happen to it.
    type Event: Serialize + DeserializeOwned + Send + 'static;

    /// Collections, and fields of the state, events, rows, messages or workflows, that earlier versions stored and that this one drops on purpose.
    ///
    /// Any other stored field that this version does not know keeps it from saving the state, so that a roll-back loses nothing.
    const REMOVED: &'static [&'static str] = &[];

    /// The version of the state and its events. Declare a new one for a change that earlier versions would misread.
    const STATE_VERSION: StateVersion<Self> = StateVersion::FIRST;

    /// A hash of the code of `apply` outside its arms, and then the name and hash of each arm. `#[entity]` writes them.
    #[doc(hidden)]
    const APPLY_HASHES: &'static [(&'static str, u32)] = &[];

    /// Changes the state. Runs when the event happens and again whenever the entity wakes up, so it may depend on nothing but the state and the
    /// event.
    fn apply(&mut self, event: Self::Event);
}

/// An entity that answers a message.
#[diagnostic::on_unimplemented(
    message = "the entity `{Self}` does not receive `{M}`",
    note = "implement `Receive<{M}>` for it"
)]
pub trait Receive<M: RemoteMessage>: Entity {
    /// `None` without the attribute `#[entity]`.
    #[doc(hidden)]
    const IS_READING_METHOD: Option<bool> = None;

    /// Answers a message. The events that it persists take effect together or not at all, and the answer leaves once they are in the log of a
    /// majority. After a panic none of them takes effect.
    fn receive(entity: &mut Live<'_, Self>, message: M) -> M::Result;
}

/// An entity that is awake, while it handles a message. Its state can be read, and changes by [`Live::persist`].
///
/// ```
/// use std::time::Duration;
/// use synod::prelude::*;
///
/// #[derive(Default, Serialize, Deserialize)]
/// struct Seat {
///     holder: Option<String>,
/// }
///
/// #[entity("seat")]
/// impl Seat {
///     fn apply(&mut self, holder: Option<String>) {
///         self.holder = holder;
///     }
///
///     pub fn hold(seat: &mut Live<Self>, user: String) -> bool {
///         if seat.holder.is_some() {
///             return false;
///         }
///         // The event and the reminder are stored together, or neither is.
///         seat.persist(Some(user));
///         seat.this().release().remind(seat, Duration::from_secs(600));
///         true
///     }
///
///     pub fn release(seat: &mut Live<Self>) {
///         seat.persist(None);
///     }
/// }
/// ```
pub struct Live<'a, E> {
    pub(crate) state: &'a mut E,
    pub(crate) turn: &'a mut EntityTurn,
}

/// What one message does to an entity.
pub(crate) struct EntityTurn {
    /// The entity's kind and id.
    pub(crate) name: EntityName,
    pub(crate) token: u64,
    pub(crate) now: SystemTime,
    /// The number of the entity's last event.
    pub(crate) event_number: u64,
    /// The event number of an imported state, if it does not simply count as the next event.
    pub(crate) imported_number: Option<u64>,
    pub(crate) settings: EntitySettings,
    /// The node to which references in events are bound.
    pub(crate) node: Option<AnyNode>,
    pub(crate) actions: Vec<EntityAction>,
    /// The calls that it adds to its transaction.
    pub(crate) included: Vec<TransactionCall>,
    pub(crate) ids: Mutex<TurnIds>,
    pub(crate) start: StartingState,
    pub(crate) rows: TurnRows,
    pub(crate) json_answer: Option<JsonAnswer>,
    pub(crate) source: MessageSource,
    /// Why this version may misread its message.
    pub(crate) misreading: Option<String>,
    /// Whether the entity is erased before the actions.
    pub(crate) is_erasure: bool,
    /// Whether it has returned an `Err`.
    pub(crate) is_refused: bool,
    /// Whether its changes take effect even then.
    pub(crate) keeps_changes: bool,
    /// Why nothing of it can take effect.
    pub(crate) fault: Option<Cause>,
}

impl EntityTurn {
    pub(crate) fn new(name: EntityName, now: SystemTime, settings: EntitySettings) -> Self {
        Self {
            name,
            token: 0,
            now,
            event_number: 0,
            imported_number: None,
            settings,
            node: None,
            actions: Vec::new(),
            included: Vec::new(),
            ids: Mutex::default(),
            start: StartingState::Disabled,
            rows: TurnRows::default(),
            json_answer: None,
            source: MessageSource::Node,
            misreading: None,
            is_erasure: false,
            is_refused: false,
            keeps_changes: false,
            fault: None,
        }
    }

    pub(crate) fn add_action(&mut self, action: EntityAction) {
        let size = action.size();
        self.actions.push(action);
        self.rows.count_write(size);
    }

    /// Fails if the message that was just decoded would run without one of its arguments.
    pub(crate) fn check_names(&self, body: &[u8], removed: &[&str], of: Rewriter) -> Result<(), String> {
        if !may_have_ignored() {
            return Ok(());
        }
        check_parameters(body, self.source, removed, of).map_err(|lost| lost.to_string())?;
        // A parameter may hold a stored type, whose fields must not be lost by a rename.
        check_decoded(body, (self.source != MessageSource::Json).then_some(removed), of)
    }

    /// Refuses the message with this id, and keeps the reason for the log.
    #[cold]
    pub(crate) fn refuse_unreadable(&mut self, id: &str, reason: &dyn Display) -> AskError {
        self.misreading = Some(format!("{id}: {:.300}", reason.to_string()));
        AskError::not_executed(Cause::Decode)
    }

    /// Takes the encoded answer of a method that returns a `Result`.
    pub(crate) fn note_result(&mut self, answer: &[u8]) {
        self.is_refused = is_error(answer);
    }
}

impl<E: Entity> Live<'_, E> {
    /// Lets an event happen: the state has changed when this returns, and the change is kept.
    ///
    /// The event is applied as it reads back from its stored bytes. If it does not read back, or is larger than [`EVENT_BYTES_MAX`], the whole
    /// message fails and changes nothing.
    pub fn persist(&mut self, event: E::Event) {
        let bound = DecodeGuard::enter(&mut self.turn.node, None);
        self.turn.start.note(&|| stored_start(self.state));
        let stored = stored_record(&event);
        drop(bound);
        self.turn.event_number += 1;
        match stored {
            Ok((bytes, read)) => {
                self.turn.add_action(EntityAction::Event(E::STATE_VERSION.tagged(bytes)));
                self.state.apply(read);
            }
            Err(cause) => {
                self.turn.fault = Some(cause);
                self.turn.rows.count_write(if cause == Cause::TooLarge { EVENT_BYTES_MAX } else { 0 });
                // The rest of the handler may rely on the change.
                self.state.apply(event);
            }
        }
    }

    /// Lets all changes of this message take effect although it returns `Err`, as when it counts a wrong password.
    ///
    /// In a transaction, an `Err` still undoes everything.
    pub fn keep_changes_on_error(&mut self) {
        self.turn.keeps_changes = true;
    }

    /// Deletes the entity with its events, collections and reminders. The next message finds it as new. To remove its data everywhere, call [`Live::erase_entity`].
    pub fn delete(&mut self) {
        self.turn.add_action(EntityAction::Delete);
        self.turn.rows.delete(&self.turn.name);
        self.turn.event_number = 0;
        self.turn.start.begin();
        *self.state = E::default();
    }

    /// Deletes the entity together with its feed entries, workflows and idempotency keys. Open workflows end without further steps.
    ///
    /// New backups lack the data at once, and disks after their next purge. The message fails with `Unsupported` until an upgrade from
    /// release 0.2.0 is finished.
    pub fn erase_entity(&mut self) {
        self.turn.actions.retain(|action| matches!(action, EntityAction::Send(_)));
        self.turn.is_erasure = true;
        self.delete();
    }

    /// Sends another entity a message, together with the events of this one: it takes effect there once, whatever fails, if they are kept here.
    /// Messages from one entity to another arrive in order.
    ///
    /// Nobody reads the answer, so this does not compile for a method that returns a `Result`.
    /// Where the other one cannot handle it, as after a panic, the message is sent again every few seconds, and later ones overtake it.
    pub fn send<I, M>(&mut self, kind: &str, id: &str, message: M)
    where
        I: Accepts<M>,
        M: RemoteMessage,
    {
        const { check_infallible::<M>() };
        self.send_ignoring_error::<I, M>(kind, id, message);
    }

    /// As [`Live::send`], for a method that returns a `Result`. Its `Err` is only logged and listed, and the sender's changes stay.
    pub fn send_ignoring_error<I, M>(&mut self, kind: &str, id: &str, message: M)
    where
        I: Accepts<M>,
        M: RemoteMessage,
    {
        let Some(to) = name_of(kind, id) else {
            self.turn.fault = Some(Cause::TooLarge);
            return;
        };
        if let Some(posted) = self.posted(to, &message) {
            self.turn.add_action(EntityAction::Send(posted));
        }
    }

    /// Sends this entity a message after a while, also if its node fails until then. It takes the place of an earlier one with this name.
    ///
    /// Nobody reads the answer, so this does not compile for a method that returns a `Result`.
    pub fn remind<M>(&mut self, name: &str, after: Duration, message: M)
    where
        E: Receive<M>,
        M: RemoteMessage,
    {
        const { check_infallible::<M>() };
        self.remind_ignoring_error(name, after, message);
    }

    /// As [`Live::remind`], for a method that returns a `Result`. Its `Err` is only logged and listed, and the reminder is not repeated.
    pub fn remind_ignoring_error<M>(&mut self, name: &str, after: Duration, message: M)
    where
        E: Receive<M>,
        M: RemoteMessage,
    {
        self.set_reminder(name, millis(after), None, &message);
    }

    /// As [`Live::remind`], at a date as [`Live::now`] counts. It never comes before that date, and a date in the past is due at once.
    pub fn remind_at<M>(&mut self, name: &str, at: SystemTime, message: M)
    where
        E: Receive<M>,
        M: RemoteMessage,
    {
        const { check_infallible::<M>() };
        self.remind_at_ignoring_error(name, at, message);
    }

    /// As [`Live::remind_ignoring_error`], at a date.
    pub fn remind_at_ignoring_error<M>(&mut self, name: &str, at: SystemTime, message: M)
    where
        E: Receive<M>,
        M: RemoteMessage,
    {
        let since = |earlier| millis(at.duration_since(earlier).unwrap_or_default());
        self.set_reminder(name, since(self.turn.now), Some(since(UNIX_EPOCH)), &message);
    }

    /// Cancels a reminder, also one that is due and not handled yet.
    pub fn forget(&mut self, name: &str) {
        self.turn.add_action(EntityAction::Forget(name.to_owned()));
    }

    fn set_reminder<M: RemoteMessage>(
        &mut self,
        name: &str,
        after_ms: u64,
        date_ms: Option<u64>,
        message: &M,
    ) {
        if let Some(posted) = self.posted(self.turn.name.to_string(), message) {
            self.turn.add_action(EntityAction::Remind { name: name.to_owned(), after_ms, posted, date_ms });
        }
    }

    fn posted<M: RemoteMessage>(&mut self, to: String, message: &M) -> Option<OutboxMessage> {
        match stored(message) {
            Ok((body, _)) => Some(OutboxMessage { to, message: number_of(M::ID), body }),
            Err(cause) => {
                self.turn.fault = Some(cause);
                None
            }
        }
    }

    /// The id by which it is called.
    #[must_use]
    pub fn id(&self) -> &str {
        id_of(&self.turn.name)
    }

    /// The time on the host's clock, constant during one message. It can go back when the entity moves to another host.
    ///
    /// [`Entity::apply`] has no clock: put the time into the event.
    #[must_use]
    pub fn now(&self) -> SystemTime {
        self.turn.now
    }

    /// The number of the entity's last event. It is 0 for a new or deleted entity, and each [`Live::persist`] adds 1.
    #[must_use]
    pub fn event_number(&self) -> u64 {
        self.turn.event_number
    }

    /// A new id for a workflow, a payment or another entity. Unlike [`Live::event_number`], it does not repeat after a delete or a restore.
    ///
    /// It has 64 random bits, but is no secret. In a simulation the seed decides it. Put it into an event to keep it.
    #[must_use]
    pub fn new_unique_id(&self) -> u64 {
        self.turn.ids.lock().next(|| self.turn.settings.expect::<UniqueIds>().next(self.turn.token))
    }

    /// The settings of this type that the host gave to [`Kinds::with_settings`](crate::model::kinds::registry::Kinds::with_settings).
    ///
    /// For the type of an `App::config`, it is the present version of that document. The next call may give a later one.
    ///
    /// # Panics
    /// If it gave none, or has not loaded the document yet. The message fails and changes nothing.
    #[must_use]
    pub fn settings<T: Any + Send + Sync>(&self) -> Arc<T> {
        self.turn.settings.expect()
    }

    /// Grows with each node that takes the entity over. A storage outside the cluster that refuses smaller numbers than it has seen is safe from an
    /// owner that was replaced and does not know it yet.
    #[must_use]
    pub fn token(&self) -> u64 {
        self.turn.token
    }
}

impl<E> Deref for Live<'_, E> {
    type Target = E;

    fn deref(&self) -> &E {
        self.state
    }
}

/// Rounds up, so that no reminder comes early.
pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX)
}

/// The bytes of a value that is to be stored, and the value that they read back as.
pub(crate) fn stored<T: Serialize + DeserializeOwned>(value: &T) -> Result<(Bytes, T), Cause> {
    read_back(encoded(value)?)
}

/// The same for a state or an event. Its wide header tells readers to check it for renamed fields.
pub(super) fn stored_record<T: Serialize + DeserializeOwned>(value: &T) -> Result<(Bytes, T), Cause> {
    let mut bytes = buffer_of(value)?;
    widen_header(&mut bytes);
    read_back(bytes.freeze())
}

/// The same for a starting state. Without one the entity works too, and its host reports that.
fn stored_start<E: Entity>(state: &E) -> Option<Bytes> {
    let bytes = encoded(state).ok()?;
    decode::<E>(&bytes, usize::MAX).ok()?;
    Some(E::STATE_VERSION.tagged(bytes))
}

fn read_back<T: DeserializeOwned>(bytes: Bytes) -> Result<(Bytes, T), Cause> {
    let read = decode(&bytes, usize::MAX).map_err(|error| {
        tracing::error!(
            r#type = type_name::<T>(), %error,
            "an entity's value is not stored, because it does not read back: nest it less deeply, or change its serde attributes"
        );
        Cause::Encode
    })?;
    Ok((bytes, read))
}

/// A message or a state as it is kept: with the names of its fields, which later versions may add to.
pub(crate) fn encoded<T: Serialize>(value: &T) -> Result<Bytes, Cause> {
    let _spelling = SpeltNumbers::enter();
    buffer_of(value).map(BytesMut::freeze)
}

fn buffer_of<T: Serialize>(value: &T) -> Result<BytesMut, Cause> {
    let mut out = BytesMut::new();
    match storing(|| encode_within(value, Form::Named, &mut out, EVENT_BYTES_MAX)) {
        Ok(()) => Ok(out),
        Err(Unwritten::TooLarge) => Err(Cause::TooLarge),
        Err(Unwritten::Refused(_)) => Err(Cause::Encode),
    }
}
