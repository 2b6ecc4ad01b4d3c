//! The ends of plain actors on whole nodes, in simulation.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use synod::prelude::*;
use synod::protocols::prng::Prng;
use synod::services::kv::{Call, Put};
use synod::services::transient::TransientOptions;
use synod::sim::{Boot, SimCluster, for_each_seed};
use tokio::time::timeout;

use crate::actors::worker::*;

const NAMES: [&str; 3] = ["a", "b", "c"];

/// Writes to the first map when it is asked to stop.
struct Saver(Option<Node>, Arc<Mutex<Vec<bool>>>);

#[actor("test.saver", restarts = Restarts::at_most(5, GRACE).always())]
impl Saver {
    pub(crate) async fn work(&self) {
        pause(2_000).await;
    }

    fn stopping(&mut self, context: &mut Context<Self>) -> Running {
        let Some(node) = self.0.take() else { return Running::Stop };
        let save =
            async move { node.cluster().unwrap().map().put(Put::new("count", "7"), Call::default()).await };
        context.wait(save.into_actor(self).map(|saved, saver, context| {
            saver.1.lock().push(saved.is_ok());
            context.stop();
        }));
        Running::Continue
    }
}

async fn founder(boot: Boot) -> Result<Node, Box<dyn Error>> {
    let node = boot.builder().start().await?;
    Cluster::found(&node, boot.names()).await?;
    Ok(node)
}

#[test]
fn an_actor_saves_while_all_voters_stop() {
    SimCluster::run(1, &NAMES, founder, async |cluster| {
        let nodes = join_all(NAMES.map(|name| cluster.node(name))).await;
        let saves = Arc::<Mutex<Vec<bool>>>::default();
        let shared = saves.clone();
        let saver =
            nodes[0].spawn("saver", move |scope: &Scope| Saver(Node::of(scope), shared.clone())).await;
        let saver = SaverRef::from(saver.unwrap().reference());
        pause(2_000).await;
        saver.work().tell().await.unwrap();
        join_all(nodes.iter().map(|node| node.shutdown(GRACE))).await;
        assert_eq!(*saves.lock(), [true]);
        assert_eq!(nodes[0].watch(&saver).await.reason, Reason::Shutdown);
    });
}

#[test]
fn a_singleton_task_and_a_group_do_not_wait_for_a_busy_actor() {
    SimCluster::run(1, &NAMES, founder, async |cluster| {
        let (a, b) = (cluster.node("a").await, cluster.node("b").await);
        let worker = Worker::default().spawn(a.system(), "worker").await;
        a.join_group("workers", &worker).await.unwrap();
        let group = b.names().unwrap().group::<WorkerApi>("workers").await.unwrap();
        let owners = Arc::<Mutex<Vec<&str>>>::default();
        for (name, node) in [("a", &a), ("b", &b)] {
            let owners = owners.clone();
            let task = move |_| {
                owners.lock().push(name);
                std::future::pending()
            };
            node.singleton_task("job", task).unwrap();
            pause(2_000).await;
        }
        assert_eq!(group.present().len(), 1);
        STYLES[0].tell(&worker, 0, 4_000).await.unwrap();
        assert!(timeout(Duration::from_secs(3), a.shutdown(GRACE)).await.is_err(), "the worker is busy");
        assert_eq!((owners.lock().clone(), group.present().len()), (vec!["a", "b"], 0));
    });
}

#[test]
fn a_singleton_actor_moves_after_its_own_work() {
    SimCluster::run(1, &NAMES, founder, async |cluster| {
        let (a, b) = (cluster.node("a").await, cluster.node("b").await);
        let instances = [Worker::default(), Worker::default()];
        for (node, instance) in [&a, &b].into_iter().zip(instances.clone()) {
            node.singleton("one", move |_, _| instance.clone()).unwrap();
            pause(2_000).await;
        }
        let find = async || WorkerRef::from(b.lookup("one").await.unwrap());
        let (first, busy) = (find().await, Worker::default().spawn(a.system(), "busy").await);
        for (to, id, ms) in [(&busy, 0, 4_500), (&first, 1, 300), (&first, 2, 300)] {
            Style::Async.tell(to, id, ms).await.unwrap();
        }
        pause(100).await;
        assert!(timeout(Duration::from_secs(3), a.shutdown(GRACE)).await.is_err(), "an actor is busy");
        Style::Async.ask(&find().await, 3, 0).await.unwrap();
        assert_eq!(instances.map(|it| it.done.lock().clone()), [vec![1, 2], vec![3]]);
        assert_eq!(b.watch(&first).await.reason, Reason::Shutdown);
    });
}

