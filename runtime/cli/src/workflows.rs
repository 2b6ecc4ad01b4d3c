//! `synod workflows`: lists and shows workflows, and resumes, cancels or kills them.

use std::num::NonZeroUsize;
use std::time::Duration;

use clap::{Args, Subcommand};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use synod::services::entities::{StepReport, WorkflowPage, WorkflowReport, WorkflowState, WorkflowSummary};
use ureq::http::Method;

use crate::client::Path;
use crate::duration::readable;
use crate::failure::Failure;
use crate::nodes::{ago, wall_ms};
use crate::output::{Form, note, print, print_json, warn};
use crate::pools::{PoolClient, PoolTarget};
use crate::shards::columns;
use crate::table::{printable, shortened};

/// Maximum number of workflows that a node gives at a time. A table is printed once it has as many.
const PAGE_MAX: usize = 1000;
/// Maximum number of characters that a table shows of a result, and of a reason.
const RESULT_CHARS_MAX: usize = 60;
const REASON_CHARS_MAX: usize = 120;

/// Lists and shows the workflows of entities, and resumes, cancels or kills them.
///
/// Works with any member of the cluster that serves HTTP. Needs the right to administer.
///
/// Without a subcommand, it lists the workflows that have not ended.
#[derive(Args, Debug)]
pub(crate) struct WorkflowsCommand {
    #[command(subcommand)]
    action: Option<WorkflowsAction>,
    #[command(flatten)]
    target: PoolTarget,
}

#[derive(Subcommand, Debug)]
enum WorkflowsAction {
    /// Lists workflows, unsorted. Exits with 1 if a shard does not answer.
    List(ListArguments),
    /// Shows a workflow's arguments, steps and result, and why it is paused.
    Show(WorkflowArguments),
    /// Prints the history of an open workflow as JSON, for `TestEntity::replay`. It has all arguments and results.
    Export(WorkflowArguments),
    /// Lets a paused workflow go on, with fresh attempts for each step. Replays one that waits.
    Resume(ResumeArguments),
    /// Lets a workflow's running steps finish and fails its other steps, so that it can compensate.
    Cancel(WorkflowArguments),
    /// Ends a workflow at once. It skips all further steps, also those that compensate.
    Kill(WorkflowArguments),
}

#[derive(Args, Debug, Default)]
struct ListArguments {
    /// Only workflows of this kind of entities.
    #[arg(long)]
    kind: Option<String>,
    /// Only workflows in this state: running, waiting, paused or ended. Default: all but ended.
    #[arg(long)]
    state: Option<WorkflowState>,
    /// Stop after this many workflows of each pool. Default: list all.
    #[arg(long, value_name = "N")]
    limit: Option<NonZeroUsize>,
    /// Continue an earlier listing of one pool behind this cursor.
    #[arg(long, value_name = "CURSOR")]
    after: Option<String>,
    /// For the pages of `resume --all --force`.
    #[arg(skip)]
    is_forced: bool,
}

#[derive(Args, Debug)]
struct WorkflowArguments {
    /// Kind of its entity.
    kind: String,
    /// Id of its entity. Write `--` before one that begins with a hyphen.
    #[arg(allow_negative_numbers = true)]
    entity: String,
    /// Id of the workflow.
    #[arg(allow_negative_numbers = true)]
    id: String,
}

#[derive(Args, Debug)]
struct ResumeArguments {
    /// Kind and id of its entity, and id of the workflow.
    #[arg(
        num_args = 3,
        action = clap::ArgAction::Set,
        value_names = ["KIND", "ENTITY", "ID"],
        allow_negative_numbers = true,
        required_unless_present = "all"
    )]
    workflow: Vec<String>,
    /// Resume all paused workflows. Exits with 1 if some may be left.
    #[arg(long, conflicts_with = "workflow")]
    all: bool,
    /// With --all: only those of this kind of entities.
    #[arg(long, conflicts_with = "workflow")]
    kind: Option<String>,
    /// Go on although the program still contradicts the history. That may repeat a payment, or skip a compensation.
    #[arg(long)]
    force: bool,
}

/// The answer to a change: the workflow's state and steps just before it.
#[derive(Serialize, Deserialize)]
struct BeforeChange {
    was: Option<WorkflowState>,
    finished: Vec<String>,
    unfinished: Vec<String>,
}

