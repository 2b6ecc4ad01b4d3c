//! Sends a call with the rules of its request.

use bytes::Bytes;
use synod_actors::actor::{
    ActorSystem, CallRefusal, CallRules, EntityEnvelope, EntityRouter, EntityTarget, RuledCall,
};
use synod_wire::error::{AskError, Cause};
use tokio::sync::oneshot;
use tokio::time::timeout_at;

use crate::messages::gateway::RULED;

pub(super) async fn ask(
    router: &dyn EntityRouter,
    system: &ActorSystem,
    rules: CallRules,
    call: EntityEnvelope,
) -> Result<Bytes, AskError> {
    let body = RuledCall { rules, message: call.message, body: call.body.clone() }.to_body();
    CallRefusal::in_answer(send(router, system, &call, body).await?).map_err(CallRefusal::reported)
}

async fn send(
    router: &dyn EntityRouter,
    system: &ActorSystem,
    call: &EntityEnvelope,
    body: Bytes,
) -> Result<Bytes, AskError> {
    let (sender, answer) = oneshot::channel();
    let envelope = EntityEnvelope { message: RULED, body, answer: Some(sender), ..call.copy() };
    // As without rules, only a typed message waits for room.
    if call.id.is_empty() {
        router.accept(envelope).map_err(|_| AskError::not_executed(Cause::MailboxFull))?;
    } else {
        EntityTarget::new(call.entity.clone(), Some(system.core.clone())).submit(envelope).await?;
    }
    let answer = timeout_at(call.until, answer).await.map_err(|_late| AskError::unknown(Cause::Timeout))?;
    answer.unwrap_or(Err(AskError::unknown(Cause::Cancelled)))
}
