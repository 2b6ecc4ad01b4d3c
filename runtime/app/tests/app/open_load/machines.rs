//! A slow state machine or protocol causes no election, delays no other group, and recovers when its load ends.

use std::time::Duration;

use actix_rt::time::{Instant, sleep};
use futures_util::FutureExt;
use futures_util::future::{join, join_all};
use synod::protocols::Outcome;
use synod::services::SerdeStateMachine;
use synod::services::replicated::DEADLINE;
use synod::sim::{SimCluster, spend};
use synod_app::prelude::*;

use super::clients::{Clients, Load};
use super::program::{NODES, SECOND, app, leader, run, tenures};

/// A command is the time that it takes.
#[derive(Clone, Serialize, Deserialize)]
struct Tally(u64);

impl SerdeStateMachine for Tally {
    type Command = Duration;
    type Reply = u64;

    fn update(&mut self, cost: Duration) -> u64 {
        spend(cost);
        self.0 += 1;
        self.0
    }
}

/// A protocol whose commands take 4 ms each, and are answered with their number.
#[derive(Clone, Debug)]
struct Numbering(u64);

impl Protocol for Numbering {
    const NAME: &'static str = "numbering";
    type Config = ();
    type Message = ();
    type Command = ();
    type Reply = u64;
    type Event = ();
    type Record = NoRecord;

    fn restore((): (), _seed: u64, _durable: Recovered<NoRecord>) -> Self {
        Self(0)
    }

    fn handle(&mut self, _now: Timestamp, input: Input<Self>, out: &mut Outbox<Self>) {
        if let Input::Command { token, .. } = input {
            spend(Duration::from_millis(4));
            self.0 += 1;
            out.reply(token, self.0);
        }
    }

    fn next_deadline(&self) -> Option<Timestamp> {
        None
    }
}

async fn count(cluster: &SimCluster, node: &str, cost: Duration) -> Result<u64, Outcome> {
    let tally = cluster.node(node).await.state_machine::<Tally>("tally").unwrap();
    tally.execute(&cost, DEADLINE).await.map_err(|error| error.outcome)
}

/// The terms of the first map and of the machine.
async fn terms(cluster: &SimCluster) -> String {
    let node = cluster.node("n1").await;
    node.metrics().refresh().await;
    let terms = node.metrics().render_only(|name| name == "synod_service_term");
    let mut lines: Vec<_> = terms.lines().collect();
    assert!(lines.iter().any(|line| line.contains("tally")), "{terms}");
    lines.sort_unstable();
    lines.join("\n")
}

/// Sends a command after each `interval`, whatever the answers.
async fn offer(
    cluster: &SimCluster,
    cost: Duration,
    interval: Duration,
    commands: u32,
) -> Vec<Result<u64, Outcome>> {
    let command = async |number: u32| {
        sleep(number * interval).await;
        count(cluster, NODES[number as usize % 3], cost).await
    };
    join_all((0..commands).map(command)).await
}

fn with_tally(test: impl AsyncFnOnce(&SimCluster)) {
    run(
        1,
        || app(1).state_machine("tally", Tally(0)),
        async |cluster| {
            count(cluster, "n1", Duration::ZERO).await.unwrap();
            let before = (terms(cluster).await, tenures(cluster).await);
            test(cluster).await;
            assert_eq!(
                (terms(cluster).await, tenures(cluster).await),
                before,
                "busy handlers caused an election"
            );
        },
    );
}

#[test]
#[ignore = "medium"]
fn a_burst_of_slow_commands_causes_no_election_and_delays_no_shard() {
    with_tally(async |cluster| {
        let burst = offer(cluster, Duration::from_millis(20), Duration::ZERO, 150);
        let (answers, reads) = join(burst, Clients::new(cluster).offer(Load::cheap_reads(), 0..2)).await;
        assert!(answers.iter().all(Result::is_ok), "{answers:?}");
        assert!(reads.served_share() == 1.0 && reads.p99_ms() < 400, "{reads}");
    });
}

#[test]
#[ignore = "medium"]
fn a_busy_protocol_keeps_its_order_and_leaves_time_for_raft() {
    with_tally(async |cluster| {
        let node = cluster.node(&leader(cluster).await).await;
        let machine: Machine<Numbering> = node.host("numbers", (), || Box::new(PlainHost)).await.unwrap();
        let mut commands: Vec<_> = (0..500).map(|_| machine.command(()).boxed_local()).collect();
        // All enter the driver's queue at once.
        commands.iter_mut().for_each(|command| assert!(command.now_or_never().is_none()));
        let began = Instant::now();
        assert!(join_all(commands).await.into_iter().eq((1..=500).map(Ok)));
        assert!(began.elapsed() > SECOND * 19 / 10, "the commands take simulated time");
    });
}

#[test]
#[ignore = "slow"]
fn an_overloaded_machine_works_at_its_capacity_and_recovers_at_once() {
    with_tally(async |cluster| {
        let cost = Duration::from_millis(20);
        let began = Instant::now();
        count(cluster, "n1", 2 * cost).await.unwrap();
        let burst = offer(cluster, cost, Duration::ZERO, 1_000);
        let (mut answers, steady) = join(burst, offer(cluster, cost, cost / 3, 900)).await;
        answers.extend(steady);
        let capacity = began.elapsed().div_duration_f64(cost);
        let served = answers.iter().flatten().count() as u64;
        let unknown = answers.iter().filter(|it| **it == Err(Outcome::Unknown)).count() as u64;
        println!("{served} served and {unknown} unknown, at a capacity of {capacity:.0}");
        assert!(served as f64 >= 0.7 * capacity, "{served} of {capacity:.0}");

        let ended = Instant::now();
        let applied = count(cluster, "n1", Duration::ZERO).await.unwrap() - 3;
        assert!(ended.elapsed() < SECOND, "the backlog outlasts the load by {:?}", ended.elapsed());
        assert!(
            (served..=served + unknown).contains(&applied),
            "a command that was not executed took effect"
        );
    });
}