impl WorkflowsCommand {
    /// Does it.
    ///
    /// # Errors
    /// One sentence on what was refused, that no node answered in time, or what the output lacks.
    pub(crate) fn run(self, form: Form) -> Result<(), Failure> {
        let (target, by_kind) = (&self.target, self.target.by_kind(form));
        match self.action.unwrap_or_else(|| WorkflowsAction::List(ListArguments::default())) {
            WorkflowsAction::List(wanted) if wanted.kind.is_some() => list(&by_kind, &wanted),
            WorkflowsAction::List(wanted) if wanted.after.is_some() => list(&target.only(form)?, &wanted),
            WorkflowsAction::List(wanted) => target.for_each(form, |pool| list(pool, &wanted)),
            WorkflowsAction::Show(workflow) => show(&by_kind, &workflow),
            WorkflowsAction::Export(workflow) => {
                print_json(&by_kind.read::<Value>(workflow.path("history"))?)
            }
            WorkflowsAction::Resume(ResumeArguments { workflow, kind, force, .. }) => {
                let all = ListArguments { kind, is_forced: force, ..ListArguments::default() };
                let segment = if force { "force-resume" } else { "resume" };
                match <[String; 3]>::try_from(workflow) {
                    Ok([kind, entity, id]) => {
                        change(&by_kind, segment, &WorkflowArguments { kind, entity, id }, resumed)
                    }
                    Err(_) if all.kind.is_some() => resume_all(&by_kind, &all),
                    Err(_) => target.for_each(form, |pool| resume_all(pool, &all)),
                }
            }
            WorkflowsAction::Cancel(workflow) => change(&by_kind, "cancel", &workflow, |name, _| {
                format!(
                    "Cancelled {name}. Its running steps finish, the others fail, and it can compensate.\n"
                )
            }),
            WorkflowsAction::Kill(workflow) => change(&by_kind, "kill", &workflow, killed),
        }
    }
}

impl WorkflowArguments {
    fn path(&self, segment: &'static str) -> Path {
        let path = Path::new("/admin/workflows").below(segment);
        path.with("kind", &self.kind).with("entity", &self.entity).with("id", &self.id)
    }

    fn name(&self) -> String {
        printable(&format!("workflow {} of {}/{}", self.id, self.kind, self.entity))
    }
}

fn list(pool: &PoolClient<'_>, wanted: &ListArguments) -> Result<(), Failure> {
    let (mut rows, mut is_empty) = (Vec::new(), true);
    let gaps = pages(pool, (Method::GET, "/admin/workflows"), wanted, &mut |workflows| {
        is_empty &= workflows.is_empty();
        rows.extend(workflows);
        if rows.len() >= PAGE_MAX { print(table(&std::mem::take(&mut rows))) } else { Ok(()) }
    });
    if !rows.is_empty() {
        print(table(&rows))?;
    }
    if gaps? > 0 {
        return Err(Failure::new("the list lacks the shards above: `synod shards --each` names their nodes"));
    }
    if is_empty && pool.form == Form::People { print("No workflow matches.\n") } else { Ok(()) }
}

fn resume_all(pool: &PoolClient<'_>, wanted: &ListArguments) -> Result<(), Failure> {
    let mut count = 0;
    let gaps = pages(pool, (Method::POST, "/admin/workflows/resume-all"), wanted, &mut |workflows| {
        count += workflows.len();
        let line = |WorkflowSummary { kind, entity, id, .. }| {
            format!("Resumed {}.\n", WorkflowArguments { kind, entity, id }.name())
        };
        print(workflows.into_iter().map(line).collect::<String>())
    })?;
    if gaps > 0 {
        return Err(Failure::new(
            "some workflows may still be paused: remove the causes above, and run the command again",
        ));
    }
    if count == 0 && pool.form == Form::People { print("No workflow is paused.\n") } else { Ok(()) }
}

