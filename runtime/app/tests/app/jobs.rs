//! Jobs and singletons that fail.

use std::panic::resume_unwind;
use std::sync::{Arc, Mutex};
use std::time::{Duration, UNIX_EPOCH};

use synod::services::singletons::{Schedule, ScheduledRun};
use synod::sim::SimCluster;
use synod_app::prelude::*;

const MINUTE: Duration = Duration::from_secs(60);

/// The minute at which each attempt was due.
#[derive(Clone, Default)]
struct Attempts(Arc<Mutex<Vec<u64>>>);

impl Attempts {
    /// Gives the number of attempts so far.
    fn add(&self, run: &ScheduledRun) -> usize {
        let mut all = self.0.lock().unwrap();
        all.push(run.due().duration_since(UNIX_EPOCH).unwrap().as_secs() / 60 % 60);
        all.len()
    }
}

struct Idle;

#[actor("idle")]
impl Idle {
    pub(crate) fn ping(&self) {}
}

fn fail<T>() -> T {
    resume_unwind(Box::new("it is broken"))
}

/// The attempts, and the counted failures of `work`, until just before the third minute ends.
fn observe(add: fn(App, Attempts) -> App) -> (Vec<u64>, u64) {
    let (attempts, mut metrics) = (Attempts::default(), String::new());
    let shared = attempts.clone();
    let start = move |boot| add(App::new("jobs"), shared.clone()).start_simulated(boot, "");
    SimCluster::run(1, &["n1"], start, async |cluster| {
        cluster.sleep(Duration::from_secs(165)).await;
        metrics = cluster.node("n1").await.metrics().render();
    });
    let count =
        metrics.lines().find_map(|it| it.strip_prefix("synod_singleton_failures_total{name=\"work\"} "));
    (attempts.0.lock().unwrap().clone(), count.expect(&metrics).parse().unwrap())
}

#[test]
fn a_job_that_keeps_panicking_backs_off_and_its_next_time_runs() {
    let (attempts, failures) = observe(|app, attempts| {
        app.schedule("work", Schedule::every(MINUTE), move |_, run| {
            attempts.add(&run);
            async { fail() }
        })
    });
    let runs: Vec<_> = attempts.chunk_by(u64::eq).map(|run| (run[0], run.len())).collect();
    assert!(matches!(runs[..], [(1, 6..=7), (2, 6)]), "{runs:?}");
    assert_eq!(failures, attempts.len() as u64);
}

#[test]
fn a_job_that_returns_an_error_is_repeated_until_it_succeeds() {
    let seen = observe(|app, attempts| {
        app.try_schedule("work", Schedule::every(MINUTE), move |_, run| {
            let count = attempts.add(&run);
            async move { if count < 3 { Err("not yet".into()) } else { Ok(()) } }
        })
    });
    assert_eq!(seen, (vec![1, 1, 1, 2], 2));
}

#[test]
#[ignore = "slow"]
fn singletons_that_keep_panicking_back_off() {
    let (_, of_task) = observe(|app, _| app.singleton_task("work", async |_, _| fail()));
    let (_, of_actor) = observe(|app, _| app.singleton("work", |_, _| fail::<Idle>()));
    assert_eq!((of_task, of_actor), (8, 8));
}
