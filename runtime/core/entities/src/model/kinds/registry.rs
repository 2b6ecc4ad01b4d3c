//! The kinds of entities that a program has, each with its type and the messages that it receives.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use serde_json::Value;
use synod_actors::actor::{Interface, RemoteMessage, RuledMessage, number_of};
use synod_actors::entity_name::{KIND_RULE, is_kind};
use synod_protocols::vec_map::VecMap;
use synod_wire::error::{AskError, Cause};
use synod_wire::schema_changes::accepted_changes::AcceptedChanges;
use synod_wire::scope::DecodeRefusals;
use synod_wire::{Decoder, Form, Rewriter, Schema, Wire, encode, encode_answer};

use crate::model::entity::{Entity, EntityTurn, Live, Receive, stored_record};
use crate::model::kinds::exposure::Exposures;
use crate::model::kinds::index_definition::{INDEXES_MAX, IndexDefinition};
use crate::model::kinds::kind_types::{CallTypes, KindTypes};
use crate::model::kinds::workflow_definition::{KindWorkflows, WorkflowDefinition};
use crate::model::rebuild::{rebuilt, versions_of};
use crate::model::refusal_conversion::RefusalConversion;
use crate::model::settings::{EntitySettings, LiveSettings};
use crate::model::stored_schema::declared::DeclaredKind;
use crate::model::turn_failure::Failed;
use crate::model::workflow_steps::options::WorkflowOptions;
use crate::model::workflow_steps::pending::ChangeFn;
use crate::persistence::record::EntityRecord;

/// An interface all of whose messages the entity `E` receives. `interface!` implements it.
#[diagnostic::on_unimplemented(
    message = "the entity `{E}` does not receive every message of the interface `{Self}`",
    note = "implement `Receive` on `{E}` for each message of `{Self}`"
)]
pub trait Reaches<E: Entity>: Interface {
    /// How `E` receives them.
    fn receivers() -> Vec<Receiver<E>>;
}

/// How entities of one type receive one message.
pub struct Receiver<E> {
    id: &'static str,
    takes_caller: bool,
    rewriter: Rewriter,
    types: CallTypes,
    ruled: RuledMessage,
    receive: ReceiveFn<E>,
}

impl<E: Entity> Receiver<E> {
    /// The receiver of a message.
    #[must_use]
    pub fn of<M: RemoteMessage>() -> Self
    where
        E: Receive<M>,
    {
        Self {
            id: M::ID,
            takes_caller: Schema::has_caller(M::describe),
            types: CallTypes { may_write: E::IS_READING_METHOD == Some(false), ..CallTypes::of::<M>() },
            ruled: RuledMessage {
                is_reading: E::IS_READING_METHOD == Some(true),
                removed: E::REMOVED,
                ..RuledMessage::of::<M>()
            },
            rewriter: Rewriter::of::<M>(),
            receive: receive::<E, M>,
        }
    }
}

fn receive<E: Receive<M>, M: RemoteMessage>(
    live: &mut Live<'_, E>,
    decoder: &mut Decoder,
    refusals: DecodeRefusals,
    body: &Bytes,
    limit: usize,
) -> Result<Bytes, AskError> {
    let message = refusals.during(|| decoder.decode_guarded(body, limit));
    let message: M = message.map_err(|error| live.turn.refuse_unreadable(M::ID, &error))?;
    let checked = live.turn.check_names(body, E::REMOVED, Rewriter::of::<M>());
    checked.map_err(|reason| live.turn.refuse_unreadable(M::ID, &reason))?;
    let answer = E::receive(live, message);
    let answer =
        encode_answer(&answer, live.turn.json_answer).ok_or(AskError::not_executed(Cause::Encode))?;
    if <M::Result as Wire>::IS_STD_RESULT {
        live.turn.note_result(&answer);
    }
    Ok(answer)
}

/// The kinds of entities that a program has, by name.
///
/// ```
/// use std::time::Duration;
/// use synod::prelude::*;
///
/// /// For `App::kinds`, after `App::entity` has added the kind `order`.
/// fn configure(kinds: Kinds) -> Kinds {
///     kinds.with_feed("order").with_keys_kept(Duration::from_secs(3_600))
/// }
/// ```
#[derive(Clone, Default)]
pub struct Kinds {
    kinds: VecMap<String, Arc<dyn ErasedKind>>,
    pub(crate) exposures: Exposures,
    pub(crate) settings: EntitySettings,
    workflows: VecMap<String, KindWorkflows>,
    pub(super) indexes: VecMap<String, Vec<IndexDefinition>>,
    pub(super) message_types: VecMap<String, Vec<CallTypes>>,
    /// The kinds that have the option `strict`.
    pub(super) checked: Vec<String>,
    /// The kinds whose `impl` block may give its `Live` to code that uses undeclared collections.
    pub(crate) passing_live: Vec<String>,
    pub(crate) accepted: AcceptedChanges,
    /// Each with the number of its message.
    pub(crate) refusal_conversions: Vec<(u32, RefusalConversion)>,
    keys_kept: Option<Duration>,
    /// Names that are none, or are given twice.
    pub(crate) mistake: Option<String>,
}