/// Requests page after page. Prints them as JSON, or gives them to `show`. Warns of each gap, and returns their number.
fn pages(
    pool: &PoolClient<'_>,
    (method, route): (Method, &'static str),
    wanted: &ListArguments,
    show: &mut dyn FnMut(Vec<WorkflowSummary>) -> Result<(), Failure>,
) -> Result<usize, Failure> {
    let (mut left, mut gaps) = (wanted.limit.map_or(usize::MAX, NonZeroUsize::get), 0);
    let (state, mut after) = (wanted.state.map(|state| state.to_string()), wanted.after.clone());
    let force = wanted.is_forced.then(|| "true".to_owned());
    loop {
        let mut path = Path::new(route).with("limit", left.min(PAGE_MAX));
        for (name, value) in [("kind", &wanted.kind), ("state", &state), ("after", &after), ("force", &force)]
        {
            path = value.iter().fold(path, |path, value| path.with(name, value));
        }
        let page: WorkflowPage = pool.change(method.clone(), path)?;
        page.incomplete.iter().for_each(|gap| warn(&printable(gap)));
        (left, gaps) = (left.saturating_sub(page.workflows.len()), gaps + page.incomplete.len());
        after.clone_from(&page.next);
        match pool.form {
            Form::People => show(page.workflows)?,
            Form::Programs => pool.print_json(&page)?,
        }
        match &after {
            Some(_) if left > 0 => continue,
            Some(cursor) if pool.form == Form::People => {
                note(format!("There may be more workflows. To continue, add --after {cursor}"));
            }
            Some(_) | None => {}
        }
        return Ok(gaps);
    }
}

fn table(workflows: &[WorkflowSummary]) -> String {
    let mut table = columns(&["kind", "entity", "id", "workflow", "state", "started", "reason"], &[]);
    for it in workflows {
        table.row(vec![
            it.kind.clone(),
            it.entity.clone(),
            it.id.clone(),
            or_dash(it.workflow.clone()),
            it.end.clone().unwrap_or_else(|| it.state.to_string()),
            or_dash(it.started_ms.map(relative)),
            or_dash(it.reason.as_ref().map(|reason| shortened(reason, REASON_CHARS_MAX))),
        ]);
    }
    table.render()
}

fn show(client: &PoolClient<'_>, workflow: &WorkflowArguments) -> Result<(), Failure> {
    let report: WorkflowReport = client.read(workflow.path("workflow"))?;
    match client.form {
        Form::People => print(described(&report))?,
        Form::Programs => print_json(&report)?,
    }
    match report.summary {
        WorkflowSummary { workflow: None, reason, .. } => {
            Err(Failure::new(format!("{}: {}", workflow.name(), printable(&or_dash(reason)))))
        }
        _ => Ok(()),
    }
}

fn described(report: &WorkflowReport) -> String {
    let (it, has_ended) = (&report.summary, report.summary.end.is_some());
    let state = it.end.clone().unwrap_or_else(|| it.state.to_string());
    let untaken = report.untaken_signals.join(", ");
    let facts = [
        ("Workflow", it.workflow.clone()),
        ("State", Some(if report.cancelled { state + ", after a cancel" } else { state })),
        ("Reason", it.reason.clone()),
        ("Started", it.started_ms.map(relative)),
        ("Ended", it.ended_ms.map(relative)),
        ("Continued", (report.run > 0).then(|| report.run.to_string())),
        ("Signals", (!untaken.is_empty()).then(|| format!("never taken: {untaken}"))),
        ("Shard", Some(format!("{} on {}", report.shard, report.host))),
        ("Arguments", (!has_ended).then(|| report.arguments.to_string())),
        ("Result", (it.end.as_deref() == Some("done")).then(|| report.result.to_string())),
    ];
    let line = |(name, value): (&str, Option<String>)| Some(format!("{name:<11}{}\n", printable(&value?)));
    let text: String = facts.into_iter().filter_map(line).collect();
    let mut table =
        columns(&["step", "state", "result", "due", "failures", "last failure", "began", "took"], &[]);
    report.steps.iter().for_each(|step| table.row(cells(step)));
    match (report.step_count, report.steps.len()) {
        (_, 0) if has_ended => text,
        (0, _) => text + "\nSteps: none stored\n",
        (count, listed) if count == listed as u64 => format!("{text}\nSteps: {count}\n{}", table.render()),
        (count, listed) => {
            format!("{text}\nSteps: {count}, of which the last {listed} are listed\n{}", table.render())
        }
    }
}

fn cells(step: &StepReport) -> Vec<String> {
    let result = match &step.result {
        Value::Null => (step.bytes > 1).then(|| format!("({} bytes)", step.bytes)),
        result => Some(shortened(&result.to_string(), RESULT_CHARS_MAX)),
    };
    let (due, failure) = (or_dash(step.due_ms.map(relative)), or_dash(step.failure.clone()));
    let took = step.ended_ms.zip(step.began_ms).map(|(ended, began)| ended.saturating_sub(began));
    let took = took.map(|ms| if ms < 60_000 { readable(Duration::from_millis(ms)) } else { ago(ms) });
    vec![
        step.name.clone(),
        step.state.clone(),
        or_dash(result),
        due,
        step.failures.to_string(),
        failure,
        or_dash(step.began_ms.map(relative)),
        or_dash(took),
    ]
}

/// `say` gives the text for people, from the workflow's name and the answer.
fn change(
    client: &PoolClient<'_>,
    segment: &'static str,
    workflow: &WorkflowArguments,
    say: fn(&str, &BeforeChange) -> String,
) -> Result<(), Failure> {
    let before: BeforeChange = client.change(Method::POST, workflow.path(segment))?;
    match client.form {
        Form::People => print(say(&workflow.name(), &before)),
        Form::Programs => print_json(&before),
    }
}

fn resumed(name: &str, before: &BeforeChange) -> String {
    match before.was {
        Some(WorkflowState::Paused) | None => format!("Resumed {name}.\n"),
        Some(state) => format!("The {name} is {state}, and goes on with the current program.\n"),
    }
}

fn killed(name: &str, before: &BeforeChange) -> String {
    let mut text = format!("Killed {name}. It skips all further steps, and compensates nothing.\n");
    for (title, steps) in [
        ("Finished steps, whose effects stay", &before.finished),
        ("Unfinished steps, which may have had an effect", &before.unfinished),
    ] {
        if !steps.is_empty() {
            text += &format!("{title}: {}\n", printable(&steps.join(", ")));
        }
    }
    text
}

/// A date in milliseconds since 1970, by this machine's clock.
fn relative(date_ms: u64) -> String {
    let now_ms = wall_ms();
    let distance = ago(now_ms.abs_diff(date_ms));
    if date_ms > now_ms { format!("in {distance}") } else { format!("{distance} ago") }
}

fn or_dash(text: Option<String>) -> String {
    text.unwrap_or_else(|| "-".to_owned())
}
