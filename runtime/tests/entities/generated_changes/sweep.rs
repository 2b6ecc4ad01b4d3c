//! Draws a pair of programs for each seed, and plays the operator: check, deploy, roll back, and deploy again.
//!
//! If every host starts, each value has to read as it was written. The clients judge that, and know no rule of `check`.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::{join, join_all};
use synod::protocols::prng::Prng;
use synod::sim::for_each_seed;
use tokio::time::sleep;

use crate::entities::beyond_memory::has_problem;
use crate::entities::generated_changes::client::{Client, Progress, Stage};
use crate::entities::generated_changes::family::{CHANGED, Program, first};
use crate::entities::generated_changes::model::HallModel;
use crate::entities::workflows::job::seconds;
use crate::entities::world::{NAMES, World, run_cluster};

/// The mildest first.
const CLASSES: [&str; 6] = ["safe", "unchecked", "one-way", "refuses", "alters", "misreads"];
/// With these, no host starts.
const STOPPING: [&str; 2] = ["alters", "misreads"];
/// These differences announce no refusal, so the sweep demands of them all that it demands of safe ones.
const WARNINGS: [&str; 2] = ["the earlier program ignores its value", "cannot save a state that has it"];
/// Minimum number of requests between two rollouts.
const REQUESTS: u32 = 80;

/// So many seeds in a row deploy each program after the first one, and also after another changed one.
const CYCLE: usize = 2 * CHANGED.len();

#[test]
#[ignore = "slow"]
fn each_answer_is_right_or_a_refusal_that_check_has_announced() {
    let (changed, mut seeds, mut totals) = (CHANGED, 0, BTreeMap::<&str, u32>::new());
    for_each_seed(0..5, |seed| {
        let (at, count) = ((seed % CYCLE as u64) as usize, changed.len());
        let (new, deploy, roll_back) = &changed[at % count];
        let progress = Progress::default();
        if at < count {
            assert_eq!(run_pair(seed, &first::PROGRAM, new, &progress), (*deploy, *roll_back));
            assert_eq!(progress.count("refusals") > 0, *roll_back == Some("refuses"));
        } else {
            let other = at + 1 + Prng::fork(seed, 80).below(count as u64 - 1) as usize;
            run_pair(seed, &changed[other % count].0, new, &progress);
        }
        for what in ["answers", "pages", "claims", "crashes"] {
            assert!(progress.count(what) > 0, "no {what}");
        }
        for (what, times) in progress.counts.take() {
            *totals.entry(what).or_default() += times;
        }
        seeds += 1;
    });
    println!("{totals:?}");
    if seeds >= CYCLE {
        for what in CLASSES.into_iter().chain(["taken values", "mixed indexes", "answers after a reminder"]) {
            assert!(totals.contains_key(what), "no seed had {what}");
        }
    }
}

/// The worst class of a deploy, and that of its roll-back unless the rollout has stopped.
type Classes = (&'static str, Option<&'static str>);

fn run_pair(seed: u64, old: &Program, new: &Program, progress: &Progress) -> Classes {
    println!("seed {seed}: from {} to {}", old.name, new.name);
    run_cluster(&NAMES, seed, async |world| {
        // A cluster that restarts before it has its format level would wait for `upgrade finish`.
        seconds(3).await;
        world.restart(Some((old.kinds)())).await;
        world.rest().await;
        world.waive(None);
        let mut clients = [0, 1, 2].map(|number| Client::new(number, world.node("writer"), progress));
        let mut operator = Operator { world, progress, rng: Prng::fork(seed, 81) };
        operator.begin(settled(old, "safe"));
        let traffic = join_all(clients.iter_mut().map(|client| client.run(seed)));
        let (classes, _) = join(operator.change(old, new), traffic).await;

        // The reminder of a renamed method may wait for a program that refuses its hall.
        let is_complete: fn(&HallModel) -> bool =
            if progress.count("unchecked") > 0 { |_| true } else { HallModel::has_all_reminders };
        join_all(clients.iter_mut().map(|client| client.read_back(is_complete))).await;
        if clients.iter().any(|client| !client.halls.is_empty()) {
            operator.roll_out(new, old, classes.0).await;
            // Each of these halls was last written by this program.
            operator.begin(settled(old, "safe"));
            join_all(clients.iter_mut().map(|client| client.read_back(is_complete))).await;
        }
        classes
    })
}

/// All hosts have a program to which `check` gave this class.
fn settled(program: &Program, class: &str) -> Stage {
    Stage { may_refuse: class == "refuses", is_rollout: false, index_factor: program.index_factor }
}

