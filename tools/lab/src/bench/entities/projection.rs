//! `synod bench entities --measure projection`: the highest rate of events through a feed, and a projection's lag at a part of it.

use std::cell::Cell;
use std::error::Error;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures_util::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use synod::prelude::*;
use synod::services::entities::{FeedBatch, FeedChange, Projection};
use tokio::time::{Instant, sleep, sleep_until};

use crate::bench::closed_loop;
use crate::bench::figure::{Figure, Figures};
use crate::bench::latency::Latencies;
use crate::bench::runs::Runs;
use crate::failure::Failure;

/// The numbers of clients among which the highest rate is looked for, unless others are named.
pub(crate) const PROJECTION_CLIENTS: [u32; 3] = [256, 1_024, 4_096];
/// The kind of [`Ticker`].
const TICKER: &str = "ticker";
/// Events go to so many entities in turn.
const TICKERS: u64 = 10_000;
/// Maximum number of events that are under way at a fixed rate.
const UNDER_WAY_MAX: usize = 16_384;
const POLL_INTERVAL: Duration = Duration::from_millis(5);
const TIMEOUT: Duration = Duration::from_secs(60);

/// An entity whose event is the time at which a client was to send it.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Ticker;

#[entity("ticker")]
impl Ticker {
    fn apply(&mut self, _: u64) {}

    pub(crate) fn tick(ticker: &mut Live<Self>, due_us: u64) {
        ticker.persist(due_us);
    }
}

/// Microseconds until an event arrived in the projection: since its host handled the message, and since the client was to send it.
type Delays = (u64, u64);

/// A host's projection, which only notes delays, and the actor that hands them out. All processes read one clock.
#[derive(Clone, Default)]
pub(crate) struct LagRecorder(Arc<Mutex<Vec<Delays>>>);

#[actor("bench.lag")]
impl LagRecorder {
    pub(crate) fn take(&self) -> Vec<(u64, u64)> {
        std::mem::take(&mut *self.0.lock())
    }
}

impl LagRecorder {
    /// Adds the kind and its feed.
    pub(crate) fn add_kind(kinds: Kinds) -> Kinds {
        kinds.entity::<Ticker>().with_feed(TICKER)
    }

    /// Starts the projection and the actor on a node that hosts the kind.
    pub(crate) async fn start_on(node: &Node) -> Result<(), Failure> {
        let recorder = Self::default();
        node.projection("lag", TICKER, recorder.clone()).map_err(Failure::of)?;
        node.spawn(format!("lag/{}", node.name()), move || recorder.clone()).await.map_err(Failure::of)?;
        Ok(())
    }
}

impl Projection for LagRecorder {
    type Entity = Ticker;

    async fn apply(&self, batch: FeedBatch<Ticker>) -> Result<(), Box<dyn Error>> {
        let (now_us, mut delays) = (microseconds(SystemTime::now()), self.0.lock());
        for item in batch.items {
            if let FeedChange::Event(due_us) = item.change {
                // The item's time is rounded down to a millisecond, so the first delay is up to that much too long.
                delays.push((now_us.saturating_sub(microseconds(item.time)), now_us.saturating_sub(due_us)));
            }
        }
        Ok(())
    }
}

/// The client's side of the measurement.
pub(crate) struct ProjectionLoad {
    tickers: Rc<[TickerRef]>,
    recorders: Vec<LagRecorderRef>,
}

/// One run at a fixed rate.
#[derive(Default)]
struct PacedRun {
    rate: f64,
    /// From the time at which an event was due to its answer.
    answer: Latencies,
    /// From the host's handling of the message to the projection. It includes the commit.
    lag: Latencies,
    /// From the time at which an event was due to the projection.
    end_to_end: Latencies,
}

impl ProjectionLoad {
    /// Finds the recorders of these hosts.
    pub(crate) async fn of(node: &Node, hosts: &[&str]) -> Result<Self, Failure> {
        let (tickers, mut recorders) = (node.entities_of::<Ticker>().map_err(Failure::of)?, Vec::new());
        for host in hosts {
            let recorder = node.wait_for::<LagRecorderApi>(&format!("lag/{host}"), TIMEOUT).await;
            recorders.push(LagRecorderRef::from(recorder.map_err(Failure::of)?));
        }
        Ok(Self { tickers: (0..TICKERS).map(|number| tickers.get(number.to_string())).collect(), recorders })
    }

