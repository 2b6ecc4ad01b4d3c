//! Lets an operator list the work that is set aside, and quarantine, release or skip work. All pools share one list.

use std::sync::Arc;
use std::time::Duration;

use synod_actors::entity_name::{checked_name, is_kind};
use synod_cluster::node::Node;
use synod_cluster::rows::RowsError;
use synod_macros::boxed;
use tokio::time::sleep;

use crate::limits::quarantine::list::{DAY_MS, ENTRIES_MAX, SetAsideState, SetAsideWork};
use crate::limits::quarantine::state::WorkQuarantine;
use crate::limits::quarantine::work::{ALL, PAUSE_REASON, UserWork, WorkSort};
use crate::messages::workflow_inspection::WorkflowState;
use crate::model::workflow_steps::error::WorkflowError;
use crate::operations::admin::workflow_inspection::WorkflowQuery;
use crate::routing::handle::Entities;
use crate::routing::pools::Pools;

/// How long a host without a vote may take to read a change of the list.
const PROPAGATION: Duration = Duration::from_millis(1_200);
/// How long a shard may take to list its workflows.
const TIMEOUT: Duration = Duration::from_secs(3);
/// How long a skipped message is dropped. Its senders repeat it every 5 s, and later equal ones may be wanted.
const MESSAGE_SKIP_MS: u64 = 60_000;

/// Why the list of work that is set aside was not read or changed. Each operation is safe to repeat.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SetAsideError {
    /// The request breaks this rule. Nothing changed.
    #[error("{0}")]
    Invalid(String),
    /// The first map did not answer.
    #[error(transparent)]
    Rows(#[from] RowsError),
    /// A workflow may not have been resumed or killed.
    #[error("a workflow may still be paused, so repeat the request: {0}")]
    Workflow(String),
}

impl Entities {
    /// The work of all pools that is suspected, set aside or skipped.
    ///
    /// # Errors
    /// [`SetAsideError`]; nothing changed.
    #[boxed]
    pub async fn set_aside(&self) -> Result<Vec<SetAsideWork>, SetAsideError> {
        let quarantine = self.node_quarantine()?;
        quarantine.update(&mut |_| ()).await?;
        Ok(quarantine.entries())
    }

    /// Sets a whole entity aside, within about a second. Its callers get `Quarantined`, its sends and reminders wait, and its workflows pause.
    ///
    /// # Errors
    /// [`SetAsideError`].
    #[boxed]
    pub async fn quarantine(&self, kind: &str, id: &str) -> Result<(), SetAsideError> {
        let entity = self.known_name(kind, id).await?;
        self.add_entry(SetAsideWork::new(&entity, ALL, "an operator quarantined it")).await
    }

    /// Removes one [`SetAsideWork::work`] of an entity from the list, or all of them, and resumes its workflows. Returns how many it removed.
    ///
    /// # Errors
    /// [`SetAsideError`].
    #[boxed]
    pub async fn release(&self, kind: &str, id: &str, work: Option<&str>) -> Result<usize, SetAsideError> {
        let removed = self.remove_entries(&self.known_name(kind, id).await?, work).await?;
        sleep(PROPAGATION).await;
        let pool = self.pool_of(kind).await;
        pool.as_deref().unwrap_or(self).resume_released(kind, id).await.map_err(SetAsideError::Workflow)?;
        Ok(removed)
    }

    /// Gives work up for good: drops a send or reminder, kills a workflow, or lets a projection go on without an item.
    ///
    /// `work` is a [`SetAsideWork::work`], or the name in the error of a projection.
    ///
    /// # Errors
    /// [`SetAsideError`].
    #[boxed]
    pub async fn skip(&self, kind: &str, id: &str, work: &str) -> Result<(), SetAsideError> {
        let (entity, now_ms) = (self.known_name(kind, id).await?, self.node_quarantine()?.now_ms());
        let is_listed = self.set_aside().await?.iter().any(|it| it.entity == entity && it.work == work);
        let refusal = |why| Err(SetAsideError::Invalid(format!("cannot skip {work:?} of {entity:?}: {why}")));
        let parsed = UserWork::parse(work).filter(|parsed| parsed.to_string() == work);
        let until_ms = match parsed.map(|work| (work.sort, work.label)) {
            Some((WorkSort::Item(..), projection)) if is_kind(projection) => Some(now_ms + DAY_MS),
            _ if !is_listed => return refusal("`synod entities set-aside` does not list it"),
            Some((WorkSort::Message(..), _)) => Some(now_ms + MESSAGE_SKIP_MS),
            Some((WorkSort::Wake, _)) => None,
            Some((WorkSort::Workflow, workflow)) => {
                unless_ended(self.workflow(kind, id, workflow).kill().await)
                    .map_err(SetAsideError::Workflow)?;
                return self.remove_entries(&entity, Some(work)).await.map(drop);
            }
            Some((WorkSort::Item(..) | WorkSort::Batch | WorkSort::Offset, _)) | None => {
                return refusal("it can only be released");
            }
        };
        let entry = SetAsideWork::new(&entity, work, "an operator skipped it");
        self.add_entry(SetAsideWork { state: SetAsideState::Skipped, until_ms, ..entry }).await
    }

