//! This node's part in a store of registers, as its own handles and those of other nodes use it.

use std::sync::Arc;

use synod_protocols::Outcome;
use synod_protocols::paxos::registers::{Command, Registers, Reply};

use crate::cluster::{CLOSED_FOR_WRITES, Greetings};
use crate::node::Machine;
use crate::services::registers::error::{RegisterCause, RegisterError};
use crate::services::registers::window::RequestWindow;

pub(super) struct LocalStore {
    machine: Machine<Registers>,
    greetings: Arc<Greetings>,
    window: RequestWindow,
}

impl LocalStore {
    pub(super) const fn new(machine: Machine<Registers>, greetings: Arc<Greetings>) -> Self {
        Self { machine, greetings, window: RequestWindow::new() }
    }

    /// Runs a command. While the cluster is closed for writes, it neither begins nor acknowledges a change.
    pub(super) async fn execute(&self, command: Command) -> Result<Reply, RegisterError> {
        let slot = match command {
            Command::Get { .. } | Command::Change { .. } => {
                Some(self.window.enter().await.ok_or(RegisterError::not_executed(RegisterCause::Busy))?)
            }
            Command::SetMembers { .. } | Command::Status => None,
        };
        let is_change = matches!(command, Command::Change { .. });
        let closed =
            |outcome| RegisterError { cause: RegisterCause::Link(CLOSED_FOR_WRITES.to_owned()), outcome };
        if is_change && self.greetings.is_closed() {
            return Err(closed(Outcome::NotExecuted));
        }
        let reply = self.machine.command(command).await?;
        if let Some(slot) = slot {
            slot.finish();
        }
        if is_change && self.greetings.is_closed() { Err(closed(Outcome::Unknown)) } else { Ok(reply) }
    }
}
