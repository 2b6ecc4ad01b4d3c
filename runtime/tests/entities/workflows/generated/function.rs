//! The workflow that runs a program with real steps and combinators, and records what it sees.

use std::cell::RefCell;
use std::future::poll_fn;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, SystemTime};

use futures_util::future::{LocalBoxFuture, join, join_all, try_join_all};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use parking_lot::{Mutex, MutexGuard};
use synod::prelude::*;
use synod::protocols::prng::Prng;
use tokio::time::{Instant, sleep};

use super::program::{Action, Afterwards, Attempts, Block, Form, Mode, Statement, Step};
use super::record::{Effect, Record, Run, Seen};

/// How many entities the cases of a cluster share.
pub(super) const ENTITIES: usize = 61;

/// What survives the hosts.
pub(super) struct Recorder {
    pub(super) seed: u64,
    pub(super) began: (Instant, SystemTime),
    pub(super) records: Vec<Mutex<Record>>,
    /// When any workflow last entered a new step, or paused for a new reason.
    pub(super) progress_ms: Mutex<u64>,
}

/// The settings of a host.
pub(super) struct Deployment {
    pub(super) version: usize,
    pub(super) programs: Vec<Block>,
    pub(super) recorder: Arc<Recorder>,
}

/// The step that asks for an effect.
#[derive(Clone, Debug, Wire, Serialize, Deserialize)]
pub(crate) struct Origin {
    case: u32,
    name: String,
    run: u32,
    after: u32,
    /// So many attempts fail.
    failures: u32,
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Script {
    /// Each as a case and an index into its effects.
    effects: Vec<(u32, u64)>,
}

#[entity("script")]
impl Script {
    fn apply(&mut self, effect: (u32, u64)) {
        self.effects.push(effect);
    }

    pub(crate) fn note(script: &mut Live<Self>, origin: Origin) -> u64 {
        persist(script, &origin, Action::Ask)
    }

    pub(crate) fn effects(&self) -> Vec<(u32, u64)> {
        self.effects.clone()
    }

    /// Gives the number of the run that ends it, also as the reason of an error.
    pub(crate) async fn follow(
        flow: Workflow<Self>,
        case: u32,
        continues: bool,
        earlier: Option<u32>,
    ) -> Result<u32, StepError> {
        let deployment = flow.settings::<Deployment>();
        let (recorder, version) = (&*deployment.recorder, deployment.version);
        let run = {
            let runs = &mut recorder.records[case as usize].lock().runs;
            runs.push(Run { version, ..earlier.map(|it| runs[it as usize].clone()).unwrap_or_default() });
            runs.len() as u32 - 1
        };
        let rng = Prng::fork(recorder.seed, (u64::from(case) << 32) + u64::from(run)).into();
        let function = Function { flow: &flow, recorder, case, run, rng };
        let suffix = if earlier.is_some() { "+" } else { "" };
        function.block(&deployment.programs[case as usize], suffix).await.map_err(|_| StepError::new(run))?;
        if continues {
            return flow.continue_as(Script::at(flow.entity_id()).follow(case, false, Some(run))).await;
        }
        Ok(run)
    }

    pub(crate) async fn assist(flow: Workflow<Self>, origin: Origin, ms: u64) -> Result<u64, StepError> {
        flow.sleep("wait", Duration::from_millis(ms)).await?;
        let once = flow.with_retry(RetryPolicy::fail_after(1));
        once.change("note", move |script| persist(script, &origin, Action::Child)).await
    }
}

pub(super) fn entity_of(case: usize) -> String {
    (case % ENTITIES).to_string()
}

fn persist(script: &mut Live<Script>, origin: &Origin, action: Action) -> u64 {
    let (number, fails) = script.settings::<Deployment>().recorder.attempt(origin, action, None);
    script.persist((origin.case, number));
    if fails {
        // Unlike `panic!`, this prints nothing.
        resume_unwind(Box::new("on purpose"));
    }
    number
}

impl Recorder {
    pub(super) fn now_ms(&self) -> u64 {
        self.began.0.elapsed().as_millis() as u64
    }

