//! Who takes messages to entities, and what such a message is. Who knows where entities are stands in a service above.

use std::any::Any;
use std::sync::{Arc, OnceLock, Weak};

use bytes::Bytes;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::address::stable_hash;
use crate::error::AskError;

/// The first character of the name of a transient entity. No kind has it.
pub(crate) const TRANSIENT: char = '~';

/// Takes messages to the entities of a cluster.
pub(crate) trait Postman: Any + Send + Sync {
    /// Accepts a letter, or gives it back because too many wait.
    fn accept(&self, letter: EntityLetter) -> Result<(), EntityLetter>;
}

/// A message to an entity.
pub(crate) struct EntityLetter {
    /// Kind and id, as `kind/id`.
    pub(crate) entity: Arc<str>,
    /// The number by which the message travels.
    pub(crate) message: u32,
    /// The message's id, where it is known.
    pub(crate) id: &'static str,
    /// The message, with the names of its fields.
    pub(crate) body: Bytes,
    /// When it is of no use any more.
    pub(crate) until: Instant,
    /// Whether it comes from outside the cluster.
    pub(crate) is_foreign: bool,
    /// `None` when nobody waits for an answer.
    pub(crate) answer: Option<Answering>,
}

/// The number by which a message to an entity travels.
pub(crate) fn number_of(id: &str) -> u32 {
    stable_hash(id.as_bytes()) as u32
}

/// Where the answer to a letter goes.
pub(crate) type Answering = oneshot::Sender<Result<Bytes, AskError>>;

/// A postman of a node. Not kept alive by it.
pub(crate) type PostOffice = OnceLock<Weak<dyn Postman>>;
