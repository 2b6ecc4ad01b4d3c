//! Runs many cases at once on simulated nodes: plays their callers, their operator, the faults and the deploy.

use std::cell::Cell;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use futures_util::future::{join, join_all, join4};
use parking_lot::{Mutex, MutexGuard};
use synod::prelude::*;
use synod::protocols::prng::Prng;
use synod::protocols::sim::NetworkConfig;
use synod::services::entities::{
    WorkflowHandle, WorkflowOptions, WorkflowQuery, WorkflowReport, WorkflowState,
};
use tokio::time::{Instant, sleep, sleep_until};

use super::function::{Deployment, ENTITIES, Recorder, Script, ScriptFollow, ScriptRef, entity_of};
use super::generator::{DEPLOY_MS, GRID_MS, Scenario};
use super::program::{Case, Signal};
use super::record::{End, Inspection, Record, SentSignal, is_exhaustion, is_limit};
use crate::entities::world::budgeted;
use crate::entities::world::{ALL, NAMES, TIMEOUT};
use crate::sim_nodes::{SimNodes, named};

/// An open workflow hangs if none has entered a new step for so long. The timeout of a call is longer.
const QUIET_MAX_MS: u64 = 30_000;
/// How often an operator resumes a workflow that pauses for one reason.
const RESUMES_MAX: usize = 3;

/// Gives the record of each case.
pub(super) fn run_cases(scenario: Scenario, cases: &[Case]) -> Vec<Record> {
    let story = async |simulation| {
        let (nodes, hosts) = (SimNodes::new(simulation), &NAMES[..scenario.hosts]);
        let writer = nodes.builder("writer", nodes.env("writer"), hosts).start().await.unwrap();
        writer.reach_entities(hosts, &entity_options()).unwrap();
        let began = (Instant::now(), UNIX_EPOCH + writer.system().env().clock.wall());
        let records = cases.iter().map(|_| Mutex::default()).collect();
        let recorder =
            Arc::new(Recorder { seed: scenario.seed, began, records, progress_ms: DEPLOY_MS.into() });
        let trial = Trial { nodes, hosts, writer, scenario, cases, recorder };
        trial.deploy(0).await;
        let caller = |number| {
            Caller { trial: &trial, number, id: number.to_string(), has_sent_cancel: false.into() }.follow()
        };
        join(trial.faults(), join_all((0..cases.len()).map(caller))).await;
        trial.collect().await
    };
    simulate(scenario.seed, &ALL, story).value
}

fn entity_options() -> EntityOptions {
    EntityOptions { shards: 2, idle: Duration::from_secs(2), ..EntityOptions::default() }
}

struct Trial<'a> {
    nodes: SimNodes,
    hosts: &'a [&'a str],
    writer: Node,
    scenario: Scenario,
    cases: &'a [Case],
    recorder: Arc<Recorder>,
}