    /// Gives the attempt's number, and whether it fails.
    fn attempt(&self, origin: &Origin, action: Action, key: Option<String>) -> (u64, bool) {
        let (effects, name) = (&mut self.records[origin.case as usize].lock().effects, origin.name.clone());
        let fails = effects.iter().filter(|it| it.name == name).count() < origin.failures as usize;
        let (run, after, is_durable) = (origin.run as usize, origin.after as usize, key.is_some());
        effects.push(Effect { name, action, run, after, at_ms: self.now_ms(), key, fails, is_durable });
        (effects.len() as u64 - 1, fails)
    }
}

type Ended = Result<(), StepError>;
type Branch<'a> = LocalBoxFuture<'a, Ended>;

struct Function<'a> {
    flow: &'a Workflow<Script>,
    recorder: &'a Recorder,
    case: u32,
    run: u32,
    rng: RefCell<Prng>,
}

impl Function<'_> {
    /// `suffix` ends each name. It has the rounds of the loops around the block.
    fn block<'a>(&'a self, block: &'a Block, suffix: &'a str) -> Branch<'a> {
        Box::pin(async move {
            for statement in block {
                self.statement(statement, suffix).await?;
            }
            Ok(())
        })
    }

    async fn statement(&self, Statement { id, form, blocks }: &Statement, suffix: &str) -> Ended {
        let name = format!("{id}{suffix}");
        let block = |at: usize| self.block(&blocks[at], suffix);
        let own = |step| self.step(&name, step).map(|result| result.map(drop)).boxed_local();
        let all = 0..blocks.len();
        match *form {
            Form::Step(step) => own(step).await,
            Form::If(step) => block(self.step(&name, step).boxed_local().await? as usize % 2).await,
            Form::Loop(rounds) => {
                for round in 0..rounds {
                    self.block(&blocks[0], &format!("{suffix}.{round}")).await?;
                }
                Ok(())
            }
            Form::Compensate | Form::Recover => {
                let Err(error) = block(0).await else { return Ok(()) };
                block(1).await?;
                if matches!(form, Form::Recover) { Ok(()) } else { Err(error) }
            }
            Form::Join => join_all(all.map(block)).await.into_iter().collect(),
            Form::TryJoin => try_join_all(all.map(block)).await.map(drop),
            Form::FanOut(limit) => {
                self.flow.fan_out(all, limit, async |at| block(at).await).await.into_iter().collect()
            }
            Form::Select => block(2 * self.select(all.step_by(2).map(block).collect()).await? + 1).await,
            Form::Stream => {
                let item = |at| block(at).map(move |result| result.map(|()| at));
                let mut items: FuturesUnordered<_> = all.step_by(2).map(item).collect();
                while let Some(at) = items.next().await {
                    block(at? + 1).await?;
                }
                Ok(())
            }
            Form::Pinned(afterwards) => {
                let mut pinned = block(0);
                for at in all.skip(1).step_by(2) {
                    if self.select(vec![Box::pin(&mut pinned), block(at)]).await? == 0 {
                        return Ok(());
                    }
                    block(at + 1).await?;
                }
                if afterwards == Afterwards::Await { pinned.await } else { Ok(()) }
            }
            Form::Reenter(step, afterwards) => {
                for at in all.step_by(2) {
                    if self.select(vec![own(step), block(at)]).await? == 0 {
                        return Ok(());
                    }
                    block(at + 1).await?;
                }
                if afterwards == Afterwards::Await { own(step).await } else { Ok(()) }
            }
            Form::Timeout(step) => self.select(vec![own(step), block(0)]).await.map(drop),
            Form::UntilCancel(step) => join(own(step), block(0)).map(|(one, other)| one.and(other)).await,
            Form::Patched => {
                let is_new = self.flow.patched(&name);
                self.record().runs[self.run as usize].patches.insert(name.clone(), is_new);
                block(is_new.into()).await
            }
        }
    }

    /// Gives the winner, and drops the others. As in `tokio::select!`, each poll begins at a random branch.
    async fn select(&self, mut branches: Vec<Branch<'_>>) -> Result<usize, StepError> {
        poll_fn(|context| {
            let first = self.rng.borrow_mut().below(branches.len() as u64) as usize;
            for at in (first..branches.len()).chain(0..first) {
                if let Poll::Ready(result) = branches[at].poll_unpin(context) {
                    return Poll::Ready(result.map(|()| at));
                }
            }
            Poll::Pending
        })
        .await
    }

    async fn step(&self, name: &str, step: Step) -> Result<u64, StepError> {
        let entered_ms = *self.record().entered_ms.entry(name.to_owned()).or_insert_with(|| {
            *self.recorder.progress_ms.lock() = self.recorder.now_ms();
            self.recorder.now_ms()
        });
        let result = self.perform(name, step, entered_ms).await;
        let seen = match &result {
            Ok(value) => {
                self.record().taken_ms.entry(name.to_owned()).or_insert(self.recorder.now_ms());
                Seen::Value(*value)
            }
            Err(error) if error.is_cancelled() => Seen::Cancelled(error.outcome()),
            Err(error) => Seen::Failed(error.outcome()),
        };
        self.record().runs[self.run as usize].taken.push((name.to_owned(), seen));
        result
    }

    async fn perform(&self, name: &str, step: Step, entered_ms: u64) -> Result<u64, StepError> {
        let time = Duration::from_millis(step.ms);
        let (policy, failures) = match step.attempts {
            Attempts::Succeed => (RetryPolicy::default(), 0),
            Attempts::JustInTime => (RetryPolicy::fail_after(1).timeout(time + Duration::from_millis(50)), 0),
            Attempts::FailOnce => (RetryPolicy::default(), 1),
            Attempts::PauseOnce => (RetryPolicy::pause_after(1), 1),
            Attempts::FailAlways => (RetryPolicy::fail_after(2), u32::MAX),
        };
        let flow = match step.mode {
            Mode::Ordinary => self.flow.with_retry(policy),
            Mode::Strict => self.flow.strict().with_retry(policy),
            Mode::WithoutCancel => self.flow.without_cancel().with_retry(policy),
        };
        let after = self.record().runs[self.run as usize].taken.len() as u32;
        let origin = Origin { case: self.case, name: name.to_owned(), run: self.run, after, failures };
        let other = || Script::at(entity_of(self.case as usize + usize::from(name.as_bytes()[0] % 4)));
        // After `continue_as`, only signals have new names.
        let label = name.replace('+', "");
        match step.action {
            Action::Change => {
                flow.change(label, move |script| persist(script, &origin, Action::Change)).await
            }
            Action::Ask => flow.ask(label, other().note(origin)).await,
            Action::Call => flow.call(label, async |key| self.call(&origin, step, key).await).await,
            Action::Child => flow.child(label, other().assist(origin, step.ms)).await,
            Action::Sleep => flow.sleep(label, time).await.map(|()| 0),
            Action::SleepUntil => {
                let date = self.recorder.began.1 + Duration::from_millis(entered_ms) + time;
                flow.sleep_until(label, date).await.map(|()| 0)
            }
            Action::Signal => flow.signal::<u64>(name, time).await.map(Option::unwrap_or_default),
        }
    }

    async fn call(&self, origin: &Origin, step: Step, key: String) -> Result<u64, CallError> {
        let (number, fails) = self.recorder.attempt(origin, Action::Call, Some(key));
        if step.ms > 0 {
            sleep(Duration::from_millis(step.ms)).await;
        }
        match step.attempts {
            Attempts::FailAlways if number.is_multiple_of(2) => Err(CallError::permanent("declined")),
            _ if fails => Err(CallError::retry("it is busy")),
            _ => Ok(number),
        }
    }

    fn record(&self) -> MutexGuard<'_, Record> {
        self.recorder.records[self.case as usize].lock()
    }
}
