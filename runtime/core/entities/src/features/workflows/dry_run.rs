//! Replays a stored workflow without a node, up to the first step that needs one.

use std::sync::Arc;

use synod_telemetry::Counter;

use crate::features::workflows::execution::{Execution, ExecutionEnv, VALUE_BYTES_MAX};
use crate::features::workflows::stepping::ExecutionNeed;
use crate::model::kinds::registry::Kinds;
use crate::model::workflow_steps::history::WorkflowHistory;
use crate::model::workflow_steps::name::WorkflowName;
use crate::model::workflow_steps::resources::KindResources;

/// Ends the run of a function that never waits. Recorded results take no round.
const ROUNDS_MAX: usize = 1_000;

/// Fails with the reason for which this program would pause the workflow.
pub(crate) fn dry_run(kinds: &Kinds, name: WorkflowName, mut history: WorkflowHistory) -> Result<(), String> {
    history.forget_pause();
    let env = ExecutionEnv {
        workflows: kinds.workflows(name.kind()),
        settings: &kinds.settings,
        node: Arc::new(()),
        // No call gets a permit.
        resources: &KindResources::new(0, Counter::default()),
        may_write_level_5: true,
        ready: Arc::default(),
        now_ms: history.run.now_ms.max(history.started_ms),
        value_bytes_max: VALUE_BYTES_MAX,
    };
    let mut execution = Execution::load(name, history, 0);
    execution.is_runnable = true;
    for _ in 0..ROUNDS_MAX {
        match execution.advance(&env) {
            // Its asks, children and timers are among them.
            ExecutionNeed::Write => execution.changes.clear(),
            ExecutionNeed::Nothing if execution.task.as_ref().is_some_and(|task| task.is_woken()) => {}
            ExecutionNeed::Nothing | ExecutionNeed::Change(_) | ExecutionNeed::Progress => break,
        }
    }
    execution.history.paused.take().map_or(Ok(()), Err)
}
