//! Round-trip statistics of one node, and the timeout after which an answer is unlikely.
//!
//! After Hayashibara and others: The φ accrual failure detector (SRDS 2004), with Akka's approximation of the normal distribution.

use std::collections::VecDeque;
use std::time::Duration;

/// Number of answers that count.
const WINDOW: usize = 64;

/// After this many deviations φ is 8: one late answer in a hundred million is taken for none. In thousandths.
const DEVIATIONS: u64 = 5_226;

/// The round trips of the last answers of one node, in nanoseconds.
#[derive(Clone, Debug, Default)]
pub(super) struct RoundTrips(VecDeque<u64>);

impl RoundTrips {
    pub(super) fn add(&mut self, time: Duration) {
        if self.0.len() == WINDOW {
            self.0.pop_front();
        }
        self.0.push_back(u64::try_from(time.as_nanos()).unwrap_or(u64::MAX));
    }

    /// How long to wait for the next answer: `most` until enough is known, and at least a quarter of it.
    pub(super) fn wait_time(&self, most: Duration) -> Duration {
        let count = self.0.len() as u128;
        if self.0.len() < WINDOW / 4 {
            return most;
        }
        let sum: u128 = self.0.iter().map(|&time| u128::from(time)).sum();
        let mean = sum / count;
        let squares: u128 = self.0.iter().map(|&time| u128::from(time).abs_diff(mean).pow(2)).sum();
        let wait = mean + (squares / count).isqrt() * u128::from(DEVIATIONS) / 1_000;
        Duration::from_nanos(u64::try_from(wait).unwrap_or(u64::MAX)).clamp(most / 4, most)
    }
}

/// φ: how unlikely it is that an answer still comes, as the negative decimal logarithm of its probability.
#[must_use]
pub fn phi(waited: Duration, mean: Duration, deviation: Duration) -> f64 {
    let y = (waited.as_secs_f64() - mean.as_secs_f64()) / deviation.as_secs_f64();
    let e = (-y * (1.5976 + 0.070566 * y * y)).exp();
    if waited > mean { -(e / (1.0 + e)).log10() } else { -(1.0 - 1.0 / (1.0 + e)).log10() }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);
    const TENTH: Duration = Duration::from_millis(100);

    /// The values of Akka's `AccrualFailureDetectorSpec`.
    #[test]
    fn phi_grows_as_published() {
        let values =
            [(0, 0.0), (500, 0.1), (1_000, 0.3), (1_200, 1.6), (1_400, 4.7), (1_600, 10.8), (1_700, 15.3)];
        for (waited, expected) in values {
            let phi = phi(Duration::from_millis(waited), SECOND, TENTH);
            assert!((phi - expected).abs() <= 0.1, "{phi} after {waited} ms, not {expected}");
        }
    }

    #[test]
    fn the_wait_ends_where_phi_is_eight() {
        let wait = SECOND + TENTH * DEVIATIONS as u32 / 1_000;
        assert!((phi(wait, SECOND, TENTH) - 8.0).abs() < 0.01);
    }

    #[test]
    fn a_node_that_answers_evenly_is_given_less_time() {
        let (mut even, mut uneven) = (RoundTrips::default(), RoundTrips::default());
        assert_eq!(even.wait_time(SECOND), SECOND, "nothing is known");
        for at in 0..200 {
            even.add(Duration::from_millis(300 + at % 2));
            uneven.add(Duration::from_millis(200 + 200 * (at % 2)));
        }
        assert_eq!(even.wait_time(SECOND).as_millis(), 303);
        assert_eq!(uneven.wait_time(SECOND).as_millis(), 822);
        assert_eq!(even.wait_time(SECOND * 2), SECOND / 2, "not less than a quarter");
    }
}
