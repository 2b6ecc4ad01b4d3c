//! Keeps the messages that were under way at a point from bringing data to an entity that was erased after it.
//!
//! A message for whose answer nobody waits is dropped. Any other one keeps its number in the outbox, and loses its data.
//! So its sender gets the true answer if the receiver has handled it before the point, and otherwise a failure.

use bytes::Bytes;
use synod_actors::actor::number_of;
use synod_wire::{WireId, decode, encode_body};

use crate::features::transactions::erased_entities::{chain_without, decision_without, request_without};
use crate::messages::transactions::{DECIDE, PREPARE, PREPARE_LAST, TRANSACT_STEP};
use crate::messages::workflows::{StepAsk, WITHDRAWN, WorkflowOperation, WorkflowRequest};
use crate::persistence::outbox::{Outbox, OutboxMessage};

const STEP_ASK: u32 = number_of(StepAsk::ID);
const REQUEST: u32 = number_of(WorkflowRequest::ID);

pub(super) fn withdraw_messages(outbox: &mut Outbox, is_erased: &dyn Fn(&str) -> bool) {
    for (number, posted) in Vec::from_iter(outbox.after(0).map(|(number, it)| (number, it.clone()))) {
        if is_erased(&posted.to) && is_one_way(&posted) {
            outbox.answered(number);
        } else if let Some(body) = body_without(&posted, is_erased) {
            outbox.replace_body(number, body);
        }
    }
}

/// Whether it is the send of a handler. Transactions and workflows wait for the answers to their messages.
pub(super) fn is_one_way(posted: &OutboxMessage) -> bool {
    match posted.message {
        PREPARE | PREPARE_LAST | DECIDE | TRANSACT_STEP | STEP_ASK => false,
        REQUEST => decode::<WorkflowRequest>(&posted.body, usize::MAX).is_ok_and(|request| {
            matches!(request.operation, WorkflowOperation::Start { .. } | WorkflowOperation::Signal { .. })
        }),
        _ => true,
    }
}

/// `None` if the message has no data for an erased entity.
fn body_without(posted: &OutboxMessage, is_erased: &dyn Fn(&str) -> bool) -> Option<Bytes> {
    let read_ask = || decode::<StepAsk>(&posted.body, usize::MAX).ok();
    match posted.message {
        PREPARE | PREPARE_LAST => chain_without(&posted.body, is_erased),
        DECIDE => decision_without(&posted.body, is_erased),
        TRANSACT_STEP => {
            let ask = read_ask()?;
            let body = request_without(&ask.body, is_erased)?;
            Some(encode_body(&StepAsk { message: WITHDRAWN, body, ..ask }))
        }
        STEP_ASK if is_erased(&posted.to) => {
            Some(encode_body(&StepAsk { message: WITHDRAWN, body: Bytes::new(), ..read_ask()? }))
        }
        REQUEST if is_erased(&posted.to) => cancel_in_place_of(&posted.body),
        _ => None,
    }
}

/// A child that is cancelled before its start fails the step of its parent. `None` if the request starts no child.
fn cancel_in_place_of(request: &[u8]) -> Option<Bytes> {
    let WorkflowRequest { id, operation, share } = decode::<WorkflowRequest>(request, usize::MAX).ok()?;
    let WorkflowOperation::StartChild { parent, .. } = operation else { return None };
    Some(encode_body(&WorkflowRequest { id, operation: WorkflowOperation::CancelChild { parent }, share }))
}
