//! Asks an actor of this node with an encoded message. Each message of an interface has one such function.

use std::future::ready;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use synod_wire::error::{AskError, Cause};
use synod_wire::{Decoder, Encodable, check_nesting, encode_answer};

use super::ask::ask_or_wait;
use super::route::{Destination, Local};
use crate::actor::call_rules::{CallRefusal, RuledCall};
use crate::actor::core::Core;
use crate::actor::mailbox::item::LocalItem;
use crate::actor::mailbox::local_message::LocalCall;
use crate::actor::offer::{EncodedCall, UntypedEntry};
use crate::actor::remote_message::RemoteMessage;

/// Asks under the rules of a request. The message is a position in the interface, and a refusal is an answer.
///
/// No change of an actor can be seen or undone. So its declaration says whether a message only reads.
pub(crate) fn ask_ruled(
    core: &Arc<Core>,
    to: Local,
    call: RuledCall,
    limit: Duration,
) -> BoxFuture<'static, Result<Bytes, AskError>> {
    let (RuledCall { mut rules, message, mut body }, interface) = (call, to.interface);
    let UntypedEntry { id, ask, ruled } =
        to.mailbox.offer.interfaces[usize::from(interface)].named_asks[message as usize].clone();
    let refuse = |refusal: CallRefusal| Box::pin(ready(Ok::<_, AskError>(refusal.to_answer())));
    if let Some((ruled, form)) = ruled.as_ref().zip(rules.message) {
        if let Some(name) = ruled.codec.unknown_argument(form, &body) {
            return refuse(CallRefusal::of_argument(name));
        }
        match ruled.codec.read(form, &body) {
            Ok(stored) => (rules, body) = (rules.after_conversion(&body, &stored), stored),
            Err(refusal) => return refuse(CallRefusal::of_field(refusal.error)),
        }
    }
    if check_nesting(&body).is_ok()
        && let Some(Err(lost)) = ruled.as_ref().map(|it| it.check_parameters(&body, rules.source()))
    {
        core.unreadable_message(id, &lost);
        return refuse(CallRefusal::of_lost_argument(&lost));
    }
    if rules.refuses(ruled.as_ref()) {
        let reason = "this request may only read, and the method may write: see `reads(…)`";
        return refuse(CallRefusal::new(Cause::Denied, reason));
    }
    let (to, json_answer) =
        (Arc::new(Destination::Born(core.clone(), to)), ruled.map(|it| it.answer).zip(rules.answer));
    let restriction = rules.restriction();
    ask(EncodedCall { to, interface, message: message as u16, body, limit, json_answer, restriction })
}

/// Decodes the message, asks, and encodes the answer as a named map.
pub(crate) fn ask_encoded<M: RemoteMessage>(
    call: EncodedCall,
) -> BoxFuture<'static, Result<Bytes, AskError>> {
    Box::pin(async move {
        let to =
            call.to.clone().downcast::<Destination>().map_err(|_| AskError::not_executed(Cause::Unbound))?;
        let item = item_of::<M>(&to, &call)?;
        let answer = ask_or_wait::<M>(to, item, call.limit, None).await?;
        encoded(&answer, &call)
    })
}

/// A `Serialize` that panics spoils only this answer.
fn encoded(answer: &dyn Encodable, call: &EncodedCall) -> Result<Bytes, AskError> {
    let encoded = catch_unwind(AssertUnwindSafe(|| encode_answer(answer, call.json_answer)));
    encoded.ok().flatten().ok_or(AskError::unknown(Cause::Encode))
}

fn item_of<M: RemoteMessage>(to: &Destination, call: &EncodedCall) -> Result<LocalItem, AskError> {
    let core = to.core()?;
    let limit = core.settings.limits.message_bytes_max;
    let decoded = Decoder::new(core.clone()).decode_guarded::<M>(&call.body, limit);
    let message = decoded.map_err(|error| core.unreadable_message(M::ID, &error))?;
    Ok(LocalItem {
        interface: call.interface,
        message: call.message,
        size: u32::try_from(size_of::<M>()).unwrap_or(u32::MAX),
        ask: None,
        call: Box::new(LocalCall::new(message, call.restriction)),
    })
}