#[test]
fn a_dropped_shutdown_finishes() {
    for ms in [0, 50, 105, 110, 120] {
        SimCluster::run(1, &["a", "b"], founder, async |cluster| {
            let (a, b, worker) = (cluster.node("a").await, cluster.node("b").await, Worker::default());
            Style::Async.tell(&worker.spawn(a.system(), "worker").await, 0, 100).await.unwrap();
            let _dropped = timeout(Duration::from_millis(ms), a.shutdown(GRACE)).await;
            while !b.system().members().is_empty() {
                assert!(a.uptime() < 4 * GRACE, "the node is half stopped after {ms} ms");
                pause(100).await;
            }
            assert_eq!((worker.done.lock().len(), worker.stops.lock().len()), (1, 1));
        });
    }
}

#[test]
fn an_idle_node_waits_for_no_grace() {
    SimCluster::run(1, &NAMES, founder, async |cluster| {
        let node = cluster.node("a").await;
        Worker::default().spawn(node.system(), "worker").await;
        pause(3_000).await;
        timeout(GRACE / 10, node.shutdown(GRACE)).await.unwrap();
    });
}

#[test]
fn a_busy_transient_entity_outlasts_its_idle_time_and_a_shutdown() {
    SimCluster::run(1, &["a"], founder, async |cluster| {
        let (node, worker) = (cluster.node("a").await, Worker::default());
        let options = TransientOptions { idle: Duration::from_secs(1), ..TransientOptions::default() };
        let made = worker.clone();
        node.host_transient::<WorkerApi, _>("job", options, move |_| made.clone()).await.unwrap();
        let tell_all = async |ms| {
            for style in STYLES.repeat(2) {
                let entity = WorkerRef::from(node.transient("job", &format!("{style:?}")).unwrap());
                style.tell(&entity, 0, ms).await.unwrap();
            }
        };
        tell_all(4_000).await;
        pause(13_000).await;
        assert_eq!((worker.done.lock().len(), worker.stops.lock().len()), (8, 4));
        tell_all(1_000).await;
        pause(100).await;
        node.shutdown(GRACE).await;
        assert_eq!(worker.done.lock().len(), 16);
    });
}

#[test]
fn a_shutdown_waits_for_a_mailbox_that_advances_and_still_lets_it_call_others() {
    SimCluster::run(1, &["a"], founder, async |cluster| {
        let (node, worker) = (cluster.node("a").await, Worker::default());
        let (first, second) =
            (worker.spawn(node.system(), "first").await, worker.spawn(node.system(), "second").await);
        // Twelve seconds of work for the first, whose handler asks the second.
        for id in 0..550 {
            first.pass_on(second.clone(), id).tell().await.unwrap();
        }
        // Eighteen seconds.
        let slow = worker.spawn(node.system(), "slow").await;
        for id in 0..180 {
            Style::Async.tell(&slow, id, 100).await.unwrap();
        }
        node.shutdown(GRACE).await;
        assert_eq!((worker.done.lock().len(), worker.stops.lock().len()), (730, 3));
    });
}

#[test]
fn an_actor_with_more_work_than_a_shutdown_allows_still_stops_in_order() {
    SimCluster::run(1, &["a"], founder, async |cluster| {
        let (node, worker) = (cluster.node("a").await, Worker::default());
        let slow = worker.spawn(node.system(), "slow").await;
        for id in 0..100 {
            Style::Async.tell(&slow, id, 900).await.unwrap();
        }
        timeout(5 * GRACE, node.shutdown(GRACE)).await.unwrap();
        assert_eq!(worker.stops.lock().len(), 1);
    });
}

#[test]
fn tells_to_a_transient_entity_outlast_a_shutdown_that_follows_at_once() {
    SimCluster::run(1, &["a"], founder, async |cluster| {
        let (node, worker) = (cluster.node("a").await, Worker::default());
        let made = worker.clone();
        let options = TransientOptions::default();
        node.host_transient::<WorkerApi, _>("job", options, move |_| made.clone()).await.unwrap();
        let entity = WorkerRef::from(node.transient("job", "one").unwrap());
        for id in 0..2_200 {
            Style::Async.tell(&entity, id, 5).await.unwrap();
        }
        node.shutdown(GRACE).await;
        assert_eq!(*worker.done.lock(), Vec::from_iter(0..2_200));
        assert_eq!(Style::Async.tell(&entity, 0, 0).await, Err(STOPPED));
    });
}

