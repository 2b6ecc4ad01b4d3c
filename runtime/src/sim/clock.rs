//! Virtual time: tokio's paused clock, which jumps to the next timer when nothing is left to do, and each machine's drift from it.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use synod_actors::env::Clock;
use synod_actors::idle_time::TimeSkips;
use synod_actors::overload::ThreadTurn;
use synod_protocols::Timestamp;
use tokio::time::Instant;

/// The first of January 2026, from which the wall clock of every simulation starts.
const EPOCH: Duration = Duration::from_secs(1_767_225_600);
/// The rate of a clock without drift, in parts per million.
const EXACT: u32 = 1_000_000;

/// The clock of a simulated machine. It goes on while the process is down, because incarnations follow from it. Clones are the same one.
#[derive(Clone)]
pub(crate) struct MachineClock(Arc<Mutex<Stretch>>);

/// The time since the last change of the rate.
struct Stretch {
    start: Instant,
    /// What the clock showed at the start.
    reading: Duration,
    rate_ppm: u32,
    /// The sum of all steps of the wall clock.
    stepped_seconds: i64,
}

/// The clock of a simulated process.
pub(crate) struct SimClock {
    machine: MachineClock,
    /// What the machine's clock showed when the process started.
    origin: Duration,
    skips: Arc<TimeSkips>,
}

impl MachineClock {
    /// An exact clock of a simulation that began at this moment.
    pub(crate) fn new(beginning: Instant) -> Self {
        let stretch =
            Stretch { start: beginning, reading: Duration::ZERO, rate_ppm: EXACT, stepped_seconds: 0 };
        Self(Arc::new(Mutex::new(stretch)))
    }

    /// Lets it run this much faster than virtual time from now on. Its reading does not jump.
    pub(crate) fn drift(&self, ppm: i32) {
        let rate_ppm = EXACT.checked_add_signed(ppm).filter(|rate| *rate > 0);
        let rate_ppm = rate_ppm.expect("a clock has to advance: give a drift above -1,000,000 ppm");
        let reading = self.reading();
        let mut stretch = self.0.lock();
        *stretch = Stretch { start: Instant::now(), reading, rate_ppm, ..*stretch };
    }

    /// Sets the wall clock forward or back. Monotonic time does not change.
    pub(crate) fn step(&self, seconds: i64) {
        self.0.lock().stepped_seconds += seconds;
    }

    fn reading(&self) -> Duration {
        let stretch = self.0.lock();
        stretch.reading + scaled(stretch.start.elapsed(), stretch.rate_ppm, EXACT)
    }
}

impl SimClock {
    /// The clock of a process that starts now.
    pub(crate) fn new(machine: MachineClock, skips: Arc<TimeSkips>) -> Self {
        Self { origin: machine.reading(), machine, skips }
    }
}

impl Clock for SimClock {
    fn now(&self) -> Timestamp {
        Timestamp(u64::try_from((self.machine.reading() - self.origin).as_nanos()).unwrap_or(u64::MAX))
    }

    fn work_time(&self) -> Timestamp {
        let debt = u64::try_from(ThreadTurn::current().debt.get().as_nanos()).unwrap_or(u64::MAX);
        Timestamp(self.now().0.saturating_add(debt))
    }

    fn work_time_lately(&self) -> Timestamp {
        self.work_time()
    }

    fn wall(&self) -> Duration {
        let epoch_seconds = EPOCH.as_secs().saturating_add_signed(self.machine.0.lock().stepped_seconds);
        Duration::from_secs(epoch_seconds) + self.machine.reading() + self.skips.skipped()
    }

    fn time_skips(&self) -> Option<&TimeSkips> {
        Some(&self.skips)
    }

    fn timer_delay(&self, span: Duration) -> Duration {
        scaled(span, EXACT, self.machine.0.lock().rate_ppm)
    }
}

/// Rounds up, so that a timer does not ring before its time.
fn scaled(span: Duration, numerator: u32, denominator: u32) -> Duration {
    if numerator == denominator {
        return span;
    }
    let nanos = (span.as_nanos() * u128::from(numerator)).div_ceil(u128::from(denominator));
    Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
}