impl Trial<'_> {
    async fn deploy(&self, version: usize) {
        self.hosts.iter().for_each(|name| drop(self.nodes.kill_if_running(name)));
        for name in self.hosts {
            self.start(name, version).await;
        }
    }

    async fn start(&self, name: &str, version: usize) {
        let mut options = WorkflowOptions::default();
        options.calls_max = self.scenario.calls_max;
        if self.scenario.has_small_histories && version == 0 {
            (options.steps_max, options.bytes_max) = [(60, 60), (6, 4_000)][self.scenario.seed as usize % 2];
        }
        let programs = self.cases.iter().map(|case| case.version(version)).collect();
        let deployment = Arc::new(Deployment { version, programs, recorder: self.recorder.clone() });
        let kinds = Kinds::default().entity::<Script>().with_workflow_options("script", options);
        let kinds = if self.scenario.is_lax { kinds.with_lax_workflow_starts() } else { kinds };
        let kinds = if self.scenario.is_upgrading { kinds.with_unobserved_workflow_starts() } else { kinds };
        let kinds = budgeted(kinds, self.scenario.seed);
        let builder = self.nodes.builder(name, self.nodes.env(name), &[self.hosts, &["writer"]].concat());
        let builder = if self.scenario.is_upgrading { builder.found_unfinished() } else { builder };
        let node = builder.start().await.unwrap();
        node.host_entities(self.hosts, kinds.with_settings(deployment), entity_options()).await.unwrap();
        self.nodes.insert(name, node);
    }

    async fn faults(&self) {
        let mut rng = Prng::fork(self.scenario.seed, 300);
        for from_ms in [2_000, 4_400] {
            self.fault(from_ms, &mut rng).await;
        }
        for host in self.nodes.running().iter().filter(|_| self.scenario.is_upgrading) {
            self.until(DEPLOY_MS - 1_000).await;
            assert!(!host.fixes_awaiting_upgrade().is_empty());
            host.finish_upgrade().await.unwrap();
        }
        self.until(DEPLOY_MS + rng.below(20)).await;
        let date_ms = self.writer.system().env().clock.wall().as_millis() as u64;
        for mut record in self.recorder.records.iter().map(Mutex::lock) {
            record.deploy_ms = self.recorder.now_ms();
            record.deploy_date_ms = date_ms;
        }
        self.deploy(1).await;
        for after_ms in [1_400, 4_000, 7_000] {
            self.fault(DEPLOY_MS + after_ms, &mut rng).await;
        }
        self.resume_children().await;
    }

    /// The small limits of the first version can also pause a child, which has no caller to resume it.
    async fn resume_children(&self) {
        let (entities, mut paused) = (self.writer.entities().unwrap(), WorkflowQuery::default());
        paused.state = Some(WorkflowState::Paused);
        for it in entities.workflows(&paused, TIMEOUT).await.unwrap().workflows {
            if it.workflow.as_deref() == Some("script.Assist") && it.reason.is_some_and(|it| is_limit(&it)) {
                // A cancel may have ended it meanwhile.
                let _ =
                    answer_of(async || entities.workflow("script", &it.entity, &it.id).resume().await).await;
            }
        }
    }

    async fn fault(&self, from_ms: u64, rng: &mut Prng) {
        self.until(from_ms + GRID_MS * rng.below(5) + rng.below(10)).await;
        let (simulation, name) = (&self.nodes.simulation, *rng.pick(self.hosts).expect("there are hosts"));
        let (kind, lasts) = (rng.below(5), Duration::from_millis(rng.between(100, 1_600)));
        match kind {
            0 => simulation.pause(&named(name)),
            1 => simulation.partition(&[named(name)]),
            2 | 3 if self.hosts.len() > 1 => {
                // The host goes on with rounds that it cannot commit.
                simulation.partition_one_way(&[named(name)]);
                sleep(lasts / 4).await;
                self.nodes.kill(name);
            }
            _ => self.nodes.kill(name),
        }
        sleep(lasts).await;
        simulation.weather(NetworkConfig::calm());
        simulation.resume(&named(name));
        if self.nodes.living(name).is_none() {
            self.start(name, usize::from(from_ms > DEPLOY_MS)).await;
        }
    }

    async fn collect(&self) -> Vec<Record> {
        // Messages of dropped steps are still under way.
        sleep(Duration::from_secs(4)).await;
        let (entities, records) = (self.writer.entities().unwrap(), &self.recorder.records);
        for entity in 0..ENTITIES {
            for (case, number) in self.script(entity).effects().deadline(TIMEOUT).await.unwrap() {
                let effect = &mut records[case as usize].lock().effects[number as usize];
                assert!(!std::mem::replace(&mut effect.is_durable, true), "{effect:?} is stored twice");
            }
        }
        for open in entities.workflows(&WorkflowQuery::default(), TIMEOUT).await.unwrap().workflows {
            let report = entities.inspect_workflow("script", &open.entity, &open.id, TIMEOUT).await.unwrap();
            if let Some(case) = report.and_then(|it| it.arguments["origin"]["case"].as_u64()) {
                records[case as usize].lock().has_open_child = true;
            }
        }
        records.iter().map(|record| record.lock().clone()).collect()
    }

    fn script(&self, case: usize) -> ScriptRef {
        self.writer.entities_of::<Script>().unwrap().get(entity_of(case))
    }

    async fn until(&self, ms: u64) {
        sleep_until(self.recorder.began.0 + Duration::from_millis(ms)).await;
    }
}

struct Caller<'a> {
    trial: &'a Trial<'a>,
    number: usize,
    id: String,
    has_sent_cancel: Cell<bool>,
}

