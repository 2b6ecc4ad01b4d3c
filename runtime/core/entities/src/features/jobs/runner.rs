//! The task of a job: lists ids into its queue, and visits them in passes over that queue.
//!
//! A kind is listed a page at a time. A range is listed whole before the first visit, because entities move within an index.
//! A visit without an outcome stays in the queue for the next pass, and the others go on.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use synod_actors::actor::{ActorSystem, EntityTarget};
use synod_actors::boxed_join::join_all;
use synod_cluster::replicated::DEADLINE;
use synod_wire::error::{AskError, Cause, Outcome};
use synod_wire::json::untyped::json_of;
use tokio::time::{Instant, sleep, sleep_until};

use crate::features::indexes::raw_query::RawIndexQuery;
use crate::features::jobs::running::{JobTenure, RunningJobs};
use crate::features::jobs::stored_job::{AdvanceJob, JobBatch, JobPlan, JobPosition, JobStep};
use crate::messages::idempotency::{KeyedMessage, KeyedReply, VisitEntity};
use crate::messages::index_error::IndexError;
use crate::messages::indexes::IndexSelection;
use crate::model::error_answer::is_error;
use crate::routing::pools::Pools;

/// The ids of one step of a listing. The listing of a kind pauses while as many visits are delayed.
const PAGE_IDS: usize = 500;
const RETRY_DELAY: Duration = Duration::from_secs(1);
const FAILURES_MAX: usize = 10;
const REASON_CHARS_MAX: usize = 200;

pub(super) struct JobRunner {
    pub(super) system: ActorSystem,
    pub(super) running: Arc<RunningJobs>,
    pub(super) tenure: JobTenure,
}

enum VisitOutcome {
    Visited,
    Skipped,
    Failed(String),
    Delayed(String),
}

