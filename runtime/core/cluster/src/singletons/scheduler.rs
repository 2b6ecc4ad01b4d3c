//! A singleton that runs a job on a schedule. A row of the first map records up to which time the job has run.

use std::error::Error;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use parking_lot::Mutex;
use synod_actors::env::Clock;
use synod_actors::idle_time::TimeSkips;
use synod_actors::links::Greetings;
use synod_actors::retry::Backoff;
use tokio::time::sleep;

use crate::kv::{Call, Compare, Consistency, Expect, Kv, Operation, Txn};
use crate::locks::{Leaseholder, Ownership};
use crate::node::Node;
use crate::service_error::ServiceError;
use crate::singletons::failures::panic_text;
use crate::singletons::health::SingletonHealth;
use crate::singletons::schedule::{OVERDUE_TIME, Schedule};
use crate::singletons::task::start_task;

/// The rows of schedules, by name. Each holds nanoseconds since the Unix epoch, in decimal.
const SCHEDULES: &str = "synod/names/schedules/";
/// The pause after a request to the map failed.
const RETRY: Duration = Duration::from_millis(200);
/// Maximum time between two readings of the wall clock, which may be set meanwhile.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of skipped runs that are counted at once.
const COUNTED_RUNS_MAX: usize = 10_000;
/// The pauses between the attempts of one run.
const BACKOFF: Backoff = Backoff::between(Duration::from_secs(1), Duration::from_secs(600));

type ScheduledJob =
    Arc<Mutex<dyn FnMut(ScheduledRun) -> LocalBoxFuture<'static, Result<(), Box<dyn Error>>> + Send>>;

/// One run of a scheduled job.
#[derive(Clone, Debug)]
pub struct ScheduledRun {
    due: SystemTime,
    ownership: Ownership,
}

/// The owner of a schedule.
struct Scheduler {
    key: String,
    schedule: Schedule,
    job: ScheduledJob,
    health: Arc<SingletonHealth>,
    map: Kv,
    clock: Arc<dyn Clock>,
    greetings: Arc<Greetings>,
    ownership: Ownership,
    /// The row as this node last saw it.
    row: Expect,
}

/// Why a scheduler stops waiting.
enum SchedulerWake {
    /// The run of this time is due.
    Due(SystemTime),
    /// The schedule counts from this time instead. That is not stored, because the clock may be wrong only for a moment.
    Restart(SystemTime),
}

impl ScheduledRun {
    /// When the run was due. An interrupted run is repeated with the same time, so it can serve as an idempotency key.
    #[must_use]
    pub const fn due(&self) -> SystemTime {
        self.due
    }

    /// The ownership of the node that runs it, for fencing.
    #[must_use]
    pub const fn ownership(&self) -> &Ownership {
        &self.ownership
    }
}

impl Node {
    /// Runs a job on a schedule, on one of the nodes that call this with the same name. It is a [singleton task](Node::singleton_task).
    ///
    /// The first run is at the first due time after the cluster first had the schedule. A run that loses its node is repeated.
    /// A panic counts as an error of [`Node::try_schedule`].
    /// Times that pass during a run, a failover or a stop of all nodes become one late run, which is due at the first of them.
    ///
    /// `synod status` reports a job that keeps failing, and a run that outlasts [`Schedule::overdue_after`], or the next due time by 30 s.
    /// No run is cut short, so give a job that can hang a timeout.
    ///
    /// # Errors
    /// [`ServiceError::Settings`] if the node has no cluster, or has a job or singleton of this name.
    pub fn schedule<F, T>(&self, name: &str, schedule: Schedule, mut job: F) -> Result<(), ServiceError>
    where
        F: FnMut(ScheduledRun) -> T + Send + 'static,
        T: Future<Output = ()> + 'static,
    {
        self.try_schedule(name, schedule, move |run| job(run).map(Ok))
    }

