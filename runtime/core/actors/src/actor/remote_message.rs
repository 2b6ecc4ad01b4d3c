//! The traits of messages and answers that can go to other nodes.

use actix::Message;
use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_wire::{Encodable, Form, ValueWriter, Verbatim, Wire, WireId};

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

/// A message of which the sender has only the bytes.
pub(crate) struct UntypedMessage(pub(crate) Verbatim);

impl Encodable for UntypedMessage {
    fn write_value(&self, form: Form, writer: &mut ValueWriter<'_>) -> Result<(), rmp_serde::encode::Error> {
        self.0.write_value(form, writer)
    }
}

impl ErasedMessage for UntypedMessage {
    fn message_id(&self) -> &'static str {
        "synod.Untyped"
    }

    fn is_read(&self) -> bool {
        false
    }
}

impl<M: RemoteMessage> ErasedMessage for M {
    fn message_id(&self) -> &'static str {
        M::ID
    }

    fn is_read(&self) -> bool {
        M::IS_READ
    }
}
