//! The actors through which others use a store. Each node that takes part has one under the same name, so a request finds one that is there.

use std::sync::Arc;

use actix::{Actor, Context, Handler, Message, ResponseFuture, Supervised};
use serde::{Deserialize, Serialize};
use synod_actors::actor::{Remote, Served};
use synod_macros::{Wire, interface};
use synod_protocols::paxos::registers::{Command, Reply};

use crate::registers::error::{RegisterCause, RegisterError};
use crate::registers::key::{check, check_stored};
use crate::registers::local_store::LocalStore;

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
pub(super) struct RegisterServer<const CLIENTS: bool>(pub(super) Arc<LocalStore>);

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
        let (store, command) = (self.0.clone(), question.command);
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
            Ok(StoreReply(store.execute(command).await?))
        })
    }
}
