//! [`StateMachine`]: an application's replicated state, which changes only by commands, in the order of the log.
//!
//! Not a protocol: it never sends, and it hears of time only as log time. Every replica runs the same commands, so `apply` and
//! `expire` may depend on nothing but the state, the command and their arguments.

use std::io::{self, Read};

use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_protocols::log::SessionTag;
use synod_protocols::{LogIndex, LogTime};
use synod_wire::{Form, decode};

use crate::driver::Frozen;
use crate::file_backing::FileBacking;

/// Where and when a command takes effect; the same on every replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Applied {
    /// The command's log index.
    pub index: LogIndex,
    /// The command's log time.
    pub time: LogTime,
    /// Who asked, when the request bore a tag. Repetitions never reach the state machine.
    pub session: Option<SessionTag>,
}

/// Why a command may not stand in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Objection {
    /// This version cannot read it.
    Unreadable,
    /// It breaks a rule of the state machine, in words.
    Forbidden(String),
}

/// A query, and the function that decides by its answer whether a client's command is proposed.
pub type ClientCheck<Query, Answer> = (Query, fn(Answer) -> Result<(), Objection>);

/// The command that `command` encodes, if this version can read it.
#[must_use]
pub fn decode_command<C: DeserializeOwned>(command: &[u8]) -> Option<C> {
    decode(command, command.len()).ok()
}

