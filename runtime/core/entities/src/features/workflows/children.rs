//! Starts and cancels child workflows, and continues a workflow with an empty history.

use bytes::Bytes;

use crate::features::workflows::execution::{Execution, ExecutionEnv};
use crate::messages::workflows::{WorkflowOperation, WorkflowRequest};
use crate::model::workflow_steps::history::{HistoryEntry, ParentStep};
use crate::model::workflow_steps::pending::WorkflowStart;
use crate::model::workflow_steps::step_record::{StepChange, StepState};
use crate::persistence::annotations::trace_of_sends;
use crate::persistence::change::EntityAction;
use crate::persistence::side_records::SideRecord;

/// How long older results wait for an inserted child. It may never end without them.
const INSERTED_CHILD_WAIT_MS: u64 = 10_000;

impl Execution {
    /// The child's id is the step's key. So its calls keep their keys after a restore, and get new ones with those of its parent.
    pub(super) fn start_child(
        &mut self,
        step: String,
        WorkflowStart { entity, workflow, input }: WorkflowStart,
    ) {
        self.count_use();
        let start = WorkflowOperation::StartChild {
            workflow: workflow.to_owned(),
            input,
            parent: self.parent_step(&step),
        };
        self.send_to_child(&entity, &step, start);
        let trace = self.step_span(&step).and_then(|span| trace_of_sends(1, span.context()));
        self.changes.extend(trace);
        if self.history.trail_of(&step).is_inserted {
            self.remind(&step, INSERTED_CHILD_WAIT_MS, None);
        }
        self.record(HistoryEntry::Step(step, StepChange::Child { entity, is_cancelled: false }));
    }

    /// Does nothing unless the step has a child that runs.
    pub(super) fn cancel_child(&mut self, step: String) {
        let StepState::Child { entity, is_cancelled: false } = self.history.state_of(&step) else { return };
        let (entity, parent) = (entity.clone(), self.parent_step(&step));
        self.send_to_child(&entity, &step, WorkflowOperation::CancelChild { parent });
        self.record(HistoryEntry::Step(step, StepChange::Child { entity, is_cancelled: true }));
    }

    /// Begins the next run. It gets a cancel that has come, and as many early signals as fit beside its arguments.
    pub(super) fn continue_as(&mut self, input: Bytes, env: &ExecutionEnv<'_>) {
        let (mut room, mut early) = (env.value_bytes_max, Vec::new());
        for (name, step) in &mut self.history.steps {
            let size = |value: &Bytes| name.len() + value.len() + 64;
            if let Some((position, value)) = step.signal.take_if(|(_, value)| size(value) <= room) {
                room -= size(&value);
                early.push((position, name.clone(), value));
            }
        }
        early.sort();
        self.close_signals(env);
        self.history.begin_run(input);
        self.history.adopt_rules(env.rules_of_new_run());
        self.history.run.has_verified_caller = env.workflows.takes_caller(&self.history.workflow);
        for (_, name, value) in early {
            self.history.apply(HistoryEntry::Step(name, StepChange::Signalled(value)));
        }
        self.task = None;
        // That removes its timers.
        self.change(SideRecord::Open, EntityAction::Delete);
        self.save();
        self.prepare_for_erasure();
    }

    fn send_to_child(&mut self, entity: &str, step: &str, operation: WorkflowOperation) {
        let id = self.name.key(self.history.run.generation, self.history.run.number, step);
        let request = WorkflowRequest { id, operation, share: self.history.run.share };
        self.change(SideRecord::Open, EntityAction::Send(request.addressed_to(entity)));
    }

    fn parent_step(&self, step: &str) -> Box<ParentStep> {
        let (entity, id) = (self.name.entity().to_owned(), self.name.id().to_owned());
        Box::new(ParentStep { entity, id, nonce: self.history.nonce, step: step.to_owned() })
    }
}
