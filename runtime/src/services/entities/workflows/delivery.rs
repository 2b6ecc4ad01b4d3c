//! Handles the messages about workflows that a region receives among those to its entities.

use bytes::Bytes;

use crate::error::Cause;
use crate::services::entities::entity::kind_of;
use crate::services::entities::idempotency::fingerprint::fingerprint;
use crate::services::entities::kinds::EntityWork;
use crate::services::entities::persistence::annotations::changes_of;
use crate::services::entities::persistence::change::{EntityAction, ShardChange};
use crate::services::entities::persistence::side_records::is_label;
use crate::services::entities::quarantine::work::UserWork;
use crate::services::entities::routing::packing::EntityCall;
use crate::services::entities::shard_turn::{ShardTurn, SideMessage, SideTurn, Unhandled, side_body};
use crate::services::entities::workflows::error::shortened;
use crate::services::entities::workflows::execution::{Execution, ExecutionEnv, request_to};
use crate::services::entities::workflows::executions::Executions;
use crate::services::entities::workflows::history::WorkflowHistory;
use crate::services::entities::workflows::messages::{
    StepAsk, WorkflowOperation, WorkflowReply, WorkflowRequest,
};
use crate::services::entities::workflows::name::WorkflowName;
use crate::services::entities::workflows::scheduler::{check_value, value_bytes_max};
use crate::telemetry::TraceContext;
use crate::wire::encode_body;

/// Maximum number of a shard's workflows in memory. A further start is refused.
const EXECUTIONS_MAX: usize = 65_536;

impl Executions {
    /// Applies a request. Gives the size of its answer.
    pub(crate) fn handle_request(
        &mut self,
        turn: &mut dyn ShardTurn,
        request: SideMessage<'_>,
    ) -> Result<usize, Unhandled> {
        let SideMessage { entity, call, .. } = request;
        let WorkflowRequest { id, operation } = side_body(call)?;
        check_request(turn, &id, &operation, call)?;
        let running = turn.shard().quarantine.admit(entity, UserWork::workflow(&id));
        // These two run code of the program.
        if running.is_err()
            && matches!(operation, WorkflowOperation::Start { .. } | WorkflowOperation::Signal { .. })
        {
            return Err(Cause::Quarantined.into());
        }
        let (name, host) = (WorkflowName::new(entity, &id), self.host.clone());
        let env = self.execution_env(turn, &host, name.kind());
        let (mut execution, reply) = match (self.take_execution(turn, &name)?, operation) {
            (Some(mut execution), operation) => {
                let reply = execution.apply(operation, &env);
                (execution, reply)
            }
            (None, WorkflowOperation::Start { workflow, input }) => {
                (Box::new(self.start_workflow(turn, &name, workflow, input, &env)?), WorkflowReply::Accepted)
            }
            // Its sender may not know the kind's pool yet.
            (None, _) if host.kinds.find(name.kind()).is_none() => return Err(Cause::Unsupported.into()),
            (None, _) => {
                let reply = SideTurn { answer: encode_body(&WorkflowReply::NotFound), ..SideTurn::default() };
                return Ok(turn.reply(request, reply));
            }
        };
        drop(running);
        let (changes, after) = (std::mem::take(&mut execution.changes), execution.open_round().unwrap_or(0));
        let is_changed = !changes.is_empty();
        let bytes = turn.reply(request, SideTurn { answer: encode_body(&reply), changes, after });
        if is_changed {
            let round = turn.last_round();
            self.written(&mut execution, round);
            self.queue(name);
        }
        self.put(execution);
        Ok(bytes)
    }

    fn start_workflow(
        &self,
        turn: &mut dyn ShardTurn,
        name: &WorkflowName,
        workflow: String,
        input: Bytes,
        env: &ExecutionEnv<'_>,
    ) -> Result<Execution, Cause> {
        if self.by_name.len() >= EXECUTIONS_MAX {
            return Err(Cause::MailboxFull);
        }
        let is_known = env.workflows.definitions.lookup(workflow.as_str()).is_some();
        let history = WorkflowHistory {
            fingerprint: fingerprint(&input),
            nonce: turn.draw(),
            started_ms: env.now_ms,
            bytes: input.len(),
            trace: TraceContext::current().map(|parent| parent.to_string().into()),
            workflow,
            input,
            ..WorkflowHistory::default()
        };
        Execution::start(name.clone(), history, env).map_err(|reason| {
            turn.warn(name.entity(), "a workflow does not start", &reason);
            if is_known { Cause::Decode } else { Cause::Unsupported }
        })
    }
}

/// Lets an entity handle a workflow's message, and sends the answer or the failure back with its changes.
pub(crate) fn handle_step_ask(turn: &mut dyn ShardTurn, ask: SideMessage<'_>) -> Result<usize, Unhandled> {
    let SideMessage { entity: name, call, .. } = ask;
    if call.flags.is_foreign {
        return Err(Cause::Denied.into());
    }
    // No reply: its sender repeats it once it knows the kind's pool.
    if turn.shard().kinds.find(kind_of(name)).is_none() {
        return Err(Cause::Unsupported.into());
    }
    let StepAsk { message, body, entity, id, nonce, step } = side_body(call)?;
    let reply = |answer: Result<Bytes, String>| -> Vec<ShardChange> {
        let operation = WorkflowOperation::Reply { nonce, step: step.clone(), answer };
        changes_of(name, EntityAction::Send(request_to(&entity, &id, operation))).collect()
    };
    let most = value_bytes_max(turn);
    let handled = turn.run_and_reply(ask, EntityWork::Message(message, &body), &mut |answer| {
        check_value(&answer, most)?;
        Ok((Bytes::new(), reply(Ok(answer))))
    });
    match handled {
        // Its sender repeats an ask that is set aside, so the step uses up no attempts.
        Ok(_) | Err(Unhandled::Paged | Unhandled::Refused(Cause::Quarantined)) => handled,
        Err(Unhandled::Refused(cause)) => {
            let changes = reply(Err(shortened(format!("{name} cannot handle the message: {cause}"))));
            Ok(turn.reply(ask, SideTurn { changes, ..SideTurn::default() }))
        }
    }
}

fn check_request(
    turn: &dyn ShardTurn,
    id: &str,
    operation: &WorkflowOperation,
    call: &EntityCall,
) -> Result<(), Cause> {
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
    if bytes > value_bytes_max(turn) { Err(Cause::TooLarge) } else { Ok(()) }
}
