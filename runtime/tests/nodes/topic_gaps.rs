//! When a subscription to a topic is in force, and how a subscriber learns of what it may have missed.

use std::num::NonZeroUsize;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use synod::Node;
use synod::prelude::*;
use synod::protocols::sim::NetworkConfig;
use synod::services::topics::Publication;
use synod::sim::{Simulation, simulate};
use tokio::time::{Instant, sleep, timeout};

use crate::setup::start;

const SETTLED: Duration = Duration::from_secs(1);
/// A broken connection has ended by then, and a mended one is back.
const RECONNECTED: Duration = Duration::from_secs(6);
const MISSED: Option<u32> = None;

/// A number, and bytes that take room.
type Load = (u32, Bytes);

struct Board(Arc<Mutex<Vec<Option<u32>>>>);

#[actor("board", derive(Clone), mailbox = 4)]
impl Board {
    pub(crate) fn show(&mut self, number: u32) {
        self.0.lock().unwrap().push(Some(number));
    }

    pub(crate) fn reload(&mut self) {
        self.0.lock().unwrap().push(MISSED);
    }
}

async fn connected(simulation: &Simulation) -> Vec<Node> {
    let mut nodes = Vec::new();
    for name in simulation.names() {
        nodes.push(start(simulation, name, simulation.boot(name)).await);
    }
    sleep(RECONNECTED).await;
    nodes
}

fn topic(node: &Node, name: &str) -> Topic<Load> {
    node.topic(name).unwrap()
}

fn listen(node: &Node, name: &str, room: usize) -> Subscription<Load> {
    topic(node, name).listen(NonZeroUsize::new(room).unwrap())
}

fn load(number: u32, bytes: usize) -> Load {
    (number, Bytes::from(vec![0; bytes]))
}

/// What arrives until a second passes without anything. Gaps in a row count once.
async fn drain(subscription: &mut Subscription<Load>) -> Vec<Option<u32>> {
    let mut received = Vec::new();
    while let Ok(next) = timeout(SETTLED, subscription.next_or_missed()).await {
        received.push(next.expect("the node runs").ok().map(|(number, _)| number));
    }
    received.dedup_by(|one, other| one.is_none() && other.is_none());
    received
}

fn numbers(count: u32) -> Vec<Option<u32>> {
    (0..count).map(Some).collect()
}

fn assert_metric(node: &Node, line: &str) {
    let metrics = node.metrics().render();
    assert!(metrics.lines().any(|it| it == line), "{line} is not in {metrics}");
}

#[test]
fn a_subscription_that_is_ready_gets_the_next_publication_of_the_farthest_node() {
    simulate(1, &["a", "b", "c"], |simulation| async move {
        let (nodes, names) = (connected(&simulation).await, simulation.names());
        simulation.distance(&names[0], &names[2], Duration::from_millis(100));
        for order in ["never", "subscription", "topic", "topic first"] {
            let (handle, began) = (topic(&nodes[0], order), Instant::now());
            if order == "topic first" {
                handle.ready().await;
            }
            let mut subscription = handle.listen(NonZeroUsize::MIN);
            match order {
                "subscription" => subscription.ready().await,
                "topic" => handle.ready().await,
                _ => {}
            }
            assert!(began.elapsed() < Duration::from_millis(300), "{order}: one round trip");
            topic(&nodes[2], order).publish(load(0, 0)).unwrap();
            let expected = if order == "never" { MISSED } else { Some(0) };
            assert_eq!(drain(&mut subscription).await, [expected], "{order}");
        }
        topic(&nodes[0], "no subscriber comes").ready().await;
        assert_metric(&nodes[0], "synod_topics 0");
    });
}

#[test]
fn only_a_publication_between_a_subscription_and_its_arrival_is_a_gap() {
    simulate(8, &["a", "b"], |simulation| async move {
        let (nodes, names) = (connected(&simulation).await, simulation.names());
        simulation.distance(&names[0], &names[1], Duration::from_millis(100));
        topic(&nodes[1], "earlier").publish(load(0, 0)).unwrap();
        sleep(SETTLED / 2).await;
        let mut earlier = listen(&nodes[0], "earlier", 9);
        topic(&nodes[1], "another").publish(load(0, 0)).unwrap();
        assert_eq!(drain(&mut earlier).await, numbers(0));

        let mut raced = listen(&nodes[0], "raced", 9);
        topic(&nodes[1], "raced").publish_with_low_priority(&load(0, 0)).unwrap();
        raced.ready().await;
        topic(&nodes[1], "raced").publish(load(1, 0)).unwrap();
        assert_eq!(drain(&mut raced).await, [MISSED, Some(1)]);
    });
}

#[test]
fn a_receipt_that_comes_after_the_wait_is_a_gap() {
    simulate(2, &["a", "b"], |simulation| async move {
        let (nodes, names) = (connected(&simulation).await, simulation.names());
        let mut earlier = listen(&nodes[0], "earlier", 9);
        earlier.ready().await;
        simulation.distance(&names[0], &names[1], Duration::from_millis(1200));
        let mut unused = listen(&nodes[0], "unused", 9);
        unused.ready().await;
        sleep(2 * SETTLED).await;
        assert_eq!(drain(&mut unused).await, [MISSED]);
        let mut late = listen(&nodes[0], "late", 9);
        late.ready().await;
        assert_eq!(topic(&nodes[1], "late").publish(load(0, 0)).unwrap().nodes, 0);
        sleep(2 * SETTLED).await;
        assert_eq!(drain(&mut late).await, [MISSED]);
        assert_eq!(drain(&mut earlier).await, numbers(0));
    });
}

