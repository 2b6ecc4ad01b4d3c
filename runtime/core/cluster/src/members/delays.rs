//! Measures this node's link, disk and processor, for its reports, its facts and its metrics.

use std::sync::Arc;
use std::time::Duration;

use synod_protocols::repair::{Delays, SlowCause};
use synod_protocols::small_code::SortCold;
use synod_wire::address::node_id;
use tokio::time::sleep;

use crate::cluster_facts::NodeDelays;
use crate::members::local_view::LocalView;
use crate::monitors::disk_monitor::sync_time;

const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
/// A delay is lasting if so many samples in a row have it.
const LASTING_SAMPLES: usize = 10;

/// Runs until the node ends.
pub(super) async fn sample_delays(local: Arc<LocalView>) {
    let metrics = local.system.metrics();
    let round_trip = metrics
        .float_gauge("synod_node_round_trip_seconds", "Round trip to the nearest majority of the voters");
    let sync = metrics
        .float_gauge("synod_node_sync_seconds", "Time of recent syncs of the log, or age of the running one");
    let wake =
        metrics.float_gauge("synod_node_wake_delay_seconds", "How late a thread without handlers wakes");
    let slow = metrics.gauges("synod_node_slow", "Whether this node is marked as slow, by cause");
    loop {
        let delays = local.measure_delays();
        local.remember_delays(delays);
        round_trip.set(delays.of(SlowCause::Link).as_secs_f64());
        sync.set(delays.of(SlowCause::Disk).as_secs_f64());
        wake.set(delays.of(SlowCause::Processor).as_secs_f64());
        let mark = local.slow_mark();
        for cause in SlowCause::ALL {
            slow.get_or_create(&vec![("cause", cause.name().to_owned())])
                .set(i64::from(mark == Some(*cause)));
        }
        sleep(SAMPLE_INTERVAL).await;
    }
}

impl LocalView {
    pub(super) fn node_delays(&self) -> NodeDelays {
        let delays = self.measure_delays();
        let micros = |cause| u64::try_from(delays.of(cause).as_micros()).unwrap_or(u64::MAX);
        NodeDelays {
            round_trip_us: micros(SlowCause::Link),
            sync_us: micros(SlowCause::Disk),
            wake_delay_us: micros(SlowCause::Processor),
            slow: self.slow_mark(),
            is_drained_of_leaders: self.fencing.known().row.drained.contains(&node_id(self.system.name())),
        }
    }

    /// The delays as a report has them.
    pub(super) fn delays_to_report(&self) -> Vec<Duration> {
        let delays = self.measure_delays();
        if delays.are_negligible() {
            return Vec::new();
        }
        SlowCause::ALL.iter().map(|cause| delays.of(*cause)).collect()
    }

    /// The least of each delay in the last samples, so that a spike raises no finding.
    pub(super) fn lasting_delays(&self) -> Delays {
        let recent = self.recent_delays.lock();
        Delays::from_fn(|cause| recent.iter().map(|it| it.of(cause)).min().unwrap_or_default())
    }

    /// Why the cluster has marked this node as slow.
    pub(super) fn slow_mark(&self) -> Option<SlowCause> {
        let own = node_id(self.system.name());
        let cause = self.fencing.known().row.slow_marks().get(&own).copied();
        cause.filter(|_| self.fencing.demoted().contains(&own))
    }

    fn remember_delays(&self, delays: Delays) {
        let mut recent = self.recent_delays.lock();
        recent.push_front(delays);
        recent.resize(LASTING_SAMPLES, Delays::default());
    }

    fn measure_delays(&self) -> Delays {
        Delays::default()
            .with(SlowCause::Link, self.majority_round_trip())
            .with(SlowCause::Disk, sync_time(&self.system))
            .with(SlowCause::Processor, self.system.env().spawner.wake_delay())
    }

    /// One distant peer does not lengthen it. Zero without links to a majority, which is another problem.
    fn majority_round_trip(&self) -> Duration {
        let core = self.core();
        let round_trip = |name: &String| {
            if name == self.system.name().as_str() {
                return Some(Duration::ZERO);
            }
            self.system.core.links.member(name).map(|session| session.link().round_trip())
        };
        let mut times: Vec<Duration> =
            core.voters.iter().chain(&core.witnesses).filter_map(round_trip).collect();
        times.sort_cold_by_key(|time| *time);
        let votes = core.voters.len() + core.witnesses.len();
        times.get(votes / 2).copied().unwrap_or_default()
    }
}