#[test]
fn the_end_of_an_actor_comes_after_its_messages() {
    let start = |boot: Boot| boot.builder().start();
    SimCluster::run(1, &["a", "b"], start, async |cluster| {
        let (a, b, worker) = (cluster.node("a").await, cluster.node("b").await, Worker::default());
        let sink = worker.spawn(b.system(), "sink").await;
        pause(1_000).await;
        let small = vec![vec![1_000; 50]; 8];
        for sizes in small.into_iter().chain([vec![512 << 10; 4], vec![4 << 20, 1]]) {
            let source = Worker::default().spawn(a.system(), "source").await.seen_from(b.system());
            tokio::join!(b.watch(&source), async {
                source.send_and_stop(sink.clone(), sizes.clone()).tell().await.unwrap();
            });
            sink.take(Bytes::new()).await.unwrap();
            assert_eq!(worker.done.lock().drain(..).count(), sizes.len() + 1);
        }
    });
}

/// What the senders were told, by the ids of the jobs.
#[derive(Default)]
struct Outcomes {
    told: BTreeSet<u64>,
    answered: BTreeSet<u64>,
}

/// Sends one generated job. The node `a` does not stop, so it sees each outcome.
async fn send_job(seed: u64, id: u64, workers: &[[WorkerRef; 2]], outcomes: &RefCell<Outcomes>) {
    let mut rng = Prng::fork(seed, id);
    let [first, second] = &workers[rng.below(2) as usize];
    let (style, ms) = (STYLES[rng.below(4) as usize], rng.below(40));
    pause(rng.below(400)).await;
    let answer = match rng.below(5) {
        0 => first.pass_on(second.clone(), id).await.map(|inner| inner.expect("its node still works")),
        1 | 2 => style.ask(first, id, ms).await,
        _ => {
            let told = style.tell(first, id, ms).await;
            return outcomes.borrow_mut().told.extend(told.map(|()| id));
        }
    };
    assert_ne!(answer.map_err(|it| it.outcome), Err(Outcome::Unknown), "job {id}: {answer:?}");
    outcomes.borrow_mut().answered.extend(answer.map(|()| id));
}

#[test]
fn each_accepted_message_is_handled_or_a_dead_letter() {
    for_each_seed(0..4, |seed| {
        let letters = Arc::<Mutex<Vec<DeadLetter>>>::default();
        let shared = letters.clone();
        let hook = DeadLetterHook(Arc::new(move |letter| shared.lock().push(letter)));
        let start = move |boot: Boot| boot.builder().dead_letters(hook.clone()).start();
        SimCluster::run(seed, &NAMES, start, async |cluster| {
            let (nodes, worker) = (join_all(NAMES.map(|name| cluster.node(name))).await, Worker::default());
            let (mut workers, outcomes, mut rng) = (Vec::new(), RefCell::default(), Prng::new(seed));
            for node in &nodes[1..] {
                let pair =
                    [worker.spawn(node.system(), "first").await, worker.spawn(node.system(), "second").await];
                workers.push(pair.map(|it| it.seen_from(nodes[0].system())));
            }
            pause(1_000).await;
            let stop = async |node: &Node, after_ms| {
                pause(after_ms).await;
                node.shutdown(GRACE).await;
            };
            let jobs = join_all((0..200).map(|id| send_job(seed, id, &workers, &outcomes)));
            tokio::join!(jobs, stop(&nodes[1], rng.below(400)), stop(&nodes[2], 100 + rng.below(400)));
            pause(10_000).await;

            let (Outcomes { told, answered }, letters) = (outcomes.take(), letters.lock());
            let done: BTreeSet<u64> = worker.done.lock().iter().copied().collect();
            assert_eq!(done.len(), worker.done.lock().len(), "a job ran twice");
            assert!(!answered.is_empty());
            assert_eq!(&done - &told, answered);
            assert_eq!((&told - &done).len(), letters.len(), "{letters:?}");
        });
    });
}
