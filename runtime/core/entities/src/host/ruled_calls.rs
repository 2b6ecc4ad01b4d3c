//! Handles a call with the rules of its request. Keys and workflows get its message in the stored form.

use std::future::ready;

use actix::ResponseFuture;
use bytes::Bytes;
use synod_actors::actor::{CallEffect, CallRefusal, RuledCall};
use synod_actors::entity_name::{ID_BYTES_MAX, kind_of};
use synod_wire::error::Cause;
use synod_wire::{
    JsonCodec, JsonRefusal, MessageSource, Rewriter, check_nesting, check_parameters, encode_body,
    marked_as_json, without_renamed,
};

use crate::features::shard_turn::{CallOutcome, ShardTurn, SideMessage, SideTurn, side_body};
use crate::features::workflows::scheduler::value_bytes_max;
use crate::host::region::{Region, RegionHandler};
use crate::host::side_messages::{KEYED, REQUEST};
use crate::limits::quarantine::work::UserWork;
use crate::messages::gateway::{AskJson, RULED};
use crate::messages::idempotency::KeyedMessage;
use crate::messages::workflows::{WorkflowOperation, WorkflowRequest};
use crate::model::entity::EVENT_BYTES_MAX;
use crate::model::turn_failure::{TurnRefusal, Unhandled};
use crate::routing::packing::EntityCall;

impl Region {
    pub(super) fn handle_ruled_call(&mut self, outer: SideMessage<'_>) -> Result<CallOutcome, Unhandled> {
        let RuledCall { rules, message, body } = RuledCall::in_body(&outer.call.body).ok_or(Cause::Decode)?;
        self.ruled.rules = rules;
        let cause = match self.handle_unwrapped(outer, EntityCall { message, body, ..outer.call.clone() }) {
            Err(Unhandled::Refused(TurnRefusal::Error(cause))) => cause,
            outcome => return outcome,
        };
        let refusal = match self.ruled.refusal.take() {
            Some(refusal) if refusal.error().cause == cause => refusal,
            // After a failure, a node of release 0.4.0 would send the message again without its rules.
            _ if cause == Cause::Unsupported => CallRefusal::new(cause, "the target does not have it"),
            _ if cause == Cause::TooLarge => {
                let reason = format!(
                    "an event or a send has more than {EVENT_BYTES_MAX} bytes, or a receiver's id more than {ID_BYTES_MAX}"
                );
                CallRefusal::new(cause, &reason)
            }
            _ => return Err(cause.into()),
        };
        let after = self.tenure.backlog.last;
        Ok(self.refuse(outer, SideTurn { answer: refusal.to_answer(), changes: Vec::new(), after }))
    }

    /// Converts the message of a method, and prepares its turn.
    pub(super) fn stored_message(
        &mut self,
        entity: &str,
        message: u32,
        body: &Bytes,
    ) -> Result<Bytes, Unhandled> {
        let host = self.host.clone();
        let Some(ruled) = host.kinds.exposures.ruled(kind_of(entity), message) else {
            return Ok(body.clone());
        };
        if self.ruled.rules.effect == CallEffect::DeclaredRead && !ruled.is_reading {
            self.ruled.refusal = Some(CallRefusal::of_write());
            return Err(Cause::Denied.into());
        }
        self.ruled.json_answer = self.ruled.rules.answer.map(|form| (ruled.answer, form));
        if ruled.is_reading && self.ruled.rules.effect == CallEffect::Write {
            self.ruled.rules.effect = CallEffect::Read;
        }
        let _running = host.quarantine.admit(entity, UserWork::message(message, body))?;
        let stored = self.converted(&ruled.codec, body)?;
        self.note_lost_argument(&stored, ruled.removed, ruled.rewriter);
        self.ruled.rules = self.ruled.rules.after_conversion(body, &stored);
        Ok(stored)
    }

