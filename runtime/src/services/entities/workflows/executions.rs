//! The workflows that a region has in memory during one tenure, and the callers that wait for their results.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tokio::sync::oneshot;

use crate::services::entities::workflows::execution::Execution;
use crate::services::entities::workflows::history::WorkflowEnd;
use crate::services::entities::workflows::name::WorkflowName;
use crate::services::entities::workflows::task::ReadyWorkflows;

#[derive(Default)]
pub(crate) struct Executions {
    /// Those that run, or have changes that are not committed. All others are only in the journal.
    pub(crate) by_name: BTreeMap<WorkflowName, Box<Execution>>,
    pub(crate) ready: Arc<ReadyWorkflows>,
    /// Those to advance when a round is committed.
    pub(crate) unsettled: BTreeSet<(u64, WorkflowName)>,
    /// Those that wait for a record on the disk, with its name.
    pub(crate) unread: Vec<(WorkflowName, String)>,
    pub(crate) is_reading: bool,
    pub(crate) waiters: BTreeMap<WorkflowName, Vec<oneshot::Sender<WorkflowEnd>>>,
}

impl Executions {
    /// Forgets everything, and queues the workflows that the next tenure has to replay.
    pub(crate) fn reset(&mut self, runnable: Vec<WorkflowName>) {
        *self = Self { ready: self.ready.clone(), is_reading: self.is_reading, ..Self::default() };
        *self.ready.names.lock() = runnable.into();
    }

    /// Has a workflow advanced. The region does that before it returns to its mailbox, so nothing is woken.
    pub(crate) fn queue(&self, name: WorkflowName) {
        self.ready.names.lock().push_back(name);
    }

    /// Takes an execution back. Once it is only in the journal, its callers get its result.
    pub(crate) fn put(&mut self, execution: Box<Execution>) {
        let name = execution.name.clone();
        if execution.open_round().is_none() && execution.task.is_none() {
            let Some((end, _)) = &execution.history.ended else { return };
            // A caller may have given up.
            let waiters = self.waiters.remove(&name).into_iter().flatten();
            return waiters.for_each(|waiter| drop(waiter.send(end.clone())));
        }
        self.by_name.insert(name, execution);
    }

    /// The execution's changes are in this round.
    pub(crate) fn written(&mut self, execution: &mut Execution, round: u64) {
        execution.written(round);
        self.unsettled.insert((round, execution.name.clone()));
    }

    pub(crate) fn forget_gone_waiters(&mut self) {
        self.waiters.retain(|_, waiters| {
            waiters.retain(|waiter| !waiter.is_closed());
            !waiters.is_empty()
        });
    }
}
