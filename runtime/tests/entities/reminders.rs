//! The timing of reminders, and the other values that a handler reads from `Live`.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use futures_util::future::join_all;
use synod::node::LogOptions;
use synod::prelude::*;
use synod::services::entities::{Entity, Kinds, Live, Receive};
use tokio::time::sleep;

use crate::entities::beyond_memory::MEMORY;
use crate::entities::tape::fail;
use crate::entities::world::{NAMES, TIMEOUT, World, id_in, run_on, run_with};
use crate::sim_nodes::named;

struct Hold(Duration);

/// When it was set, and when it rang.
#[derive(Default, Serialize, Deserialize)]
struct Alarm(Vec<SystemTime>);

/// The answer is the seconds between its events.
#[derive(Clone, Debug, Message, Wire, Serialize, Deserialize)]
#[rtype(result = "Vec<u64>")]
#[wire(id = "test.alarm.Do")]
enum Do {
    After,
    At,
    /// Sets a reminder that fails until there is another event.
    Failing,
    Ring,
    RingIfRung,
    Forget,
    Delete,
    Look,
}

interface!(Alarms = "test.alarms" { Do });

impl Entity for Alarm {
    type Event = SystemTime;

    fn apply(&mut self, at: SystemTime) {
        self.0.push(at);
    }
}

impl Receive<Do> for Alarm {
    fn receive(alarm: &mut Live<'_, Self>, message: Do) -> Vec<u64> {
        let (now, hold) = (alarm.now(), alarm.settings::<Hold>().0);
        match message {
            Do::After => alarm.remind("ring", hold, Do::Ring),
            Do::At => alarm.remind_at("ring", now + hold, Do::Ring),
            Do::Failing => alarm.remind("ring", Duration::ZERO, Do::RingIfRung),
            Do::RingIfRung if alarm.0.len() == 1 => fail(),
            Do::Forget => alarm.forget("ring"),
            Do::Delete => alarm.delete(),
            Do::Ring | Do::RingIfRung | Do::Look => {}
        }
        if !matches!(message, Do::Look | Do::Delete) {
            alarm.persist(now);
        }
        alarm.0.iter().map(|at| at.duration_since(alarm.0[0]).unwrap().as_secs()).collect()
    }
}

fn run<F: Future<Output = ()>>(test: impl FnOnce(World) -> F) {
    let kinds = Kinds::default().with_settings(Arc::new(Hold(Duration::ZERO))).with::<Alarm, Alarms>("alarm");
    run_with(kinds.with_settings(Arc::new(Hold(Duration::from_secs(100)))), 8 << 20, 1, test);
}

async fn ask(world: &World, id: &str, message: Do) -> Vec<u64> {
    world.entity::<Alarms>("writer", "alarm", id).ask(message).deadline(TIMEOUT).await.unwrap()
}

/// Writes so much that every replica takes a snapshot.
async fn outdate_logs(world: &World) {
    for number in 0..400 {
        ask(world, &format!("other {}", number % 40), Do::Ring).await;
    }
}

#[test]
#[ignore = "slow"]
fn a_reminder_is_late_by_the_downtime_at_most_and_a_date_stays() {
    run(|world| async move {
        ask(&world, "after", Do::After).await;
        ask(&world, "at", Do::At).await;
        outdate_logs(&world).await;
        sleep(Duration::from_secs(50)).await;
        NAMES.iter().for_each(|name| world.kill(name));
        sleep(Duration::from_secs(20)).await;
        for name in NAMES {
            world.start(name).await;
        }
        sleep(Duration::from_secs(200)).await;
        // In virtual time. An election and the time since the last entry come on top of the downtime.
        let (after, at) = (ask(&world, "after", Do::Look).await, ask(&world, "at", Do::Look).await);
        assert!(matches!(after[..], [0, 100..=128]), "{after:?}");
        assert!(matches!(at[..], [0, 100..=101]), "{at:?}");
    });
}

#[test]
#[ignore = "slow"]
fn a_reminder_that_is_due_and_fails_can_be_cancelled() {
    run(|world| async move {
        let cases = [
            ("forget", Do::Forget, 2),
            ("delete", Do::Delete, 0),
            ("anew", Do::After, 2),
            ("kept", Do::Ring, 3),
        ];
        for (id, ..) in &cases {
            ask(&world, id, Do::Failing).await;
        }
        sleep(Duration::from_secs(1)).await;
        outdate_logs(&world).await;
        world.restart(None).await;
        for (id, message, _) in &cases {
            ask(&world, id, message.clone()).await;
        }
        sleep(TIMEOUT).await;
        for (id, _, events) in cases {
            assert_eq!(ask(&world, id, Do::Look).await.len(), events, "{id}");
        }
        assert!(world.entities().shards().await.iter().all(|shard| shard.sending == 0));
    });
}

#[test]
fn a_reminder_without_a_delay_comes_in_a_quiet_shard() {
    run(|world| async move {
        ask(&world, "one", Do::Ring).await;
        ask(&world, "one", Do::Failing).await;
        sleep(Duration::from_millis(500)).await;
        assert_eq!(ask(&world, "one", Do::Look).await.len(), 3);
    });
}

