//! Dated reminders, `sleep_until` and schedules while wall clocks are set, and while a simulation skips idle time.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use synod::protocols::prng::Prng;
use synod::protocols::sim::FaultKind;
use synod::services::singletons::Schedule;
use synod::sim::{SimCluster, for_each_seed};
use synod_app::prelude::*;

const NODES: [&str; 3] = ["n1", "n2", "n3"];
const HOUR: u64 = 3600;
const DAY: u64 = 24 * HOUR;

/// When something was due and when it came, in seconds since 1970.
type Arrival = (u64, u64);

#[derive(Default, Serialize, Deserialize)]
struct Alarm {
    rings: Vec<Arrival>,
}

#[entity("alarm", strict)]
impl Alarm {
    fn apply(&mut self, ring: Arrival) {
        self.rings.push(ring);
    }

    pub(crate) fn set(alarm: &mut Live<Self>, dates: Vec<u64>) {
        for date in dates {
            alarm.remind_at(&date.to_string(), date_of(date), AlarmRing { date });
        }
    }

    /// Rings `times` times. Each reminder sets the next one, by a duration.
    pub(crate) fn repeat(alarm: &mut Live<Self>, seconds: u64, times: u32) {
        if let Some(times) = times.checked_sub(1) {
            let (after, date) = (Duration::from_secs(seconds), seconds_of(alarm.now()) + seconds);
            alarm.remind("ring", after, AlarmRing { date });
            alarm.remind("repeat", after + Duration::from_secs(1), AlarmRepeat { seconds, times });
        }
    }

    pub(crate) fn ring(alarm: &mut Live<Self>, date: u64) {
        let now = seconds_of(alarm.now());
        alarm.persist((date, now));
    }

    pub(crate) async fn wait(flow: Workflow<Self>, date: u64) -> Result<(), StepError> {
        flow.sleep_until("wait", date_of(date)).await?;
        flow.ask("ring", Alarm::at(flow.entity_id()).ring(date)).await
    }

    pub(crate) fn rings(&self) -> Vec<(u64, u64)> {
        self.rings.clone()
    }
}

fn date_of(seconds: u64) -> SystemTime {
    UNIX_EPOCH + Duration::from_secs(seconds)
}

fn seconds_of(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).unwrap().as_secs()
}

/// A cluster with alarms and one job.
struct World {
    cluster: SimCluster,
    runs: Arc<Mutex<Vec<Arrival>>>,
}

fn run(seed: u64, nodes: &[&str], period_seconds: u64, test: impl AsyncFnOnce(World)) {
    let runs = Arc::<Mutex<Vec<Arrival>>>::default();
    let shared = runs.clone();
    let start = move |boot| {
        let runs = shared.clone();
        let schedule = Schedule::every(Duration::from_secs(period_seconds));
        let app = App::new("clocks").entity::<Alarm>().schedule("job", schedule, move |node, run| {
            runs.lock().unwrap().push((seconds_of(run.due()), node.env().clock.wall().as_secs()));
            async {}
        });
        app.start_simulated(boot, "")
    };
    SimCluster::run(seed, nodes, start, async |cluster| test(World { cluster, runs }).await);
}

impl World {
    async fn now(&self, node: &str) -> u64 {
        self.cluster.node(node).await.env().clock.wall().as_secs()
    }

    async fn sleep(&self, seconds: u64) {
        self.cluster.sleep(Duration::from_secs(seconds)).await;
    }

    /// Also checks that the node sees the step.
    async fn step(&self, node: &str, seconds: i64) {
        let before = self.now(node).await;
        self.cluster.step_clock(node, seconds);
        assert_eq!(self.now(node).await, before.saturating_add_signed(seconds));
    }

    /// Sets reminders of the alarm `reminded`.
    async fn remind(&self, dates: Vec<u64>) {
        let alarms = self.cluster.any_node().await.entities_of::<Alarm>().unwrap();
        alarms.get("reminded").set(dates).await.unwrap();
    }

    /// Starts a workflow of the alarm `waiting`.
    async fn start_workflow(&self, date: u64) {
        let alarms = self.cluster.any_node().await.entities_of::<Alarm>().unwrap();
        alarms.get("waiting").wait(date).start(&date.to_string()).await.unwrap();
    }

