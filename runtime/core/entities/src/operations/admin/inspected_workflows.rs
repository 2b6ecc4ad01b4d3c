//! A host's answers to an operator who inspects workflows. They read the journal, and never poll a function that runs.
//!
//! The search is bounded, because entities that wake up share its thread.

use std::io;
use std::ops::ControlFlow;

use actix::ResponseFuture;
use bytes::Bytes;
use serde_json::{Value, json};
use synod_actors::entity_name::id_of;
use synod_protocols::small_code::SortCold;
use synod_wire::json::untyped::json_of;

use crate::features::shard_turn::ShardTurn;
use crate::features::workflows::executions::Executions;
use crate::features::workflows::task::WorkflowTask;
use crate::messages::workflow_inspection::{
    AskWorkflow, AskWorkflows, ShardWorkflows, StoredWorkflow, WorkflowState, WorkflowSummary,
};
use crate::model::workflow_steps::history::{WorkflowEnd, WorkflowHistory};
use crate::model::workflow_steps::name::WorkflowName;
use crate::model::workflow_steps::step_record::{StepRecord, StepState};
use crate::operations::admin::workflow_reports::{StepReport, WorkflowReport};
use crate::persistence::record::EntityRecord;
use crate::persistence::side_records::SideRecord;
use crate::persistence::table::view::TableView;

/// Maximum number of workflows that one answer looks at, and that it lists.
const SEARCHED_MAX: usize = 2_000;
const LISTED_MAX: usize = 250;
/// A list ends with the history that reaches this size in all.
const READ_BYTES_MAX: usize = 4 << 20;
/// Maximum number of steps in a report.
const STEPS_MAX: usize = 1_000;
/// Maximum size of a step's value that is shown, and of all of them.
const STEP_BYTES_MAX: usize = 4 << 10;
const SHOWN_BYTES_MAX: usize = 256 << 10;

/// A workflow as the journal had it at one moment.
struct FoundWorkflow {
    name: WorkflowName,
    state: WorkflowState,
    record: EntityRecord,
}

pub(crate) fn list_workflows(
    turn: &dyn ShardTurn,
    ask: AskWorkflows,
) -> ResponseFuture<Option<ShardWorkflows>> {
    let (is_current, pages, journal) =
        (turn.is_current(), turn.shard().pages.clone(), turn.shard().journal.clone());
    let is_hosted = ask.kind.as_ref().is_none_or(|kind| turn.shard().kinds.find(kind).is_some());
    Box::pin(async move {
        is_current.await.then_some(())?;
        let table = journal.inspect(|journal| journal.table().freeze());
        let (workflows, next) = pages.on_reader(move || search(&table, &ask)).await?.ok()?;
        Some(ShardWorkflows { workflows, next, is_hosted })
    })
}

pub(crate) fn show_workflow(
    workflows: &Executions,
    turn: &dyn ShardTurn,
    AskWorkflow { entity, id }: AskWorkflow,
) -> ResponseFuture<Option<StoredWorkflow>> {
    let (is_current, pages, journal) =
        (turn.is_current(), turn.shard().pages.clone(), turn.shard().journal.clone());
    let (shard, host) = (turn.shard().number, turn.shard().system.name().to_string());
    let name = WorkflowName::new(&entity, &id);
    let task = workflows.find(&name).and_then(|execution| execution.task.as_ref());
    let calls = task.map(WorkflowTask::running_calls).unwrap_or_default();
    Box::pin(async move {
        is_current.await.then_some(())?;
        let table = journal.inspect(|journal| journal.table().freeze());
        let report = move || {
            let found = find(&table, name).ok()?;
            Some(serde_json::to_string(&found.map(|it| it.report(shard, host, calls))).unwrap_or_default())
        };
        Some(StoredWorkflow { json: pages.on_reader(report).await?? })
    })
}