    /// Gives the highest of the median rates that these numbers of clients reach.
    pub(crate) async fn measure_highest_rate(
        &self,
        clients: &[u32],
        runs: Runs,
        figures: &mut Figures,
    ) -> Result<f64, Failure> {
        let mut highest = 0.0_f64;
        for &clients in clients {
            self.run_unpaced(clients, runs.before).await?;
            let mut rates = Vec::new();
            for _ in 0..runs.times {
                rates.push(self.run_unpaced(clients, runs.each).await?);
            }
            rates.sort_by(f64::total_cmp);
            highest = highest.max(rates[rates.len() / 2]);
            figures.add(Figure::of(format!("projected_event_{clients}"), "events/s", rates))?;
        }
        Ok(highest)
    }

    /// Sends events at so many percent of the highest rate, whether or not earlier ones are answered.
    pub(crate) async fn measure_lag(
        &self,
        highest: f64,
        percent: u32,
        runs: Runs,
        figures: &mut Figures,
    ) -> Result<(), Failure> {
        let (rate, mut results) = (highest * f64::from(percent) / 100.0, Vec::new());
        self.run_paced(rate, runs.before).await?;
        for _ in 0..runs.times {
            results.push(self.run_paced(rate, runs.each).await?);
        }
        let mut add = |name: &str, unit, value: &dyn Fn(&PacedRun) -> f64| {
            let name = format!("projection_at_{percent}_{name}");
            figures.add(Figure::of(name, unit, results.iter().map(value).collect()))
        };
        add("rate", "events/s", &|run| run.rate)?;
        for (part, suffix) in [(0.5, "p50"), (0.99, "p99"), (1.0, "max")] {
            let millis = |latencies: &Latencies| latencies.quantile_us(part) / 1_000.0;
            add(&format!("lag_{suffix}"), "ms", &|run| millis(&run.lag))?;
            add(&format!("end_to_end_{suffix}"), "ms", &|run| millis(&run.end_to_end))?;
            add(&format!("answer_{suffix}"), "ms", &|run| millis(&run.answer))?;
        }
        Ok(())
    }

    /// Gives the events a second. The time ends when the projection has all of them.
    async fn run_unpaced(&self, clients: u32, duration: Duration) -> Result<f64, Failure> {
        let (tickers, count, began) = (self.tickers.clone(), Rc::new(Cell::new(0_u64)), Instant::now());
        let next = move || {
            let ticker = &tickers[(count.replace(count.get() + 1) % TICKERS) as usize];
            ticker.tick(microseconds(SystemTime::now())).deadline(TIMEOUT)
        };
        let (_, answers) = closed_loop::asks(clients as usize, duration, next).await.map_err(Failure::of)?;
        self.wait_for_arrivals(answers.count()).await?;
        Ok(answers.count() as f64 / began.elapsed().as_secs_f64())
    }

    async fn run_paced(&self, rate: f64, duration: Duration) -> Result<PacedRun, Failure> {
        let count = (rate * duration.as_secs_f64()).ceil() as u64;
        let (began, date, mut run) = (Instant::now(), SystemTime::now(), PacedRun::default());
        let due = stream::iter(0..count).then(async |number| {
            let after = Duration::from_secs_f64(number as f64 / rate);
            if began.elapsed() < after {
                sleep_until(began + after).await;
            }
            (number, after)
        });
        let answers = due.map(async |(number, after)| {
            let tick = self.tickers[(number % TICKERS) as usize].tick(microseconds(date + after));
            tick.deadline(TIMEOUT).await.map(|()| began.elapsed().saturating_sub(after))
        });
        let answers: Vec<Duration> =
            answers.buffer_unordered(UNDER_WAY_MAX).try_collect().await.map_err(Failure::of)?;
        run.rate = count as f64 / began.elapsed().as_secs_f64();
        answers.into_iter().for_each(|took| run.answer.add(took));
        for (lag_us, end_to_end_us) in self.wait_for_arrivals(count).await? {
            run.lag.add(Duration::from_micros(lag_us));
            run.end_to_end.add(Duration::from_micros(end_to_end_us));
        }
        Ok(run)
    }

    async fn wait_for_arrivals(&self, count: u64) -> Result<Vec<Delays>, Failure> {
        let (deadline, mut delays) = (Instant::now() + TIMEOUT, Vec::new());
        loop {
            for recorder in &self.recorders {
                delays.extend(recorder.take().deadline(TIMEOUT).await.map_err(Failure::of)?);
            }
            let arrived = delays.len() as u64;
            if arrived >= count {
                return Ok(delays);
            }
            if Instant::now() > deadline {
                return Err(Failure::new(format!("the projection got only {arrived} of {count} events")));
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

fn microseconds(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).map_or(0, |since| u64::try_from(since.as_micros()).unwrap_or(u64::MAX))
}
