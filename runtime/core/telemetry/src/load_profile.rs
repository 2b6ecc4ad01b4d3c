//! Finds the keys with the most calls or time in the last 5 to 10 seconds, from a sample and in bounded memory.
//!
//! Not a metric: its keys are ids and callers. Each table follows Space-Saving (Metwally, Agrawal and El Abbadi, 2005).

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use synod_protocols::small_code::SortCold;

/// A report covers the present period and the one before it.
const PERIOD_SECONDS: u64 = 5;
/// Up to this many calls in a period are all recorded. Of more, about this many are.
const SAMPLES_PER_PERIOD: u64 = 2_500;
/// An estimate from fewer samples is left out.
const SAMPLES_MIN: u64 = 5;
const KEYS_MAX: usize = 128;
/// Longer names are shortened.
const NAME_BYTES_MAX: usize = 120;
/// 2^64 divided by the golden ratio. The product with a time has evenly spread upper bits.
const HASH_FACTOR: u64 = 0x9e37_79b9_7f4a_7c15;

/// Several tables that count the same calls by different keys. All threads share it.
pub struct LoadProfile {
    ranking: LoadRanking,
    /// Calls that take this long are always recorded, so that a rare slow one is not missed.
    slow: Duration,
    /// One of this many calls is recorded. A power of two.
    stride: AtomicU64,
    /// The number of the present period. It changes only under the lock.
    period: AtomicU64,
    /// The present one first.
    periods: Mutex<[PeriodCounts; 2]>,
}

/// Which keys a full table keeps, and the order of its rows.
#[derive(Clone, Copy, Debug)]
pub enum LoadRanking {
    /// By the number of calls.
    Calls,
    /// By their total time.
    Time,
}

/// What a table counts by. It leaves the other fields empty.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct LoadKey<S = String> {
    /// A pool, or a port.
    pub scope: S,
    /// A shard of that pool.
    pub shard: u32,
    /// An entity, kind, route or caller.
    pub name: S,
    /// The id of a message.
    pub method: S,
}

/// A call that is to be recorded.
#[derive(Clone, Copy, Debug)]
pub struct LoadSample {
    /// How many calls it stands for.
    pub weight: u64,
    /// Set it before you record a call that has failed.
    pub has_failed: bool,
    time: Duration,
}

/// The figures of one key. Those of several nodes add up.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct LoadRow {
    /// What they are about.
    pub key: LoadKey,
    /// Calls a second.
    pub per_second: f64,
    /// Those of them that failed.
    pub errors_per_second: f64,
    /// Their time, in seconds a second.
    pub busy: f64,
}

#[derive(Default)]
struct PeriodCounts {
    calls: u64,
    tables: Vec<Vec<KeyCounts>>,
}

#[derive(Clone, Default)]
struct KeyCounts {
    hash: u64,
    /// It includes the rank of the key that this one has replaced. The counts do not.
    rank: f64,
    key: LoadKey,
    samples: u64,
    calls: u64,
    errors: u64,
    seconds: f64,
}

impl LoadProfile {
    /// It records every call that takes `slow` or longer.
    #[must_use]
    pub fn new(ranking: LoadRanking, slow: Duration) -> Self {
        Self {
            ranking,
            slow,
            stride: AtomicU64::new(1),
            period: AtomicU64::new(0),
            periods: Mutex::default(),
        }
    }

    /// Decides whether to record a call that took `time` and ends `now`, counted from any fixed origin.
    #[inline]
    pub fn sample(&self, now: Duration, time: Duration) -> Option<LoadSample> {
        if now.as_secs() / PERIOD_SECONDS > self.period.load(Relaxed) {
            drop(self.periods_at(now));
        }
        let weight = if time >= self.slow { 1 } else { self.stride.load(Relaxed) };
        let draw = (now.as_nanos() as u64).wrapping_mul(HASH_FACTOR);
        (draw.leading_zeros() >= weight.trailing_zeros()).then_some(LoadSample {
            weight,
            has_failed: false,
            time,
        })
    }

    /// Counts a sample under one key in each table.
    #[cold]
    pub fn record(&self, sample: LoadSample, keys: &[LoadKey<&str>]) {
        let seconds = sample.time.as_secs_f64() * sample.weight as f64;
        let rank = self.ranking.rank(sample.weight as f64, seconds);
        let mut periods = self.periods.lock();
        let present = &mut periods[0];
        present.calls += sample.weight;
        present.tables.resize_with(keys.len(), Vec::new);
        for (table, key) in present.tables.iter_mut().zip(keys) {
            let counts = find_or_replace(table, key);
            counts.rank += rank;
            counts.samples += 1;
            counts.calls += sample.weight;
            counts.errors += sample.weight * u64::from(sample.has_failed);
            counts.seconds += seconds;
        }
        let stride = stride_for(present.calls);
        if stride > self.stride.load(Relaxed) {
            self.stride.store(stride, Relaxed);
        }
    }

