//! An entity whose workflow follows a list of steps, and the outside world that it calls.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, join_all, select_all};
use parking_lot::Mutex;
use synod::prelude::*;
use synod::services::entities::{CallAttempt, WorkflowHandle, WorkflowOptions, WorkflowStatus};
use tokio::time::sleep;

use crate::entities::world::{NAMES, TIMEOUT, World, run_cluster, run_with};

#[derive(Clone, Debug, Wire, Serialize, Deserialize)]
pub(crate) struct Step {
    pub(crate) name: String,
    action: Action,
    /// Zero for the kind's policy.
    attempts: u32,
    ignores_cancel: bool,
}

#[derive(Clone, Debug, Wire, Serialize, Deserialize)]
pub(crate) enum Action {
    Change,
    /// Asks the job with this id.
    Ask(String),
    Call,
    Sleep(u64),
    Signal(u64),
    /// Steps that the outside world lists under this step's name, all or the first one.
    Join,
    Race,
    Panic,
    /// A call that a cancel ends.
    Interruptible,
}

pub(crate) fn step(name: &str, action: Action) -> Step {
    Step { name: name.to_owned(), action, attempts: 0, ignores_cancel: false }
}

impl Step {
    pub(crate) fn failing_after(self, attempts: u32) -> Self {
        Self { attempts, ..self }
    }

    pub(crate) fn without_cancel(self) -> Self {
        Self { ignores_cancel: true, ..self }
    }
}

/// What happens to the steps of one name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mishap {
    Fails,
    Refuses,
    Panics,
    /// Until the mishap is removed.
    Stalls,
}

#[derive(Clone, Debug)]
pub(crate) struct Attempt {
    pub(crate) workflow: String,
    pub(crate) step: String,
    pub(crate) key: String,
    /// The results of the steps before it.
    pub(crate) after: Vec<String>,
}

#[derive(Default)]
pub(crate) struct Outside {
    pub(crate) attempts: Vec<Attempt>,
    pub(crate) mishaps: BTreeMap<String, Mishap>,
    pub(crate) branches: BTreeMap<String, Vec<Step>>,
    /// The steps of a later version of the program, in place of those in the arguments.
    pub(crate) program: Option<Vec<Step>>,
    /// Whether the steps that follow a cancel are taken with `without_cancel`.
    pub(crate) goes_on_after_cancel: bool,
    /// Every so many attempts fails. Zero for none.
    pub(crate) failing: usize,
    /// Makes each result differ from that of any other attempt.
    counter: u64,
    /// Each function in memory holds a clone.
    pub(crate) functions: Arc<()>,
    /// Each running attempt of an interruptible call holds a clone.
    pub(crate) interruptible: Arc<()>,
    /// The node of each such attempt.
    pub(crate) nodes: Vec<String>,
}

pub(crate) type Shared = Arc<Mutex<Outside>>;

impl Outside {
    pub(crate) fn attempts_at(&self, step: &str) -> usize {
        self.attempts.iter().filter(|attempt| attempt.step == step).count()
    }

    fn draw(&mut self) -> String {
        self.counter += 1;
        self.counter.to_string()
    }
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Job {
    /// Each as `WORKFLOW STEP=RESULT`.
    notes: Vec<String>,
}

#[entity("job", clients)]
impl Job {
    fn apply(&mut self, note: String) {
        self.notes.push(note);
    }

    pub(crate) fn note(job: &mut Live<Self>, workflow: String, step: String) -> String {
        let outside = job.settings::<Mutex<Outside>>();
        let result = outside.lock().draw();
        let mishap = outside.lock().mishaps.get(&step).copied();
        job.persist(format!("{workflow} {step}={result}"));
        assert_ne!(mishap, Some(Mishap::Panics), "on purpose");
        result
    }

    pub(crate) fn notes(&self) -> Vec<String> {
        self.notes.clone()
    }

    pub(crate) fn hand_over(job: &mut Live<Self>, to: String, id: String, steps: Vec<Step>) {
        Job::at(to).follow(steps).send(&id, job);
        job.delete();
    }

