//! The behaviour of a run's clients: their number, request rate and timeouts.
//!
//! Drawn from the seed, like everything else about a run.

use std::time::Duration;

use crate::prng::Prng;
use crate::raft::simulation::options::Options;
use crate::raft::simulation::reduction::Quiet;
use crate::sim::Profile;

/// What kind of clients a run has; drawn from the seed.
#[derive(Clone, Debug)]
pub(super) struct ClientBehaviour {
    pub(super) clients: u64,
    pub(super) keys: u64,
    /// The mean time between two requests of all clients together.
    pub(super) pace: Duration,
    /// How many clients at most ask at the same instant.
    pub(super) burst: u64,
    pub(super) reads: f64,
    pub(super) tagged: f64,
    pub(super) padding: u64,
    pub(super) timeout: Duration,
    pub(super) answer_timeout: Duration,
    /// How often nobody asks for a while.
    pub(super) idle: f64,
    /// The mean time between two requests of the operator, if there is one: transfers, snapshots, campaigns.
    pub(super) operator: Option<Duration>,
}

impl ClientBehaviour {
    pub(super) fn draw(rng: &mut Prng, options: &Options) -> Self {
        let reduction = &options.reduction;
        let far = options.profile == Profile::Wan;
        let burst = 1 << rng.below(5);
        let apart = rng.duration(Duration::from_millis(8), Duration::from_millis(20));
        let apart = options.rate.map_or(apart, |rate| Duration::from_secs(1) / rate.max(1));
        let drawn = Self {
            clients: rng.between(4, 48),
            keys: rng.between(1, 24),
            pace: apart * (burst as u32 + 1) / 2,
            burst,
            reads: rng.unit() * 0.6,
            tagged: if rng.chance(0.3) { 1.0 } else { rng.unit() },
            padding: 1 << rng.below(10),
            timeout: rng.duration(Duration::from_millis(500), Duration::from_secs(6)),
            answer_timeout: rng.duration(Duration::from_millis(100), Duration::from_secs(2)),
            idle: if rng.chance(0.75) { 0.0 } else { rng.unit() / 100.0 },
            operator: Some(rng.duration(Duration::from_millis(500), Duration::from_secs(20))),
        };
        Self {
            clients: reduction.clients.map_or(drawn.clients, |most| drawn.clients.min(most.max(1))),
            reads: if reduction.quiet.contains(&Quiet::Reads) { 0.0 } else { drawn.reads },
            operator: drawn.operator.filter(|_| {
                options.profile != Profile::Liveness && !reduction.quiet.contains(&Quiet::Operator)
            }),
            idle: if options.profile == Profile::Liveness { 0.0 } else { drawn.idle },
            // Nobody who asks over an ocean gives up before an answer can be there.
            answer_timeout: drawn.answer_timeout + if far { Duration::from_secs(1) } else { Duration::ZERO },
            timeout: drawn.timeout * if far { 4 } else { 1 },
            ..drawn
        }
    }
}
