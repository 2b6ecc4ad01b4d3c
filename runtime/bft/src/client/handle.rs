//! The typed handle of a group's client.

use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use synod::internal::actors::actor::CallRules;
use synod::protocols::LogIndex;
use synod::protocols::log::SessionTag;
use synod::services::StateMachine;
use synod::wire::Form;

use crate::client::batching::Batcher;
use crate::client::peers::Peers;
use crate::error::{BftCause, BftError};
use crate::operation::{Operation, OperationResult, pack, pack_own, unpack};

/// Sends commands and queries to a group, and trusts no single member. Clones share their batches, so use one for all tasks.
pub struct BftClient<S> {
    peers: Arc<Peers>,
    batcher: Batcher,
    state: PhantomData<fn() -> S>,
}

impl<S: StateMachine> BftClient<S> {
    pub(crate) fn start(peers: Arc<Peers>) -> Self {
        Self { batcher: Batcher::start(peers.clone()), peers, state: PhantomData }
    }

    /// Lets a command take effect once, however often it has to be sent.
    ///
    /// # Errors
    /// [`BftError`] says whether the command may have taken effect.
    pub async fn execute(&self, command: &S::Command, deadline: Duration) -> Result<S::Reply, BftError> {
        self.write(Operation::Execute(encoded(command)?), deadline).await
    }

    /// Lets a command take effect once among all requests with this tag and this key, also from other processes.
    /// The group remembers a tag for an hour, and at most 100,000 of them.
    ///
    /// # Errors
    /// [`BftError`] says whether this call may have taken effect.
    pub async fn execute_once(
        &self,
        tag: SessionTag,
        command: &S::Command,
        deadline: Duration,
    ) -> Result<S::Reply, BftError> {
        self.write(Operation::Once(tag, encoded(command)?), deadline).await
    }

    /// Answers a query from a state that reflects everything acknowledged before, with its index. It is ordered like a command.
    ///
    /// # Errors
    /// [`BftError`]. A query changes nothing.
    pub async fn query(
        &self,
        query: &S::Query,
        deadline: Duration,
    ) -> Result<(S::Answer, LogIndex), BftError> {
        let operation = Operation::Query(encoded(query)?);
        self.call(operation, deadline).await.map_err(|error| error.cause.not_executed())
    }

    /// How many forged or outvoted replies of this group the node has ignored. Replies after the decision are not counted.
    #[must_use]
    pub fn wrong_replies(&self) -> u64 {
        self.peers.wrong_replies.get()
    }

    async fn write(&self, operation: Operation, deadline: Duration) -> Result<S::Reply, BftError> {
        let effect = CallRules::begin_write_or(BftCause::Forbidden).map_err(BftCause::not_executed)?;
        let (reply, _) =
            self.call(operation, deadline).await.inspect_err(|error| effect.fail(error.outcome))?;
        Ok(reply)
    }

    async fn call<T: DeserializeOwned>(
        &self,
        operation: Operation,
        deadline: Duration,
    ) -> Result<(T, LogIndex), BftError> {
        let result = self.batcher.call(pack_own(&operation, Form::Compact), deadline).await?;
        match unpack(&result).ok_or(BftCause::Unsupported.unknown())? {
            OperationResult::Done(index, reply) => {
                Ok((unpack(&reply).ok_or(BftCause::Unsupported.unknown())?, index))
            }
            OperationResult::Unreadable => Err(BftCause::Unsupported.not_executed()),
            OperationResult::Forbidden(reason) => Err(BftCause::Forbidden(reason).not_executed()),
            OperationResult::NotKept => Err(BftCause::ReplyNotKept.unknown()),
            OperationResult::TagReused => Err(BftCause::TagReused.not_executed()),
            OperationResult::TagExpired => Err(BftCause::SessionExpired.unknown()),
        }
    }
}

impl<S> Clone for BftClient<S> {
    fn clone(&self) -> Self {
        Self { peers: self.peers.clone(), batcher: self.batcher.clone(), state: PhantomData }
    }
}

impl<S> fmt::Debug for BftClient<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "BftClient({})", self.peers.name)
    }
}

fn encoded(value: &impl Serialize) -> Result<Bytes, BftError> {
    pack(value, Form::Compact).ok_or(BftCause::Unsupported.not_executed())
}
