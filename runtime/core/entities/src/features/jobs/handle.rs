//! [`EntityJob`]: starts, follows and cancels a job from any member.

use std::time::Duration;

use synod_actors::actor::{Accepts, EntityTarget, Invocation, RemoteMessage, number_of};
use synod_cluster::replicated::DEADLINE;
use synod_wire::address::stable_hash;
use synod_wire::error::{AskError, Cause};
use synod_wire::{Wire, encode_body};
use tokio::time::sleep;

use crate::features::indexes::query::IndexQuery;
use crate::features::indexes::raw_query::RawIndexQuery;
use crate::features::jobs::progress::{JobProgress, JobState};
use crate::features::jobs::stored_job::{CancelJob, JobPlan, ReadJob, StartJob, kind_of_jobs};
use crate::messages::index_error::IndexError;
use crate::messages::indexes::IndexSelection;
use crate::model::entity::stored;
use crate::model::repetition::fingerprint::fingerprint;
use crate::model::typed::{EntitiesOf, EntityKind};
use crate::persistence::side_records::{LABEL_RULE, is_label};

const DEFAULT_PER_SECOND: u32 = 1_000;
const MESSAGE_BYTES_MAX: usize = 16 << 10;
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// A named job, which calls a method once on each stored entity of the kind `K`. It runs in the cluster, also without this handle.
///
/// Hosts call [`Kinds::with_jobs`](crate::model::kinds::registry::Kinds::with_jobs).
#[must_use = "a job does nothing until it is started"]
pub struct EntityJob<K> {
    entities: EntitiesOf<K>,
    name: String,
    range: Option<RawIndexQuery>,
    per_second: u32,
}

/// Why a call of an [`EntityJob`] has failed. You can always repeat it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum JobError {
    /// The name, the rate, the range or the message breaks a rule. Nothing was sent.
    #[error("the job is invalid: {0}")]
    Invalid(String),
    /// The name belongs to a job with another message or range. Nothing changed.
    #[error("a job with this name has another message or range: choose a new name")]
    Conflict,
    /// No job of the kind has this name.
    #[error("no job with this name was started")]
    NotFound,
    /// The job's host has no jobs for the kind, or the range needs `synod upgrade finish`. Nothing changed.
    #[error("a host has no jobs for this kind: add Kinds::with_jobs, and finish the rollout or upgrade")]
    Unsupported,
    /// The job's shard did not answer.
    #[error("{0}")]
    Ask(AskError),
    /// The index leaves out an entity, or refuses the range. After `start`, nothing changed. After `wait`, the job has visited the others.
    #[error("{0}")]
    Index(IndexError),
}

impl<K: EntityKind> EntitiesOf<K> {
    /// The job of this kind with this name, started or not. A name has 1 to 255 bytes.
    pub fn job(&self, name: impl Into<String>) -> EntityJob<K> {
        EntityJob { entities: self.clone(), name: name.into(), range: None, per_second: DEFAULT_PER_SECOND }
    }
}

impl<K: EntityKind> EntityJob<K> {
    /// Lets [`EntityJob::start`] visit only the entities on the pages of this query.
    pub fn over<Key, Rest>(self, query: IndexQuery<Key, Rest>) -> Self {
        Self { range: Some(query.raw), ..self }
    }

    /// Maximum number of visits a second, for [`EntityJob::start`]. Minimum 1, default 1,000.
    pub fn per_second(self, visits: u32) -> Self {
        Self { per_second: visits, ..self }
    }

    /// Starts the job, unless that has happened before: `.start(|it| it.fill_tax())`. All entities get the same message, of at most 16 KiB.
    ///
    /// # Errors
    /// [`JobError`].
    pub async fn start<M: RemoteMessage>(
        &self,
        method: impl FnOnce(K::Ref) -> Invocation<K::Api, M>,
    ) -> Result<JobProgress, JobError>
    where
        K::Api: Accepts<M>,
    {
        let body = stored(&method(K::at("")).message).map(|(body, _)| body);
        let range = self.range.clone().map(RawIndexQuery::into_selection);
        let start = checked_start(JobPlan {
            kind: K::KIND.to_owned(),
            range: range.transpose().map_err(|it| JobError::Invalid(it.to_string()))?,
            message: number_of(M::ID),
            body: body
                .map_err(|cause| JobError::Invalid(format!("its message cannot be stored ({cause})")))?,
            is_fallible: <M::Result as Wire>::IS_STD_RESULT,
            per_second: self.per_second,
        })?;
        // A job that exists keeps its answer to a repeated start.
        if let Some(refusal) = self.refusal_of_range().await
            && self.ask(ReadJob).await?.is_none()
        {
            return Err(JobError::Index(refusal));
        }
        if start.plan.range.as_ref().is_some_and(needs_level_5) && !self.entities.system.may_write_level_5() {
            return Err(JobError::Unsupported);
        }
        self.ask(start).await?.ok_or(JobError::Conflict)
    }