    async fn repeat(&self, seconds: u64, times: u32) {
        let alarms = self.cluster.any_node().await.entities_of::<Alarm>().unwrap();
        alarms.get("repeated").repeat(seconds, times).await.unwrap();
    }

    async fn rings(&self, id: &str) -> Vec<Arrival> {
        self.cluster.any_node().await.entities_of::<Alarm>().unwrap().get(id).rings().await.unwrap()
    }

    /// How often the reminders and the workflows have rung.
    async fn ring_counts(&self) -> [usize; 2] {
        [self.rings("reminded").await.len(), self.rings("waiting").await.len()]
    }

    fn take_runs(&self) -> Vec<Arrival> {
        std::mem::take(&mut self.runs.lock().unwrap())
    }
}

#[test]
fn dates_come_after_a_step_forward_and_durations_do_not() {
    run(1, &["n1"], DAY, async |world| {
        let date = world.now("n1").await + HOUR;
        world.remind(vec![date, date + DAY]).await;
        world.start_workflow(date).await;
        world.repeat(HOUR, 1).await;
        world.sleep(2).await;
        world.step("n1", 2 * HOUR as i64).await;
        world.sleep(4).await;
        assert_eq!(world.ring_counts().await, [1, 1]);
        assert_eq!(world.rings("repeated").await, []);
    });
}

#[test]
fn dates_wait_after_a_step_back_and_durations_do_not() {
    run(1, &["n1"], DAY, async |world| {
        let date = world.now("n1").await + 5;
        world.remind(vec![date]).await;
        world.start_workflow(date).await;
        world.repeat(5, 1).await;
        world.sleep(1).await;
        world.step("n1", -10).await;
        world.sleep(8).await;
        assert_eq!(world.ring_counts().await, [0, 0]);
        assert_eq!(world.rings("repeated").await.len(), 1);
        world.sleep(8).await;
        assert_eq!(world.rings("reminded").await, [(date, date)]);
        assert_eq!(world.rings("waiting").await, [(date, date)]);
    });
}

#[test]
fn a_job_goes_on_after_a_clock_that_was_ahead_and_counts_the_skipped_runs() {
    run(1, &["n1"], 10, async |world| {
        world.sleep(12).await;
        world.step("n1", 100).await;
        world.sleep(2).await;
        world.step("n1", -100).await;
        assert_eq!(world.take_runs().len(), 2);
        world.sleep(10).await;
        assert!(matches!(world.take_runs()[..], [(due, now)] if due == now));
        let metrics = world.cluster.node("n1").await.metrics().render();
        assert!(metrics.contains("synod_singleton_skipped_runs_total{name=\"job\"} 9"), "{metrics}");
    });
}

#[test]
fn a_clock_that_is_behind_for_a_moment_repeats_no_run() {
    run(1, &["n1"], DAY, async |world| {
        for (seconds, runs) in [(0, 0), (DAY + HOUR, 1)] {
            world.step("n1", seconds as i64).await;
            world.sleep(5).await;
            assert_eq!(world.take_runs().len(), runs);
        }
        for direction in [-1, 1] {
            world.step("n1", direction * 3 * DAY as i64).await;
            world.sleep(5).await;
        }
        assert_eq!(world.take_runs(), []);
    });
}

#[test]
#[ignore = "slow"]
fn a_skipped_day_has_each_timer_at_its_time() {
    run(1, &NODES, 6 * HOUR, async |world| {
        let start = world.now("n1").await;
        // So many that later reminders are stored as far ones.
        world.remind((0..64).map(|second| start + 2 * DAY + second).collect()).await;
        world.sleep(3).await;
        world.remind(vec![start + 5 * HOUR, start + 20 * HOUR]).await;
        world.start_workflow(start + 7 * HOUR).await;
        world.repeat(4 * HOUR, 3).await;
        world.cluster.kill("n2");
        let before = (world.now("n1").await, tokio::time::Instant::now());
        world.cluster.skip(Duration::from_secs(DAY)).await;
        assert_eq!(world.now("n1").await, before.0 + DAY);
        assert!(
            before.1.elapsed() < Duration::from_secs(HOUR / 4),
            "{:?} were not skipped",
            before.1.elapsed()
        );

        let all = [
            world.rings("reminded").await,
            world.rings("waiting").await,
            world.rings("repeated").await,
            world.take_runs(),
        ];
        assert_eq!(all.each_ref().map(Vec::len), [2, 1, 3, 4], "{all:?}");
        // Log time stood still during the failover.
        assert!(all.concat().iter().all(|(due, now)| (*due..due + 15).contains(now)), "{all:?}");
    });
}

