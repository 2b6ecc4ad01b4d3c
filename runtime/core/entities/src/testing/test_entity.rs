//! [`TestEntity`]: one entity without a node, for unit tests.
//!
//! Messages go through the handling code of a host, and changes into a real journal. Only replication and delivery are left out.

use std::any::Any;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::{Bytes, BytesMut};
use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_actors::actor::{Accepts, ActorRef, Invocation, Limits, RemoteMessage, number_of};
use synod_actors::entity_name::{EntityName, checked_name, kind_of};
use synod_cluster::{Applied, StateMachine};
use synod_protocols::{LogIndex, LogTime, Timestamp};
use synod_wire::error::{AskError, Cause};
use synod_wire::{Decoder, Form, SchemaNode, decode, encode};

use crate::features::indexes::upkeep::TurnIndexes;
use crate::features::shard_turn::UndoneTurn;
use crate::features::transactions::include::OUTSIDE_TRANSACTION;
use crate::host::resident_entities::Resident;
use crate::host::saving::Saving;
use crate::host::turn::run_turn;
use crate::model::collections::collection::Collection;
use crate::model::entity::{Entity, EntityTurn, Receive};
use crate::model::expiry::ENTITY_EXPIRY;
use crate::model::kinds::index_definition::EntityIndex;
use crate::model::kinds::registry::{EntityWork, IncomingMessage, Kinds, Reaches};
use crate::model::state_version::untagged;
use crate::model::stored_schema::later_fields::LaterFields;
use crate::model::transaction_call::Inclusion;
use crate::model::turn_failure::Unhandled;
use crate::model::turn_rows::TurnRows;
use crate::model::typed::{EntityKind, HostedEntity, collections_of};
use crate::model::unique_ids::UniqueIds;
use crate::model::workflow_steps::context::run_change;
use crate::naming::keys::decoding::decode_key;
use crate::persistence::annotations::set_count;
use crate::persistence::change::{EntityAction, ShardChange, ShardCommand};
use crate::persistence::journal::Journal;
use crate::persistence::outbox::OutboxMessage;
use crate::persistence::starting_state::StartingState;
use crate::testing::sent_message::SentMessage;
use crate::testing::stored_state::{StoredStateError, load};

/// The first of January 2026, at which the clock starts, as in a simulation.
const START: Duration = Duration::from_secs(1_767_225_600);
/// Maximum number of reminders that are due at one moment.
const REMINDERS_AT_ONCE_MAX: u32 = 10_000;

/// One entity without a node, with a clock that the test advances.
///
/// ```
/// use synod::prelude::*;
/// use synod::services::entities::TestEntity;
///
/// #[derive(Default, Serialize, Deserialize)]
/// struct Counter {
///     total: u64,
/// }
///
/// #[entity("counter")]
/// impl Counter {
///     fn apply(&mut self, added: u64) {
///         self.total = self.total.saturating_add(added);
///     }
///
///     pub fn add(counter: &mut Live<Self>, n: u64) -> u64 {
///         counter.persist(n);
///         counter.total
///     }
/// }
///
/// let mut counter = TestEntity::<Counter>::new("visits");
/// assert_eq!(counter.call(|it| it.add(2)).unwrap(), 2);
/// assert_eq!(counter.take_events(), [2]);
/// counter.restart().unwrap();
/// assert_eq!(counter.state().total, 2);
/// ```
pub struct TestEntity<E: Entity> {
    pub(super) name: EntityName,
    pub(super) kinds: Kinds,
    journal: Journal,
    resident: Resident,
    /// The index of the last claim, which is also the fencing token.
    tenure: u64,
    /// The last round of this tenure.
    round: u64,
    elapsed: Duration,
    pub(super) events: Vec<E::Event>,
    pub(super) sent: Vec<SentMessage>,
}

impl<E: HostedEntity> TestEntity<E> {
    /// A new entity with this id.
    ///
    /// # Panics
    /// If the id is longer than 1,024 bytes.
    #[must_use]
    pub fn new(id: &str) -> Self {
        let entity = Self::with_interface::<E::Api>(E::KIND, id);
        let kinds = entity.kinds.with_indexes(E::KIND, E::declared_indexes());
        let kinds = kinds.with_collections(E::KIND, collections_of::<E>());
        Self { kinds, ..entity }
    }

    /// The keys by which an index finds the entity, in ascending order.
    ///
    /// # Panics
    /// If the index's method fails for a restored state, which a build would leave out.
    #[must_use]
    pub fn index_keys<X: EntityIndex<Api = E::Api>>(&self, _index: X) -> Vec<X::Key> {
        let index = E::declared_indexes()
            .into_iter()
            .find(|it| it.name == X::NAME && self.resident.saving.is_stored());
        let keys = index.map_or(Ok(Vec::new()), |index| index.keys_of(self.state()));
        let keys = keys.unwrap_or_else(|(_, reason)| panic!("{}: {reason}", self.name));
        keys.iter().map(|key| decode_key(key).expect("the index has read it back")).collect()
    }
}

