//! Clusters under a simulated network: who is reported, when, and what it costs.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::detector::{Command, Config, ConfigError, Detector, Event, Message};
use crate::log::SnapshotMeta;
use crate::prng::Prng;
use crate::protocol::{Input, NoRecord, Outbox, Protocol, Recovered};
use crate::sim::{Fault, LinkConfig, NetworkConfig, Step, Subject, World, WorldConfig};
use crate::types::{NodeId, SessionId, Timestamp};

impl Subject for Detector {
    fn leads(&self) -> bool {
        false
    }
    fn message_size(_: &Message) -> usize {
        32
    }
    fn record_size(record: &NoRecord) -> usize {
        match *record {}
    }
    fn ends_at(record: &NoRecord, _: &SnapshotMeta) -> bool {
        match *record {}
    }
}

struct Cluster {
    world: World<Detector, ()>,
    size: u64,
    steps: u64,
}

impl Cluster {
    /// Nodes whose links never go down: only probes tell.
    fn new(seed: u64, size: u64, network: NetworkConfig, tune: impl Fn(Config) -> Config) -> Self {
        let idle_timeout = Duration::from_secs(36_000);
        let links = LinkConfig { idle_timeout, reconnect: Duration::from_millis(1) };
        let config = WorldConfig { network, links, ..WorldConfig::calm() };
        let machines = (1..=size).map(|id| tune(Config::sim(NodeId(id)))).collect();
        let mut cluster = Self { world: World::new(seed, config, machines), size, steps: 0 };
        cluster.run(100);
        (1..=size).for_each(|id| cluster.introduce(id));
        cluster
    }

    /// Tells a node who the members are.
    fn introduce(&mut self, node: u64) {
        let members = (1..=self.size).map(NodeId).collect();
        self.world.submit(NodeId(node), Command::Members { members }).expect("the node is up");
    }

    fn strike(&mut self, fault: Fault) {
        let now = self.world.now();
        self.world.plan(now, fault);
    }

    /// Lets so many milliseconds pass; gives who reported what, and when in milliseconds.
    fn run(&mut self, millis: u64) -> Vec<(u64, u64, Event)> {
        let start = self.world.now();
        self.world.alarm(start.after(Duration::from_millis(millis)), 0);
        let mut reports = Vec::new();
        loop {
            let step = self.world.step().expect("the machine keeps the contract").expect("the alarm rings");
            let since = self.world.now().since(start).as_millis() as u64;
            reports.extend(self.world.events().iter().map(|&(node, event)| (since, node.0, event)));
            match step {
                Step::Node(_) => self.steps += 1,
                Step::World => {}
                Step::Alarm(_) => return reports,
            }
        }
    }

    fn reached(&self, path: &str) -> u64 {
        self.world.reached().get(path).copied().unwrap_or_default()
    }
}

fn calm(seed: u64, size: u64) -> Cluster {
    Cluster::new(seed, size, NetworkConfig::calm(), |config| config)
}

fn unreachable(peer: u64) -> Event {
    Event::Unreachable { peer: NodeId(peer) }
}

fn reachable(peer: u64) -> Event {
    Event::Reachable { peer: NodeId(peer) }
}

#[test]
#[ignore = "slow"]
fn a_dead_node_is_reported_by_all_and_taken_back_when_it_answers() {
    for (seed, size) in (0..30).zip([2, 3, 5].into_iter().cycle()) {
        let mut cluster = calm(seed, size);
        assert_eq!(cluster.run(60_000), [], "seed {seed}: the living are not reported");
        cluster.strike(Fault::Crash(NodeId(2)));
        let reports = cluster.run(10_000);
        let who: BTreeSet<_> =
            reports.iter().map(|&(_, node, event)| (node, event == unreachable(2))).collect();
        assert_eq!(who, (1..=size).filter(|&id| id != 2).map(|id| (id, true)).collect(), "seed {seed}");
        assert!(reports.iter().all(|(at, ..)| (1_500..3_200).contains(at)), "seed {seed}: {reports:?}");
        cluster.strike(Fault::Restart(NodeId(2)));
        let mut reports = cluster.run(10);
        cluster.introduce(2);
        reports.extend(cluster.run(5_000));
        assert_eq!(reports.len() as u64, size - 1, "seed {seed}: {reports:?}");
        assert!(reports.iter().all(|&(at, _, event)| event == reachable(2) && at < 5_000));
    }
}

