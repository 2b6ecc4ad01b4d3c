//! Handles the messages about workflows that a region receives among those to its entities.

use bytes::Bytes;
use synod_actors::actor::number_of;
use synod_actors::entity_name::kind_of;
use synod_protocols::shard::MessageId;
use synod_wire::error::Cause;
use synod_wire::{WireId, decode, encode_body};

use crate::features::shard_turn::{CallOutcome, ShardTurn, SideMessage, SideTurn, side_body};
use crate::features::workflows::execution::ExecutionEnv;
use crate::features::workflows::executions::Executions;
use crate::features::workflows::scheduler::{check_value, value_bytes_max};
use crate::limits::quarantine::work::UserWork;
use crate::messages::workflows::{StepAsk, WorkflowOperation, WorkflowReply, WorkflowRequest, request_to};
use crate::model::entity::millis;
use crate::model::kinds::registry::EntityWork;
use crate::model::turn_failure::{TurnRefusal, Unhandled};
use crate::model::workflow_steps::error::shortened;
use crate::model::workflow_steps::history::ParentStep;
use crate::model::workflow_steps::name::WorkflowName;
use crate::persistence::annotations::changes_of;
use crate::persistence::change::{EntityAction, ShardChange};
use crate::persistence::side_records::is_label;
use crate::routing::packing::EntityCall;

/// Maximum number of refused starts and signals that a shard lists among its failed sends. Further ones are only logged.
const REFUSALS_MAX: usize = 32;

impl Executions {
    /// Applies a request.
    pub(crate) fn handle_request(
        &mut self,
        turn: &mut dyn ShardTurn,
        request: SideMessage<'_>,
    ) -> Result<CallOutcome, Unhandled> {
        let SideMessage { entity, call, .. } = request;
        let WorkflowRequest { id, operation, share } = side_body(call)?;
        check_request(turn, &id, &operation, call)?;
        let running = turn.shard().quarantine.admit(entity, UserWork::workflow(&id));
        let (name, host) = (WorkflowName::new(entity, &id), self.host.clone());
        let env = self.execution_env(turn, &host, name.kind());
        let (parent, subject) = match &operation {
            WorkflowOperation::Refused { until_ms, .. } if env.now_ms < *until_ms => {
                return Err(Cause::Denied.into());
            }
            WorkflowOperation::StartChild { parent, .. } => (Some(parent.clone()), None),
            WorkflowOperation::Start { .. } => (None, Some("start")),
            WorkflowOperation::Signal { .. } => (None, Some("signal")),
            _ => (None, None),
        };
        // Starts and signals run code of the program.
        if running.is_err() && (parent.is_some() || subject.is_some()) {
            return Err(TurnRefusal::SetAside.into());
        }
        let is_start = matches!(operation, WorkflowOperation::Start { .. });
        let mut execution = self.take_execution(turn, &name)?;
        // Whether an earlier workflow has the id of this start, and whether that one has ended.
        let has_earlier_ended = execution.as_ref().filter(|_| is_start).map(|it| it.history.ended.is_some());
        if let WorkflowOperation::Start { workflow, input } = &operation
            && execution.is_none()
            && let Err(lost) = env.workflows.check_start(workflow, input, turn.source(request))
        {
            turn.warn(entity, "a workflow does not start", &format!("{workflow}: {lost}"));
            return Err(Cause::Decode.into());
        }
        let reply = match &mut execution {
            Some(it) if running.is_err() && it.replays_for(&operation) => Err(TurnRefusal::SetAside),
            Some(execution) => match future_date(turn, request, env.now_ms) {
                Some(date_ms) => Ok(execution.postpone_timer(&operation, date_ms, &env)),
                None => execution.apply(operation, &env),
            },
            // Its sender may not know the kind's pool yet.
            None if host.kinds.find(name.kind()).is_none() => return Err(Cause::Unsupported.into()),
            None => match self.create(turn, &name, (operation, share), &env) {
                Ok(Ok(created)) => {
                    execution = Some(created);
                    Ok(WorkflowReply::Accepted)
                }
                Ok(Err(reply)) => Ok(reply),
                Err(Unhandled::Refused(refusal)) => Err(refusal),
                Err(Unhandled::Paged) => return Err(Unhandled::Paged),
            },
        };
        drop(running);
        let mut changes = execution.as_mut().map(|it| std::mem::take(&mut it.changes)).unwrap_or_default();
        let (is_changed, after) =
            (!changes.is_empty(), execution.as_ref().and_then(|it| it.open_round()).unwrap_or(0));
        let is_from_handler = request.origin.id.sender >= MessageId::KEEPING;
        let reply = match (reply.map(WorkflowReply::into_result), parent, subject) {
            (refusal @ (Ok(Err(_)) | Err(_)), Some(parent), _) => {
                changes.extend(refuse_child(entity, *parent, refusal.err()));
                Ok(WorkflowReply::Conflict)
            }
            (Ok(Ok(_)), None, _) if is_from_handler && has_earlier_ended == Some(false) => {
                let reason = format!("the workflow {id:?} is running with the same arguments");
                turn.warn(entity, "a handler's start of a workflow has no effect", &reason);
                reply
            }
            (Ok(_), None, _) if is_from_handler && has_earlier_ended.is_some() => {
                let reason = format!("a start of workflow {id:?}: an earlier workflow has this id");
                turn.shard().refusals.note_taken_id(name.kind());
                changes.extend(report_refusal(turn, &name, reason, &env));
                reply
            }
            (Ok(Err(error)), None, Some(subject)) if is_from_handler => {
                let reason = format!("a {subject} of workflow {id:?}: {error}");
                changes.extend(report_refusal(turn, &name, reason, &env));
                reply
            }
            _ => reply,
        };
        let outcome = reply.map(|reply| {
            let side_turn = SideTurn { answer: encode_body(&reply), changes, after };
            match reply.into_result() {
                Ok(()) => turn.reply(request, side_turn),
                Err(_) => turn.refuse(request, side_turn),
            }
        });
        if let Some(mut execution) = execution {
            if is_changed {
                self.written(&mut execution, turn.last_round());
                self.queue(name);
            }
            self.put(execution);
        }
        Ok(outcome?)
    }
}