impl Caller<'_> {
    async fn follow(self) {
        let Self { trial, number, .. } = self;
        let (case, script) = (&trial.cases[number], trial.script(number));
        trial.until(case.start_ms).await;
        let start =
            async || script.follow(number as u32, case.continues, None).start(&self.id).await.map(drop);
        answer_of(start).await.expect("the workflow starts");
        let cancel = async {
            sleep(Duration::from_millis(case.cancel_ms?)).await;
            self.has_sent_cancel.set(true);
            answer_of(async || self.handle().cancel().await).await.ok()?;
            Some(trial.recorder.now_ms())
        };
        let before_deploy = async {
            if !case.edits.is_empty() {
                trial.until(DEPLOY_MS - GRID_MS / 2).await;
                self.inspect().await;
            }
        };
        let signals = join_all(case.signals.iter().map(|signal| self.signal(signal)));
        let (end, cancelled_ms, mut signals, ()) =
            join4(self.operate(), cancel, signals, before_deploy).await;
        for sent in signals.iter_mut().filter(|sent| sent.answer.is_ok()) {
            sent.repeat = Some(self.send(&sent.signal).await);
        }
        let mut record = self.record();
        (record.end, record.cancelled_ms, record.signals) = (end, cancelled_ms, signals);
    }

    /// Inspects the workflow until it ends, and resumes it whenever it pauses.
    async fn operate(&self) -> End {
        let (recorder, mut rng) =
            (&self.trial.recorder, Prng::fork(self.trial.scenario.seed, self.number as u64));
        while recorder.now_ms() < *recorder.progress_ms.lock() + QUIET_MAX_MS {
            self.trial.until(GRID_MS * (recorder.now_ms() / GRID_MS + rng.between(1, 30))).await;
            let Some(report) = self.inspect().await else { continue };
            let reason = report.summary.reason.unwrap_or_default();
            if report.summary.state == WorkflowState::Ended {
                self.record().untaken_signals = report.untaken_signals;
                let failed = || End::Failed(reason.parse().expect(&reason));
                return report.result.as_u64().map_or_else(failed, |run| End::Done(run as usize));
            }
            if report.summary.state != WorkflowState::Paused {
                continue;
            }
            if self.record().pauses.iter().filter(|it| **it == reason).count() == RESUMES_MAX {
                return End::StaysPaused;
            }
            if is_limit(&reason) && recorder.now_ms() <= DEPLOY_MS {
                self.trial.until(DEPLOY_MS).await;
                continue;
            }
            // The cancel may end this pause, and a resume would then answer one that nobody has seen.
            if self.has_sent_cancel.get()
                && !report.cancelled
                && (is_limit(&reason) || is_exhaustion(&reason))
            {
                continue;
            }
            // Steps that were entered together pause one after another.
            if !self.record().pauses.contains(&reason) {
                *recorder.progress_ms.lock() = recorder.now_ms();
            }
            self.record().pauses.push(reason);
            // A repeat might answer another pause. The next inspection shows whether it is needed.
            let _ = self.handle().raw().clone().deadline(TIMEOUT).force_resume().await;
        }
        End::Hangs
    }

    async fn inspect(&self) -> Option<WorkflowReport> {
        let (entities, entity) = (self.trial.writer.entities().unwrap(), entity_of(self.number));
        let mut report =
            entities.inspect_workflow("script", &entity, &self.id, TIMEOUT / 10).await.ok()??;
        let (at_ms, steps) = (self.trial.recorder.now_ms(), std::mem::take(&mut report.steps));
        self.record().inspections.push(Inspection { at_ms, steps });
        Some(report)
    }

    async fn signal(&self, signal: &Signal) -> SentSignal {
        sleep(Duration::from_millis(signal.at_ms)).await;
        if signal.value.is_none() || signal.at_ms.is_multiple_of(3) {
            self.inspect().await;
        }
        let sent_ms = self.trial.recorder.now_ms();
        let (answer, answered_ms) = (self.send(signal).await, self.trial.recorder.now_ms());
        SentSignal { signal: signal.clone(), sent_ms, answered_ms, answer, repeat: None }
    }

    async fn send(&self, Signal { name, value, .. }: &Signal) -> Result<(), WorkflowError> {
        answer_of(async || match value {
            Some(value) => self.handle().signal(name, value).await,
            None => self.handle().signal(name, "no number").await,
        })
        .await
    }

    fn handle(&self) -> WorkflowHandle<ScriptFollow> {
        self.trial.script(self.number).workflow(&self.id)
    }

    fn record(&self) -> MutexGuard<'_, Record> {
        self.trial.recorder.records[self.number].lock()
    }
}

/// Repeats a request until its outcome is known.
async fn answer_of(request: impl AsyncFn() -> Result<(), WorkflowError>) -> Result<(), WorkflowError> {
    for _ in 0..50 {
        match request().await {
            Err(WorkflowError::Ask(error)) if error.cause != Cause::Decode => {
                sleep(Duration::from_millis(200)).await
            }
            answer => return answer,
        }
    }
    panic!("a request gets no answer: {:?}", request().await)
}