#[test]
fn each_drop_is_counted_and_is_a_gap_at_its_place() {
    simulate(3, &["a", "b"], |simulation| async move {
        let nodes = connected(&simulation).await;
        let (here, there) = (topic(&nodes[0], "loads"), topic(&nodes[1], "loads"));

        let mut small = listen(&nodes[0], "loads", 2);
        for number in 0..4 {
            here.publish(load(number, 0)).unwrap();
        }
        sleep(SETTLED).await;
        assert_eq!(small.next_or_missed().await, Some(Ok(load(0, 0))));
        here.publish(load(4, 0)).unwrap();
        sleep(SETTLED).await;
        assert_eq!(drain(&mut small).await, [Some(1), MISSED, Some(4)]);
        assert_metric(&nodes[0], "synod_topic_dropped_total{at=\"subscriber\"} 2");
        drop(small);

        let mut large = listen(&nodes[0], "loads", 5_000);
        large.ready().await;
        for number in 0..4_100 {
            here.publish(load(number, 0)).unwrap();
        }
        assert_eq!(drain(&mut large).await, [numbers(4_096), vec![MISSED]].concat());
        assert_metric(&nodes[0], "synod_topic_dropped_total{at=\"node\"} 4");

        for number in 0..7 {
            there.publish(load(number, 900_000)).unwrap();
        }
        assert_eq!(drain(&mut large).await, [numbers(5), vec![MISSED]].concat());
        there.publish(load(0, Publication::BYTES_MAX)).unwrap_err();
        assert_eq!(drain(&mut large).await, [MISSED]);
        assert_metric(&nodes[1], "synod_topic_dropped_total{at=\"link\"} 3");

        drop(there);
        nodes[1].topic::<bool>("loads").unwrap().publish(true).unwrap();
        assert_eq!(drain(&mut large).await, [MISSED]);
        assert_metric(&nodes[0], "synod_topic_gaps_total 4");
    });
}

#[test]
fn publications_of_low_priority_leave_most_of_the_lane_to_others() {
    simulate(4, &["a", "b"], |simulation| async move {
        let nodes = connected(&simulation).await;
        let (mut flooded, mut other) = (listen(&nodes[0], "flood", 99), listen(&nodes[0], "other", 99));
        other.ready().await;
        let flood = topic(&nodes[1], "flood");
        let burst = || {
            for number in 0..20 {
                flood.publish_with_low_priority(&load(number, 300_000)).unwrap();
            }
        };
        burst();
        for number in 0..3 {
            topic(&nodes[1], "other").publish(load(number, 900_000)).unwrap();
        }
        // Losses are reported at most every 20 ms, so the next publication has to bring each report.
        sleep(Duration::from_millis(7)).await;
        burst();
        sleep(Duration::from_millis(7)).await;
        flood.publish_with_low_priority(&load(99, 0)).unwrap();
        let expected = [numbers(4), vec![MISSED], numbers(4), vec![MISSED, Some(99)]];
        assert_eq!(drain(&mut flooded).await, expected.concat());
        assert_eq!(drain(&mut other).await, numbers(3));
    });
}

#[test]
fn a_broken_connection_is_a_gap_at_its_end_and_at_its_return_and_takes_the_value_along() {
    simulate(5, &["a", "b"], |simulation| async move {
        let nodes = connected(&simulation).await;
        let (here, there) = (topic(&nodes[0], "loads"), topic(&nodes[1], "loads"));
        there.set_value(Bytes::from_static(b"first"));
        let mut subscription = listen(&nodes[0], "loads", 9);
        subscription.ready().await;
        assert_eq!(here.peer_values().all(), [Bytes::from_static(b"first")]);

        simulation.partition(&simulation.names()[..1]);
        there.publish(load(0, 0)).unwrap();
        sleep(RECONNECTED).await;
        assert_eq!(drain(&mut subscription).await, [MISSED]);
        assert!(here.peer_values().all().is_empty());

        there.publish(load(1, 0)).unwrap();
        there.set_value(Bytes::from_static(b"second"));
        simulation.weather(NetworkConfig::calm());
        sleep(RECONNECTED).await;
        there.publish(load(2, 0)).unwrap();
        assert_eq!(drain(&mut subscription).await, [MISSED, Some(2)]);
        assert_eq!(here.peer_values().all(), [Bytes::from_static(b"second")]);
    });
}

#[test]
fn an_actor_with_a_full_mailbox_learns_of_the_gap() {
    simulate(6, &["a"], |simulation| async move {
        let node = connected(&simulation).await.remove(0);
        let shown = Arc::<Mutex<Vec<Option<u32>>>>::default();
        let shared = shown.clone();
        let board = node.spawn("board", move || Board(shared.clone())).await.unwrap();
        let topic = node.topic::<BoardShow>("numbers").unwrap();
        topic.subscribe_with_missed(&board.reference::<BoardApi>(), || BoardReload).unwrap();
        for number in 0..10 {
            topic.publish(BoardShow { number }).unwrap();
        }
        sleep(SETTLED).await;
        let mut shown = shown.lock().unwrap().clone();
        shown.dedup();
        assert_eq!(shown, [numbers(4), vec![MISSED]].concat());
    });
}
