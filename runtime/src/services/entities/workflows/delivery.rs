//! Handles the messages about workflows that a region receives among those to its entities.

use bytes::Bytes;

use crate::error::Cause;
use crate::services::entities::hosting::region::{CallOrigin, Region};
use crate::services::entities::hosting::side_messages::{SideTurn, Unhandled, side_body};
use crate::services::entities::idempotency::fingerprint::fingerprint;
use crate::services::entities::kinds::{EntityWork, Failed};
use crate::services::entities::persistence::annotations::changes_of;
use crate::services::entities::persistence::change::{EntityAction, ShardChange};
use crate::services::entities::persistence::side_records::is_label;
use crate::services::entities::routing::packing::EntityCall;
use crate::services::entities::workflows::error::shortened;
use crate::services::entities::workflows::execution::{Execution, ExecutionEnv, request_to};
use crate::services::entities::workflows::history::WorkflowHistory;
use crate::services::entities::workflows::messages::{
    StepAsk, WorkflowOperation, WorkflowReply, WorkflowRequest,
};
use crate::services::entities::workflows::name::WorkflowName;
use crate::telemetry::TraceContext;
use crate::wire::encode_body;

/// Maximum number of a shard's workflows in memory. A further start is refused.
const EXECUTIONS_MAX: usize = 65_536;

impl Region {
    /// Applies a request. Gives the size of its answer.
    pub(crate) fn handle_workflow_request(
        &mut self,
        letter: CallOrigin,
        entity: &str,
        call: &EntityCall,
    ) -> Result<usize, Unhandled> {
        let WorkflowRequest { id, operation } = side_body(call)?;
        self.check_request(&id, &operation, call)?;
        let (name, host) = (WorkflowName::new(entity, &id), self.host.clone());
        let env = self.execution_env(&host, name.kind());
        let (mut execution, reply) = match (self.take_execution(&name)?, operation) {
            (Some(mut execution), operation) => {
                let reply = execution.apply(operation, &env);
                (execution, reply)
            }
            (None, WorkflowOperation::Start { workflow, input }) => {
                (Box::new(self.start_workflow(&name, workflow, input, &env)?), WorkflowReply::Accepted)
            }
            // Its sender may not know the kind's pool yet.
            (None, _) if host.kinds.find(name.kind()).is_none() => return Err(Cause::Unsupported.into()),
            (None, _) => {
                let turn = SideTurn { answer: encode_body(&WorkflowReply::NotFound), ..SideTurn::default() };
                return Ok(self.hold_side_turn(letter, call, turn));
            }
        };
        let (changes, after) = (std::mem::take(&mut execution.changes), execution.open_round().unwrap_or(0));
        let is_changed = !changes.is_empty();
        let bytes =
            self.hold_side_turn(letter, call, SideTurn { answer: encode_body(&reply), changes, after });
        if is_changed {
            let round = self.backlog.last;
            self.workflows.written(&mut execution, round);
            self.workflows.queue(name);
        }
        self.workflows.put(execution);
        Ok(bytes)
    }

    /// Lets an entity handle a workflow's message, and sends the answer or the failure back with its changes.
    pub(crate) fn handle_step_ask(
        &mut self,
        letter: CallOrigin,
        name: &str,
        call: &EntityCall,
    ) -> Result<usize, Unhandled> {
        if call.flags.is_foreign {
            return Err(Cause::Denied.into());
        }
        // No reply: its sender repeats it once it knows the kind's pool.
        if !self.has_kind_of(call) {
            return Err(Cause::Unsupported.into());
        }
        let StepAsk { message, body, entity, id, nonce, step } = side_body(call)?;
        let reply = |answer: Result<Bytes, String>| -> Vec<ShardChange> {
            let operation = WorkflowOperation::Reply { nonce, step: step.clone(), answer };
            changes_of(name, EntityAction::Send(request_to(&entity, &id, operation))).collect()
        };
        let handled = self.run_inner(letter, name, EntityWork::Message(message, &body), |region, answer| {
            region.check_value(&answer)?;
            Ok::<_, Failed>((Bytes::new(), reply(Ok(answer))))
        });
        match handled {
            Ok((answer, changed)) => Ok(self.hold(letter, &call.entity, answer, changed, 0)),
            Err(Unhandled::Paged) => Err(Unhandled::Paged),
            Err(Unhandled::Refused(cause)) => {
                let changes = reply(Err(shortened(format!("{name} cannot handle the message: {cause}"))));
                Ok(self.hold_side_turn(letter, call, SideTurn { changes, ..SideTurn::default() }))
            }
        }
    }

    fn check_request(&self, id: &str, operation: &WorkflowOperation, call: &EntityCall) -> Result<(), Cause> {
        if call.flags.is_foreign && !operation.is_for_clients() {
            return Err(Cause::Denied);
        }
        let (label, bytes) = match operation {
            WorkflowOperation::Start { workflow, input } => (workflow.as_str(), input.len()),
            WorkflowOperation::Signal { step, value } => (step.as_str(), value.len()),
            WorkflowOperation::Cancel
            | WorkflowOperation::Resume
            | WorkflowOperation::Kill
            | WorkflowOperation::Timer { .. }
            | WorkflowOperation::Reply { .. } => (id, 0),
        };
        if !is_label(id) || !is_label(label) {
            return Err(Cause::Decode);
        }
        if bytes > self.value_bytes_max() { Err(Cause::TooLarge) } else { Ok(()) }
    }

    fn start_workflow(
        &mut self,
        name: &WorkflowName,
        workflow: String,
        input: Bytes,
        env: &ExecutionEnv<'_>,
    ) -> Result<Execution, Cause> {
        if self.workflows.by_name.len() >= EXECUTIONS_MAX {
            return Err(Cause::MailboxFull);
        }
        let is_known = env.workflows.definitions.lookup(workflow.as_str()).is_some();
        let history = WorkflowHistory {
            fingerprint: fingerprint(&input),
            nonce: self.names.next_u64(),
            started_ms: env.now_ms,
            bytes: input.len(),
            trace: TraceContext::current().map(|parent| parent.to_string().into()),
            workflow,
            input,
            ..WorkflowHistory::default()
        };
        Execution::start(name.clone(), history, env).map_err(|reason| {
            self.complain(name.entity(), "a workflow does not start", &reason);
            if is_known { Cause::Decode } else { Cause::Unsupported }
        })
    }
}
