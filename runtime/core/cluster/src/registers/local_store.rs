//! This node's part in a store of registers, as its own handles and those of other nodes use it.

use std::sync::{Arc, Weak};

use futures_util::future::BoxFuture;
use synod_actors::actor::Core;
use synod_actors::links::{CLOSED_FOR_WRITES, Greetings};
use synod_actors::overload::FirstCall;
use synod_protocols::Outcome;
use synod_protocols::paxos::registers::{Command, Registers, Reply};

use crate::driver::CommandError;
use crate::node::Machine;
use crate::registers::error::{RegisterCause, RegisterError};
use crate::registers::key::PROBE_KEY;
use crate::registers::window::RequestWindow;

pub(super) struct LocalStore {
    machine: Machine<Registers>,
    greetings: Arc<Greetings>,
    window: Arc<RequestWindow>,
    core: Weak<Core>,
}

/// The proposer goes on with a command whose caller has given up. So a task takes over the wait, and keeps the slot in the window.
struct PendingReply<'a> {
    reply: Option<BoxFuture<'static, Result<Reply, CommandError>>>,
    core: &'a Weak<Core>,
}

impl LocalStore {
    pub(super) fn new(machine: Machine<Registers>, core: &Arc<Core>) -> Self {
        let window = Arc::new(RequestWindow::new());
        Self { machine, greetings: core.greetings.clone(), window, core: Arc::downgrade(core) }
    }

    /// Runs a command. While the cluster is closed for writes, it neither begins nor acknowledges a change.
    pub(super) async fn execute(&self, command: Command) -> Result<Reply, RegisterError> {
        let is_change = matches!(command, Command::Change { .. });
        let slot = match &command {
            // A busy store must not seem to be down.
            Command::Get { key } if key == PROBE_KEY => None,
            Command::Get { .. } | Command::Change { .. } => {
                let first_call =
                    if is_change { FirstCall::after_effect() } else { FirstCall::before_effect() };
                Some(
                    self.window
                        .enter(first_call)
                        .await
                        .ok_or(RegisterError::not_executed(RegisterCause::Busy))?,
                )
            }
            Command::SetMembers { .. } | Command::Status => None,
        };
        let closed =
            |outcome| RegisterError { cause: RegisterCause::Link(CLOSED_FOR_WRITES.to_owned()), outcome };
        if is_change && self.greetings.is_closed() {
            return Err(closed(Outcome::NotExecuted));
        }
        let machine = self.machine.clone();
        let answering = Box::pin(async move {
            let reply = machine.command(command).await?;
            if let Some(slot) = slot.filter(|_| !matches!(reply, Reply::Refused(_))) {
                slot.finish();
            }
            Ok::<_, CommandError>(reply)
        });
        let mut pending = PendingReply { reply: None, core: &self.core };
        let reply = pending.reply.insert(answering).await;
        pending.reply = None;
        let reply = reply?;
        if is_change && self.greetings.is_closed() { Err(closed(Outcome::Unknown)) } else { Ok(reply) }
    }
}

impl Drop for PendingReply<'_> {
    fn drop(&mut self) {
        if let Some(reply) = self.reply.take()
            && let Some(core) = self.core.upgrade()
            && !std::thread::panicking()
        {
            core.run(0, async { drop(reply.await) });
        }
    }
}