#[test]
fn a_node_that_one_other_cannot_reach_is_reached_through_helpers() {
    let mut cluster = calm(1, 4);
    cluster.strike(Fault::OneWayCut(NodeId(1), NodeId(2)));
    assert_eq!(cluster.run(120_000), []);
    assert!(cluster.reached("reached through a helper") > 100);
}

#[test]
#[ignore = "slow"]
fn a_node_that_was_stopped_accuses_nobody() {
    for seed in 0..10 {
        let mut cluster = calm(seed, 5);
        cluster.run(5_000);
        for _ in 0..5 {
            cluster.strike(Fault::Pause(NodeId(1), Duration::from_secs(8)));
            let reports = cluster.run(12_000);
            let by_stopped: Vec<_> = reports.iter().filter(|(_, node, _)| *node == 1).collect();
            assert!(by_stopped.is_empty(), "seed {seed}: {by_stopped:?}");
            assert_eq!(reports.len(), 8, "seed {seed}: the others report it, and take it back");
        }
        assert!(cluster.reached("held up, so that others are given the time") > 0);
    }
}

/// SWIM §3.1: a round fails if the probe or its answer is lost, and for each helper one of four messages.
#[test]
#[ignore = "slow"]
fn rounds_fail_as_often_as_the_paper_says() {
    for (loss, helpers) in [(0.05, 0), (0.1, 1), (0.2, 1), (0.2, 3)] {
        let network = NetworkConfig { loss, ..NetworkConfig::calm() };
        let tune = |config| Config { helpers, suspicion_min: Duration::from_secs(3_600), ..config };
        let tune = |config| Config { suspicion_max: Duration::from_secs(3_600), ..tune(config) };
        let mut cluster = Cluster::new(7, 6, network, tune);
        cluster.run(600_000);
        let (rounds, failed) =
            (cluster.reached("a round began"), cluster.reached("a round without an answer"));
        let brings = |messages| 1.0 - (1.0_f64 - loss).powi(messages);
        let expected = brings(2) * brings(4).powi(helpers as i32);
        let seen = failed as f64 / rounds as f64;
        assert!(
            (seen / expected - 1.0).abs() < 0.15,
            "loss {loss}, {helpers} helpers: {seen}, not {expected}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn the_traffic_of_a_node_does_not_grow_with_the_cluster() {
    let steps = |size| {
        let mut cluster = calm(3, size);
        cluster.run(1_000);
        cluster.steps = 0;
        cluster.run(5_000);
        cluster.steps / size
    };
    let (small, large) = (steps(40), steps(160));
    assert!(large <= small * 11 / 10, "{small} steps a node, then {large}");
}

#[test]
fn nothing_that_a_peer_says_does_harm() {
    let mut detector = Detector::restore(Config::sim(NodeId(1)), 1, Recovered::default());
    let (mut out, mut rng) = (Outbox::default(), Prng::new(5));
    detector.set_members(Timestamp(1), (1..=5).map(NodeId).collect());
    for step in 0..20_000 {
        let number = rng.below(50);
        let message = match rng.below(4) {
            0 => Message::Probe { number, suspected: true },
            1 => Message::Answer { number },
            2 => Message::Request { number, subject: NodeId(rng.below(8)) },
            _ => Message::Report { number, answered: number % 2 == 0 },
        };
        let from = NodeId(rng.below(8));
        let now = Timestamp(1 + step * 100_000);
        detector.handle(now, Input::Message { from, session: SessionId(1), message }, &mut out);
        if detector.next_deadline().is_some_and(|at| at <= now) {
            detector.handle(now, Input::Timeout, &mut out);
        }
        assert!(out.drain().count() <= 20);
    }
    assert!(detector.doubt() <= 8);
}

#[test]
fn settings_that_would_report_healthy_nodes_are_refused() {
    let config = Config::lan(NodeId(1));
    assert_eq!((config.validate(), Config::wan(NodeId(1)).validate()), (Ok(()), Ok(())));
    let refused = |config: Config| config.validate().expect_err("it cannot be used");
    assert_eq!(refused(Config { interval: Duration::ZERO, ..config }), ConfigError::NoInterval);
    let late = Config { timeout: config.interval, ..config };
    assert!(refused(late).to_string().contains("at most half of interval (500ms)"));
    let swapped = Config { suspicion_min: config.suspicion_max * 2, ..config };
    assert!(refused(swapped).to_string().contains("must not be above suspicion_max"));
}