/// The workflows that match, and where the search stopped if it reached a limit. Blocks.
fn search(table: &TableView, ask: &AskWorkflows) -> io::Result<(Vec<WorkflowSummary>, Option<String>)> {
    let records = match ask.state {
        None | Some(WorkflowState::Waiting) => SideRecord::Open,
        Some(WorkflowState::Running) => SideRecord::Runnable,
        Some(WorkflowState::Paused) => SideRecord::Paused,
        Some(WorkflowState::Ended) => SideRecord::Ended,
    };
    let start = records.prefix();
    let prefix = ask.kind.as_ref().map_or_else(|| start.to_owned(), |kind| format!("{start}{kind}/"));
    let last = ask.after.as_ref().map(|after| format!("{start}{after}"));
    let (mut found, mut bytes, limit) = (Vec::new(), 0, LISTED_MAX.min(ask.limit as usize));
    let mut searched = 0;
    let next = table.scan(&prefix, last.as_deref(), &mut |record| {
        if let Some(workflow) = find(table, WorkflowName::of_record(record.name))? {
            bytes += workflow.record.bytes().len();
            found.extend(ask.state.is_none_or(|state| state == workflow.state).then(|| workflow.read().0));
        }
        searched += 1;
        let is_full = searched == SEARCHED_MAX || found.len() >= limit || bytes >= READ_BYTES_MAX;
        Ok(if is_full { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
    })?;
    Ok((found, next.map(|name| name[start.len()..].to_owned())))
}

/// Blocks.
fn find(table: &TableView, name: WorkflowName) -> io::Result<Option<FoundWorkflow>> {
    let side = |record| table.read(&name.record(record));
    let (state, record) = match side(SideRecord::Open)? {
        None => (WorkflowState::Ended, side(SideRecord::Ended)?),
        open if side(SideRecord::Paused)?.is_some() => (WorkflowState::Paused, open),
        open if side(SideRecord::Runnable)?.is_some() => (WorkflowState::Running, open),
        open => (WorkflowState::Waiting, open),
    };
    Ok(record.map(|record| FoundWorkflow { record, state, name }))
}

impl FoundWorkflow {
    /// The history is empty if it cannot be read, and the summary says why.
    fn read(&self) -> (WorkflowSummary, WorkflowHistory) {
        let history = WorkflowHistory::read(&self.record)
            .ok_or_else(|| "its host cannot read it: upgrade that node".to_owned());
        let (end, reason) = match history.as_ref().map(|history| (&history.ended, &history.paused)) {
            Err(reason) => (None, Some(reason.clone())),
            Ok((None, paused)) => (None, paused.clone()),
            Ok((Some((WorkflowEnd::Done(_), _)), _)) => (Some("done"), None),
            Ok((Some((WorkflowEnd::Failed(error), _)), _)) => (Some("failed"), Some(error.to_string())),
            Ok((Some((WorkflowEnd::Killed, _)), _)) => (Some("killed"), None),
        };
        let known = history.as_ref().ok();
        let summary = WorkflowSummary {
            kind: self.name.kind().to_owned(),
            entity: id_of(self.name.entity()).to_owned(),
            id: self.name.id().to_owned(),
            state: self.state,
            workflow: known.map(|history| history.workflow.clone()),
            started_ms: known.map(|history| history.started_ms),
            ended_ms: known.and_then(|history| Some(history.ended.as_ref()?.1)),
            end: end.map(str::to_owned),
            reason,
        };
        (summary, history.unwrap_or_default())
    }

    /// `calls` are under way. A history without observations lacks their first attempts.
    fn report(&self, shard: u32, host: String, calls: Vec<String>) -> WorkflowReport {
        let (summary, mut history) = self.read();
        for call in calls.into_iter().filter(|_| summary.end.is_none()) {
            history.steps.entry(call).or_default();
        }
        let mut records: Vec<_> = history.steps.iter().collect();
        records.sort_cold_by_key(|(_, step)| {
            let rank = history.rank_taken(step);
            (rank.is_none(), rank)
        });
        let (last_first, mut room) = (records.into_iter().rev().take(STEPS_MAX), SHOWN_BYTES_MAX);
        let mut steps: Vec<_> = last_first.map(|(name, step)| step_report(name, step, &mut room)).collect();
        steps.reverse();
        for step in &mut steps {
            if step.is_finished() && history.rank_taken(history.record_of(&step.name)).is_none() {
                "ready".clone_into(&mut step.state);
            }
            if let StepState::Child { entity, .. } = history.state_of(&step.name) {
                let id = self.name.key(history.run.generation, history.run.number, &step.name);
                step.result = json!({ "entity": entity, "id": id });
            }
        }
        let result = match &history.ended {
            Some((WorkflowEnd::Done(value), _)) => json_of(value).unwrap_or_default(),
            Some((WorkflowEnd::Failed(_) | WorkflowEnd::Killed, _)) | None => Value::Null,
        };
        WorkflowReport {
            summary,
            shard,
            host,
            cancelled: history.cancelled.is_some(),
            arguments: json_of(&history.input).ok().filter(|_| history.ended.is_none()).unwrap_or_default(),
            steps,
            step_count: history.steps.len() as u64,
            result,
            untaken_signals: history.run.untaken_signals,
            run: history.run.number,
        }
    }
}

/// `room` is how many bytes of values the report may still show.
fn step_report(name: &str, step: &StepRecord, room: &mut usize) -> StepReport {
    let signal = step.signal.as_ref().map(|(_, value)| value);
    let (state, value, failure) = match &step.state {
        StepState::Done(_, Ok(value)) => ("done", Some(value), None),
        StepState::Done(_, Err(error)) => ("failed", None, Some(error.reason())),
        StepState::Open if signal.is_some() && step.failures == 0 => ("signalled", signal, None),
        StepState::Open => ("open", None, None),
        StepState::Refused(reason) => ("open", None, Some(reason.as_str())),
        StepState::Waiting(_) => ("waiting", None, None),
        StepState::Due(_) => ("due", None, None),
        StepState::Queued => ("queued", None, None),
        StepState::Asked => ("asked", None, None),
        StepState::Child { .. } => ("child", None, None),
    };
    let shown = value.filter(|value| value.len() <= STEP_BYTES_MAX.min(*room));
    *room -= shown.map_or(0, Bytes::len);
    StepReport {
        name: name.to_owned(),
        state: if step.trail.is_dropped { "dropped" } else { state }.to_owned(),
        began_ms: step.trail.began_ms,
        ended_ms: step.trail.ended_ms,
        result: shown.and_then(|value| json_of(value).ok()).unwrap_or_default(),
        bytes: value.map_or(0, Bytes::len) as u64,
        failures: step.failures,
        failure: failure.or(step.failure.as_deref()).map(str::to_owned),
        due_ms: if let StepState::Waiting(due_ms) = step.state { Some(due_ms) } else { None },
    }
}
