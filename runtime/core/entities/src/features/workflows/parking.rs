//! Parks the workflows whose calls wait long for permits. Only their places among the waiters stay in memory.
//!
//! A parked workflow is still marked as runnable in the journal. A permit wakes it by its name, and a replay brings it back to its call.

use std::collections::BTreeMap;

use foldhash::HashMap;
use synod_actors::actor::ShareCharge;

use crate::features::workflows::execution::Execution;
use crate::model::workflow_steps::name::WorkflowName;
use crate::model::workflow_steps::pending::ParkedCall;

/// Maximum number of a shard's parked workflows for one placement key, and in all. A further start is refused.
const PARKED_BY_KEY_MAX: usize = 1_000_000;
const PARKED_MAX: usize = 2_000_000;

/// The parked workflows of one shard.
#[derive(Default)]
pub(super) struct ParkedWorkflows {
    by_name: BTreeMap<WorkflowName, ParkedWorkflow>,
    counts: HashMap<Box<str>, usize>,
}

struct ParkedWorkflow {
    calls: Box<[ParkedCall]>,
    share: Option<ShareCharge>,
}

impl ParkedWorkflows {
    /// Says whether it has parked the workflow. Then drop the execution.
    pub(super) fn park(&mut self, execution: &mut Execution) -> bool {
        let Some(calls) = execution.take_parked_calls() else { return false };
        let name = execution.name.clone();
        *self.counts.entry(counted_key(&name).into()).or_default() += 1;
        let earlier = self.by_name.insert(name, ParkedWorkflow { calls, share: execution.share.take() });
        debug_assert!(earlier.is_none(), "a workflow runs only after it was unparked");
        true
    }

    /// Gives an execution the places of its calls, if it was parked.
    pub(super) fn unpark(&mut self, execution: &mut Execution) {
        if let Some(ParkedWorkflow { calls, share }) = self.remove(&execution.name) {
            execution.parked_calls = calls.into_vec();
            execution.share = share;
        }
    }

    pub(super) fn forget(&mut self, name: &WorkflowName) {
        self.remove(name);
    }

    pub(super) fn erase(&mut self, entity: &str) {
        let names = self.by_name.range(WorkflowName::range_of(entity)).map(|(name, _)| name);
        let own = names.filter(|name| name.entity() == entity);
        own.cloned().collect::<Vec<_>>().iter().for_each(|name| self.forget(name));
    }

    pub(super) fn has_room_for(&self, name: &WorkflowName) -> bool {
        self.by_name.len() < PARKED_MAX
            && self.counts.get(counted_key(name)).is_none_or(|count| *count < PARKED_BY_KEY_MAX)
    }

    fn remove(&mut self, name: &WorkflowName) -> Option<ParkedWorkflow> {
        let parked = self.by_name.remove(name)?;
        let count = self.counts.get_mut(counted_key(name)).expect("each parked workflow is counted");
        *count -= 1;
        if *count == 0 {
            self.counts.remove(counted_key(name));
        }
        Some(parked)
    }
}

/// A kind without placement keys counts as one key.
fn counted_key(name: &WorkflowName) -> &str {
    Some(name.placement_key()).filter(|key| !key.is_empty()).unwrap_or(name.kind())
}
