//! Jobs, singletons and reminders that fail or hang.

use std::future::pending;
use std::panic::resume_unwind;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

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

struct Stuck;

#[actor("stuck", derive(Clone))]
impl Stuck {
    pub(crate) async fn wait(&self) {
        pending::<()>().await;
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Fragile(u64);

#[entity("fragile", strict)]
impl Fragile {
    fn apply(&mut self, count: u64) {
        self.0 += count;
    }

    pub(crate) fn begin(fragile: &mut Live<Self>) {
        fragile.this().repeat().remind(fragile, Duration::from_secs(1));
    }

    pub(crate) fn repeat(fragile: &mut Live<Self>) {
        fragile.persist(1);
        fail::<()>();
    }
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

/// The node's problems after each of these waits in seconds.
fn problems<const N: usize>(app: impl Fn() -> App + 'static, waits: [u64; N]) -> [String; N] {
    let start = move |boot| app().start_simulated(boot, "");
    let outcome = SimCluster::run(1, &["n1"], start, async |cluster| {
        let node = cluster.node("n1").await;
        let mut all = Vec::new();
        for seconds in waits {
            cluster.sleep(Duration::from_secs(seconds)).await;
            all.push(node.problems().await.iter().map(|problem| problem.text.as_str()).collect::<String>());
        }
        all
    });
    outcome.value.try_into().unwrap()
}

#[test]
fn a_run_that_hangs_is_reported_and_not_cut() {
    let attempts = Attempts::default();
    let shared = attempts.clone();
    let app = move || {
        let attempts = shared.clone();
        App::new("jobs").schedule("work", Schedule::every(Duration::from_secs(2)), move |_, run| {
            tokio::time::sleep(if attempts.add(&run) == 1 { MINUTE } else { Duration::ZERO })
        })
    };
    let [early, hung, later] = problems(app, [20, 30, 25]);
    assert!(hung.starts_with("the job work is overdue"), "{hung}");
    assert_eq!([early, later], ["", ""]);
    assert!(attempts.0.lock().unwrap().len() > 2);
}

#[test]
fn a_run_of_a_rare_job_is_reported_after_its_own_limit() {
    let app = || {
        // Due once soon, and then after an hour.
        let schedule = Schedule::by(|time| {
            let second = time.duration_since(UNIX_EPOCH).unwrap().as_secs() % 3600;
            Schedule::every(Duration::from_secs(if second < 10 { 10 } else { 3600 })).after(time)
        });
        App::new("jobs")
            .schedule("work", schedule.overdue_after(Duration::from_secs(20)), |_, _| pending::<()>())
    };
    let [early, hung] = problems(app, [20, 20]);
    assert_eq!(early, "");
    assert!(hung.starts_with("the job work is overdue"), "{hung}");
}

#[test]
fn a_job_is_reported_while_it_keeps_failing() {
    let app = || {
        App::new("jobs").try_schedule("work", Schedule::every(Duration::from_secs(2)), async |node, _| {
            if node.uptime() < Duration::from_secs(40) { Err("not yet".into()) } else { Ok(()) }
        })
    };
    let [early, failing, later] = problems(app, [10, 25, 15]);
    assert!(failing.starts_with("the job work keeps failing"), "{failing}");
    assert_eq!([early, later], ["", ""]);
}

#[test]
#[ignore = "slow"]
fn singletons_and_reminders_that_keep_failing_or_hang_are_reported() {
    let app = || {
        App::new("jobs")
            .entity::<Fragile>()
            .singleton_task("task", async |_, _| fail())
            .singleton("actor", |_, _| Stuck)
            .singleton("idle", |_, _| Idle)
            .singleton_task("caller", async |node, _| {
                node.entities_of::<Fragile>().unwrap().get("a").begin().await.unwrap();
                loop {
                    let _no_answer = node.named::<StuckApi>("actor").ask(StuckWait).await;
                    tokio::time::sleep(Duration::from_millis(100)).await;
                }
            })
    };
    let [all] = problems(app, [90]);
    for expected in
        ["singleton task keeps failing", "singleton actor has taken no message", "\"fragile\" is overdue"]
    {
        assert!(all.contains(expected), "{expected}: {all}");
    }
    assert!(!all.contains("idle") && !all.contains("caller"), "{all}");
}

#[test]
fn a_second_job_or_singleton_of_one_name_is_refused() {
    let job = |app: App| app.schedule("work", Schedule::every(MINUTE), async |_, _| {});
    let seconds: [fn(App) -> App; 3] =
        [job, |app| app.singleton_task("work", async |_, _| {}), |app| app.singleton("work", |_, _| Idle)];
    for second in seconds {
        let start = move |boot| async move {
            let refusal = second(job(App::new("jobs"))).start_simulated(boot, "").await.err();
            Ok::<_, String>(refusal.map(|error| error.to_string()).unwrap_or_default())
        };
        let refusal = SimCluster::run(1, &["n1"], start, async |cluster| cluster.node("n1").await).value;
        assert!(refusal.contains("two jobs or singletons have the name \"work\""), "{refusal}");
    }
}

#[test]
fn a_schedule_goes_on_after_a_gap_in_its_calendar() {
    let attempts = Attempts::default();
    let shared = attempts.clone();
    let app = move || {
        let attempts = shared.clone();
        let is_outside_gap =
            |due: &SystemTime| due.duration_since(UNIX_EPOCH).unwrap().as_secs() % 3600 != 10;
        let schedule = Schedule::by(move |time| {
            Schedule::every(Duration::from_secs(10)).after(time).filter(is_outside_gap)
        });
        App::new("jobs").schedule("work", schedule, move |_, run| {
            attempts.add(&run);
            async {}
        })
    };
    assert_eq!(problems(app, [25]), [""]);
    assert_eq!(attempts.0.lock().unwrap().len(), 1);
}
