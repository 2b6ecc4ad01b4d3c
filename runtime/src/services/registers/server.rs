//! The actors through which others use a store. Each node that takes part has one under the same name, so a request finds one that is there.

use std::sync::Arc;

use actix::{Actor, Context, Handler, Message, ResponseFuture, Supervised};
use serde::{Deserialize, Serialize};
use synod_macros::{Wire, interface};
use synod_protocols::Outcome;
use synod_protocols::paxos::registers::{Command, Registers, Reply};

use crate::actor::{Remote, Served};
use crate::cluster::{CLOSED_FOR_WRITES, Greetings};
use crate::node::Machine;
use crate::services::registers::error::{RegisterCause, RegisterError};
use crate::services::registers::key::{check, check_stored};

/// A request to any member of a store.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Result<StoreReply, RegisterError>")]
#[wire(id = "synod.registers.Ask")]
pub(super) struct AskStore {
    #[wire(opaque)]
    pub(super) command: Command,
}

/// Its answer.
#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
pub(super) struct StoreReply(#[wire(opaque)] pub(super) Reply);

interface!(
    // Paxos counts the votes of a node that this one took for dead. Its answers are as good as those of others.
    #[in_quarantine]
    pub(super) RegisterApi = "synod.registers" { AskStore }
);

/// Answers members of the cluster; with `CLIENTS`, its clients.
pub(super) struct RegisterServer<const CLIENTS: bool>(
    pub(super) Machine<Registers>,
    pub(super) Arc<Greetings>,
);

/// The name of the actors of a store.
pub(super) fn server_name(store: &str, is_for_clients: bool) -> String {
    format!("registers/{store}{}", if is_for_clients { "/clients" } else { "" })
}

impl<const CLIENTS: bool> Actor for RegisterServer<CLIENTS> {
    type Context = Context<Self>;
}

impl<const CLIENTS: bool> Supervised for RegisterServer<CLIENTS> {}

impl<const CLIENTS: bool> Remote for RegisterServer<CLIENTS> {
    const MAILBOX: usize = 16_384;

    fn serves() -> Vec<Served<Self>> {
        if CLIENTS {
            vec![Served::to_clients::<RegisterApi>()]
        } else {
            vec![Served::to_members::<RegisterApi>()]
        }
    }
}

impl<const CLIENTS: bool> Handler<AskStore> for RegisterServer<CLIENTS> {
    type Result = ResponseFuture<Result<StoreReply, RegisterError>>;

    fn handle(&mut self, question: AskStore, _: &mut Context<Self>) -> Self::Result {
        let (store, greetings, command) = (self.0.clone(), self.1.clone(), question.command);
        Box::pin(async move {
            match &command {
                Command::Get { key } | Command::Change { key, .. } if CLIENTS => check(key)?,
                Command::Get { key } | Command::Change { key, .. } => check_stored(key)?,
                Command::SetMembers { .. } if CLIENTS => {
                    let cause = RegisterCause::Link("clients do not choose members".to_owned());
                    return Err(RegisterError::not_executed(cause));
                }
                Command::SetMembers { .. } | Command::Status => {}
            }
            Ok(StoreReply(execute(&store, &greetings, command).await?))
        })
    }
}

/// Runs a command on this node. While the cluster is closed for writes, it neither begins nor acknowledges a change.
pub(super) async fn execute(
    store: &Machine<Registers>,
    greetings: &Greetings,
    command: Command,
) -> Result<Reply, RegisterError> {
    let is_change = matches!(command, Command::Change { .. });
    let closed =
        |outcome| RegisterError { cause: RegisterCause::Link(CLOSED_FOR_WRITES.to_owned()), outcome };
    if is_change && greetings.is_closed() {
        return Err(closed(Outcome::NotExecuted));
    }
    let reply = store.command(command).await?;
    if is_change && greetings.is_closed() { Err(closed(Outcome::Unknown)) } else { Ok(reply) }
}
