//! Lets an operator list workflows, look at one, and resume all paused ones. `inspected_workflows` is the host's side.

use std::time::Duration;

use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use synod_actors::boxed_join::join_all;
use synod_actors::entity_name::checked_name;
use synod_macros::boxed;
use synod_wire::error::Cause;
use tokio::time::Instant;

use crate::messages::workflow_inspection::{AskWorkflow, AskWorkflows, WorkflowState, WorkflowSummary};
use crate::model::workflow_steps::error::WorkflowError;
use crate::naming::placement_key::shard_of;
use crate::operations::admin::inspection::PAGE_MAX;
use crate::operations::admin::reports::InspectError;
use crate::operations::admin::status_and_calls::CONCURRENT_MAX;
use crate::operations::admin::workflow_reports::{WorkflowPage, WorkflowReport};
use crate::persistence::side_records::{LABEL_RULE, is_label};
use crate::routing::handle::Entities;

/// Which workflows a page has. By default, the first ones of any kind that have not ended.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct WorkflowQuery {
    /// Only those of this kind of entities.
    pub kind: Option<String>,
    /// Only those in this state. `None` stands for all but [`WorkflowState::Ended`].
    pub state: Option<WorkflowState>,
    /// The [`WorkflowPage::next`] of the page before, for the same kind and state.
    pub after: Option<String>,
    /// Maximum number of workflows. Default and maximum 1,000.
    pub count: usize,
    /// Whether [`Entities::resume_workflows`] lets them go on although the program contradicts their histories.
    pub is_forced: bool,
}

impl Default for WorkflowQuery {
    fn default() -> Self {
        Self { kind: None, state: None, after: None, count: PAGE_MAX, is_forced: false }
    }
}

impl Entities {
    /// One page of this pool's workflows. The pages have each workflow once that matches during the whole listing.
    ///
    /// A shard that does not answer within `limit` is named in [`WorkflowPage::incomplete`], and the next page goes on behind it.
    ///
    /// # Errors
    /// [`InspectError`] for a query that is not valid, or an unknown kind.
    #[boxed]
    pub async fn workflows(
        &self,
        query: &WorkflowQuery,
        limit: Duration,
    ) -> Result<WorkflowPage, InspectError> {
        let (until, shards) = (self.await_shard_count(limit).await?, self.placements().shards());
        // A later round would blame its shards for the time that earlier ones took.
        let last_round = self.deadline_of_member(limit / 2)?;
        let (first, after) = query.start(shards).map_err(InspectError::Invalid)?;
        // Each round asks twice as many shards. Behind silent ones it asks many at once, because each round may take until the deadline.
        let mut width = if first > 0 && after.is_none() { CONCURRENT_MAX as u32 } else { 1 };
        let (mut page, mut is_hosted, mut from) = (WorkflowPage::default(), false, first);
        loop {
            let (round, room) = (from..shards.min(from + width), query.count - page.workflows.len());
            let ask = |shard| {
                let (kind, after) = (query.kind.clone(), after.clone().filter(|_| shard == first));
                self.ask_host(
                    shard,
                    AskWorkflows { kind, state: query.state, after, limit: room as u32 },
                    until,
                )
            };
            let answers = join_all(round.clone().map(ask)).await;
            for (shard, answer) in round.zip(answers) {
                let Ok(some) = answer.map_err(|error| page.incomplete.push(error.to_string())) else {
                    continue;
                };
                is_hosted |= some.is_hosted;
                page.workflows.extend(some.workflows);
                let is_full = page.workflows.len() >= query.count;
                page.workflows.truncate(query.count);
                if let Some(last) = if is_full { page.workflows.last().map(record_of) } else { some.next } {
                    return Ok(WorkflowPage { next: Some(cursor_of(shard, &last)), ..page });
                }
            }
            (from, width) = (from + width, (2 * width).min(CONCURRENT_MAX as u32));
            if from >= shards {
                break;
            }
            if Instant::now() >= last_round {
                return Ok(WorkflowPage { next: Some(cursor_of(from, "")), ..page });
            }
        }
        match &query.kind {
            Some(kind) if !is_hosted && query.after.is_none() && page == WorkflowPage::default() => {
                Err(InspectError::NoKind(kind.clone()))
            }
            Some(_) | None => Ok(page),
        }
    }

