//! Lifeguard's experiment with this very detector: some nodes are slow, and report healthy ones (DSN 2018, §V).
//!
//! A slow node takes its time for every message, so that messages queue up before it. Measures, and judges nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::detector::{Command, Config, Detector, Event, Message, subjects};
use crate::prng::Prng;
use crate::protocol::{Effect, Input, Outbox, Protocol, Recovered};
use crate::types::{NodeId, SessionId, Timestamp, Token};

/// Nothing is counted before this time.
const WARM_UP: Duration = Duration::from_secs(5);
/// What waits for longer before a slow node does not fit into its socket.
const QUEUE: Duration = Duration::from_secs(20);

/// A cluster of which some nodes are slow. A healthy one dies when half of the time has passed.
#[derive(Clone, Copy, Debug)]
pub struct SlowCluster {
    /// Number of nodes.
    pub nodes: u64,
    /// How many of them are slow.
    pub slow: u64,
    /// How long a slow node takes for a message.
    pub cost: Duration,
    /// For how long the cluster is watched.
    pub time: Duration,
    /// Whether nodes doubt themselves.
    pub doubt: bool,
}

/// What was seen.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FalseAlarms {
    /// Reports that a healthy node cannot be reached.
    pub reports: u64,
    /// How often more than half of the observers of a healthy node reported it at the same time.
    pub removals: u64,
    /// How long after its death most observers of the dead node had reported it.
    pub detected: Option<Duration>,
    /// Datagrams sent by all nodes.
    pub messages: u64,
}

/// Timers ring before messages of the same instant, and those arrive in their order.
type QueueKey = (Timestamp, bool, u64);

enum LabInput {
    Timer,
    Message(NodeId, Message),
}

struct Watcher {
    machine: Detector,
    armed: Option<Timestamp>,
    busy_until: Timestamp,
}

struct Experiment {
    cluster: SlowCluster,
    watchers: Vec<Watcher>,
    queue: BTreeMap<QueueKey, (NodeId, LabInput)>,
    last: u64,
    rng: Prng,
    observers: BTreeMap<NodeId, usize>,
    reported_by: BTreeMap<NodeId, BTreeSet<NodeId>>,
    dead: Option<(NodeId, Timestamp)>,
    seen: FalseAlarms,
}

/// Watches a cluster.
#[must_use]
pub fn play_slow_cluster(cluster: SlowCluster, seed: u64) -> FalseAlarms {
    let mut stage = Experiment::new(cluster, seed);
    let members: BTreeSet<NodeId> = (1..=cluster.nodes).map(NodeId).collect();
    for &node in &members {
        for subject in subjects(node, &members) {
            *stage.observers.entry(subject).or_default() += 1;
        }
        let command = Command::Members { members: members.clone() };
        stage.input(Timestamp::ZERO, node, Input::Command { token: Token::ZERO, command });
    }
    let death = Timestamp::ZERO.after(WARM_UP + cluster.time / 2);
    let end = Timestamp::ZERO.after(WARM_UP + cluster.time);
    while let Some(((at, ..), (node, arrival))) = stage.queue.pop_first() {
        if at > end {
            break;
        }
        if stage.dead.is_none() && at >= death {
            // The slow ones have the lowest numbers.
            stage.dead = Some((NodeId(cluster.nodes), death));
        }
        if stage.dead.is_some_and(|(dead, _)| dead == node) {
            continue;
        }
        match arrival {
            LabInput::Timer => stage.ring(at, node),
            LabInput::Message(from, message) => {
                stage.input(at, node, Input::Message { from, session: SessionId(1), message });
            }
        }
    }
    stage.seen
}

impl Experiment {
    fn new(cluster: SlowCluster, seed: u64) -> Self {
        let watcher = |id| {
            let mut config = Config { doubts_itself: cluster.doubt, ..Config::lan(NodeId(id)) };
            if !cluster.doubt {
                config.suspicion_max = config.suspicion_min;
            }
            let machine = Detector::restore(config, Prng::fork(seed, id).next_u64(), Recovered::default());
            Watcher { machine, armed: None, busy_until: Timestamp::ZERO }
        };
        Self {
            cluster,
            watchers: (1..=cluster.nodes).map(watcher).collect(),
            queue: BTreeMap::new(),
            last: 0,
            rng: Prng::fork(seed, 0),
            observers: BTreeMap::new(),
            reported_by: BTreeMap::new(),
            dead: None,
            seen: FalseAlarms::default(),
        }
    }

