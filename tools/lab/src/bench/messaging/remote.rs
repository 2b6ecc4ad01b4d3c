//! Messages to another process over QUIC: tells in rounds that the receiver counts, asks with a fixed number under way.

use std::cell::Cell;
use std::rc::Rc;
use std::time::{Duration, Instant};

use synod::prelude::*;
use tokio::task::JoinHandle;

use crate::bench::closed_loop;
use crate::bench::figure::{Figure, Figures};
use crate::bench::latency::Latencies;
use crate::bench::messaging::messages::{Ask, Count, PAYLOAD, Sink, Tell};
use crate::bench::runs::Runs;
use crate::failure::Failure;

/// How many messages make a round at most. Two rounds are under way, so that the link is never idle and no feed overflows.
const ROUND: usize = 100_000;
/// How many messages make a round for each second that is measured, where that is less: a short run on a slow machine is to end.
const ROUND_PER_SECOND: f64 = 1e6;
/// How many bytes of payload make a round at most.
const ROUND_BYTES: usize = 16 << 20;

/// A large message: 64 MiB with all that is around its payload.
const LARGE: usize = (64 << 20) - 64;

/// What is told, by how many at once, and to whom: each of them tells its part of the actors in turn.
#[derive(Clone, Copy)]
pub(crate) struct TellLoad<'a> {
    pub(crate) sinks: &'a [ActorRef<Sink>],
    pub(crate) senders: usize,
    pub(crate) payload: usize,
}

type Counted = JoinHandle<Result<u64, Failure>>;

impl<'a> TellLoad<'a> {
    /// By one, messages of the usual size.
    pub(crate) const fn to(sinks: &'a [ActorRef<Sink>]) -> Self {
        Self { sinks, senders: 1, payload: PAYLOAD }
    }
}

/// Messages told in a second, once for each run.
///
/// # Errors
/// When a message is refused, or one is missing at the end.
pub(crate) async fn tells(load: TellLoad<'_>, runs: Runs) -> Result<Vec<f64>, Failure> {
    tell_for(load, runs.before).await?;
    let mut rates = Vec::new();
    for _ in 0..runs.times {
        rates.push(tell_for(load, runs.each).await?);
    }
    Ok(rates)
}

async fn tell_for(load: TellLoad<'_>, duration: Duration) -> Result<f64, Failure> {
    let began = Instant::now();
    let round = ROUND.min((duration.as_secs_f64() * ROUND_PER_SECOND) as usize);
    let round = (round / load.senders).min(ROUND_BYTES / load.payload).max(1);
    let sending: Vec<_> = (0..load.senders)
        .map(|sender| {
            let sinks = load.sinks.iter().skip(sender).step_by(load.senders).cloned().collect();
            actix_rt::spawn(tell_until(sinks, load.payload, round, began + duration))
        })
        .collect();
    let mut told = 0;
    for sender in sending {
        told += sender.await.map_err(Failure::of)??;
    }
    Ok(told as f64 / began.elapsed().as_secs_f64())
}

/// How many one sender has told.
async fn tell_until(
    sinks: Vec<ActorRef<Sink>>,
    payload: usize,
    round: usize,
    until: Instant,
) -> Result<u64, Failure> {
    let before = count(sinks.clone()).await?;
    let (mut told, mut counted): (u64, Option<Counted>) = (0, None);
    // One round at least: also the count before takes its time.
    while told == 0 || Instant::now() < until {
        for sink in sinks.iter().cycle().take(round) {
            sink.tell(Tell::of(payload)).await.map_err(Failure::of)?;
        }
        told += round as u64;
        let latest = actix_rt::spawn(count(sinks.clone()));
        if let Some(earlier) = counted.replace(latest) {
            earlier.await.map_err(Failure::of)??;
        }
    }
    let mut after = before;
    if let Some(last) = counted {
        after = last.await.map_err(Failure::of)??;
    }
    if after - before != told {
        return Err(Failure::new(format!("{told} messages were told and {} arrived", after - before)));
    }
    Ok(told)
}

