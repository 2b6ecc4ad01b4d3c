//! The entity that stores a job: what it sends, how far it is, and the ids that are listed and not visited yet.
//!
//! All types here are stored, so give a new field a default.

use std::ops::Bound;
use std::time::Duration;

use actix::Message;
use bytes::Bytes;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use synod_macros::Wire;

use crate::features::jobs::progress::{JobProgress, JobState};
use crate::features::jobs::running::RunningJobs;
use crate::messages::indexes::IndexSelection;
use crate::model::collections::collection::Collection;
use crate::model::entity::{Entity, Live, Receive};
use crate::naming::keys::json::to_hex;

/// Ids by their hash, because an id may be too long for a key. One that is listed twice has one row.
pub(super) const QUEUE: Collection<String, String> = Collection::new("queue");
/// How soon a job goes on after its task has ended.
const RESUME_INTERVAL: Duration = Duration::from_secs(2);
/// A job that has finished with failures tells its present host so for a day.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);
const REPORTS: u32 = 8_640;
/// Maximum number of visits of one job at a time.
const BATCH_MAX: u32 = 250;

#[derive(Default, Serialize, Deserialize)]
pub(super) struct StoredJob {
    /// `None` unless it runs.
    plan: Option<JobPlan>,
    /// `None` before its start.
    position: Option<JobPosition>,
}

#[derive(Clone, Serialize, Deserialize, Wire)]
pub(super) struct JobPlan {
    pub(super) kind: String,
    /// `None` for the whole kind.
    pub(super) range: Option<IndexSelection>,
    pub(super) message: u32,
    pub(super) body: Bytes,
    /// Whether the method returns a `Result`.
    pub(super) is_fallible: bool,
    pub(super) per_second: u32,
}

#[derive(Clone, Default, Serialize, Deserialize, Wire)]
pub(super) struct JobPosition {
    /// Tells a repeated start from another job with the same name.
    fingerprint: u64,
    /// Tells it from an erased job with the same name.
    pub(super) run: u64,
    /// The number of recorded steps.
    steps: u64,
    /// Where the listing goes on.
    pub(super) cursor: Option<String>,
    pub(super) is_listed: bool,
    pub(super) progress: JobProgress,
    /// The number of shards when the listing of a kind began. It decides the order of the ids.
    #[serde(default)]
    pub(super) shards: u32,
}

/// What a task has done since its last batch.
#[derive(Default, Serialize, Deserialize, Wire)]
pub(super) struct JobStep {
    pub(super) position: JobPosition,
    pub(super) listed: Vec<String>,
    pub(super) done: Vec<String>,
    /// The next batch follows this id. Without one, it begins the queue.
    pub(super) after: Option<String>,
}

#[derive(Serialize, Deserialize, Wire)]
pub(super) struct JobBatch {
    pub(super) plan: JobPlan,
    pub(super) position: JobPosition,
    /// Empty at the end of the queue.
    pub(super) ids: Vec<String>,
}

/// Its answer is `None` if another job has the name.
#[derive(Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Option<JobProgress>")]
#[wire(id = "synod.jobs.Start")]
pub(super) struct StartJob {
    pub(super) plan: JobPlan,
    pub(super) fingerprint: u64,
}

#[derive(Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Option<JobProgress>")]
#[wire(id = "synod.jobs.Read")]
pub(super) struct ReadJob;

#[derive(Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Option<JobProgress>")]
#[wire(id = "synod.jobs.Cancel")]
pub(super) struct CancelJob;

#[derive(Message, Serialize, Deserialize, Wire)]
#[rtype(result = "()")]
#[wire(id = "synod.jobs.Resume")]
pub(super) struct ResumeJob;

#[derive(Message, Serialize, Deserialize, Wire)]
#[rtype(result = "()")]
#[wire(id = "synod.jobs.Report")]
pub(super) struct ReportFailures {
    /// The number of reports after this one.
    left: u32,
}

/// Records a step. Its answer is `None` if the task has to end.
#[derive(Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Option<JobBatch>")]
#[wire(id = "synod.jobs.Advance")]
pub(super) struct AdvanceJob {
    pub(super) token: u64,
    pub(super) step: Option<JobStep>,
}

synod_macros::interface!(pub(super) StoredJobApi = "synod.jobs" { StartJob, ReadJob, CancelJob, ResumeJob, ReportFailures, AdvanceJob });

pub(super) fn kind_of_jobs(kind: &str) -> String {
    format!("{}.jobs", kind.replace('@', "."))
}

impl Entity for StoredJob {
    /// Only the first one has the plan.
    type Event = Self;