impl<E: Entity + EntityKind> TestEntity<E> {
    /// Calls a method of the entity's client: `cart.call(|it| it.add("apple", 2))`.
    ///
    /// # Errors
    /// What a caller would get from a node. The message has changed nothing then.
    pub fn call<M: RemoteMessage>(
        &mut self,
        method: impl FnOnce(E::Ref) -> Invocation<E::Api, M>,
    ) -> Result<M::Result, AskError>
    where
        E: Receive<M>,
        E::Api: Accepts<M>,
    {
        self.ask(method(ActorRef::entity(self.name.clone(), None).into()).message)
    }
}

impl<E: Entity> TestEntity<E> {
    /// A new entity with a hand-written interface, as [`Kinds::with`] hosts it.
    ///
    /// # Panics
    /// If the kind or the id breaks its limits.
    #[must_use]
    pub fn with_interface<I: Reaches<E>>(kind: &str, id: &str) -> Self {
        let name: EntityName = checked_name(kind, id).unwrap_or_else(|rule| panic!("{rule}")).into();
        let (kinds, journal) = (Kinds::default().with::<E, I>(kind), Journal::default());
        let kinds = kinds.with_settings(UniqueIds::new(0, &name));
        let resident = wake(&kinds, &journal, &name).unwrap_or_else(|error| panic!("{error}"));
        let (events, sent, elapsed) = (Vec::new(), Vec::new(), Duration::ZERO);
        let mut entity = Self { name, kinds, journal, resident, tenure: 0, round: 0, elapsed, events, sent };
        entity.claim();
        entity
    }

    /// With a value for [`Live::settings`](crate::model::entity::Live::settings), which replaces an earlier one of its type.
    #[must_use]
    pub fn with_settings<T: Any + Send + Sync>(mut self, settings: T) -> Self {
        self.kinds = self.kinds.with_settings(Arc::new(settings));
        self
    }

    /// As on a host whose pool has had the schemas in this text, the oldest first.
    #[doc(hidden)]
    #[must_use]
    pub fn with_stored_schemas(self, text: &str) -> Self {
        let later_fields = LaterFields::default();
        later_fields.learn(&SchemaNode::parse(text).unwrap_or_default(), &self.kinds.schema());
        self.with_settings(later_fields)
    }

    /// Sends a message and gives its answer. Both are encoded and decoded.
    ///
    /// # Errors
    /// What a caller would get from a node. The message has changed nothing if the error says *not executed*.
    pub fn ask<M: RemoteMessage>(&mut self, message: M) -> Result<M::Result, AskError>
    where
        E: Receive<M>,
    {
        let mut body = BytesMut::new();
        encode(&message, Form::Named, &mut body).map_err(|_| AskError::not_executed(Cause::Encode))?;
        let answer = self.handle(number_of(M::ID), &body.freeze())?;
        decode(&answer, usize::MAX).map_err(|_| AskError::unknown(Cause::Decode))
    }

    /// Hands over a message that another entity has sent to this one.
    ///
    /// # Errors
    /// `NoSuchActor` if it is addressed to another entity, else as [`TestEntity::ask`].
    pub fn deliver(&mut self, message: &SentMessage) -> Result<(), AskError> {
        if *message.0.to != *self.name {
            return Err(AskError::not_executed(Cause::NoSuchActor));
        }
        self.handle(message.0.message, &message.0.body).map(drop)
    }

    /// The state in memory.
    #[must_use]
    pub fn state(&self) -> &E {
        self.resident.entity.as_any().downcast_ref().expect("the one kind has this type")
    }

    /// All rows of a collection, in ascending order.
    ///
    /// # Errors
    /// This version cannot read one of them.
    pub fn rows<K, V>(&self, collection: Collection<K, V>) -> Result<Vec<(K, V)>, StoredStateError>
    where
        K: Serialize + DeserializeOwned,
        V: Serialize + DeserializeOwned,
    {
        let (mut rows, mut cursor) = (Vec::new(), None);
        loop {
            let page = collection.range(..).any_order().after(cursor).read_page(
                &self.preview()?,
                usize::MAX,
                E::REMOVED,
            );
            let page = page.map_err(|(_, reason)| StoredStateError(reason.unwrap_or_default()))?;
            rows.extend(page.rows);
            let Some(next) = page.next else { return Ok(rows) };
            cursor = Some(next);
        }
    }

    /// The events since the last call of this method, as they read back from their bytes.
    pub fn take_events(&mut self) -> Vec<E::Event> {
        std::mem::take(&mut self.events)
    }

