//! A histogram of durations for hot paths. Each writer counts in a [`DurationCounts`] of its own, and adds that now and then.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use prometheus_client::encoding::{EncodeMetric, MetricEncoder, NoLabelSet};
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::{MetricType, TypedMetric};

/// The upper bounds of the buckets, in microseconds. A last bucket has none.
const BOUNDS_US: [u64; 7] = [10, 100, 1_000, 10_000, 100_000, 1_000_000, 10_000_000];

/// Such histograms that differ by labels.
pub type BatchedHistograms<L> = Family<L, BatchedHistogram>;

/// The sum of what all writers have added. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct BatchedHistogram(Arc<Mutex<DurationCounts>>);

/// How many durations fell into each bucket, and their sum.
#[derive(Clone, Copy, Debug, Default)]
pub struct DurationCounts {
    buckets: [u64; BOUNDS_US.len() + 1],
    sum: Duration,
}

impl DurationCounts {
    pub fn observe(&mut self, time: Duration) {
        self.buckets[BOUNDS_US.iter().take_while(|bound| time > Duration::from_micros(**bound)).count()] += 1;
        self.sum += time;
    }
}

impl BatchedHistogram {
    /// Adds the counts, and sets them to zero.
    pub fn take_from(&self, counts: &mut DurationCounts) {
        if counts.buckets.iter().all(|count| *count == 0) {
            return;
        }
        let (DurationCounts { buckets, sum }, mut total) = (std::mem::take(counts), self.0.lock());
        total.buckets.iter_mut().zip(buckets).for_each(|(total, count)| *total += count);
        total.sum += sum;
    }
}

impl TypedMetric for BatchedHistogram {
    const TYPE: MetricType = MetricType::Histogram;
}

impl EncodeMetric for BatchedHistogram {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        let DurationCounts { buckets, sum } = *self.0.lock();
        let bounds = BOUNDS_US.iter().map(|bound| *bound as f64 / 1e6).chain([f64::INFINITY]);
        let bounded: Vec<(f64, u64)> = bounds.zip(buckets).collect();
        encoder.encode_histogram::<NoLabelSet>(sum.as_secs_f64(), buckets.iter().sum(), &bounded, None)
    }

    fn metric_type(&self) -> MetricType {
        Self::TYPE
    }
}