/// A deterministic application state.
pub trait StateMachine: Sized + Send + 'static {
    /// Changes the state. Its encoding stands in logs, and all replicas have to read the same there. So what a version has proposed is never
    /// changed, not by a field more either: what is to say more is another variant. It is used once every member runs a version that knows it, for
    /// a replica that cannot read a command which was committed stops there until its node is upgraded.
    type Command: Serialize + DeserializeOwned + Send + 'static;
    /// The answer to a command.
    type Reply: Serialize + DeserializeOwned + Send + 'static;
    /// Asks without changing.
    type Query: Serialize + DeserializeOwned + Send + 'static;
    /// The answer to a query.
    type Answer: Serialize + DeserializeOwned + Send + 'static;

    /// Whether a command is proposed only if it decodes. By default it is.
    const VERIFIES: bool = true;

    /// Whether the node protects the log from snapshots that would lose data. Set it if [`StateMachine::restore`] has no side effects.
    ///
    /// - A snapshot is written only if `restore` reads it. That takes the memory of a second state and of the snapshot.
    /// - No snapshot replaces one with a field that this version does not know. That is seen in MessagePack and JSON; in other formats, only
    ///   at the end of the snapshot, and only while [`StateMachine::REMOVED`] is empty.
    ///
    /// Without a snapshot the log grows, and the node logs why.
    const VERIFIES_SNAPSHOTS: bool = false;

    /// Fields that earlier versions wrote into snapshots, and that this one drops on purpose.
    const REMOVED: &'static [&'static str] = &[];

    /// Set for the shards of entities, which need not fit into memory.
    #[doc(hidden)]
    const FILE_BACKING: Option<FileBacking<Self>> = None;

    /// Whether it runs no code of the program, so that it may share the thread of the links.
    #[doc(hidden)]
    const IS_BUILT_IN: bool = false;

    /// How answers to queries travel.
    #[doc(hidden)]
    const ANSWER_FORM: Form = Form::Compact;

    /// Lets a command take effect. Must not panic: the replica stops there, and so do all others, which are given the same command.
    fn apply(&mut self, at: Applied, command: Self::Command) -> Self::Reply;

    /// Whether a command may stand in the log. The node that leads asks before it proposes one, wherever that comes from. By default one may that
    /// this version can read; any other would stop the replicas.
    ///
    /// # Errors
    /// [`Objection`].
    fn admit(command: &[u8]) -> Result<(), Objection> {
        decode_command::<Self::Command>(command).map(drop).ok_or(Objection::Unreadable)
    }

    /// Whether a client of the cluster, which is no member of it, may have a command proposed that [`StateMachine::admit`] admits. By default it may.
    ///
    /// # Errors
    /// [`Objection`].
    fn admit_of_client(command: &[u8]) -> Result<(), Objection> {
        let _ = command; // The default trusts clients as it does members.
        Ok(())
    }

    /// What the leader reads before it proposes a client's command, if the client's right depends on the state. The read is linearizable,
    /// but other commands may come between it and the command. By default there is no such check.
    fn client_check(command: &[u8]) -> Option<ClientCheck<Self::Query, Self::Answer>> {
        let _ = command;
        None
    }

    /// A command that changes nothing, whatever the state, and has a short reply. The sessions of plain requests begin with it: what comes after the first
    /// request of a session is refused once the session is forgotten, and the first one is not. `None` if there is no such command; then the
    /// first request of a session may take effect twice, if it is tried again after so many others that its session was forgotten. It is
    /// sent unasked: name one that every version knows which runs, for older replicas would stop before any other.
    fn blank() -> Option<Self::Command> {
        None
    }

    /// Whether a request that may only read may still execute this command.
    #[doc(hidden)]
    fn is_open_to_readers(_command: &Self::Command) -> bool {
        false
    }

    /// Whether this reply proves that its command has changed nothing.
    #[doc(hidden)]
    fn is_without_effect(_reply: &Self::Reply) -> bool {
        false
    }

    /// Whether a cluster that is closed for writes still proposes this encoded command.
    #[doc(hidden)]
    fn passes_write_closure(_command: &[u8]) -> bool {
        false
    }

    /// Lets a command take effect from its encoding; `None`, and no change, when it cannot be read.
    ///
    /// By default the command is decoded and handed to [`StateMachine::apply`]. A state that keeps parts of its commands may spare
    /// itself copies here; what it does has to be the same, and what it does not know is for [`decode_command`].
    fn apply_encoded(&mut self, at: Applied, command: &[u8]) -> Option<Self::Reply> {
        decode_command(command).map(|command| self.apply(at, command))
    }

    /// Answers from the state as it is.
    fn query(&self, query: Self::Query) -> Self::Answer;

    /// The state as it is, to be written out later and elsewhere. Has to be cheap: nothing is applied meanwhile.
    fn snapshot(&self) -> Frozen;

    /// The state that a snapshot holds.
    ///
    /// # Errors
    /// When the bytes cannot be read or are no snapshot of this type.
    fn restore(reader: &mut dyn Read) -> io::Result<Self>;

    /// The state was restored from a snapshot of this index, which may be far beyond the last one that has changed it.
    fn restored(&mut self, index: LogIndex) {
        let _ = index; // The default tells nobody of indexes.
    }

    /// Log time has reached `time`; called before the entry at `index` takes effect.
    fn expire(&mut self, index: LogIndex, time: LogTime) {
        let _ = (index, time); // The default has nothing that runs out.
    }

    /// The entry at `index` has taken effect, with everything that ran out before it, whatever it held: what subscribers of this node are to
    /// hear of it as one can be told.
    fn settled(&mut self, index: LogIndex) {
        let _ = index; // The default has no subscribers.
    }

    /// The log time of the entry that has taken effect, whatever it held. It is local to this replica, so keep it out of snapshots.
    #[doc(hidden)]
    fn note_time(&mut self, _time: LogTime) {}

    /// The last entry whose change a backup has to save. With `None`, each command counts.
    #[doc(hidden)]
    fn last_lasting_change(&self) -> Option<LogIndex> {
        None
    }

    /// The log time at which [`StateMachine::expire`] has something to do next. The leader sees to it that log time gets there.
    ///
    /// Until then it appends empty entries, so that a restart loses little of the time. `expire` runs for those too.
    /// A time that the log has reached already gets no entry of its own, and waits for the next one.
    fn wake(&self) -> Option<LogTime> {
        None
    }

    /// Nothing is applied here any more: the node's disk has failed, or the service ends on this node. Whoever is subscribed
    /// wants to know.
    fn stopped(&mut self) {}

    /// Takes over what is local to this node, such as subscribers, from the state that this one replaces. That is dropped on another thread.
    fn adopt(&mut self, previous: &mut Self) {
        let _ = previous; // The default has nothing local.
    }
}