    fn watcher(&mut self, node: NodeId) -> &mut Watcher {
        &mut self.watchers[node.0 as usize - 1]
    }

    fn ring(&mut self, at: Timestamp, node: NodeId) {
        let watcher = self.watcher(node);
        watcher.armed = None;
        if watcher.machine.next_deadline().is_some_and(|due| due <= at) {
            self.input(at, node, Input::Timeout);
        } else {
            self.arm(at, node);
        }
    }

    fn input(&mut self, at: Timestamp, node: NodeId, input: Input<Detector>) {
        let mut out = Outbox::default();
        self.watcher(node).machine.handle(at, input, &mut out);
        for effect in out.take() {
            match effect {
                Effect::SendDatagram { to, message, .. } => self.send(at, node, to, message),
                Effect::Emit { event, .. } => self.note(at, node, event),
                _ => {}
            }
        }
        self.arm(at, node);
    }

    fn send(&mut self, at: Timestamp, from: NodeId, to: NodeId, message: Message) {
        self.seen.messages += u64::from(at > Timestamp::ZERO.after(WARM_UP));
        let mut arrives = at.after(self.rng.duration(Duration::from_micros(200), Duration::from_millis(2)));
        if to.0 <= self.cluster.slow {
            let cost = self.cluster.cost;
            let watcher = self.watcher(to);
            let begins = arrives.max(watcher.busy_until);
            if begins.since(arrives) > QUEUE {
                return;
            }
            arrives = begins.after(cost);
            watcher.busy_until = arrives;
        }
        self.plan(arrives, true, to, LabInput::Message(from, message));
    }

    fn arm(&mut self, at: Timestamp, node: NodeId) {
        let watcher = self.watcher(node);
        let Some(due) = watcher.machine.next_deadline().map(|due| due.max(at)) else { return };
        if watcher.armed.is_none_or(|armed| due < armed) {
            watcher.armed = Some(due);
            self.plan(due, false, node, LabInput::Timer);
        }
    }

    fn plan(&mut self, at: Timestamp, is_message: bool, node: NodeId, arrival: LabInput) {
        self.last += 1;
        self.queue.insert((at, is_message, self.last), (node, arrival));
    }

    fn note(&mut self, at: Timestamp, observer: NodeId, event: Event) {
        let (Event::Unreachable { peer } | Event::Reachable { peer }) = event;
        let most = self.observers.get(&peer).copied().unwrap_or_default() / 2 + 1;
        let reporting = self.reported_by.entry(peer).or_default();
        if let Event::Reachable { .. } = event {
            reporting.remove(&observer);
            return;
        }
        let is_removal = reporting.insert(observer) && reporting.len() == most;
        if let Some((dead, since)) = self.dead
            && dead == peer
        {
            let detected = is_removal.then(|| at.since(since));
            self.seen.detected = self.seen.detected.or(detected);
        } else if peer.0 > self.cluster.slow {
            self.seen.reports += 1;
            self.seen.removals += u64::from(is_removal);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "slow"]
    fn slow_nodes_accuse_fewer_healthy_ones_when_they_doubt_themselves() {
        let cluster = |doubt| SlowCluster {
            nodes: 40,
            slow: 8,
            cost: Duration::from_millis(25),
            time: Duration::from_secs(20),
            doubt,
        };
        let (without, with) = (play_slow_cluster(cluster(false), 1), play_slow_cluster(cluster(true), 1));
        assert!(with.reports * 2 < without.reports, "{with:?} and {without:?}");
        assert_eq!(with.removals, 0);
        assert!(with.detected.is_some_and(|took| took < Duration::from_secs(10)), "{with:?}");
    }
}