impl Kinds {
    /// With entities of type `E`, which receive the messages of the interface `I`. All hosts of a pool name the same kinds.
    #[must_use]
    pub fn with<E: Entity, I: Reaches<E>>(mut self, kind: &str) -> Self {
        if !is_kind(kind) {
            self.mistake.get_or_insert(format!("{kind:?} cannot name a kind of entities: {KIND_RULE}"));
        }
        DeclaredKind::add(&mut self.settings, kind, versions_of::<E>());
        let receivers = I::receivers();
        self.exposures.entry(kind).messages.extend(receivers.iter().map(|it| (it.id, it.takes_caller)));
        receivers.iter().for_each(|it| self.exposures.add_ruled(kind, it.id, &it.ruled));
        self.message_types.insert(kind.to_owned(), receivers.iter().map(|it| it.types).collect());
        let messages = receivers.iter().map(|it| it.id).collect();
        let rewriters = receivers.iter().map(|it| it.rewriter).collect();
        let by_number: VecMap<_, _> =
            receivers.into_iter().map(|it| (number_of(it.id), (it.receive, it.takes_caller))).collect();
        let known = self
            .kinds
            .insert(kind.to_owned(), Arc::new(TypedKind::<E>(Arc::new(by_number), messages, rewriters)));
        if known.is_some() {
            self.mistake.get_or_insert(format!("there are two kinds of entities called {kind:?}"));
        }
        self
    }

    /// Lets clients outside the cluster send messages to the entities of a kind, over QUIC and HTTP.
    #[must_use]
    pub fn open_to_clients(mut self, kind: &str) -> Self {
        self.mistake = self.mistake.or(self.exposures.open(kind, |it| it.is_for_clients = true));
        self
    }

    /// Lets the API gateway reach the methods, workflows and indexes of a kind that its routes name. The kind stays closed to clients.
    #[must_use]
    pub fn open_to_gateway(mut self, kind: &str) -> Self {
        self.mistake = self.mistake.or(self.exposures.open(kind, |it| it.is_for_gateway = true));
        self
    }

    /// With settings that entities of all kinds read by [`Live::settings`]. A second value of the same type replaces the first.
    #[must_use]
    pub fn with_settings<T: Any + Send + Sync>(mut self, settings: Arc<T>) -> Self {
        self.settings.insert(settings);
        self
    }

    /// With settings that change while the host runs. [`Live::settings`] calls `present`, unless there is a fixed value of the type.
    ///
    /// While it gives `None`, a message that reads them fails and changes nothing.
    #[must_use]
    pub fn with_live_settings<T: Any + Send + Sync>(
        self,
        present: impl Fn() -> Option<Arc<T>> + Send + Sync + 'static,
    ) -> Self {
        self.with_settings(Arc::new(LiveSettings(Box::new(present))))
    }

    /// With these limits for the workflows of a kind that was added before.
    #[must_use]
    pub fn with_workflow_options(mut self, kind: &str, options: WorkflowOptions) -> Self {
        if self.kinds.lookup(kind).is_none() {
            self.mistake.get_or_insert(format!("no kind of entities is called {kind:?}"));
        }
        if let Some(rule) = options.mistake() {
            self.mistake.get_or_insert(format!("the kind {kind:?}: WorkflowOptions::{rule}"));
        }
        self.workflows.entry(kind.to_owned(), Default::default).options = options;
        self
    }

    /// With this time for which entities keep an idempotency key and its answer. Minimum 1 second, default 24 hours.
    #[must_use]
    pub fn with_keys_kept(mut self, time: Duration) -> Self {
        if time < Duration::from_secs(1) {
            self.mistake.get_or_insert("idempotency keys have to be kept for 1 second or more".to_owned());
        }
        Self { keys_kept: Some(time), ..self }
    }

    pub(crate) fn with_workflows(mut self, kind: &str, definitions: Vec<WorkflowDefinition>) -> Self {
        self.exposures.entry(kind).messages.extend(definitions.iter().map(|it| (it.id, it.takes_caller)));
        self.workflows.entry(kind.to_owned(), Default::default).add(definitions);
        self
    }

