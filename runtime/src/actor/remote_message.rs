//! The traits of messages and answers that can go to other nodes.

use actix::Message;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::wire::{Encodable, Wire, WireId};

/// A message that can go to actors of other nodes: an actix message with a wire id, whose answer can travel too. Nobody
/// implements it by hand.
pub trait RemoteMessage:
    Message<Result: RemoteValue> + Serialize + DeserializeOwned + WireId + Send + 'static
{
}

impl<M> RemoteMessage for M where
    M: Message<Result: RemoteValue> + Serialize + DeserializeOwned + WireId + Send + 'static
{
}

/// An answer that can travel. Nobody implements it by hand.
pub trait RemoteValue: Serialize + DeserializeOwned + Wire + Send + 'static {}

impl<T> RemoteValue for T where T: Serialize + DeserializeOwned + Wire + Send + 'static {}

/// A message that can be sent more than once. Every type with `Clone` is one.
#[diagnostic::on_unimplemented(
    message = "the message `{Self}` has no `Clone`, but it may be sent more than once",
    label = "needs `Clone`",
    note = "for the message of a method, write `#[actor(\"name\", derive(Clone))]` on the `impl` block",
    note = "for a type of your own, write `#[derive(Clone)]` on it"
)]
pub trait CloneMessage: Clone {}

#[diagnostic::do_not_recommend]
impl<M: Clone> CloneMessage for M {}

/// A [`RemoteMessage`] without its type, so that all messages share the code that sends them.
pub(crate) trait ErasedMessage: Encodable + Send {
    fn message_id(&self) -> &'static str;

    fn is_read(&self) -> bool;
}

impl<M: RemoteMessage> ErasedMessage for M {
    fn message_id(&self) -> &'static str {
        M::ID
    }

    fn is_read(&self) -> bool {
        M::IS_READ
    }
}
