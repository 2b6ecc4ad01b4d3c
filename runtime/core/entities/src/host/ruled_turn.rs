//! The rules of the call that a region is handling.

use synod_actors::actor::{CallEffect, CallRefusal, CallRules};
use synod_wire::JsonAnswer;
use synod_wire::error::Cause;

use crate::features::shard_turn::Changed;
use crate::model::turn_failure::Failed;

/// It is the default between calls.
#[derive(Default)]
pub(super) struct RuledTurn {
    pub(super) rules: CallRules,
    pub(super) json_answer: Option<JsonAnswer>,
    /// What the client is told if the call fails with this cause.
    pub(super) refusal: Option<CallRefusal>,
}

impl RuledTurn {
    /// Fails a turn that has written, in a call that may only read.
    pub(super) fn check(&mut self, changed: &Changed) -> Result<(), Failed> {
        if !self.rules.is_read_only() || changed.actions.is_empty() {
            return Ok(());
        }
        self.refusal = Some(CallRefusal::of_write());
        Err(Failed { why: Cause::Denied.into(), is_torn: true, reason: None })
    }

    /// Whether a turn was a read, of which nothing is stored.
    pub(super) fn is_read(&self, changed: &Changed) -> bool {
        self.rules.effect != CallEffect::Write && changed.actions.is_empty()
    }

    pub(super) fn note_limit(&mut self, reason: &str) {
        if self.rules.message.is_some() {
            self.refusal = Some(CallRefusal::new(Cause::TooLarge, reason));
        }
    }
}