    pub(crate) fn workflows(&self, kind: &str) -> &KindWorkflows {
        self.workflows.lookup(kind).unwrap_or(KindWorkflows::NONE)
    }

    pub(crate) fn with_indexes(mut self, kind: &str, definitions: Vec<IndexDefinition>) -> Self {
        if definitions.len() > INDEXES_MAX {
            self.mistake.get_or_insert(format!("the kind {kind:?} has more than {INDEXES_MAX} indexes"));
        }
        for index in &definitions {
            if index.is_placed && !kind.contains('@') {
                let cure = "remove `placed`, or give the kind a placement key, as in \"order@tenant\"";
                self.mistake.get_or_insert(format!(
                    "the index {} of the kind {kind:?} is placed: {cure}",
                    index.name
                ));
            }
            if let Err(error) = index.check_order() {
                self.mistake.get_or_insert(format!("the index {} of the kind {kind:?}: {error}", index.name));
            }
        }
        self.indexes.extend((!definitions.is_empty()).then(|| (kind.to_owned(), definitions)));
        self
    }

    pub(crate) fn indexes(&self, kind: &str) -> &[IndexDefinition] {
        self.indexes.lookup(kind).map_or(&[], Vec::as_slice)
    }

    /// The types of the kinds that a route may reach.
    pub(crate) fn routable_types(&self) -> impl Iterator<Item = (String, KindTypes)> {
        let is_routable =
            |kind: &str| self.exposures.of(kind).is_some_and(|it| it.is_for_clients || it.is_for_gateway);
        self.message_types.iter().filter(move |(kind, _)| is_routable(kind)).map(|(kind, messages)| {
            let workflows = self.workflows(kind).definitions.values().map(|it| it.types);
            let indexes = self.indexes(kind).iter().map(|it| (it.name, it.key_type)).collect();
            let calls = messages.iter().copied().chain(workflows).collect();
            (kind.clone(), KindTypes::new(calls, indexes, self.rules_of_routes(kind)))
        })
    }

    /// What a route has to respect beside the types.
    fn rules_of_routes(&self, kind: &str) -> Value {
        let mut rules = Value::Null;
        let Some(exposure) = self.exposures.of(kind) else { return rules };
        (rules["is_for_gateway"], rules["has_all_fields"]) = (exposure.is_for_gateway.into(), true.into());
        for (id, takes_caller) in &exposure.messages {
            let (call, workflow) = (&mut rules["calls"][id], self.workflows(kind).definitions.get(id));
            call["takes_caller"] = (*takes_caller).into();
            call["is_workflow"] = workflow.is_some().into();
            let of_method = || Some(self.exposures.ruled(kind, number_of(id))?.removed);
            if let Some(removed) =
                workflow.map(|it| it.removed).or_else(of_method).filter(|it| !it.is_empty())
            {
                call["removed"] = removed.into();
            }
        }
        rules
    }

    pub(crate) fn keys_kept(&self) -> Duration {
        self.keys_kept.unwrap_or(Duration::from_secs(24 * 3_600))
    }

    /// In order.
    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.kinds.keys().map(String::as_str)
    }

    pub(crate) fn is_open(&self, kind: &str) -> bool {
        self.exposures.of(kind).is_some_and(|it| it.is_for_clients)
    }

    pub(crate) fn find(&self, kind: &str) -> Option<&dyn ErasedKind> {
        self.kinds.lookup(kind).map(|kind| &**kind)
    }
}

/// A kind without its type.
pub(crate) trait ErasedKind: Send + Sync {
    /// The entity that a record is of. Fails if this program cannot read the record.
    fn wake(&self, record: Option<&EntityRecord>) -> Result<Box<dyn ErasedEntity>, String>;