    fn node_quarantine(&self) -> Result<Arc<WorkQuarantine>, SetAsideError> {
        let has_list = |node: &Node| node.cluster().is_ok() || node.service::<WorkQuarantine>().is_some();
        let rule = "only hosts and members of a cluster have the list of work that is set aside";
        let node = Node::around(self.system()).filter(has_list);
        Ok(WorkQuarantine::of(&node.ok_or_else(|| SetAsideError::Invalid(rule.to_owned()))?))
    }

    /// The entity's name. Only a cluster has a directory, which shows that a kind is misspelt.
    async fn known_name(&self, kind: &str, id: &str) -> Result<String, SetAsideError> {
        let name = checked_name(kind, id).map_err(SetAsideError::Invalid)?;
        let Some(pools) = self.placements().cluster.as_ref().and_then(|it| Pools::of(it.system())) else {
            return Ok(name);
        };
        let kinds: Vec<String> = pools.all().await.iter().flat_map(|pool| pools.kinds(pool.name())).collect();
        if kinds.is_empty() || kinds.iter().any(|known| known == kind) {
            return Ok(name);
        }
        Err(SetAsideError::Invalid(format!("there is no kind {kind:?}: see `synod entities kinds`")))
    }

    async fn add_entry(&self, entry: SetAsideWork) -> Result<(), SetAsideError> {
        let mut is_added = false;
        self.node_quarantine()?.update(&mut |list| is_added = list.add(&entry, ENTRIES_MAX)).await?;
        if !is_added {
            let rule = format!("the list has its maximum of {ENTRIES_MAX} entries: release some work first");
            return Err(SetAsideError::Invalid(rule));
        }
        let SetAsideWork { entity, work, state, .. } = entry;
        tracing::warn!(node = %self.system().name(), entity, work, state = state.as_str(), "an operator has listed work");
        Ok(())
    }

    async fn remove_entries(&self, entity: &str, work: Option<&str>) -> Result<usize, SetAsideError> {
        let is_named = |it: &mut SetAsideWork| it.entity == entity && work.is_none_or(|work| it.work == work);
        let (quarantine, mut removed) = (self.node_quarantine()?, 0);
        quarantine.update(&mut |list| removed = list.entries.extract_if(.., is_named).count()).await?;
        Ok(removed)
    }

    /// Resumes the workflows of an entity that paused because they were set aside. One that still is pauses again.
    async fn resume_released(&self, kind: &str, id: &str) -> Result<(), String> {
        let mut query = WorkflowQuery::default();
        (query.kind, query.state) = (Some(kind.to_owned()), Some(WorkflowState::Paused));
        let mut silent = None;
        loop {
            let mut page = self.workflows(&query, TIMEOUT).await.map_err(|error| error.to_string())?;
            for paused in page.workflows.iter().filter(|it| it.entity == id) {
                if paused.reason.as_ref().is_some_and(|reason| reason.starts_with(PAUSE_REASON)) {
                    unless_ended(self.workflow(kind, id, &paused.id).resume().await)?;
                }
            }
            (silent, query.after) = (silent.or(page.incomplete.pop()), page.next);
            if query.after.is_none() {
                return silent.map_or(Ok(()), Err);
            }
        }
    }
}

fn unless_ended(result: Result<(), WorkflowError>) -> Result<(), String> {
    match result {
        Ok(()) | Err(WorkflowError::TooLate | WorkflowError::NotFound) => Ok(()),
        Err(error) => Err(error.to_string()),
    }
}
