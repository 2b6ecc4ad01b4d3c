//! Singleton tasks and schedules through failovers and restarts.

use std::error::Error;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use synod::prelude::*;
use synod::services::singletons::Schedule;
use synod::sim::{Boot, SimCluster, for_each_seed};
use tokio::time::sleep;

use super::shop::{MINUTE, NAMES};

const SECOND: Duration = Duration::from_secs(1);

/// The beginnings and ends of instances or runs, each with its node. Clones are the same.
#[derive(Clone, Default)]
struct History(Arc<Mutex<Vec<(String, Step)>>>);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Step {
    Began(u64),
    Ended(u64),
}

/// Records the end of an instance when it is dropped.
struct Instance(History, String, u64);

impl History {
    fn add(&self, node: &str, step: Step) {
        self.0.lock().push((node.to_owned(), step));
    }

    fn steps(&self) -> Vec<Step> {
        self.0.lock().iter().map(|(_, step)| *step).collect()
    }

    /// Waits for a step, and gives its node.
    async fn until(&self, wanted: impl Fn(Step) -> bool) -> String {
        loop {
            if let Some((node, _)) = self.0.lock().iter().find(|(_, step)| wanted(*step)) {
                return node.clone();
            }
            sleep(SECOND / 10).await;
        }
    }
}

impl Drop for Instance {
    fn drop(&mut self) {
        self.0.add(&self.1, Step::Ended(self.2));
    }
}

fn run(seed: u64, offer: fn(&Node, History), test: impl AsyncFnOnce(SimCluster, History)) {
    let history = History::default();
    let shared = history.clone();
    let start = move |boot: Boot| {
        let history = shared.clone();
        async move {
            let node = boot.builder().start().await?;
            Cluster::found(&node, boot.names()).await?;
            offer(&node, history);
            Ok::<_, Box<dyn Error>>(node)
        }
    };
    SimCluster::run(seed, &NAMES, start, async |cluster| test(cluster, history).await);
}

fn endless_task(node: &Node, history: History) {
    let name = node.name().to_string();
    let task = move |ownership: synod::services::locks::Ownership| {
        history.add(&name, Step::Began(ownership.token()));
        let instance = Instance(history.clone(), name.clone(), ownership.token());
        async move {
            let _instance = instance;
            std::future::pending().await
        }
    };
    node.singleton_task("task", task).unwrap();
}

#[test]
#[ignore = "slow"]
fn a_task_is_cancelled_before_the_next_one_begins() {
    for_each_seed(0..2, |seed| {
        run(seed, endless_task, async |cluster, history| {
            let first = history.until(|_| true).await;
            cluster.drift(&first, -100_000);
            cluster.partition(&[&first]);
            cluster.sleep(MINUTE / 2).await;
            cluster.heal();
            cluster.sleep(MINUTE / 2).await;
            let second = history.0.lock().last().unwrap().0.clone();
            cluster.node(&second).await.shutdown(10 * SECOND).await;
            cluster.sleep(MINUTE / 2).await;

            use Step::{Began, Ended};
            let steps = history.steps();
            let [Began(a), Ended(b), Began(c), Ended(d), Began(e)] = steps[..] else { panic!("{steps:?}") };
            assert!(a == b && b < c && c == d && d < e, "{steps:?}");
        });
    });
}

/// Each minute, for 20 seconds. A step has the seconds from the start of the simulation to the due time.
fn minutely_job(node: &Node, history: History) {
    let name = node.name().to_string();
    let scheduled = node.schedule("job", Schedule::every(MINUTE), move |run| {
        let (history, name, due) = (history.clone(), name.clone(), seconds(run.due()));
        async move {
            history.add(&name, Step::Began(due));
            sleep(20 * SECOND).await;
            history.add(&name, Step::Ended(due));
        }
    });
    scheduled.unwrap();
}

fn seconds(due: SystemTime) -> u64 {
    due.duration_since(SystemTime::UNIX_EPOCH).unwrap().as_secs() % 3600
}

#[test]
#[ignore = "slow"]
fn a_failover_repeats_an_interrupted_run_and_loses_none_that_is_due() {
    use Step::{Began, Ended};
    run(1, minutely_job, async |cluster, history| {
        let during_a_run = history.until(|step| step == Began(60)).await;
        cluster.restart(&during_a_run);
        let owner = history.until(|step| step == Ended(120)).await;
        cluster.sleep(38 * SECOND).await;
        // Its lease outlasts the next due time.
        cluster.kill(&owner);
        assert_ne!(history.until(|step| step == Ended(180)).await, owner);
        let expected = [Began(60), Began(60), Ended(60), Began(120), Ended(120), Began(180), Ended(180)];
        assert_eq!(history.steps(), expected);
    });
}

#[test]
#[ignore = "slow"]
fn a_run_stays_due_while_the_cluster_is_closed_for_writes() {
    use Step::{Began, Ended};
    run(1, minutely_job, async |cluster, history| {
        let owner = history.until(|step| step == Began(60)).await;
        let members = cluster.node(&owner).await.cluster().unwrap();
        members.close_for_writes().await.unwrap();
        cluster.sleep(70 * SECOND).await;
        assert_eq!(history.steps(), [Began(60), Ended(60)]);
        members.open_for_writes().await.unwrap();
        cluster.sleep(25 * SECOND).await;
        assert_eq!(history.steps(), [Began(60), Ended(60), Began(60), Ended(60)]);
    });
}

#[test]
#[ignore = "slow"]
fn times_that_pass_while_all_nodes_are_down_become_one_run() {
    use Step::{Began, Ended};
    run(1, minutely_job, async |cluster, history| {
        history.until(|step| step == Ended(60)).await;
        cluster.sleep(5 * SECOND).await;
        NAMES.iter().for_each(|name| cluster.kill(name));
        cluster.sleep(520 * SECOND).await;
        NAMES.iter().for_each(|name| cluster.restart(name));
        history.until(|step| step == Ended(660)).await;
        assert_eq!(history.steps(), [Began(60), Ended(60), Began(120), Ended(120), Began(660), Ended(660)]);
    });
}

#[test]
#[ignore = "slow"]
fn a_run_that_panics_is_repeated_and_a_schedule_can_end() {
    fn once(node: &Node, history: History) {
        let schedule =
            Schedule::by(|time| Schedule::every(MINUTE).after(time).filter(|due| seconds(*due) == 60));
        let scheduled = node.schedule("job", schedule, move |run| {
            history.add("", Step::Began(seconds(run.due())));
            assert!(history.steps().len() > 1, "the first attempt fails");
            async {}
        });
        scheduled.unwrap();
    }
    run(1, once, async |cluster, history| {
        cluster.sleep(3 * MINUTE).await;
        assert_eq!(history.steps(), [Step::Began(60); 2]);
    });
}
