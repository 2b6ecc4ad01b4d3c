//! Sends a call with the rules of its request, and asks a host of release 20efa77 in a way that it knows.

use std::time::Duration;

use bytes::Bytes;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout_at};

use crate::actor::{CallRefusal, CallRules, EntityEnvelope, EntityRouter, RuledCall};
use crate::error::{AskError, Cause};
use crate::services::entities::messages::gateway::RULED;
use crate::services::entities::messages::live::{LIVE_ASK, LiveAsk, LiveReply};
use crate::wire::{decode, encode_body};

const PAUSE: Duration = Duration::from_millis(5);

pub(super) async fn ask(
    router: &dyn EntityRouter,
    rules: CallRules,
    call: EntityEnvelope,
) -> Result<Bytes, AskError> {
    let (message, body) = (call.message, call.body.clone());
    match send(router, &call, RULED, RuledCall { rules, message, body: body.clone() }.to_body()).await {
        Err(error) if error == AskError::not_executed(Cause::Unsupported) => {}
        answer => return CallRefusal::in_answer(answer?).map_err(CallRefusal::reported),
    }
    if !rules.is_read_only() {
        return send(router, &call, message, body).await;
    }
    // The old host refuses a live read that writes. Each such ask replaces one watch, which expires.
    let ask = encode_body(&LiveAsk { message, body, ..LiveAsk::default() });
    match decode(&send(router, &call, LIVE_ASK, ask).await?, usize::MAX) {
        Ok(LiveReply::Answer { encoded, .. }) => Ok(encoded),
        Ok(LiveReply::NotReadOnly) => Err(CallRefusal::of_write().reported()),
        Ok(LiveReply::Overloaded) | Err(_) => Err(AskError::not_executed(Cause::MailboxFull)),
    }
}

async fn send(
    router: &dyn EntityRouter,
    call: &EntityEnvelope,
    message: u32,
    body: Bytes,
) -> Result<Bytes, AskError> {
    let (sender, answer) = oneshot::channel();
    let mut envelope = EntityEnvelope { message, body, answer: Some(sender), ..call.copy() };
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