    /// Resumes one page of this pool's paused workflows, whatever state the query names. The page has those that were resumed, as they were.
    ///
    /// # Errors
    /// As [`Entities::workflows`]. Nothing was resumed.
    #[boxed]
    pub async fn resume_workflows(
        &self,
        query: &WorkflowQuery,
        limit: Duration,
    ) -> Result<WorkflowPage, InspectError> {
        let until = self.deadline_of_member(limit)?;
        let paused = WorkflowQuery { state: Some(WorkflowState::Paused), ..query.clone() };
        let mut page = self.workflows(&paused, limit / 2).await?;
        let left = until.saturating_duration_since(Instant::now());
        let resume = |it: WorkflowSummary| async move {
            let workflow = self.workflow(&it.kind, &it.entity, &it.id).deadline(left);
            let resumed =
                if query.is_forced { workflow.force_resume().await } else { workflow.resume().await };
            (it, resumed)
        };
        for (it, resumed) in join_all(std::mem::take(&mut page.workflows).into_iter().map(resume)).await {
            match resumed {
                Ok(()) => page.workflows.push(it),
                // It was cancelled or killed meanwhile.
                Err(WorkflowError::TooLate | WorkflowError::NotFound) => {}
                Err(error @ WorkflowError::NeedsForce) => page
                    .incomplete
                    .push(format!("workflow {} of {}/{} stays paused: {error}", it.id, it.kind, it.entity)),
                Err(error) => page.incomplete.push(format!(
                    "workflow {} of {}/{} may not be resumed: {error}",
                    it.id, it.kind, it.entity
                )),
            }
        }
        Ok(page)
    }

    /// One workflow with its arguments and steps, or `None`. It does not run for this. Call it on the [pool of the kind](Entities::pool_of).
    ///
    /// # Errors
    /// [`InspectError`] if its shard does not answer within `limit`.
    #[boxed]
    pub async fn inspect_workflow(
        &self,
        kind: &str,
        entity: &str,
        id: &str,
        limit: Duration,
    ) -> Result<Option<WorkflowReport>, InspectError> {
        let until = self.await_shard_count(limit).await?;
        let entity = checked_name(kind, entity).map_err(InspectError::Invalid)?;
        if !is_label(id) {
            return Err(InspectError::Invalid(format!("a workflow's id has {LABEL_RULE}")));
        }
        let shard = shard_of(entity.as_bytes(), self.placements().shards());
        let stored = self.ask_host(shard, AskWorkflow { entity, id: id.to_owned() }, until).await?;
        serde_json::from_str(&stored.json).map_err(|_| InspectError::Failed { shard, cause: Cause::Decode })
    }
}

impl WorkflowQuery {
    /// The first shard of the page and the record behind which it begins, or the rule that the query breaks.
    fn start(&self, shards: u32) -> Result<(u32, Option<String>), String> {
        if !(1..=PAGE_MAX).contains(&self.count) {
            return Err(format!("a page has 1 to {PAGE_MAX} workflows"));
        }
        let prefix = self.kind.as_ref().map(|kind| checked_name(kind, "")).transpose()?.unwrap_or_default();
        match self.after.as_deref().map(read_cursor) {
            None => Ok((0, None)),
            Some(Some((shard, last))) if shard < shards && (last.is_empty() || last.starts_with(&prefix)) => {
                Ok((shard, Some(last).filter(|last| !last.is_empty())))
            }
            Some(_) => {
                Err("the cursor is not from this listing: give the `next` of the page before".to_owned())
            }
        }
    }
}

/// The name of its side records, without their prefix.
fn record_of(workflow: &WorkflowSummary) -> String {
    format!("{}/{}\n{}", workflow.kind, workflow.entity, workflow.id)
}

/// The name is in hexadecimal digits, so that a cursor passes through shells and queries as it is.
fn cursor_of(shard: u32, last: &str) -> String {
    format!("{shard}x{}", HEXLOWER.encode(last.as_bytes()))
}

fn read_cursor(cursor: &str) -> Option<(u32, String)> {
    let (shard, digits) = cursor.split_once('x')?;
    let bytes = HEXLOWER_PERMISSIVE.decode(digits.as_bytes()).ok()?;
    Some((shard.parse().ok()?, String::from_utf8(bytes).ok()?))
}