    fn handle_unwrapped(
        &mut self,
        outer: SideMessage<'_>,
        mut call: EntityCall,
    ) -> Result<CallOutcome, Unhandled> {
        let (SideMessage { origin, entity, .. }, handler) = (outer, Self::side_handler(call.message));
        call.body = match call.message {
            RULED => return Err(Cause::Denied.into()),
            KEYED => {
                let mut keyed: KeyedMessage = side_body(&call)?;
                let method = self.host.kinds.exposures.ruled(kind_of(entity), keyed.message);
                keyed.share.take_if(|_| method.is_some_and(|it| it.is_reading));
                let stored = self.stored_message(entity, keyed.message, &keyed.body)?;
                if stored != keyed.body && !self.repeats_unconverted_key(entity, &keyed)? {
                    keyed.body = stored;
                }
                encode_body(&keyed)
            }
            _ if handler.is_some() && self.ruled.rules.is_read_only() => {
                self.ruled.refusal = Some(CallRefusal::of_write());
                return Err(Cause::Denied.into());
            }
            REQUEST => self.stored_request(entity, side_body(&call)?)?,
            message => self.stored_message(entity, message, &call.body)?,
        };
        if let Some(handle) = handler {
            return handle(self, SideMessage { call: &call, ..outer });
        }
        let began = self.work_time();
        let after = self.tenure.residents.find(entity, began).map_or(0, |it| it.changed);
        let ran = self.ensure_awake(entity).and_then(|()| self.run(origin, entity, &call));
        self.count_message(entity, call.message, began, ran.as_ref().err().copied());
        let (answer, changed) = ran?;
        Ok(self.hold(origin, &call.entity, answer, changed, after))
    }

    /// A signal stays JSON, because it may come before the step that has its type.
    fn stored_request(&mut self, entity: &str, mut request: WorkflowRequest) -> Result<Bytes, Unhandled> {
        let (host, most) = (self.host.clone(), value_bytes_max(self));
        self.ruled
            .note_limit(&format!("the arguments or the signal of a workflow have more than {most} bytes"));
        if let WorkflowOperation::Start { workflow, input, .. } = &mut request.operation
            && let Some(definition) =
                host.kinds.workflows(kind_of(entity)).definitions.lookup(workflow.as_str())
        {
            let running = host.quarantine.admit(entity, UserWork::workflow(&request.id));
            let _running = running.map_err(|_| TurnRefusal::SetAside)?;
            let mut stored = self.converted(&definition.json_input, input)?;
            if self.ruled.rules.message.is_some()
                && !self.note_lost_argument(&stored, definition.removed, definition.rewriter)
            {
                stored = without_renamed(&stored, definition.rewriter);
            }
            if stored != *input && !self.repeats_unconverted_start(entity, &request.id, input)? {
                *input = stored;
            }
        }
        if let WorkflowOperation::Signal { value, .. } = &mut request.operation {
            *value = marked_as_json(value);
        }
        Ok(encode_body(&request))
    }

    /// Prepares the answer to JSON that would run without one of its arguments, and says whether it would.
    ///
    /// The turn or the start refuses it, unless it repeats a request that an earlier version of the program has answered.
    fn note_lost_argument(&mut self, json: &[u8], removed: &[&str], rewriter: Rewriter) -> bool {
        if self.ruled.rules.message.is_none() || check_nesting(json).is_err() {
            return false;
        }
        let checked = check_parameters(json, MessageSource::Json, removed, rewriter);
        checked.inspect_err(|lost| self.ruled.refusal = Some(CallRefusal::of_lost_argument(lost))).is_err()
    }

    /// A message that cannot run goes on unchanged. It may repeat one that an earlier version of the program has answered.
    fn converted(&mut self, codec: &JsonCodec, json: &Bytes) -> Result<Bytes, Unhandled> {
        let Some(form) = self.ruled.rules.message else { return Ok(json.clone()) };
        if let Some(name) = codec.unknown_argument(form, json) {
            self.ruled.refusal = Some(CallRefusal::of_argument(name));
            return Err(Cause::Unsupported.into());
        }
        codec.read(form, json).or_else(|JsonRefusal { error, is_decodable }| {
            self.ruled.refusal = Some(CallRefusal::of_field(error));
            if is_decodable { Err(Cause::Decode.into()) } else { Ok(json.clone()) }
        })
    }
}

impl RegionHandler<AskJson> for Region {
    type Result = ResponseFuture<Option<Vec<Bytes>>>;

    fn handle(&mut self, AskJson { kind, source, form, values }: AskJson) -> Self::Result {
        let kinds = &self.host.kinds;
        let convert = |value: &Bytes| match kinds.workflows(&kind).definitions.lookup(source.as_str()) {
            Some(workflow) => workflow.json_result.write(form, value),
            None => kinds.indexes(&kind).iter().find(|it| it.name == source)?.shown(value).map(Bytes::from),
        };
        Box::pin(ready(values.iter().map(convert).collect()))
    }
}