    /// As [`Node::schedule`], for a job that can fail. Each failure is logged, and counted in `synod_singleton_failures`.
    ///
    /// A failed run is repeated at least once, after pauses that double from a second to ten minutes. It is given up when
    /// the next run would be due before its next attempt.
    ///
    /// # Errors
    /// [`ServiceError::Settings`] if the node has no cluster, or has a job or singleton of this name.
    pub fn try_schedule<F, T>(&self, name: &str, schedule: Schedule, mut job: F) -> Result<(), ServiceError>
    where
        F: FnMut(ScheduledRun) -> T + Send + 'static,
        T: Future<Output = Result<(), Box<dyn Error>>> + 'static,
    {
        self.schedule_erased(name, schedule, Arc::new(Mutex::new(move |run| job(run).boxed_local())))
    }

    fn schedule_erased(&self, name: &str, schedule: Schedule, job: ScheduledJob) -> Result<(), ServiceError> {
        let (map, clock) = (self.cluster()?.map().clone(), self.env().clock.clone());
        let holder = Leaseholder::of(self)?;
        let health = SingletonHealth::register(self, "job", name)?;
        let key = format!("{SCHEDULES}{name}");
        let greetings = self.system().core.greetings.clone();
        start_task(holder, health.clone(), move |ownership| {
            let (key, schedule, map, clock) = (key.clone(), schedule.clone(), map.clone(), clock.clone());
            let (job, health, row) = (job.clone(), health.clone(), Expect::Absent);
            let greetings = greetings.clone();
            Scheduler { key, schedule, job, health, map, clock, greetings, ownership, row }.run().map(drop)
        });
        Ok(())
    }
}

impl Scheduler {
    /// Runs until the ownership is lost, or a run is given up.
    async fn run(mut self) -> Option<()> {
        self.health.note_schedule();
        let mut covered = match self.read().await {
            Some(covered) => covered,
            None => self.write(self.now()).await?,
        };
        let mut from = covered;
        loop {
            let (due, now) = match self.wait(from, covered).await {
                (SchedulerWake::Due(due), now) => (due, now),
                (SchedulerWake::Restart(time), _) => {
                    from = time;
                    continue;
                }
            };
            let was_closed = self.greetings.is_closed();
            let has_succeeded = !was_closed && self.run_once(due, now).await;
            // A closed cluster refuses the job's writes, so the run stays due.
            if was_closed || self.greetings.is_closed() {
                sleep(RETRY).await;
                continue;
            }
            covered = self.write(now).await?;
            from = covered;
            if !has_succeeded {
                // The cause may be this node, so another candidate gets the next run.
                return None;
            }
        }
    }

    /// Waits for the first due time after `from`. The job has run up to `covered`. Also gives the present time.
    async fn wait(&self, from: SystemTime, covered: SystemTime) -> (SchedulerWake, SystemTime) {
        let name = self.health.name.as_str();
        let answer = self.schedule.after(from);
        let due = answer.filter(|due| *due > from);
        let is_faulty = due != answer;
        if is_faulty {
            tracing::error!(name, "the job has no next run: its schedule has to return a later time");
        } else if due.is_none() {
            tracing::warn!(name, "the job has no next run: its schedule has ended, or has a gap");
        }
        self.health.expect_within(OVERDUE_TIME);
        loop {
            let now = self.now();
            if from < covered && covered <= now {
                return (SchedulerWake::Restart(covered), now);
            }
            if let Some(due) = due.filter(|due| *due <= now) {
                return (SchedulerWake::Due(due), now);
            }
            if self.schedule.is_rewound(from, now) {
                tracing::warn!(
                    name,
                    "the clock is behind the job's last run, so the job goes on from the present"
                );
                return (SchedulerWake::Restart(now), now);
            }
            if due.is_none() && now > from && self.schedule.after(now).is_some_and(|next| next > now) {
                return (SchedulerWake::Restart(now), now);
            }
            if !is_faulty {
                self.health.expect_within(OVERDUE_TIME);
            }
            let left = due.and_then(|due| due.duration_since(now).ok()).unwrap_or(Duration::MAX);
            if let Some(skips) = self.clock.time_skips() {
                skips.announce(left);
            }
            sleep(self.clock.timer_delay(left.min(POLL_INTERVAL))).await;
        }
    }