    /// The messages that the entity has sent since the last call of this method. None is delivered by itself.
    pub fn take_sent(&mut self) -> Vec<SentMessage> {
        std::mem::take(&mut self.sent)
    }

    /// The pending reminders with the time until they are due, the earliest first.
    #[must_use]
    pub fn reminders(&self) -> Vec<(Duration, SentMessage)> {
        let late = self.due().map(|(_, posted)| (Duration::ZERO, posted));
        let left = |due: LogTime| Duration::from_nanos(due.0).saturating_sub(self.elapsed);
        let later = self.journal.outbox().reminders().map(|(due, posted)| (left(due), posted));
        late.chain(later).map(|(left, posted)| (left, SentMessage(posted.clone()))).collect()
    }

    /// The time that [`Live::now`](crate::model::entity::Live::now) gives. It starts on 1 January 2026.
    #[must_use]
    pub fn now(&self) -> SystemTime {
        UNIX_EPOCH + START + self.elapsed
    }

    /// Lets time pass, and handles each reminder at the moment when it is due.
    ///
    /// # Errors
    /// The error of a reminder. The clock stops at its moment, and the next call tries it again.
    ///
    /// # Panics
    /// If the entity keeps reminding itself without a delay.
    pub fn advance(&mut self, time: Duration) -> Result<(), AskError> {
        let (until, mut at_once) = (self.elapsed + time, 0);
        loop {
            let first = |kit: &Self| kit.due().next().map(|(number, posted)| (number, posted.clone()));
            while let Some((number, reminder)) = first(self) {
                if reminder.message == ENTITY_EXPIRY {
                    let delete = |state: &mut dyn Any, turn: &mut _| {
                        run_change::<E, ()>(|it| it.delete(), true, state, turn)
                    };
                    self.run(EntityWork::Change(Box::new(delete)))?;
                } else {
                    self.handle(reminder.message, &reminder.body)?;
                }
                self.write(vec![ShardChange::Arrived(number)]);
                at_once += 1;
            }
            let next = self.journal.outbox().next().map(|due| Duration::from_nanos(due.0));
            let Some(next) = next.filter(|next| *next <= until) else { break };
            if next > self.elapsed {
                (self.elapsed, at_once) = (next, 0);
            }
            assert!(at_once < REMINDERS_AT_ONCE_MAX, "{} keeps reminding itself without a delay", self.name);
            self.journal.expire(LogIndex(self.tenure), self.log_time());
        }
        self.elapsed = until;
        Ok(())
    }

    /// Stores the state in place of its events, as a host does after 100 of them. A restart then reads the state.
    ///
    /// # Errors
    /// The state is too large or does not read back, or this version does not know a stored field.
    pub fn save_state(&mut self) -> Result<(), StoredStateError> {
        if let Some(name) = self.resident.saving.unknown() {
            let cure = "list it in Entity::REMOVED if it was removed on purpose";
            return Err(StoredStateError(format!("the state would lose the stored field {name:?}: {cure}")));
        }
        let state = self.resident.entity.state();
        let state = state.map_err(|cause| StoredStateError(format!("the state cannot be saved: {cause}")))?;
        self.resident.saving.replace_events(state.len());
        let count = self.resident.saving.saved();
        let saved = ShardChange::Entity { name: self.name.to_string(), deed: EntityAction::State(state) };
        self.write(vec![saved, set_count(&self.name, count)]);
        Ok(())
    }

    /// Forgets the state in memory and rebuilds it from the stored bytes, as another host would.
    ///
    /// # Errors
    /// As [`TestEntity::restore`].
    pub fn restart(&mut self) -> Result<(), StoredStateError> {
        self.restore(&self.stored())
    }

    /// The stored state, events, rows and reminders, with the time. Keep them to test that a later version of the entity reads them.
    #[must_use]
    pub fn stored(&self) -> Vec<u8> {
        let (mut journal, mut bytes) = (Vec::new(), BytesMut::new());
        self.journal.snapshot().write_to(&mut journal).expect("nothing is on a disk");
        let stored = (&*self.name, self.elapsed, self.tenure, Bytes::from(journal));
        encode(&stored, Form::Compact, &mut bytes).expect("these types can be encoded");
        bytes.into()
    }

    /// Restarts from the bytes that [`TestEntity::stored`] gave for an entity of the same kind and id.
    ///
    /// # Errors
    /// This version of the entity cannot read them. Nothing has changed then.
    pub fn restore(&mut self, stored: &[u8]) -> Result<(), StoredStateError> {
        let foreign =
            |error: String| StoredStateError(format!("these are no bytes of TestEntity::stored: {error}"));
        let (name, elapsed, tenure, journal): (String, _, _, Bytes) =
            decode(stored, usize::MAX).map_err(|error| foreign(error.to_string()))?;
        if *name != *self.name {
            return Err(StoredStateError(format!("the bytes belong to {name}, not to {}", self.name)));
        }
        let journal = Journal::restore(&mut &journal[..]).map_err(|error| foreign(error.to_string()))?;
        self.resident = wake(&self.kinds, &journal, &self.name)?;
        (self.journal, self.elapsed, self.tenure) = (journal, elapsed, tenure);
        self.claim();
        Ok(())
    }

