//! Lets an attempt of a call change its workflow's entity.
//!
//! Attempts run on the shard's thread, so a change cannot arrive after its attempt has ended. The tenure keeps an earlier host from writing.

use std::ops::ControlFlow;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Wake;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_wire::decode;
use synod_wire::scope::DecodeGuard;

use crate::features::shard_turn::{Changed, ShardTurn, WorkFailure, check_size};
use crate::features::workflows::execution::Execution;
use crate::features::workflows::executions::Executions;
use crate::limits::quarantine::work::UserWork;
use crate::model::entity::{Entity, Live};
use crate::model::kinds::registry::EntityWork;
use crate::model::workflow_steps::attempt::CallAttempt;
use crate::model::workflow_steps::context::{Workflow, run_change};
use crate::model::workflow_steps::error::CallError;
use crate::model::workflow_steps::progress::ProgressFn;
use crate::persistence::change::size_of_all;
use crate::persistence::erasure::erases;

impl<E: Entity> Workflow<E> {
    /// Changes or reads the entity from inside [`Workflow::call_with`], and gives the closure's result once the change is committed.
    ///
    /// The change takes effect at most once, and only while its attempt runs. So it never follows a later attempt, or the call's result.
    /// It is no step, and adds nothing to the workflow's history. Each update starts the attempt's timeout again.
    ///
    /// The closure runs again if it needs rows from the disk. One that returns `Err` changes nothing.
    ///
    /// # Errors
    /// The closure has panicked or exceeded a limit, or the attempt has ended.
    pub async fn progress<T: Serialize + DeserializeOwned>(
        &self,
        attempt: &CallAttempt,
        change: impl Fn(&mut Live<'_, E>) -> T + 'static,
    ) -> Result<T, CallError> {
        if !Arc::ptr_eq(&attempt.task, &self.scope.wake_flag) {
            return Err(
                CallError::permanent("its progress names the attempt of another workflow").while_open()
            );
        }
        let is_strict = self.scope.is_strict;
        let change: ProgressFn = Rc::new(move |state, turn| run_change(&change, is_strict, state, turn));
        let result = self.scope.steps.borrow_mut().progress.add(attempt.state.clone(), change);
        self.scope.wake_flag.wake_by_ref();
        let result = result
            .await
            .map_err(|_| CallError::retry("its progress names an attempt that has ended").while_open())?;
        let bytes = result
            .map_err(|reason| CallError::retry(format!("its progress fails: {reason}")).while_open())?;
        let mut node = Some(self.scope.node.clone());
        let _bound = DecodeGuard::enter(&mut node, None);
        Ok(decode(&bytes, usize::MAX)?)
    }
}

impl Executions {
    /// Runs the next update on the entity, which is awake. Breaks if it needs rows from the disk.
    pub(super) fn update_progress(
        &mut self,
        turn: &mut dyn ShardTurn,
        execution: &Execution,
    ) -> ControlFlow<()> {
        let Some(scope) = execution.task.as_ref().map(|task| task.scope.clone()) else {
            return ControlFlow::Continue(());
        };
        let Some(update) = scope.steps.borrow_mut().progress.take_next() else {
            return ControlFlow::Continue(());
        };
        let (entity, change) = (scope.name.entity(), update.change.clone());
        let round_bytes_max = turn.shard().round_bytes_max;
        let check = |_: &Bytes, changed: &Changed| check_size(size_of_all(&changed.actions), round_bytes_max);
        let _running = turn.shard().quarantine.enter(entity, UserWork::workflow(scope.name.id()));
        match turn.run_work(
            entity,
            EntityWork::Change(Box::new(move |state, turn| change(state, turn))),
            &check,
        ) {
            Ok((_, changed)) if erases(&changed.actions) => {
                self.erase(entity, turn.stage_work(entity, changed))
            }
            Ok((result, changed)) => {
                let round = turn.stage_work(entity, changed);
                let progress = &mut scope.steps.borrow_mut().progress;
                progress.note_staged(update, result, round);
                progress.settle(|round| turn.is_settled(round));
                self.unsettled.insert((round, scope.name.clone()));
            }
            Err(WorkFailure::Paged) => {
                scope.steps.borrow_mut().progress.put_back(update);
                return ControlFlow::Break(());
            }
            Err(WorkFailure::Failed(reason)) => update.fail(reason),
        }
        ControlFlow::Continue(())
    }
}