/// Lets an entity handle a workflow's message, and sends the answer or the failure back with its changes.
pub(crate) fn handle_step_ask(
    turn: &mut dyn ShardTurn,
    ask: SideMessage<'_>,
) -> Result<CallOutcome, Unhandled> {
    let SideMessage { entity: name, call, .. } = ask;
    if call.flags.is_foreign {
        return Err(Cause::Denied.into());
    }
    // No reply: its sender repeats it once it knows the kind's pool.
    if turn.shard().kinds.find(kind_of(name)).is_none() {
        return Err(Cause::Unsupported.into());
    }
    let asked: StepAsk = side_body(call)?;
    if let Some(reply) = asked.reply_if_withdrawn() {
        let changes = changes_of(name, EntityAction::Send(reply)).collect();
        return Ok(turn.reply(ask, SideTurn { changes, ..SideTurn::default() }));
    }
    let StepAsk { message, body, entity, id, nonce, step } = asked;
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
        Ok(_) | Err(Unhandled::Paged | Unhandled::Refused(TurnRefusal::SetAside)) => handled,
        Err(Unhandled::Refused(refusal)) => {
            let cause = refusal.cause();
            let changes = reply(Err(shortened(format!("{name} cannot handle the message: {cause}"))));
            Ok(turn.reply(ask, SideTurn { changes, ..SideTurn::default() }))
        }
    }
}

/// The date of a timer that has come before it.
fn future_date(turn: &dyn ShardTurn, request: SideMessage<'_>, now_ms: u64) -> Option<u64> {
    let shard = turn.shard();
    let MessageId { sender, number } = request.origin.id;
    if sender != shard.own_sender {
        return None;
    }
    shard.journal.inspect(|journal| journal.outbox().future_date(number, now_ms))
}

/// Tells a parent that its child does not start. Without a refusal, other work has the id.
fn refuse_child(entity: &str, parent: ParentStep, refusal: Option<TurnRefusal>) -> Vec<ShardChange> {
    let cause = refusal.map_or_else(|| "its id is taken".to_owned(), |it| it.cause().to_string());
    let ParentStep { entity: to, id, nonce, step } = parent;
    let answer = Err(shortened(format!("{entity} cannot start the child: {cause}")));
    let reply = request_to(&to, &id, WorkflowOperation::Reply { nonce, step, answer });
    changes_of(entity, EntityAction::Send(reply)).collect()
}

/// A handler gets no answer, so an operator has to see the refusal. The request itself is not repeated, or it could succeed a day later.
fn report_refusal(
    turn: &mut dyn ShardTurn,
    name: &WorkflowName,
    reason: String,
    env: &ExecutionEnv<'_>,
) -> Vec<ShardChange> {
    turn.warn(name.entity(), "a handler's request to a workflow has no effect", &reason);
    let is_refusal = |body: &Bytes| {
        matches!(
            decode(body, usize::MAX),
            Ok(WorkflowRequest { operation: WorkflowOperation::Refused { .. }, .. })
        )
    };
    let listed = turn.shard().journal.inspect(|journal| {
        let oldest = journal.outbox().after(0).take(1_000).map(|(_, sent)| sent);
        oldest.filter(|sent| sent.message == number_of(WorkflowRequest::ID) && is_refusal(&sent.body)).count()
    });
    if listed >= REFUSALS_MAX {
        return Vec::new();
    }
    let until_ms = env.now_ms.saturating_add(millis(env.workflows.options.results_kept));
    let refusal = request_to(name.entity(), name.id(), WorkflowOperation::Refused { until_ms, reason });
    changes_of(name.entity(), EntityAction::Send(refusal)).collect()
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
        WorkflowOperation::Start { workflow, input }
        | WorkflowOperation::StartChild { workflow, input, .. } => (workflow.as_str(), input.len()),
        WorkflowOperation::Signal { step, value } => (step.as_str(), value.len()),
        WorkflowOperation::Cancel
        | WorkflowOperation::Resume
        | WorkflowOperation::ForceResume
        | WorkflowOperation::Kill
        | WorkflowOperation::Timer { .. }
        | WorkflowOperation::Reply { .. }
        | WorkflowOperation::CancelChild { .. }
        | WorkflowOperation::ChildEnded { .. }
        | WorkflowOperation::Refused { .. } => (id, 0),
    };
    if !is_label(id) || !is_label(label) {
        return Err(Cause::Decode);
    }
    if bytes > value_bytes_max(turn) { Err(Cause::TooLarge) } else { Ok(()) }
}
