//! Starts a workflow: admits it within its caller's share, and fixes its rules and its keys.

use std::num::NonZeroU64;

use synod_actors::actor::CallerShare;
use synod_protocols::Outcome;
use synod_telemetry::TraceContext;
use synod_wire::error::Cause;

use crate::features::shard_turn::{ShardTurn, tombstone_of};
use crate::features::workflows::execution::{Execution, ExecutionEnv};
use crate::features::workflows::executions::Executions;
use crate::limits::caller_shares::{KEPT_ADVICE, KeptShares, OVER_SHARE};
use crate::messages::workflows::{WorkflowOperation, WorkflowReply};
use crate::model::options::limit_factor;
use crate::model::repetition::fingerprint::fingerprint;
use crate::model::repetition::legacy::spelt_numbers::kept_form;
use crate::model::turn_failure::Unhandled;
use crate::model::workflow_steps::error::StepError;
use crate::model::workflow_steps::history::{RunRecord, UnobservedStarts, WorkflowEnd, WorkflowHistory};
use crate::model::workflow_steps::name::{IdGeneration, WorkflowName};
use crate::persistence::annotations::count_in;
use crate::persistence::id_epochs::IdEpoch;
use crate::persistence::side_records::SideRecord;

/// Maximum number of a shard's workflows in memory. A further start is refused.
const EXECUTIONS_MAX: usize = 65_536;
/// A caller's share of the running workflows of one kind.
const RUNNING_SHARE: u64 = 32;

impl Executions {
    /// The workflow that a request makes where there is none, or else the reply.
    pub(super) fn create(
        &self,
        turn: &mut dyn ShardTurn,
        name: &WorkflowName,
        (operation, share): (WorkflowOperation, Option<CallerShare>),
        env: &ExecutionEnv<'_>,
    ) -> Result<Result<Box<Execution>, WorkflowReply>, Unhandled> {
        let begun = |parent: Option<_>| {
            let run = RunRecord { is_observed: true, parent, ..RunRecord::default() };
            WorkflowHistory { run, started_ms: env.now_ms, ..WorkflowHistory::default() }
        };
        let mut history = match operation {
            WorkflowOperation::Start { workflow, input } => {
                WorkflowHistory { workflow, input, ..begun(None) }
            }
            WorkflowOperation::StartChild { workflow, input, parent } => {
                WorkflowHistory { workflow, input, ..begun(Some(parent)) }
            }
            // It has overtaken a start that is being repeated.
            WorkflowOperation::CancelChild { parent } => {
                let mut execution = Execution::load(name.clone(), begun(Some(parent)), 0);
                execution.end(WorkflowEnd::Failed(StepError::cancelled("", Outcome::NotExecuted)), env);
                return Ok(Ok(Box::new(execution)));
            }
            _ => return Ok(Err(WorkflowReply::NotFound)),
        };
        // A child only counts. Its refusal would fail work that was admitted.
        let is_child = history.run.parent.is_some();
        history.run.share = share;
        let most = EXECUTIONS_MAX * limit_factor(turn.shard().shards);
        if let Some(advice) = share.filter(|_| !is_child).and_then(|share| self.excess(share, most, env)) {
            turn.warn(name.entity(), OVER_SHARE, advice);
            return Ok(Err(WorkflowReply::OverShare));
        }
        if self.by_name.len() >= most || !self.parked.has_room_for(name) {
            return Err(Cause::MailboxFull.into());
        }
        let mut execution = Box::new(start(turn, name, history, env)?);
        if let Some(share) = share {
            let bytes = name.entity().len() + name.id().len() + execution.history.bytes;
            KeptShares::of(env.settings).add(share, bytes);
            execution.share = Some(env.resources.running.charge(share, 1));
        }
        Ok(Ok(execution))
    }

    /// The advice for the log, if the caller is above a share. Each kind counts, because children may have any.
    fn excess(&self, share: CallerShare, most: usize, env: &ExecutionEnv<'_>) -> Option<&'static str> {
        let is_above = |kind: &str| {
            let resources = self.host.resources(kind);
            let calls_max = self.host.kinds.workflows(kind).options.calls_max;
            let is_half_used =
                self.by_name.len() >= most / 2 || resources.calls.held() >= calls_max.div_ceil(2);
            is_half_used && resources.running.0.lock().of(share.caller) >= RUNNING_SHARE
        };
        if self.host.kinds.names().any(is_above) {
            return Some("if it needs so many running workflows, raise WorkflowOptions::calls_max");
        }
        KeptShares::of(env.settings).is_exceeded(share).then_some(KEPT_ADVICE)
    }
}

fn start(
    turn: &mut dyn ShardTurn,
    name: &WorkflowName,
    mut history: WorkflowHistory,
    env: &ExecutionEnv<'_>,
) -> Result<Execution, Unhandled> {
    let run = &mut history.run;
    run.has_verified_caller = env.workflows.takes_caller(&history.workflow);
    if env.settings.peek::<UnobservedStarts>().is_some() {
        run.is_observed = false;
    } else {
        run.generation = Some(generation_of(turn, name)?);
    }
    let rewriter = || env.workflows.definitions.lookup(history.workflow.as_str()).map(|it| it.rewriter);
    let first = kept_form(&history.input, &rewriter);
    (history.fingerprint, history.bytes) = (fingerprint(&first), history.input.len());
    history.trace = TraceContext::current().map(|parent| parent.to_string().into());
    history.nonce = turn.draw();
    history.adopt_rules(env.rules_of_new_run());
    let is_known = env.workflows.definitions.lookup(history.workflow.as_str()).is_some();
    Execution::start(name.clone(), history, env).map_err(|reason| {
        turn.warn(name.entity(), "a workflow does not start", &reason);
        Unhandled::from(if is_known { Cause::Decode } else { Cause::Unsupported })
    })
}

/// The journal has the count: an id is free only after its result has expired there.
fn generation_of(turn: &dyn ShardTurn, name: &WorkflowName) -> Result<IdGeneration, Unhandled> {
    let uses = turn.record(&name.record(SideRecord::Uses))?.as_ref().map_or(0, count_in);
    let erased_ms = tombstone_of(turn, name.entity())?.map_or(0, |it| it.erased_ms);
    // After the count, which an advance of the epoch drops.
    let epoch = turn.shard().journal.inspect(|it| IdEpoch::find(it.table(), name.kind()));
    Ok(IdGeneration { uses, erased_ms, epoch: epoch.and_then(|it| NonZeroU64::new(it.number)) })
}
