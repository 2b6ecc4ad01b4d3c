//! A bundle that has reached its region, and is not handled yet.

use std::rc::Rc;

use bytes::Bytes;
use synod_actors::actor::RuledCall;

use crate::host::reply_batch::ReplyBatch;
use crate::messages::gateway::RULED;
use crate::routing::packing::{EntityCall, take_call};

pub(super) struct ArrivedBundle {
    pub(super) sender: u64,
    /// The sender's first unanswered call.
    pub(super) first: u64,
    /// `None` unless it is a frame.
    pub(super) predecessor: Option<u64>,
    pub(super) packed: Bytes,
    pub(super) is_client: bool,
    /// Whether the sender's traces continue here.
    pub(super) is_followed: bool,
    pub(super) batch: Rc<ReplyBatch>,
}

impl ArrivedBundle {
    pub(super) fn calls(&self) -> impl Iterator<Item = EntityCall> {
        let mut packed = self.packed.clone();
        std::iter::from_fn(move || take_call(&mut packed)).map(move |mut call| {
            call.flags.is_foreign |= self.is_client;
            if self.is_client {
                remove_caller(&mut call);
            }
            call.trace.take_if(|_| !self.is_followed);
            call
        })
    }
}

/// Only a member verifies callers.
fn remove_caller(call: &mut EntityCall) {
    if call.message == RULED
        && let Some(mut ruled) = RuledCall::in_body(&call.body)
        && ruled.rules.caller.take().is_some()
    {
        call.body = ruled.to_body();
    }
}
