//! One turn of one cache: the keys, the threads, and what is measured.

use std::error::Error;
use std::thread;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use synod::protocols::prng::Prng;

use super::contestant::Contestant;
use crate::cpu::thread_time;

/// The exponent of the distribution, as in YCSB.
const SKEW: f64 = 0.99;

/// The work of a turn.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub(super) struct Load {
    pub(super) threads: u16,
    pub(super) keys: u32,
    pub(super) capacity: u32,
    /// Of each thread. As many again warm the cache up first.
    pub(super) reads: usize,
}

/// The result of a turn. A read includes the insert after a miss.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub(super) struct Measured {
    pub(super) reads_per_second: f64,
    pub(super) cpu_ns_per_read: f64,
    pub(super) hit_ratio: f64,
    /// Growth of resident memory, so the process must not have run another turn.
    pub(super) bytes_per_entry: f64,
}

impl Load {
    pub(super) fn measure<C: Contestant>(self) -> Result<Measured, Box<dyn Error>> {
        let zipf = Zipf::new(self.keys);
        let traces = |seed| -> Vec<Vec<u32>> {
            (0..self.threads).map(|thread| zipf.draw(Prng::fork(seed, thread.into()), self.reads)).collect()
        };
        let (warming, measured) = (traces(1), traces(2));
        let before = resident_bytes()?;
        let cache = C::with_capacity(self.capacity);
        replay(&cache, &warming);
        let start = Instant::now();
        let (hits, cpu) = replay(&cache, &measured);
        let (elapsed, entries) = (start.elapsed(), cache.entries());
        let reads = (self.reads * measured.len()) as f64;
        Ok(Measured {
            reads_per_second: reads / elapsed.as_secs_f64(),
            cpu_ns_per_read: cpu.as_nanos() as f64 / reads,
            hit_ratio: hits as f64 / reads,
            bytes_per_entry: (resident_bytes()? - before) / entries.max(1) as f64,
        })
    }
}

/// Runs each trace on a thread. Returns the hits and the processor time of all.
fn replay(cache: &impl Contestant, traces: &[Vec<u32>]) -> (u64, Duration) {
    let run = |trace: &[u32]| {
        let (start, mut hits) = (thread_time(), 0);
        for key in trace.iter().copied().map(u64::from) {
            match cache.read(key) {
                Some(value) => hits += u64::from(value == key),
                None => cache.write(key, key),
            }
        }
        (hits, thread_time() - start)
    };
    thread::scope(|scope| {
        let threads: Vec<_> = traces.iter().map(|trace| scope.spawn(|| run(trace))).collect();
        let results = threads.into_iter().map(|thread| thread.join().expect("a cache does not panic"));
        results.fold((0, Duration::ZERO), |sum, one| (sum.0 + one.0, sum.1 + one.1))
    })
}

fn resident_bytes() -> Result<f64, Box<dyn Error>> {
    const FILE: &str = "/proc/self/smaps_rollup";
    let text = std::fs::read_to_string(FILE).map_err(|error| format!("cannot read {FILE}: {error}"))?;
    let kib = text.lines().find_map(|line| line.strip_prefix("Anonymous:")?.strip_suffix("kB"));
    Ok(kib.ok_or(format!("{FILE} has no line Anonymous"))?.trim().parse::<f64>()? * 1024.0)
}

/// Cumulative weights by rank.
struct Zipf(Vec<f64>);

impl Zipf {
    fn new(keys: u32) -> Self {
        let mut sum = 0.0;
        let add = |rank| {
            sum += f64::from(rank).powf(-SKEW);
            sum
        };
        Self((1..=keys).map(add).collect())
    }

    fn draw(&self, mut chance: Prng, count: usize) -> Vec<u32> {
        let total = self.0[self.0.len() - 1];
        let key = |_| {
            let point = chance.unit() * total;
            self.0.partition_point(|sum| *sum < point) as u32
        };
        (0..count).map(key).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_key_is_read_ten_times_as_often_as_the_tenth() {
        let trace = Zipf::new(100).draw(Prng::new(1), 200_000);
        let count = |key| trace.iter().filter(|other| **other == key).count() as f64;
        assert!((9.0..10.6).contains(&(count(0) / count(9))));
        assert_eq!(trace.iter().max(), Some(&99));
    }
}
