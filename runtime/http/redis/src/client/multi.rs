//! Commands between `MULTI` and `EXEC`.

use bytes::Bytes;

use crate::commands::command::{Dispatch, Invocation, SessionCommand};
use crate::protocol::refusal::{CommandResult, Refusal};
use crate::protocol::reply::Reply;

/// Maximum number of commands that wait.
const QUEUED_MAX: usize = 50_000;
/// Maximum size of their arguments, with 32 bytes more for each.
const QUEUED_BYTES: usize = 16 << 20;

/// Commands that wait for `EXEC`.
#[derive(Default)]
pub(crate) struct Queue {
    waiting: Vec<Invocation>,
    bytes: usize,
    /// Whether one was refused. Then `EXEC` carries out none.
    is_spoilt: bool,
}

impl Queue {
    /// Adds a command, or spoils the transaction.
    pub(crate) fn add(&mut self, invocation: Invocation) -> CommandResult {
        self.bytes += invocation.arguments.iter().map(|word| word.len() + size_of::<Bytes>()).sum::<usize>();
        let refusal = if matches!(invocation.command.does, Dispatch::Other(act) if !may_wait(act)) {
            Refusal::new(format!("ERR {} cannot be part of a transaction", invocation.command.name))
        } else if self.waiting.len() >= QUEUED_MAX {
            Refusal::new(format!("ERR a transaction has at most {QUEUED_MAX} commands"))
        } else if self.bytes > QUEUED_BYTES {
            Refusal::new(format!("ERR a transaction has at most {QUEUED_BYTES} bytes"))
        } else {
            self.waiting.push(invocation);
            return Ok(Reply::Word("QUEUED"));
        };
        self.spoil();
        Err(refusal)
    }

    /// Lets `EXEC` fail: a command was refused.
    pub(crate) fn spoil(&mut self) {
        (self.is_spoilt, self.waiting) = (true, Vec::new());
    }

    /// The commands, if none was refused.
    pub(crate) fn finish(self) -> Result<Vec<Invocation>, Refusal> {
        if self.is_spoilt {
            return Err(Refusal::of("EXECABORT Transaction discarded because of previous errors."));
        }
        Ok(self.waiting)
    }
}

/// Whether a command gives the same result if it runs after the transaction's commands on keys.
const fn may_wait(act: SessionCommand) -> bool {
    matches!(
        act,
        SessionCommand::Unwatch
            | SessionCommand::Client
            | SessionCommand::Catalogue
            | SessionCommand::Config
            | SessionCommand::Info
            | SessionCommand::Script
    )
}
