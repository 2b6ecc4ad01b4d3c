//! Measures how long a call waits in the cluster, with calls that change nothing.
//!
//! The time of a request cannot tell that, because its handler may wait for a timer, a person or another system.

use std::cell::Cell;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use synod::Node;
use synod::error::Cause;
use synod::services::entities::{ClusterEntities, Entities, WorkflowError};
use synod::services::kv::Consistency;
use synod::services::members::Cluster;
use tokio::time::{Instant, sleep};

const PROBE_INTERVAL: Duration = Duration::from_millis(20);
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of unanswered probes of one pool.
const PROBES_MAX: usize = 256;
/// The delay is the median of so many answers. A shard without a host does not answer, so a failover does not raise it.
const SAMPLES: usize = 9;
/// Without any answer for so long, the delay is at least the time since the last one.
const SILENCE_MIN: Duration = Duration::from_millis(100);
/// A longer silence is an outage, which must not hold up routes that need no entities.
pub(super) const SILENCE_MAX: Duration = Duration::from_secs(10);
/// The delay until probes are answered.
const INITIAL_DELAY: Duration = Duration::from_millis(20);
/// A call travels to the host and on to the replicas, and may wait for the previous one.
const ROUND_TRIPS_PER_CALL: u32 = 4;
/// The id of a workflow, and a key, that do not exist.
const PROBE_NAME: &str = "synod.load-probe";

/// The delay of each pool of entities, or that of the first map in a cluster without entities.
pub(super) struct CallDelay {
    network: Duration,
    targets: Vec<(ProbeTarget, Cell<Duration>)>,
    last_answer: Cell<Instant>,
}

enum ProbeTarget {
    /// With one of its kinds.
    Pool(Arc<Entities>, String),
    Map(Cluster),
}

impl CallDelay {
    pub(super) fn new(node: &Node, round_trip: Duration) -> Self {
        let targets = node.cluster().map(targets).unwrap_or_default();
        let targets = targets.into_iter().map(|it| (it, Cell::new(INITIAL_DELAY))).collect();
        Self { network: round_trip * ROUND_TRIPS_PER_CALL, targets, last_answer: Cell::new(Instant::now()) }
    }

    /// The longest of the delays, without the time in the network.
    pub(super) fn current(&self) -> Duration {
        let counted = SILENCE_MIN + self.network..SILENCE_MAX;
        let silence = Some(self.silence()).filter(|it| counted.contains(it)).unwrap_or_default();
        self.targets.iter().map(|(_, delay)| delay.get().max(silence)).max().unwrap_or_default()
    }

    /// The time since any probe was answered.
    pub(super) fn silence(&self) -> Duration {
        self.last_answer.get().elapsed()
    }

    /// Whether a host works on a backlog of this node. The probes are then silent because they wait in it.
    pub(super) fn has_busy_host(&self) -> bool {
        self.targets
            .iter()
            .any(|(target, _)| matches!(target, ProbeTarget::Pool(pool, _) if pool.has_busy_host()))
    }

    /// Never completes.
    pub(super) async fn measure(&self) {
        join_all(self.targets.iter().map(|(target, delay)| self.follow(target, delay))).await;
        std::future::pending().await
    }

    async fn follow(&self, target: &ProbeTarget, delay: &Cell<Duration>) {
        let probes = stream::iter(0_u64..).then(async |number| {
            sleep(PROBE_INTERVAL).await;
            number
        });
        let mut answers = pin!(probes.map(|number| target.probe(number)).buffer_unordered(PROBES_MAX));
        let mut samples = [INITIAL_DELAY; SAMPLES];
        let mut answered = Instant::now();
        while let Some(answer) = answers.next().await {
            let Some(time) = answer else {
                // A pool that is down must not slow the requests to others.
                if answered.elapsed() >= PROBE_TIMEOUT {
                    delay.set(Duration::ZERO);
                }
                continue;
            };
            answered = Instant::now();
            self.last_answer.set(answered);
            samples.rotate_left(1);
            samples[SAMPLES - 1] = time.saturating_sub(self.network);
            let is_median = |it: &&Duration| samples.iter().filter(|other| other <= it).count() > SAMPLES / 2;
            delay.set(samples.iter().filter(is_median).min().copied().unwrap_or_default());
        }
    }
}

impl ProbeTarget {
    /// The time of one call, if it is answered.
    async fn probe(&self, number: u64) -> Option<Duration> {
        let start = Instant::now();
        let is_answered = match self {
            // Unlike a request for the status, this one waits in the shard's queue. It wakes no entity.
            Self::Pool(pool, kind) => {
                let workflow = pool.workflow(kind, &format!("{PROBE_NAME}.{number}"), PROBE_NAME);
                let answer = workflow.deadline(PROBE_TIMEOUT).resume().await;
                !matches!(answer, Err(WorkflowError::Ask(error)) if error.cause == Cause::Timeout)
            }
            Self::Map(cluster) => cluster.map().get(PROBE_NAME, Consistency::Linearizable).await.is_ok(),
        };
        is_answered.then(|| start.elapsed())
    }
}

fn targets(cluster: Cluster) -> Vec<ProbeTarget> {
    let mut targets = Vec::new();
    if let Some(pools) = cluster.pools() {
        for pool in pools.known() {
            targets.extend(pools.kinds(pool.name()).pop().map(|kind| ProbeTarget::Pool(pool, kind)));
        }
    }
    if targets.is_empty() { vec![ProbeTarget::Map(cluster)] } else { targets }
}