impl JobRunner {
    pub(super) fn run(self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            self.take_steps().await;
            self.running.report(&self.tenure, None);
        })
    }

    /// Ends with the job or the tenure, and after an error. The job's reminder starts the next task.
    async fn take_steps(&self) {
        let job = EntityTarget::new(self.tenure.0.clone(), Some(self.system.core.clone()));
        // `delayed` counts the visits that this pass has left in the queue.
        let (mut last, mut delayed, mut page_ids) = (None, 0, PAGE_IDS);
        loop {
            let answer = job.ask(AdvanceJob { token: self.tenure.1, step: last }, DEADLINE).await;
            // Long ids may exceed a small `raft.max_uncommitted_bytes`.
            if page_ids > 1 && answer.as_ref().is_err_and(|it| it.cause == Cause::TooLarge) {
                (last, delayed, page_ids) = (None, 0, page_ids / 2);
                continue;
            }
            let Ok(Some(JobBatch { plan, position, ids })) = answer else { return };
            self.running.report(&self.tenure, Some(&position.progress));
            let mut step = JobStep { position, ..JobStep::default() };
            if delayed == 0 {
                step.position.progress.delay = None;
            }
            let needs_ids = plan.range.is_some() || (ids.is_empty() && delayed < PAGE_IDS);
            if needs_ids && !step.position.is_listed {
                delayed = 0;
                self.list(&plan, page_ids, &mut step).await;
            } else if ids.is_empty() {
                delayed = 0;
                sleep(RETRY_DELAY).await;
            } else {
                let until = Instant::now() + Duration::from_secs(ids.len() as u64) / plan.per_second.max(1);
                self.visit_all(&plan, &ids, &mut step).await;
                delayed += ids.len() - step.done.len();
                sleep_until(until).await;
            }
            last = Some(step);
        }
    }

    async fn list(&self, plan: &JobPlan, count: usize, step: &mut JobStep) {
        let listed = match &plan.range {
            Some(range) => self.list_range(range, count, &mut step.position).await,
            None => self.list_kind(&plan.kind, count, &mut step.position).await,
        };
        match listed {
            Ok(ids) => (step.listed, step.position.is_listed) = (ids, step.position.cursor.is_none()),
            Err(reason) => {
                step.position.progress.delay = Some(reason);
                sleep(RETRY_DELAY).await;
            }
        }
    }

    async fn list_kind(
        &self,
        kind: &str,
        count: usize,
        position: &mut JobPosition,
    ) -> Result<Vec<String>, String> {
        let unknown = "no pool of shards is known that hosts its kind";
        let pool = Pools::of(&self.system).ok_or(unknown)?.route(kind).await.ok_or(unknown)?;
        pool.await_shard_count(DEADLINE).await.map_err(|it| it.to_string())?;
        if position.cursor.is_none() {
            let all = pool.kinds(DEADLINE).await.map_err(|it| it.to_string())?;
            position.progress.total = all.kinds.iter().find(|it| it.name == kind).map_or(0, |it| it.entities);
            position.shards = pool.placements().shards();
        }
        let page = match position.cursor.as_deref() {
            Some(after) if (1..pool.placements().shards()).contains(&position.shards) => {
                pool.ids_before_division(position.shards, (kind, after), count, DEADLINE).await
            }
            after => pool.ids(kind, after, count, DEADLINE).await,
        };
        let page = page.map_err(|it| it.to_string())?;
        position.cursor = page.next;
        Ok(page.ids)
    }

    async fn list_range(
        &self,
        range: &IndexSelection,
        count: usize,
        position: &mut JobPosition,
    ) -> Result<Vec<String>, String> {
        let mut query = RawIndexQuery::of_selection(
            &self.system,
            IndexSelection { limit: count as u32, ..range.clone() },
        );
        // The handle of the job refuses a partial result.
        query.spec.allows_partial = true;
        query.spec.allows_any_order = true;
        match &position.cursor {
            Some(cursor) => query = query.parameter("after", cursor),
            None => position.progress.total = 0,
        }
        let page = query.run().await.and_then(|result| result.page_with(|_| Ok(())));
        // A deploy has built the index again.
        if matches!(page, Err(IndexError::Invalid(_))) {
            position.cursor = None;
        }
        let page = page.map_err(|it| it.to_string())?;
        position.cursor = page.next.map(String::from);
        position.progress.total += page.entries.len() as u64;
        position.progress.is_partial |= page.is_partial;
        Ok(page.entries.into_iter().map(|it| it.id).collect())
    }

    async fn visit_all(&self, plan: &JobPlan, ids: &[String], step: &mut JobStep) {
        let mut visits = Vec::new();
        for id in ids {
            visits.push(self.visit(plan, step.position.run, id));
        }
        let outcomes = join_all(visits).await;
        let progress = &mut step.position.progress;
        for (id, outcome) in ids.iter().zip(outcomes) {
            let (count, label) = match outcome {
                VisitOutcome::Visited => (&mut progress.visited, "visited"),
                VisitOutcome::Skipped => (&mut progress.skipped, "skipped"),
                VisitOutcome::Failed(reason) => {
                    if progress.failures.len() < FAILURES_MAX {
                        tracing::warn!(job = &*self.tenure.0, id = id.as_str(), "a job's visit has failed");
                        progress.failures.push((id.clone(), reason.chars().take(REASON_CHARS_MAX).collect()));
                    }
                    (&mut progress.failed, "failed")
                }
                VisitOutcome::Delayed(reason) => {
                    progress.delay = Some(reason);
                    continue;
                }
            };
            *count += 1;
            self.running
                .visits
                .get_or_create(&vec![("kind", plan.kind.clone()), ("outcome", label.to_owned())])
                .inc();
            step.done.push(id.clone());
        }
        step.after = ids.last().cloned();
    }

    async fn visit(&self, plan: &JobPlan, run: u64, id: &str) -> VisitOutcome {
        let entity = EntityTarget::new(format!("{}/{id}", plan.kind).into(), Some(self.system.core.clone()));
        let key = format!("job {run:x}");
        let keyed = KeyedMessage { key, message: plan.message, body: plan.body.clone(), share: None };
        match entity.ask(VisitEntity(keyed), DEADLINE).await {
            Ok(KeyedReply::Answer(answer)) if plan.is_fallible && is_error(&answer) => {
                VisitOutcome::Failed(json_of(&answer).unwrap_or_default().to_string())
            }
            Ok(KeyedReply::Answer(_) | KeyedReply::NotKept) => VisitOutcome::Visited,
            Ok(KeyedReply::Conflict | KeyedReply::OverShare) => {
                VisitOutcome::Failed("its idempotency key was refused".to_owned())
            }
            Err(error) => outcome_of(error),
        }
    }
}

fn outcome_of(error: AskError) -> VisitOutcome {
    let AskError { cause, outcome } = error;
    let is_set_aside = matches!(cause, Cause::Quarantined | Cause::Cancelled);
    if cause == Cause::NoSuchActor {
        VisitOutcome::Skipped
    } else if cause == Cause::Unsupported {
        VisitOutcome::Delayed("a host does not support the message: finish the rollout".to_owned())
    } else if outcome == Outcome::Unknown || (cause.is_passing() && !is_set_aside) {
        VisitOutcome::Delayed(format!("an entity does not answer ({cause})"))
    } else {
        VisitOutcome::Failed(format!("{error:#}"))
    }
}