#[test]
fn a_message_that_needs_missing_settings_fails() {
    run_with(Kinds::default().with::<Alarm, Alarms>("alarm"), 8 << 20, 1, |world| async move {
        let answer = world.entity::<Alarms>("a", "alarm", "one").ask(Do::Look).deadline(TIMEOUT).await;
        assert_eq!(answer, Err(AskError::not_executed(Cause::Panicked)));
    });
}

#[test]
#[ignore = "slow"]
fn far_reminders_take_no_memory_and_come_in_time_unless_they_are_cancelled() {
    const MINUTE: Duration = Duration::from_secs(60);
    run_on(&["a"], LogOptions::sim(), 1, async |world| {
        world.simulation.limit(120 * MINUTE);
        let kinds =
            Kinds::default().with_settings(Arc::new(Hold(31 * MINUTE))).with::<Alarm, Alarms>("alarm");
        world.restart(Some(kinds.with_memory_budget(0))).await;
        world.node("a").finish_upgrade().await.unwrap();
        let ids = Vec::from_iter((0..1_000).map(|id| id_in("alarm", &id.to_string(), 0)));
        let all = async |ids: &[String], message: Do| {
            let answers = join_all(ids.iter().map(|id| ask(&world, id, message.clone()))).await;
            sleep(Duration::from_secs(3)).await;
            answers
        };
        let (first, after, at, cancelled) = (&ids[..70], &ids[70..100], &ids[100..200], &ids[200..]);
        all(first, Do::At).await;
        let before = world.gauge("a", MEMORY);
        all(after, Do::After).await;
        all(&ids[100..], Do::At).await;
        assert!(world.gauge("a", MEMORY) - before < 10 * 930);
        assert_eq!(world.entities().inspect("alarm", &at[0], TIMEOUT).await.unwrap().reminders.len(), 1);
        world.kill("a");
        sleep(29 * MINUTE).await;
        world.start("a").await;
        ask(&world, &at[0], Do::Look).await;
        // Before, during and after the scan that begins the tenure.
        let cancel = async |(id, number): (&String, u64)| {
            sleep(Duration::from_millis(3 * number)).await;
            match number % 7 {
                0 => world.entities().erase("alarm", id, TIMEOUT).await.unwrap(),
                1 | 3 | 5 => drop(ask(&world, id, Do::Delete).await),
                _ => drop(ask(&world, id, Do::Forget).await),
            }
        };
        join_all(cancelled.iter().zip(0..).map(cancel)).await;
        let silent = all(cancelled, Do::Look).await;
        sleep(32 * MINUTE).await;
        assert!(all(cancelled, Do::Look).await == silent);
        for (ids, seconds) in [(first, 1_860..=1_861), (at, 1_860..=1_861), (after, 3_600..=3_610)] {
            for rung in all(ids, Do::Look).await {
                assert!(rung.len() == 2 && seconds.contains(&rung[1]), "{rung:?}");
            }
        }
    });
}

#[test]
#[ignore = "slow"]
fn far_reminders_stay_cancelled_if_a_scan_reads_them_before_the_commit() {
    run_on(&NAMES, LogOptions::sim(), 1, async |world| {
        let hold = Arc::new(Hold(Duration::from_secs(30 * 60 + 5)));
        world.restart(Some(Kinds::default().with_settings(hold).with::<Alarm, Alarms>("alarm"))).await;
        let ids = Vec::from_iter((0..370).map(|id| id_in("alarm", &id.to_string(), 0)));
        ask(&world, &ids[0], Do::Look).await;
        for name in NAMES {
            world.node(name).finish_upgrade().await.unwrap();
        }
        // The first ones make the shard store the others on the disk.
        let (first, far) = ids.split_at(70);
        for ids in [first, far] {
            join_all(ids.iter().map(|id| ask(&world, id, Do::At))).await;
            sleep(Duration::from_secs(7)).await;
        }
        // With slow commits and several senders, some cancel is under way at each step of the next tenure's scan.
        for (one, other) in [("a", "b"), ("a", "c"), ("b", "c")] {
            world.simulation.distance(&named(one), &named(other), Duration::from_millis(20));
        }
        world.restart(None).await;
        ask(&world, &ids[0], Do::Look).await;
        let cancel = async |(number, id): (usize, &String)| {
            sleep(Duration::from_millis(10) * number as u32).await;
            let message = [Do::Forget, Do::Delete][number % 2].clone();
            world
                .entity::<Alarms>(NAMES[number % 3], "alarm", id)
                .ask(message)
                .deadline(TIMEOUT)
                .await
                .unwrap();
        };
        join_all(far.iter().enumerate().map(cancel)).await;
        for id in far {
            assert!(
                world.entities().inspect("alarm", id, TIMEOUT).await.unwrap().reminders.is_empty(),
                "{id}"
            );
        }
    });
}