struct Operator<'a> {
    world: World,
    progress: &'a Progress,
    rng: Prng,
}

impl Operator<'_> {
    async fn change(&mut self, old: &Program, new: &Program) -> Classes {
        self.await_requests().await;
        let (deploy, mut roll_back) = (self.check(new).await, None);
        if STOPPING.contains(&deploy) {
            self.stop_at_first_node(old, new, deploy).await;
        } else {
            self.roll_out(old, new, deploy).await;
            self.serve(new, deploy).await;
            let class = self.check(old).await;
            assert!(
                !STOPPING.contains(&class) && (deploy != "safe" || class == "safe"),
                "{deploy}, and back {class}"
            );
            roll_back = Some(class);
            self.roll_out(new, old, deploy).await;
            self.serve(old, class).await;
            self.roll_out(old, new, deploy).await;
            self.serve(new, deploy).await;
        }
        self.progress.is_over.set(true);
        (deploy, roll_back)
    }

    /// Compares as `check --addr` does, and gives the worst class.
    async fn check(&self, program: &Program) -> &'static str {
        let report = self.world.entities().stored_schemas().await.unwrap();
        let schemas =
            ["hall", "nick"].into_iter().flat_map(|kind| [&report[kind]["schemas"], &report[kind]["facts"]]);
        let schemas = schemas.flat_map(|texts| texts.as_array().unwrap());
        let stored: String = schemas.map(|schema| schema.as_str().unwrap()).collect();
        let mut worst = 0;
        for difference in (program.kinds)().schema_differences(&stored).unwrap() {
            println!("  {difference}");
            if WARNINGS.iter().any(|warning| difference.to_string().contains(warning)) {
                continue;
            }
            let class = CLASSES.iter().position(|class| difference.to_json()["class"] == *class).unwrap();
            self.progress.note(CLASSES[class]);
            worst = worst.max(class);
        }
        CLASSES[worst]
    }

    /// The other hosts go on without a refusal.
    async fn stop_at_first_node(&mut self, old: &Program, new: &Program, class: &str) {
        let host = NAMES[self.rng.below(3) as usize];
        self.crash(host, new).await;
        seconds(10).await;
        let reason = if class == "alters" { "may alter stored data" } else { "would misread stored data" };
        assert!(has_problem(&self.world, host, reason).await);
        assert!(self.world.node(host).readiness().await.is_err());
        self.crash(host, old).await;
        self.await_ready(host).await;
        self.await_requests().await;
    }

    /// Replaces one host after the other. While they differ, one more crashes. `class` is that of the pair's deploy.
    async fn roll_out(&mut self, from: &Program, to: &Program, class: &str) {
        self.begin(Stage { may_refuse: class != "safe", is_rollout: true, index_factor: to.index_factor });
        let mut hosts = NAMES;
        hosts.rotate_left(self.rng.below(3) as usize);
        let (crash_after, crashing) = (self.rng.below(2) as usize, self.rng.below(3) as usize);
        for (at, host) in hosts.into_iter().enumerate() {
            if self.rng.chance(0.5) {
                self.world.node(host).shutdown(Duration::from_secs(1)).await;
                self.restart(host, to).await;
            } else {
                self.crash(host, to).await;
            }
            self.await_ready(host).await;
            if at == crash_after {
                self.crash(hosts[crashing], if crashing <= at { to } else { from }).await;
                self.await_ready(hosts[crashing]).await;
            }
        }
    }

    async fn serve(&self, program: &Program, class: &str) {
        self.begin(settled(program, class));
        self.await_requests().await;
    }

    fn begin(&self, stage: Stage) {
        let mut stages = self.progress.stages.borrow_mut();
        println!("  stage {}: {stage:?}", stages.len());
        stages.push(stage);
    }

    async fn crash(&mut self, host: &str, next: &Program) {
        self.progress.note("crashes");
        self.restart(host, next).await;
    }

    async fn restart(&mut self, host: &str, next: &Program) {
        self.world.kill(host);
        sleep(self.rng.duration(Duration::ZERO, Duration::from_secs(2))).await;
        self.world.deploy((next.kinds)());
        self.world.start(host).await;
    }

    async fn await_ready(&self, host: &str) {
        for _ in 0..30 {
            seconds(2).await;
            if self.world.node(host).readiness().await.is_ok() {
                return;
            }
        }
        panic!("{host} is not ready: {:?}", self.world.node(host).readiness().await);
    }

    async fn await_requests(&self) {
        let enough = self.progress.count("requests") + REQUESTS;
        while self.progress.count("requests") < enough {
            sleep(Duration::from_millis(100)).await;
        }
    }
}
