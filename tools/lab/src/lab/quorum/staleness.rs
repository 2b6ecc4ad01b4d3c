//! Latencies and stale reads under the paper's distributions of message delays (its WARS model).
//!
//! The figures are 99.9th percentiles. To need few trials, slow messages are drawn more often than they occur, and each result is
//! weighted by its true probability (importance sampling).

use synod::protocols::Timestamp;
use synod::protocols::prng::Prng;
use synod::protocols::store::quorum::QuorumLevel;

use super::replicas::LabReplicas;

/// The probability beyond a percentile.
const TAIL: f64 = 0.001;
/// How often a slow message is drawn where it is favoured.
const FAVOURED: f64 = 0.3;

/// A mixture in milliseconds: Pareto with its minimum and shape, and with the probability `slow` exponential with `rate`.
#[derive(Clone, Copy)]
pub(super) struct DelayFit {
    minimum: f64,
    shape: f64,
    slow: f64,
    rate: f64,
}

/// The delays of one production system, and the paper's results for them.
pub(super) struct PublishedSystem {
    pub(super) name: &'static str,
    /// Of a write on its way to a replica.
    write: DelayFit,
    /// Of the three other messages.
    other: DelayFit,
    /// For each of [`QUORUMS`]: the latency of reads, that of writes, and the time after a write until reads see it.
    pub(super) results: [[f64; 3]; 6],
}

/// W and R.
pub(super) const QUORUMS: [(u8, u8); 6] = [(1, 1), (2, 1), (1, 2), (2, 2), (1, 3), (3, 1)];

const SSD: DelayFit = DelayFit { minimum: 0.235, shape: 10.0, slow: 0.0878, rate: 1.66 };

pub(super) const SYSTEMS: [PublishedSystem; 2] = [
    PublishedSystem {
        name: "LNKD-SSD",
        write: SSD,
        other: SSD,
        results: [
            [0.66, 0.66, 1.85],
            [0.66, 1.63, 1.79],
            [1.63, 0.65, 0.0],
            [1.62, 1.64, 0.0],
            [4.14, 0.65, 0.0],
            [0.65, 4.09, 0.0],
        ],
    },
    PublishedSystem {
        name: "YMMR",
        write: DelayFit { minimum: 3.0, shape: 3.35, slow: 0.061, rate: 0.0028 },
        other: DelayFit { minimum: 1.5, shape: 3.8, slow: 0.018, rate: 0.0217 },
        results: [
            [5.58, 10.83, 1364.0],
            [5.61, 427.1, 1352.0],
            [32.6, 10.73, 202.0],
            [33.2, 428.0, 0.0],
            [219.0, 10.79, 0.0],
            [5.63, 1871.0, 0.0],
        ],
    },
];

/// What was measured for one system, W and R.
pub(super) struct MeasuredRow {
    /// As [`PublishedSystem::results`].
    pub(super) figures: [f64; 3],
    /// The share of stale reads among those that begin when a write returns.
    pub(super) stale: f64,
}

/// Draws delays, and multiplies the weight of the present result.
struct DelaySampler {
    rng: Prng,
    weight: f64,
}

impl DelaySampler {
    /// Draws a slow message with the probability `slow`.
    fn draw(&mut self, fit: DelayFit, slow: f64) -> f64 {
        let (is_slow, unit) = (self.rng.chance(slow), 1.0 - self.rng.unit());
        self.weight *= if is_slow { fit.slow / slow } else { (1.0 - fit.slow) / (1.0 - slow) };
        if is_slow { -unit.ln() / fit.rate } else { fit.minimum * unit.powf(-1.0 / fit.shape) }
    }
}

pub(super) fn measure(system: &PublishedSystem, row: usize, trials: u64, seed: u64) -> MeasuredRow {
    let ((w, r), other) = (QUORUMS[row], system.other);
    let mut replicas = LabReplicas::new(QuorumLevel::Eventual, w, r);
    let mut sampler = DelaySampler { rng: Prng::new(seed), weight: 1.0 };
    // Stale reads fall off exponentially, so two later times give the percentile. The published one only says where to look.
    let published = system.results[row][2];
    let times = if published > 0.0 { vec![0.0, 0.8 * published, 1.2 * published] } else { vec![0.0] };
    let (mut writes, mut reads, mut stale) = (Vec::new(), Vec::new(), vec![0.0; times.len()]);
    let millis = |from: Timestamp, answer: Option<(Timestamp, _)>| {
        answer.map_or(f64::INFINITY, |(at, _)| at.since(from).as_secs_f64() * 1_000.0)
    };
    for value in 1..=trials {
        let (began, write) = (replicas.now, replicas.write(value));
        sampler.weight = 1.0;
        // The model has no counterpart to the round in which a coordinator outside the ring looks for a replica, so that takes no time.
        replicas.run(Some(write), &mut |kind, _| match kind {
            "put" => Some(sampler.draw(system.write, FAVOURED)),
            "stored" => Some(sampler.draw(other, other.slow)),
            _ => Some(0.0),
        });
        writes.push((millis(began, replicas.take_answer(write)), sampler.weight));
        // Like the paper, this does without read repair.
        let probes: Vec<_> = times.iter().map(|after| replicas.read(*after)).collect();
        replicas.run(None, &mut |kind, _| (kind != "put").then(|| sampler.draw(other, other.slow)));
        for (probe, stale) in probes.into_iter().zip(&mut stale) {
            if replicas.take_answer(probe).is_none_or(|(_, read)| read != Some(value)) {
                *stale += sampler.weight / trials as f64;
            }
        }
        let (began, read) = (replicas.now, replicas.read(0.0));
        sampler.weight = 1.0;
        // The first answer is late only if all are, which takes slow messages only where these are common.
        let slow = (3.0 * other.slow).max(if r > 1 { FAVOURED / 2.0 } else { 0.0 });
        replicas.run(None, &mut |_, _| Some(sampler.draw(other, slow)));
        reads.push((millis(began, replicas.take_answer(read)), sampler.weight));
    }
    let visibility = match (&times[..], &stale[..]) {
        (&[_, early, late], &[_, more, fewer]) => {
            early + (late - early) * (more / TAIL).ln() / (more / fewer).ln()
        }
        _ if stale[0] <= TAIL => 0.0,
        _ => f64::INFINITY,
    };
    MeasuredRow { figures: [percentile(reads), percentile(writes), visibility], stale: stale[0] }
}

/// The 99.9th percentile of weighted samples.
fn percentile(mut samples: Vec<(f64, f64)>) -> f64 {
    samples.sort_by(|one, other| other.0.total_cmp(&one.0));
    let mut left = TAIL * samples.len() as f64;
    let is_reached = |(_, weight): &(f64, f64)| {
        left -= weight;
        left <= 0.0
    };
    samples.into_iter().find(is_reached).map_or(0.0, |(latency, _)| latency)
}
