//! The results of inspecting workflows. The routes below `/admin/workflows` answer with these types as JSON.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::messages::workflow_inspection::WorkflowSummary;

/// Some workflows of a pool.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct WorkflowPage {
    /// Their order means nothing. A page may be short or empty although more follow.
    pub workflows: Vec<WorkflowSummary>,
    /// The cursor for the next page. `None` on the last one.
    pub next: Option<String>,
    /// A sentence for each shard that this page leaves out, and for each workflow that may not be resumed.
    pub incomplete: Vec<String>,
}

/// One workflow with its steps. An ended one keeps neither arguments nor steps.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct WorkflowReport {
    /// What a list shows of it.
    pub summary: WorkflowSummary,
    /// Its shard.
    pub shard: u32,
    /// The node that hosts it.
    pub host: String,
    /// Whether it was cancelled.
    pub cancelled: bool,
    /// The fields of the message that started it.
    pub arguments: Value,
    /// The finished steps in the order in which the function took them, then the others by name. Maximum 1,000, the last ones.
    pub steps: Vec<StepReport>,
    /// How many steps are stored.
    pub step_count: u64,
    /// The value that it returned.
    pub result: Value,
    /// The signals that it accepted and can no longer take. The list is complete at its end.
    #[serde(default)]
    pub untaken_signals: Vec<String>,
    /// How often it has continued as new.
    #[serde(default)]
    pub run: u32,
}

/// What is stored of one step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct StepReport {
    /// Its name.
    pub name: String,
    /// `done` or `failed` if it is finished. Otherwise `open`, `queued`, `waiting`, `due`, `asked`, `child`, `dropped`, `ready` if its result is not taken yet, or `signalled` if its signal came early.
    pub state: String,
    /// Its result, that signal, or the `entity` and `id` of its child. Null if it is larger than 4 KiB, or later steps show 256 KiB.
    pub result: Value,
    /// The encoded size of that value.
    pub bytes: u64,
    /// How many attempts failed since the workflow was last resumed.
    pub failures: u32,
    /// Why the step failed, or its last attempt.
    pub failure: Option<String>,
    /// The end of its wait, in milliseconds since 1970.
    pub due_ms: Option<u64>,
    /// When it first began. A workflow that started with the formats of release 0.2.0 has no times.
    #[serde(default)]
    pub began_ms: Option<u64>,
    /// When it got its result.
    #[serde(default)]
    pub ended_ms: Option<u64>,
}

impl StepReport {
    /// Whether it has a result or has failed for good.
    #[must_use]
    pub fn is_finished(&self) -> bool {
        matches!(self.state.as_str(), "done" | "failed")
    }
}
