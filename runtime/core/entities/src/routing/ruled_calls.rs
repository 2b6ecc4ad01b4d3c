//! Sends a call with the rules of its request.

use std::time::Duration;

use bytes::Bytes;
use synod_actors::actor::{CallRefusal, CallRules, EntityEnvelope, EntityRouter, RuledCall};
use synod_wire::error::{AskError, Cause};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout_at};

use crate::messages::gateway::RULED;

const PAUSE: Duration = Duration::from_millis(5);

pub(super) async fn ask(
    router: &dyn EntityRouter,
    rules: CallRules,
    call: EntityEnvelope,
) -> Result<Bytes, AskError> {
    let body = RuledCall { rules, message: call.message, body: call.body.clone() }.to_body();
    CallRefusal::in_answer(send(router, &call, body).await?).map_err(CallRefusal::reported)
}

async fn send(router: &dyn EntityRouter, call: &EntityEnvelope, body: Bytes) -> Result<Bytes, AskError> {
    let (sender, answer) = oneshot::channel();
    let mut envelope = EntityEnvelope { message: RULED, body, answer: Some(sender), ..call.copy() };
    while let Err(refused) = router.accept(envelope) {
        // As without rules, only a typed message waits for room.
        if call.id.is_empty() || Instant::now() >= call.until {
            return Err(AskError::not_executed(Cause::MailboxFull));
        }
        envelope = refused;
        sleep(PAUSE).await;
    }
    let answer = timeout_at(call.until, answer).await.map_err(|_late| AskError::unknown(Cause::Timeout))?;
    answer.unwrap_or(Err(AskError::unknown(Cause::Cancelled)))
}