    /// How far the job is.
    ///
    /// # Errors
    /// [`JobError`].
    pub async fn progress(&self) -> Result<JobProgress, JobError> {
        self.ask(ReadJob).await?.ok_or(JobError::NotFound)
    }

    /// Waits without a deadline until the job is finished or cancelled. Check [`JobProgress::failed`] then.
    ///
    /// # Errors
    /// [`JobError`]. A failover is none, nor is a rollout once the job has answered.
    /// If the index has left out an entity, it fails unless the query of this handle has `allow_partial`.
    pub async fn wait(&self) -> Result<JobProgress, JobError> {
        let mut has_answered = false;
        loop {
            match self.progress().await {
                Ok(progress) if progress.state == JobState::Running => has_answered = true,
                Ok(progress) if progress.state == JobState::Finished && progress.is_partial => {
                    return self.accept_partial(progress).await;
                }
                Err(JobError::Ask(error)) if error.cause.is_passing() => {}
                Err(JobError::Unsupported) if has_answered => {}
                result => return result,
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Ends the job for good, and undoes nothing. One batch of visits may still take effect.
    ///
    /// For a finished job, it only ends the note on its failures in `synod status`.
    ///
    /// # Errors
    /// [`JobError`].
    pub async fn cancel(&self) -> Result<JobProgress, JobError> {
        self.ask(CancelJob).await?.ok_or(JobError::NotFound)
    }

    /// Why the range cannot be listed whole. `None` also while that is unknown, as during a build.
    async fn refusal_of_range(&self) -> Option<IndexError> {
        let error = self.range.clone()?.probe().await.err()?;
        matches!(error, IndexError::Incomplete { .. } | IndexError::Invalid(_)).then_some(error)
    }

    async fn accept_partial(&self, progress: JobProgress) -> Result<JobProgress, JobError> {
        if self.range.as_ref().is_some_and(|range| range.spec.allows_partial) {
            return Ok(progress);
        }
        let named = self.refusal_of_range().await;
        Err(JobError::Index(named.unwrap_or(IndexError::Incomplete { id: None })))
    }

    async fn ask<M: RemoteMessage>(&self, message: M) -> Result<M::Result, JobError> {
        if !is_label(&self.name) {
            return Err(JobError::Invalid(format!("a name has {LABEL_RULE}")));
        }
        let name = format!("{}/{}", kind_of_jobs(K::KIND), self.name);
        let job = EntityTarget::new(name.into(), Some(self.entities.system.core.clone()));
        let answer = job.ask(message, DEADLINE).await;
        answer.map_err(
            |it| if it.cause == Cause::Unsupported { JobError::Unsupported } else { JobError::Ask(it) },
        )
    }
}

/// A host of release 0.4.0 would store the range without these conditions, and visit too much.
fn needs_level_5(range: &IndexSelection) -> bool {
    range.within.is_some() || range.until.is_some()
}

fn checked_start(plan: JobPlan) -> Result<StartJob, JobError> {
    let rules = [
        (plan.per_second > 0, "its rate has to be 1 or more"),
        (plan.body.len() <= MESSAGE_BYTES_MAX, "its message has more than 16 KiB"),
        (plan.range.as_ref().is_none_or(|it| it.kind == plan.kind), "its index belongs to another kind"),
    ];
    if let Some((_, rule)) = rules.into_iter().find(|(holds, _)| !holds) {
        return Err(JobError::Invalid(rule.to_owned()));
    }
    // The hash is stored, so its input never changes.
    let range =
        plan.range.as_ref().map(|it| (&it.index, &it.prefix, &it.starts_with, &it.start, &it.end, &it.after));
    let mut hash = stable_hash(&encode_body(&(plan.message, fingerprint(&plan.body), range)));
    if let Some(range) = plan.range.as_ref().filter(|it| needs_level_5(it)) {
        hash = stable_hash(&encode_body(&(hash, &range.within, &range.until)));
    }
    Ok(StartJob { plan, fingerprint: hash })
}
