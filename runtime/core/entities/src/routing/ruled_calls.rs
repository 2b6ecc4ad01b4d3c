//! Sends a call with the rules of its request.

use bytes::Bytes;
use synod_actors::actor::{CallRefusal, CallRules, EntityEnvelope, EntityRouter, EntityTarget, RuledCall};
use synod_wire::error::{AskError, Cause};
use tokio::sync::oneshot;
use tokio::time::timeout_at;

use crate::messages::gateway::RULED;
use crate::routing::pools::Pools;

pub(super) async fn ask(pools: &Pools, rules: CallRules, call: EntityEnvelope) -> Result<Bytes, AskError> {
    let body = RuledCall { rules, message: call.message, body: call.body.clone() }.to_body();
    CallRefusal::in_answer(send(pools, &call, body).await?).map_err(CallRefusal::reported)
}

async fn send(pools: &Pools, call: &EntityEnvelope, body: Bytes) -> Result<Bytes, AskError> {
    let (sender, answer) = oneshot::channel();
    let envelope = EntityEnvelope { message: RULED, body, answer: Some(sender), ..call.copy() };
    // As without rules, only a typed message waits for room.
    if call.id.is_empty() {
        pools.accept(envelope).map_err(|_| AskError::not_executed(Cause::MailboxFull))?;
    } else {
        EntityTarget::new(call.entity.clone(), Some(pools.system.core.clone())).submit(envelope).await?;
    }
    let answer = timeout_at(call.until, answer).await.map_err(|_late| AskError::unknown(Cause::Timeout))?;
    answer.unwrap_or(Err(AskError::unknown(Cause::Cancelled)))
}