    fn handle(&mut self, message: u32, body: &Bytes) -> Result<Bytes, AskError> {
        self.run(EntityWork::Message(message, body))
    }

    pub(super) fn run(&mut self, work: EntityWork<'_>) -> Result<Bytes, AskError> {
        let (answer, inclusion) = self.run_in_transaction(work)?;
        assert!(
            inclusion.calls.is_empty(),
            "{}: {OUTSIDE_TRANSACTION}, here `TestTransaction::run`",
            self.name
        );
        Ok(answer)
    }

    pub(super) fn run_in_transaction(
        &mut self,
        work: EntityWork<'_>,
    ) -> Result<(Bytes, Inclusion), AskError> {
        let turn = self.converted_turn()?;
        // References in messages belong to no node.
        let (decoder, limit) = (&mut Decoder::new(Arc::new(())), Limits::default().message_bytes_max);
        let call = IncomingMessage { work, decoder, limit };
        let indexes = TurnIndexes { definitions: self.kinds.indexes(kind_of(&self.name)), hasher: None };
        let ran = run_turn(&mut self.resident, call, None, turn, indexes, usize::MAX);
        if ran.as_ref().map_or_else(|failed| failed.is_torn, |(_, it)| it.undone == Some(UndoneTurn::Torn)) {
            let woken = wake(&self.kinds, &self.journal, &self.name);
            self.resident = woken.unwrap_or_else(|error| panic!("{error}"));
        }
        let (answer, changed) = ran.map_err(|failed| {
            let Unhandled::Refused(refusal) = failed.why else { unreachable!("all rows are in memory") };
            AskError::not_executed(refusal.cause())
        })?;
        for change in &changed.actions {
            if let ShardChange::Entity { deed: EntityAction::Event(event), .. } = change {
                self.events.push(decode(untagged(event).1, usize::MAX).expect("persist has read it back"));
            }
        }
        self.write([changed.actions, changed.state].concat());
        self.drain_outbox();
        Ok((answer, changed.inclusion))
    }

    pub(super) fn turn(&self) -> EntityTurn {
        let rows = TurnRows::of_journal(&self.journal);
        let turn = EntityTurn::new(self.name.clone(), self.now(), self.kinds.settings.clone());
        EntityTurn { token: self.tenure, start: StartingState::Unneeded, rows, ..turn }
    }

    /// The reminders that are due, and neither handled nor cancelled.
    fn due(&self) -> impl Iterator<Item = (u64, &OutboxMessage)> {
        let outbox = self.journal.outbox();
        outbox.after(0).filter(|(number, _)| outbox.is_cancelled(*number) == Some(false))
    }

    /// Takes sent messages and cancelled reminders out of the outbox.
    fn drain_outbox(&mut self) {
        let (outbox, mut arrived) = (self.journal.outbox(), Vec::new());
        for (number, posted) in outbox.after(0) {
            match outbox.is_cancelled(number) {
                Some(false) => continue,
                Some(true) => {}
                None => self.sent.push(SentMessage(posted.clone())),
            }
            arrived.push(ShardChange::Arrived(number));
        }
        self.write(arrived);
    }

    fn claim(&mut self) {
        (self.tenure, self.round) = (self.tenure + 1, 0);
        self.apply(ShardCommand::Claim { owner: self.tenure, shards: 1 });
    }

    pub(super) fn write(&mut self, changes: Vec<ShardChange>) {
        self.round += 1;
        self.apply(ShardCommand::Write { tenure: self.tenure, round: self.round, changes });
    }

    fn apply(&mut self, command: ShardCommand) {
        let at = Applied { index: LogIndex(self.tenure), time: self.log_time(), session: None };
        self.journal.apply(at, command);
    }

    fn log_time(&self) -> LogTime {
        LogTime::default().after(self.elapsed)
    }
}

fn wake(kinds: &Kinds, journal: &Journal, name: &EntityName) -> Result<Resident, StoredStateError> {
    let (entity, record, saved) = load(kinds, journal, name)?;
    let mut saving = Saving::new(&*entity, record.as_ref(), saved);
    if LaterFields::are_in(&kinds.settings, kind_of(name)) {
        saving.keep_events();
    }
    Ok(Resident::new(name.clone(), entity, saving, Timestamp::ZERO))
}