    /// The ids of the messages that it receives.
    fn messages(&self) -> &[&'static str];

    /// Reads and writes the message with this number.
    fn rewriter(&self, message: u32) -> Option<Rewriter>;
}

/// An entity in memory, without its type.
pub(crate) trait ErasedEntity {
    /// Handles a message. After an error the entity may have changed although nothing of that is kept, unless the error says that the message
    /// did not begin.
    fn receive(&mut self, call: IncomingMessage<'_>, turn: &mut EntityTurn) -> Result<Bytes, Failed>;

    /// The encoded state, if it is within its limit and reads back.
    fn state(&self) -> Result<Bytes, Cause>;

    /// The state with its type.
    fn as_any(&self) -> &dyn Any;

    /// The encoded state, whatever its size.
    fn encoded(&self) -> Option<BytesMut>;

    /// The size of the encoded state; zero if it cannot be encoded.
    fn size(&self) -> usize {
        self.encoded().map_or(0, |bytes| bytes.len())
    }

    /// A field or variant that its record had when it woke up, and that this version does not know.
    fn unknown(&self) -> Option<&str>;
}

/// A message as it arrives.
pub(crate) struct IncomingMessage<'a> {
    pub(crate) work: EntityWork<'a>,
    pub(crate) decoder: &'a mut Decoder,
    pub(crate) limit: usize,
}

/// What an entity does in one turn.
pub(crate) enum EntityWork<'a> {
    /// The number of a message, and its body.
    Message(u32, &'a Bytes),
    /// A step of one of its workflows.
    Change(ChangeFn),
}

type ReceiveFn<E> =
    fn(&mut Live<'_, E>, &mut Decoder, DecodeRefusals, &Bytes, usize) -> Result<Bytes, AskError>;
/// Each with whether its message takes the caller.
type ByNumber<E> = VecMap<u32, (ReceiveFn<E>, bool)>;

struct TypedKind<E>(Arc<ByNumber<E>>, Vec<&'static str>, Vec<Rewriter>);

struct TypedEntity<E> {
    state: E,
    receivers: Arc<ByNumber<E>>,
    unknown: Option<Box<str>>,
}

impl<E: Entity> ErasedKind for TypedKind<E> {
    fn wake(&self, record: Option<&EntityRecord>) -> Result<Box<dyn ErasedEntity>, String> {
        let woken = catch_unwind(AssertUnwindSafe(|| restored::<E>(record)));
        let (state, unknown) = woken.unwrap_or_else(|_| Err("its code panicked".to_owned()))?;
        Ok(Box::new(TypedEntity { state, receivers: Arc::clone(&self.0), unknown: unknown.map(Box::from) }))
    }

    fn messages(&self) -> &[&'static str] {
        &self.1
    }

    fn rewriter(&self, message: u32) -> Option<Rewriter> {
        Some(self.2[self.1.iter().position(|id| number_of(id) == message)?])
    }
}

/// The state that a record gives, and a name in it that this version does not know.
fn restored<E: Entity>(record: Option<&EntityRecord>) -> Result<(E, Option<String>), String> {
    let Some((saved, mut events)) = record.map(EntityRecord::read) else { return Ok((E::default(), None)) };
    rebuilt(saved, &mut events)
}

impl<E: Entity> ErasedEntity for TypedEntity<E> {
    fn receive(&mut self, call: IncomingMessage<'_>, turn: &mut EntityTurn) -> Result<Bytes, Failed> {
        let (IncomingMessage { work, decoder, limit }, state) = (call, &mut self.state);
        // After a panic the entity is made anew, so nobody sees it half changed.
        let answered = match work {
            EntityWork::Message(message, body) => {
                let (receive, takes_caller) = self.receivers.get(&message).ok_or_else(Failed::unsupported)?;
                // An opaque field hides its caller from the check that closes the kind.
                let refusals = DecodeRefusals { callers: !takes_caller, ..DecodeRefusals::NONE };
                catch_unwind(AssertUnwindSafe(|| {
                    receive(&mut Live { state, turn }, decoder, refusals, body, limit)
                }))
            }
            EntityWork::Change(change) => {
                catch_unwind(AssertUnwindSafe(|| change(state, turn).map_err(AskError::not_executed)))
            }
        };
        let answered = answered.unwrap_or(Err(AskError::not_executed(Cause::Panicked)));
        let is_torn = !turn.actions.is_empty() || turn.fault.is_some();
        if let Some((why, reason)) = turn.rows.take_fault() {
            return Err(Failed { why, is_torn, reason });
        }
        match (answered, turn.fault) {
            (Ok(answer), None) => Ok(answer),
            (Ok(_), Some(cause)) => Err(Failed { why: cause.into(), is_torn, reason: None }),
            (Err(error), _) => {
                let is_torn = is_torn || error.cause == Cause::Panicked;
                Err(Failed { why: error.cause.into(), is_torn, reason: turn.misreading.take() })
            }
        }
    }

    fn as_any(&self) -> &dyn Any {
        &self.state
    }

    fn state(&self) -> Result<Bytes, Cause> {
        let stored = catch_unwind(AssertUnwindSafe(|| stored_record(&self.state).map(|(bytes, _)| bytes)));
        stored.unwrap_or(Err(Cause::Panicked)).map(|bytes| E::STATE_VERSION.tagged(bytes))
    }

    fn encoded(&self) -> Option<BytesMut> {
        let mut bytes = BytesMut::new();
        let encoded = catch_unwind(AssertUnwindSafe(|| encode(&self.state, Form::Named, &mut bytes)));
        matches!(encoded, Ok(Ok(()))).then_some(bytes)
    }

    fn unknown(&self) -> Option<&str> {
        self.unknown.as_deref()
    }
}
