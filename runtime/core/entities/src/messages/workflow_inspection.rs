//! The messages by which a member inspects the workflows of a shard. Clients cannot send them.
//!
//! Each answer is `None` if the node is not the shard's host.

use std::fmt;
use std::str::FromStr;

use actix::Message;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use synod_macros::Wire;

/// The state of a workflow, as an operator sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, Wire)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum WorkflowState {
    /// A step runs, or it has waited for less than two seconds.
    Running,
    /// It waits for a timer, a signal, another entity or the next attempt of a step.
    Waiting,
    /// It waits for an operator.
    Paused,
    /// It has ended, and its result is still kept.
    Ended,
}

/// One workflow in a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, Wire)]
#[non_exhaustive]
pub struct WorkflowSummary {
    /// The kind of its entity.
    pub kind: String,
    /// The id of its entity.
    pub entity: String,
    /// The id that its caller chose.
    pub id: String,
    /// Its state.
    pub state: WorkflowState,
    /// The message that started it, such as `order.Checkout`. `None` if its host cannot read its history.
    pub workflow: Option<String>,
    /// When it started, in milliseconds since 1970.
    pub started_ms: Option<u64>,
    /// When it ended.
    pub ended_ms: Option<u64>,
    /// How it ended: `done`, `failed` or `killed`.
    pub end: Option<String>,
    /// Why it is paused, has failed or cannot be read.
    pub reason: Option<String>,
}

/// Asks for the workflows that follow `after` in the shard's table. Without a state, for those that have not ended.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Option<ShardWorkflows>")]
#[wire(id = "synod.workflows.List")]
pub(crate) struct AskWorkflows {
    pub(crate) kind: Option<String>,
    pub(crate) state: Option<WorkflowState>,
    /// The name of a side record without its prefix.
    pub(crate) after: Option<String>,
    pub(crate) limit: u32,
}

#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
pub(crate) struct ShardWorkflows {
    pub(crate) workflows: Vec<WorkflowSummary>,
    /// The `after` of the next request, if the host stopped at a limit.
    pub(crate) next: Option<String>,
    /// Whether the host's program has the kind. True if the request names none.
    pub(crate) is_hosted: bool,
}

/// Asks for one workflow of the entity `kind/id`.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Option<StoredWorkflow>")]
#[wire(id = "synod.workflows.Show")]
pub(crate) struct AskWorkflow {
    pub(crate) entity: String,
    pub(crate) id: String,
}

#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
pub(crate) struct StoredWorkflow {
    /// Its report as JSON, or `null`. A history can be much larger than a message, so the host makes the report.
    pub(crate) json: String,
}

/// Asks for the stored history of an open workflow, from a byte on.
#[derive(Clone, Debug, Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Option<HistoryPart>")]
#[wire(id = "synod.workflows.Export")]
pub(crate) struct AskHistory {
    pub(crate) entity: String,
    pub(crate) id: String,
    pub(crate) offset: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize, Wire)]
pub(crate) struct HistoryPart {
    pub(crate) bytes: Bytes,
    /// With the last part, the hash of all.
    pub(crate) hash: Option<u64>,
}

impl WorkflowState {
    const fn as_str(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Waiting => "waiting",
            Self::Paused => "paused",
            Self::Ended => "ended",
        }
    }
}

impl fmt::Display for WorkflowState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl FromStr for WorkflowState {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let states = [Self::Running, Self::Waiting, Self::Paused, Self::Ended];
        states.into_iter().find(|state| state.as_str() == text).ok_or("use running, waiting, paused or ended")
    }
}