    /// The rows of the table at this position, the highest rank first.
    pub fn rows(&self, now: Duration, table: usize) -> Vec<LoadRow> {
        let mut sums = Vec::<KeyCounts>::new();
        for counts in self.periods_at(now).iter().filter_map(|it| it.tables.get(table)).flatten() {
            match sums.iter_mut().find(|sum| sum.hash == counts.hash) {
                Some(sum) => sum.add(counts),
                None => sums.push(counts.clone()),
            }
        }
        sums.retain(|it| it.samples >= SAMPLES_MIN.min(it.calls));
        let start = (now.as_secs() / PERIOD_SECONDS).saturating_sub(1) * PERIOD_SECONDS;
        let seconds = (now.as_secs_f64() - start as f64).max(1.0);
        let mut rows: Vec<_> = sums.into_iter().map(|it| it.into_row(seconds)).collect();
        self.ranking.sort(&mut rows);
        rows
    }

    #[cold]
    fn periods_at(&self, now: Duration) -> MutexGuard<'_, [PeriodCounts; 2]> {
        let mut periods = self.periods.lock();
        let period = now.as_secs() / PERIOD_SECONDS;
        let passed = period.saturating_sub(self.period.fetch_max(period, Relaxed));
        for _ in 0..passed.min(2) {
            periods[1] = std::mem::take(&mut periods[0]);
            self.stride.store(stride_for(periods[1].calls), Relaxed);
        }
        periods
    }
}

impl LoadRanking {
    /// Puts the highest rank first.
    pub fn sort(self, rows: &mut [LoadRow]) {
        let rank = |row: &LoadRow| self.rank(row.per_second, row.busy);
        rows.sort_cold_by(|a, b| rank(b).total_cmp(&rank(a)));
    }

    fn rank(self, calls: f64, seconds: f64) -> f64 {
        match self {
            Self::Calls => calls,
            // The number of calls decides between keys that are too quick for the clock.
            Self::Time => seconds + calls / 1e9,
        }
    }
}

impl LoadRow {
    /// Adds the figures of another row.
    pub fn add(&mut self, other: &Self) {
        self.per_second += other.per_second;
        self.errors_per_second += other.errors_per_second;
        self.busy += other.busy;
    }

    /// The mean time of a call. `None` without calls.
    #[must_use]
    pub fn mean_us(&self) -> Option<u64> {
        (self.per_second > 0.0).then(|| (self.busy / self.per_second * 1e6).round() as u64)
    }
}

impl KeyCounts {
    fn add(&mut self, other: &Self) {
        self.samples += other.samples;
        self.calls += other.calls;
        self.errors += other.errors;
        self.seconds += other.seconds;
    }

    fn into_row(self, seconds: f64) -> LoadRow {
        LoadRow {
            key: self.key,
            per_second: self.calls as f64 / seconds,
            errors_per_second: self.errors as f64 / seconds,
            busy: self.seconds / seconds,
        }
    }
}

const fn stride_for(calls: u64) -> u64 {
    calls.div_ceil(SAMPLES_PER_PERIOD).next_power_of_two()
}

/// In a full table, a new key takes the place and the memory of the key with the lowest rank.
fn find_or_replace<'a>(table: &'a mut Vec<KeyCounts>, key: &LoadKey<&str>) -> &'a mut KeyCounts {
    let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(key);
    if let Some(position) = table.iter().position(|it| it.hash == hash) {
        return &mut table[position];
    }
    if table.len() < KEYS_MAX {
        table.push(KeyCounts::default());
    }
    let lowest = table.iter_mut().min_by(|a, b| a.rank.total_cmp(&b.rank)).expect("the table has a key");
    let mut owned = std::mem::take(&mut lowest.key);
    owned.shard = key.shard;
    copy_shortened(key.scope, &mut owned.scope);
    copy_shortened(key.name, &mut owned.name);
    copy_shortened(key.method, &mut owned.method);
    *lowest = KeyCounts { hash, rank: lowest.rank, key: owned, ..KeyCounts::default() };
    lowest
}

/// Keeps both ends, because long ids often differ only at one of them.
fn copy_shortened(text: &str, target: &mut String) {
    target.clear();
    if text.len() <= NAME_BYTES_MAX {
        return target.push_str(text);
    }
    target.push_str(&text[..text.floor_char_boundary(NAME_BYTES_MAX / 2)]);
    target.push('…');
    target.push_str(&text[text.floor_char_boundary(text.len() - NAME_BYTES_MAX / 2)..]);
}