    fn apply(&mut self, event: Self) {
        *self = Self { plan: event.plan.or(self.plan.take()), position: event.position };
    }
}

impl Receive<StartJob> for StoredJob {
    fn receive(job: &mut Live<'_, Self>, StartJob { plan, fingerprint }: StartJob) -> Option<JobProgress> {
        if let Some(position) = &job.position {
            return (position.fingerprint == fingerprint).then(|| position.progress.clone());
        }
        // So the start fails in a cluster that may not write rows yet.
        QUEUE.clear(job);
        let position = JobPosition { fingerprint, run: job.new_unique_id(), ..JobPosition::default() };
        job.persist(Self { plan: Some(plan), position: Some(position) });
        job.remind("resume", Duration::ZERO, ResumeJob);
        Some(JobProgress::default())
    }
}

impl Receive<ReadJob> for StoredJob {
    const IS_READING_METHOD: Option<bool> = Some(true);

    fn receive(job: &mut Live<'_, Self>, ReadJob: ReadJob) -> Option<JobProgress> {
        Some(job.position.as_ref()?.progress.clone())
    }
}

impl Receive<CancelJob> for StoredJob {
    fn receive(job: &mut Live<'_, Self>, CancelJob: CancelJob) -> Option<JobProgress> {
        if job.plan.is_some() {
            let position = job.position.clone()?;
            end(job, position, JobState::Cancelled);
        } else if job.position.is_some() {
            job.forget("report");
        }
        Some(job.position.as_ref()?.progress.clone())
    }
}

impl Receive<ResumeJob> for StoredJob {
    fn receive(job: &mut Live<'_, Self>, ResumeJob: ResumeJob) {
        let (Some(_), Some(position)) = (&job.plan, &job.position) else { return };
        job.settings::<RunningJobs>().ensure_task((job.turn.name.clone(), job.token()), &position.progress);
        job.remind("resume", RESUME_INTERVAL, ResumeJob);
    }
}

impl Receive<ReportFailures> for StoredJob {
    fn receive(job: &mut Live<'_, Self>, ReportFailures { left }: ReportFailures) {
        let Some(progress) = job.position.as_ref().map(|it| it.progress.clone()) else { return };
        job.settings::<RunningJobs>().report_failed(job.turn.name.clone(), progress, REPORT_INTERVAL * 3 / 2);
        if let Some(left) = left.checked_sub(1) {
            job.remind("report", REPORT_INTERVAL, ReportFailures { left });
        }
    }
}

impl Receive<AdvanceJob> for StoredJob {
    fn receive(job: &mut Live<'_, Self>, AdvanceJob { token, step }: AdvanceJob) -> Option<JobBatch> {
        let (plan, stored) = (job.plan.clone()?, job.position.clone()?);
        let expected = (job.token(), stored.run, stored.steps);
        let JobStep { mut position, listed, done, after } =
            step.unwrap_or(JobStep { position: stored, ..JobStep::default() });
        if (token, position.run, position.steps) != expected {
            return None;
        }
        for id in listed {
            QUEUE.put(job, key_of(&id), id);
        }
        for id in done {
            QUEUE.remove(job, key_of(&id));
        }
        let start = after.map_or(Bound::Unbounded, |id| Bound::Excluded(key_of(&id)));
        let size = (plan.per_second / 10).clamp(1, BATCH_MAX) as usize;
        let rows = QUEUE.range((start, Bound::<String>::Unbounded)).page(job, size).rows;
        if rows.is_empty() && QUEUE.range(..).first(job).is_none() {
            if position.is_listed {
                position.progress.total = position.progress.done();
                let has_failures = position.progress.failed > 0;
                end(job, position, JobState::Finished);
                if has_failures {
                    job.remind("report", Duration::ZERO, ReportFailures { left: REPORTS });
                }
                return None;
            }
            // Later reads need not pass the removed rows.
            QUEUE.clear(job);
        }
        position.steps += 1;
        job.persist(Self { plan: None, position: Some(position.clone()) });
        Some(JobBatch { plan, position, ids: rows.into_iter().map(|(_, id)| id).collect() })
    }
}

/// Drops the plan, the queue and the reminder.
fn end(job: &mut Live<'_, StoredJob>, mut position: JobPosition, state: JobState) {
    (position.cursor, position.progress.delay, position.progress.state) = (None, None, state);
    job.delete();
    job.persist(StoredJob { plan: None, position: Some(position) });
}

fn key_of(id: &str) -> String {
    to_hex(&digest(&SHA256, id.as_bytes()).as_ref()[..16])
}