/// How many tells all of them have taken. Each answers after what it was told before.
async fn count(sinks: Vec<ActorRef<Sink>>) -> Result<u64, Failure> {
    let asked = sinks.iter().map(|sink| sink.ask(Count).deadline(Duration::from_secs(30)).into_future());
    let counts = futures_util::future::try_join_all(asked).await.map_err(Failure::of)?;
    Ok(counts.into_iter().sum())
}

/// How long asks take while so many are under way: one result for each run, which took about as long as it says.
///
/// # Errors
/// When an ask fails.
pub(crate) async fn asks(
    sink: &ActorRef<Sink>,
    at_once: usize,
    runs: Runs,
) -> Result<Vec<(Duration, Latencies)>, Failure> {
    asks_in_turn(std::slice::from_ref(sink), at_once, runs).await
}

/// As [`asks`], with each ask going to the next of these actors.
///
/// # Errors
/// When an ask fails.
pub(crate) async fn asks_in_turn(
    sinks: &[ActorRef<Sink>],
    at_once: usize,
    runs: Runs,
) -> Result<Vec<(Duration, Latencies)>, Failure> {
    let shared = Rc::new((sinks.to_vec(), Cell::new(0_usize)));
    let ask = move || {
        let (sinks, turn) = &*shared;
        turn.set((turn.get() + 1) % sinks.len());
        sinks[turn.get()].ask(Ask::usual()).into_future()
    };
    closed_loop::asks(at_once, runs.before, ask.clone()).await.map_err(Failure::of)?;
    let mut results = Vec::new();
    for _ in 0..runs.times {
        results.push(closed_loop::asks(at_once, runs.each, ask.clone()).await.map_err(Failure::of)?);
    }
    Ok(results)
}

/// How long one ask at a time takes while messages of 64 MiB flow to another actor of the same node, one after the other; and how many of
/// those came there in a second.
///
/// # Errors
/// When a message fails, or none of the large ones came there.
pub(crate) async fn asks_beside_bulk(
    sink: &ActorRef<Sink>,
    bulk: &ActorRef<Sink>,
    runs: Runs,
) -> Result<(Vec<(Duration, Latencies)>, f64), Failure> {
    let (over, large, start) = (Rc::new(Cell::new(false)), bulk.clone(), Instant::now());
    let before = count(vec![bulk.clone()]).await?;
    let ends = over.clone();
    let flowing = actix_rt::spawn(async move {
        let payload = Bytes::from(vec![7; LARGE]);
        while !ends.get() {
            large.tell(Tell::with(payload.clone())).await?;
        }
        Ok::<_, AskError>(())
    });
    let results = asks(sink, 1, runs).await;
    over.set(true);
    flowing.await.map_err(Failure::of)?.map_err(Failure::of)?;
    let came = count(vec![bulk.clone()]).await? - before;
    if came == 0 {
        return Err(Failure::new("no large message came there"));
    }
    Ok((results?, came as f64 / start.elapsed().as_secs_f64()))
}

/// How many asks were answered in a second, and how long they took.
///
/// # Errors
/// When standard output does not take it.
pub(crate) fn add_asks(
    name: &str,
    results: &[(Duration, Latencies)],
    figures: &mut Figures,
) -> Result<(), Failure> {
    let rate = |(took, latencies): &(Duration, Latencies)| latencies.count() as f64 / took.as_secs_f64();
    figures.add(Figure::of(name, "asks/s", results.iter().map(rate).collect()))?;
    for (part, suffix) in [(0.5, "p50"), (0.99, "p99"), (0.999, "p999")] {
        let results = results.iter().map(|(_, latencies)| latencies.quantile_us(part)).collect();
        figures.add(Figure::of(format!("{name}_{suffix}"), "us", results))?;
    }
    figures.add_worst_second(name, results.iter().map(|(_, latencies)| latencies))
}