    /// Gives `STEP=RESULT` for each step. It goes on after an error.
    pub(crate) async fn follow(workflow: Workflow<Self>, steps: Vec<Step>) -> Result<Vec<String>, StepError> {
        let outside = workflow.settings::<Mutex<Outside>>();
        let _function = outside.lock().functions.clone();
        let program = outside.lock().program.clone();
        let mut results = Vec::new();
        let mut own = workflow.clone();
        for step in program.unwrap_or(steps) {
            let result = take(&own, step, &results).await;
            if result.contains("cancelled") && outside.lock().goes_on_after_cancel {
                own = workflow.without_cancel();
            }
            results.push(result);
        }
        Ok(results)
    }
}

fn take<'a>(workflow: &'a Workflow<Job>, step: Step, after: &'a [String]) -> LocalBoxFuture<'a, String> {
    let Step { name, action, attempts, ignores_cancel } = step;
    let (outside, id, label) =
        (workflow.settings::<Mutex<Outside>>(), workflow.id().to_owned(), name.clone());
    let policy = RetryPolicy::fail_after(attempts).timeout(Duration::from_secs(1));
    let own = if attempts == 0 { workflow.clone() } else { workflow.with_retry(policy) };
    let own = if ignores_cancel { own.without_cancel() } else { own };
    let branches = outside.lock().branches.get(&name).cloned().unwrap_or_default();
    let branches = branches.into_iter().map(move |step| take(workflow, step, after));
    async move {
        let result = match action {
            Action::Change => own.change(&name, move |job| Job::note(job, id, label)).await,
            Action::Ask(other) => own.ask(&name, Job::at(other).note(id, label)).await,
            Action::Call => {
                let attempt =
                    |key| Attempt { workflow: id.clone(), step: label.clone(), key, after: after.to_vec() };
                own.call(&name, async |key| call(&outside, attempt(key)).await).await
            }
            Action::Interruptible => {
                let run = async |attempt: CallAttempt| -> Result<String, CallError> {
                    let _running = outside.lock().interruptible.clone();
                    outside.lock().nodes.push(attempt.node().name().to_string());
                    let (workflow, step, key) = (id.clone(), label.clone(), attempt.key().to_owned());
                    call(&outside, Attempt { workflow, step, key, after: after.to_vec() }).await
                };
                own.interruptible().call_with(&name, run).await
            }
            Action::Sleep(ms) => {
                own.sleep(&name, Duration::from_millis(ms)).await.map(|()| "slept".to_owned())
            }
            Action::Signal(ms) => {
                let signal = own.signal::<String>(&name, Duration::from_millis(ms)).await;
                signal.map(|signal| signal.unwrap_or("none".to_owned()))
            }
            Action::Join => return join_all(branches).await.join(" "),
            Action::Race => return select_all(branches).await.0,
            Action::Panic => panic!("on purpose"),
        };
        let failure = |error: StepError| {
            format!("{}:{:?}", if error.is_cancelled() { "cancelled" } else { "failed" }, error.outcome())
        };
        format!("{name}={}", result.unwrap_or_else(failure))
    }
    .boxed_local()
}

async fn call(outside: &Shared, attempt: Attempt) -> Result<String, CallError> {
    let step = attempt.step.clone();
    outside.lock().attempts.push(attempt);
    let mishap = || outside.lock().mishaps.get(&step).copied();
    sleep(Duration::from_millis(20)).await;
    while mishap() == Some(Mishap::Stalls) {
        sleep(Duration::from_millis(20)).await;
    }
    let (mishap, mut outside) = (mishap(), outside.lock());
    match mishap {
        Some(Mishap::Fails) => Err(std::io::Error::other("it is down"))?,
        Some(Mishap::Refuses) => Err(CallError::permanent("declined")),
        Some(Mishap::Panics) => panic!("on purpose"),
        _ if outside.attempts.len().is_multiple_of(outside.failing) => Err(CallError::retry("it is busy")),
        Some(Mishap::Stalls) | None => Ok(outside.draw()),
    }
}

pub(crate) fn kinds(outside: &Shared, options: WorkflowOptions) -> Kinds {
    Kinds::default().entity::<Job>().with_workflow_options("job", options).with_settings(outside.clone())
}

/// Runs a test on hosts of jobs.
pub(crate) fn with_jobs(test: impl AsyncFnOnce(&Site)) {
    with_options(|_| (), test);
}

pub(crate) fn with_options(options: impl FnOnce(&mut WorkflowOptions), test: impl AsyncFnOnce(&Site)) {
    let (outside, mut changed) = (Shared::default(), WorkflowOptions::default());
    options(&mut changed);
    run_with(kinds(&outside, changed), 1 << 20, 1, async |world| test(&Site { world, outside }).await);
}

/// The same in a cluster, which takes backups and tells clients where its hosts are.
pub(crate) fn with_jobs_in_cluster(test: impl AsyncFnOnce(Site)) {
    run_cluster(&NAMES, 1, async |world| {
        let outside = Shared::default();
        world.restart(Some(kinds(&outside, WorkflowOptions::default()))).await;
        test(Site { world, outside }).await;
    });
}

pub(crate) struct Site {
    pub(crate) world: World,
    pub(crate) outside: Shared,
}

impl Site {
    pub(crate) fn job(&self, id: &str) -> JobRef {
        self.world.node("writer").entities_of::<Job>().unwrap().get(id)
    }

    /// Starts a workflow of the job `one`.
    pub(crate) async fn start(&self, id: &str, steps: &[Step]) -> WorkflowHandle<JobFollow> {
        self.job("one").follow(steps.to_vec()).start(id).await.unwrap()
    }

    pub(crate) fn set(&self, step: &str, mishap: Option<Mishap>) {
        let mishaps = &mut self.outside.lock().mishaps;
        mishaps.remove(step);
        mishaps.extend(mishap.map(|mishap| (step.to_owned(), mishap)));
    }

    pub(crate) fn attempts(&self, step: &str) -> usize {
        self.outside.lock().attempts_at(step)
    }

    pub(crate) async fn notes(&self, job: &str) -> Vec<String> {
        self.job(job).notes().deadline(TIMEOUT).await.unwrap()
    }

    /// Kills all hosts, and waits until the jobs answer again.
    pub(crate) async fn restart(&self) {
        self.world.restart(None).await;
        self.notes("one").await;
    }
}

/// The results of a workflow that ends soon.
pub(crate) async fn results(workflow: &WorkflowHandle<JobFollow>) -> Vec<String> {
    match workflow.status(3 * TIMEOUT).await {
        Ok(WorkflowStatus::Done(results)) => results,
        other => panic!("{} has no result: {other:?}", workflow.raw().id()),
    }
}

pub(crate) async fn seconds(count: u64) {
    sleep(Duration::from_secs(count)).await;
}