/// Each round sets dates, steps some clocks and may restart a node. Then it sets all clocks alike, and checks what has come.
#[test]
#[ignore = "slow"]
fn no_seed_makes_a_date_early_late_or_lost_while_clocks_step() {
    const SPANS: [u64; 5] = [8, 40, HOUR / 3, 2 * HOUR, 2 * DAY];
    for_each_seed(0..2, |seed| {
        run(seed, &NODES, 5, async |world| {
            let mut rng = Prng::new(seed);
            let mut span = || {
                let longest = *rng.pick(&SPANS).unwrap();
                rng.between(longest / 2, longest)
            };
            let mut choices = Prng::fork(seed, 1);
            let (mut reminded, mut waiting) = (BTreeSet::new(), BTreeSet::new());
            // The dates of workflows that some clock has shown.
            let mut reached = BTreeSet::new();
            for round in 0..6 {
                let now = world.now("n1").await;
                // Odd seeds have so many that the shard stores far ones.
                let dates = (0..if seed % 2 == 1 { 60 } else { 6 }).map(|_| now + span());
                world.remind(dates.filter(|date| reminded.insert(*date)).collect()).await;
                for date in [now + 6, now + span()] {
                    if waiting.insert(date) {
                        world.start_workflow(date).await;
                    }
                }

                let direction = if (seed / 2 + round) % 2 == 0 { 1 } else { -1 };
                let seconds = direction * span() as i64;
                let stepped = &NODES[choices.below(3) as usize..];
                let mut note_reached = async || {
                    for node in NODES {
                        reached.extend(waiting.range(..=world.now(node).await).copied());
                    }
                };
                note_reached().await;
                for node in stepped {
                    world.step(node, seconds).await;
                }
                if round % 2 == 1 {
                    world.sleep(choices.below(8)).await;
                    world.cluster.restart(choices.pick(&NODES).unwrap());
                }
                world.sleep(choices.between(1, 12)).await;
                note_reached().await;
                let is_corrected = choices.below(3) == 0;
                for node in NODES {
                    match (stepped.contains(&node), is_corrected) {
                        (true, true) => world.step(node, -seconds).await,
                        (false, false) => world.step(node, seconds).await,
                        _ => {}
                    }
                }
                let mut runs = world.take_runs();
                world.sleep(25).await;

                let now = world.now("n1").await;
                let rings = [world.rings("reminded").await, world.rings("waiting").await];
                note_reached().await;
                for (dates, rings) in [&reminded, &waiting].into_iter().zip(&rings) {
                    let rung = BTreeSet::from_iter(rings.iter().map(|(date, _)| *date));
                    assert_eq!(rung.len(), rings.len(), "round {round}: a date came twice in {rings:?}");
                    let late = Vec::from_iter(dates.range(..now - 2).filter(|date| !rung.contains(*date)));
                    assert!(late.is_empty(), "round {round}: {late:?} have not come at {now}");
                }
                assert!(
                    rings[1].iter().all(|(date, _)| reached.contains(date)),
                    "round {round}: early in {rings:?}"
                );
                let latest = world.take_runs();
                assert!(
                    latest.last().is_some_and(|(due, _)| due.abs_diff(now) <= 6),
                    "round {round}: {latest:?} at {now}"
                );
                runs.extend(latest);
                let early = runs.iter().chain(&rings[0]).find(|(due, now)| now < due);
                assert_eq!(early, None, "round {round}");
            }
            assert_eq!(world.cluster.simulation().faults().count(FaultKind::Crash).injected, 3);
            assert!(world.ring_counts().await.iter().all(|count| *count > 0));
        });
    });
}