    /// One run for all times from `due` until `began`. Returns whether it has succeeded.
    async fn run_once(&self, due: SystemTime, began: SystemTime) -> bool {
        let _no_skips = self.clock.time_skips().map(TimeSkips::hold);
        let skipped = self.schedule.between(due, began).take(COUNTED_RUNS_MAX).count();
        if skipped > 0 {
            self.health.meters.skipped_runs.inc_by(skipped as u64);
            tracing::warn!(name = self.health.name, skipped, "the job is late, and skips runs");
        }
        let next = self.schedule.after(began);
        self.health.expect_within(self.schedule.run_time_max(began));
        let has_succeeded = self.attempts(due, next).await;
        if has_succeeded {
            self.health.note_success();
        }
        has_succeeded
    }

    /// Repeats a run until it succeeds. Gives `false` once a further attempt would delay the `next` run.
    async fn attempts(&self, due: SystemTime, next: Option<SystemTime>) -> bool {
        let (name, mut pauses) = (self.health.name.as_str(), BACKOFF.pauses(self.ownership.token()));
        let due_seconds = due.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        for attempt in 1_u64.. {
            let Err(error) = self.attempt(due).await else { return true };
            self.health.note_failure();
            let pause = pauses.take();
            if attempt > 1 && next.is_some_and(|next| self.now() + pause >= next) {
                tracing::error!(name, due_seconds, attempt, error, "the job failed, giving up this run");
                break;
            }
            tracing::warn!(name, due_seconds, attempt, error, ?pause, "the job failed, retrying");
            sleep(pause).await;
        }
        false
    }

    async fn attempt(&self, due: SystemTime) -> Result<(), String> {
        let start = || (self.job.lock())(ScheduledRun { due, ownership: self.ownership.clone() });
        match AssertUnwindSafe(async { start().await }).catch_unwind().await {
            Ok(result) => result.map_err(|error| error.to_string()),
            Err(panic) => Err(format!("it panicked: {}", panic_text(&*panic))),
        }
    }

    /// The time up to which the job has run.
    async fn read(&mut self) -> Option<SystemTime> {
        loop {
            match self.map.get(&self.key, Consistency::Linearizable).await {
                Ok(row) => {
                    let row = row.value?;
                    self.row = Expect::Index(row.index);
                    let nanos = std::str::from_utf8(&row.value).ok()?.parse().ok()?;
                    return Some(UNIX_EPOCH + Duration::from_nanos(nanos));
                }
                Err(error) => {
                    tracing::warn!(key = self.key, %error, "cannot read the schedule's row, retrying")
                }
            }
            sleep(RETRY).await;
        }
    }

    /// Records that the job has run up to this time, and gives the time back. `None` if this node is no longer the owner.
    ///
    /// An attempt with an unknown outcome may arrive after a later write. It then finds another index, and changes nothing.
    async fn write(&mut self, covered: SystemTime) -> Option<SystemTime> {
        let value = covered.duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos().to_string();
        loop {
            let put = Operation::Put { key: self.key.clone(), value: value.clone().into(), lease: None };
            let unchanged = Compare { key: self.key.clone(), expect: self.row.clone() };
            let txn =
                Txn { compare: vec![self.ownership.fence(), unchanged], then: vec![put], otherwise: vec![] };
            match self.map.txn(txn, Call::default()).await {
                Ok(outcome) if outcome.succeeded => {
                    self.row = Expect::Index(outcome.index);
                    return Some(covered);
                }
                // An earlier attempt took effect, or the ownership is lost.
                Ok(_) => return self.read().await.filter(|stored| *stored == covered),
                Err(error) => {
                    tracing::warn!(key = self.key, %error, "cannot write the schedule's row, retrying")
                }
            }
            sleep(RETRY).await;
        }
    }

    fn now(&self) -> SystemTime {
        UNIX_EPOCH + self.clock.wall()
    }
}
