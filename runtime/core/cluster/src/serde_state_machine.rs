//! [`SerdeStateMachine`]: a small replicated state whose snapshots and reads come from serde.

use std::io::{self, Read};

use bytes::BytesMut;
use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_wire::{Form, decode, encode};

use crate::driver::Frozen;
use crate::state_machine::{Applied, StateMachine};

/// A [`StateMachine`] with one method. Its only query is `()`, which gives a copy of the state.
///
/// Each snapshot and query clones the whole state, so implement [`StateMachine`] for a large one.
/// The node [verifies its snapshots](StateMachine::VERIFIES_SNAPSHOTS).
pub trait SerdeStateMachine: Clone + Serialize + DeserializeOwned + Send + 'static {
    /// Changes the state. The rules of [`StateMachine::Command`] apply.
    type Command: Serialize + DeserializeOwned + Send + 'static;
    /// The answer to a command.
    type Reply: Serialize + DeserializeOwned + Send + 'static;

    /// Fields that earlier versions stored, and that this one drops on purpose.
    const REMOVED: &'static [&'static str] = &[];

    /// Applies a command on every replica. It may use no clock, randomness or I/O, and must not panic.
    fn update(&mut self, command: Self::Command) -> Self::Reply;
}

#[diagnostic::do_not_recommend]
impl<S: SerdeStateMachine> StateMachine for S {
    type Command = <S as SerdeStateMachine>::Command;
    type Reply = <S as SerdeStateMachine>::Reply;
    type Query = ();
    type Answer = Self;

    const VERIFIES_SNAPSHOTS: bool = true;
    const REMOVED: &'static [&'static str] = <S as SerdeStateMachine>::REMOVED;
    // During a deploy, the caller may have other fields than the leader.
    const ANSWER_FORM: Form = Form::Named;

    fn apply(&mut self, _: Applied, command: Self::Command) -> Self::Reply {
        self.update(command)
    }

    fn query(&self, (): ()) -> Self {
        self.clone()
    }

    fn snapshot(&self) -> Frozen {
        let state = self.clone();
        Frozen::new(move |writer| {
            let mut bytes = BytesMut::new();
            encode(&state, Form::Named, &mut bytes).map_err(io::Error::other)?;
            writer.write_all(&bytes)
        })
    }

    fn restore(reader: &mut dyn Read) -> io::Result<Self> {
        let mut bytes = Vec::new();
        reader.read_to_end(&mut bytes)?;
        decode(&bytes, usize::MAX).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
    }
}
