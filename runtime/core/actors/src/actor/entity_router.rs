//! The trait of the service that takes messages to entities, and the envelope of such a message.

use std::any::Any;
use std::sync::{Arc, OnceLock, Weak};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use synod_telemetry::TraceContext;
use synod_wire::address::stable_hash;
use synod_wire::error::AskError;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::actor::call_rules::CallRules;
use crate::actor::open_tells::OpenTell;
use crate::overload::PossibleEffect;

/// The first character of the name of a transient entity. No kind has it.
pub const TRANSIENT: char = '~';

/// Takes messages to the entities of a cluster.
pub trait EntityRouter: Any + Send + Sync {
    /// Accepts an envelope, or gives it back because too many wait.
    #[expect(clippy::result_large_err, reason = "a refused envelope goes back to its sender")]
    fn accept(&self, envelope: EntityEnvelope) -> Result<(), EntityEnvelope>;

    /// Asks under the rules of a request. `None` if its entities take no rules.
    fn ask_by(
        self: Arc<Self>,
        _: CallRules,
        _: &EntityEnvelope,
    ) -> Option<BoxFuture<'static, Result<Bytes, AskError>>> {
        None
    }
}

/// A message to an entity.
pub struct EntityEnvelope {
    /// Kind and id, as `kind/id`.
    pub entity: Arc<str>,
    /// The number by which the message travels.
    pub message: u32,
    /// The message's id, where it is known.
    pub id: &'static str,
    /// The message, with the names of its fields.
    pub body: Bytes,
    /// When it is of no use any more.
    pub until: Instant,
    /// Whether it comes from outside the cluster.
    pub is_foreign: bool,
    /// `None` when nobody waits for an answer.
    pub answer: Option<EntityReplySender>,
    /// Set for a tell of the program.
    pub tell: Option<OpenTell>,
    /// The sampled span from which it was sent.
    pub trace: Option<Box<TraceContext>>,
    /// `None` until a router accepts it. A sender that counts the effect itself sets [`PossibleEffect::NONE`].
    pub effect: Option<PossibleEffect>,
}

impl EntityEnvelope {
    /// The same, but nobody waits for its answer.
    pub fn copy(&self) -> Self {
        Self {
            entity: self.entity.clone(),
            body: self.body.clone(),
            answer: None,
            tell: None,
            trace: self.trace.clone(),
            effect: self.effect.as_ref().map(|_| PossibleEffect::NONE),
            ..*self
        }
    }

    /// A router has accepted it, so it may have an effect from now on.
    pub fn note_accepted(&mut self) {
        self.effect.get_or_insert_with(PossibleEffect::begin);
    }

    /// Whether its request has to learn if it changes nothing.
    pub fn asks_for_effect(&self) -> bool {
        self.answer.is_some() && self.effect.as_ref().is_some_and(PossibleEffect::is_of_request)
    }
}

/// The number by which a message to an entity travels.
pub const fn number_of(id: &str) -> u32 {
    stable_hash(id.as_bytes()) as u32
}

/// Where the answer to an envelope goes.
pub(crate) type EntityReplySender = oneshot::Sender<Result<Bytes, AskError>>;

/// A router of a node. Not kept alive by it.
pub(crate) type EntityRouterSlot = OnceLock<Weak<dyn EntityRouter>>;
