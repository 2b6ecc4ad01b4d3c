//! Messages that stay on one node, between two places of one thread and from one thread to another; and actors that do nothing.

use std::future::Future;
use std::time::{Duration, Instant};

use futures_util::{StreamExt, TryStreamExt, stream};
use synod::prelude::*;
use tokio::sync::oneshot;

use crate::bench::figure::{Figure, Figures};
use crate::bench::messaging::messages::{Count, Idle, PAYLOAD, Sink, SinkActor, Tell};
use crate::bench::messaging::remote::{add_asks, asks};
use crate::bench::runs::Runs;
use crate::bench::usage::Usage;
use crate::failure::Failure;

/// How many messages are told before the receiver is asked how many there were; what is under way stays in the caches.
const ROUND: u64 = 5_000;
/// How many actors are spawned with one call, where that is possible.
const SPAWN_BATCH: usize = 50_000;
/// How many of them are on their way at once.
const SPAWNING: usize = 1_024;

/// Tells and asks on the thread of the receiver, and from this one, on which no actor of the node lives. The node has one place for actors.
///
/// # Errors
/// When a message is refused or lost.
pub(crate) async fn measure(node: &Node, runs: Runs, figures: &mut Figures) -> Result<(), Failure> {
    let sink = node.spawn("local", SinkActor::default).await.map_err(Failure::of)?.reference::<Sink>();
    if figures.wants("local_tell_same") {
        let to = sink.clone();
        let same = at_place(node, async move || rates(&to, runs).await).await??;
        figures.add(Figure::of("local_tell_same", "messages/s", same))?;
    }
    if figures.wants("local_tell_cross") {
        figures.add(Figure::of("local_tell_cross", "messages/s", rates(&sink, runs).await?))?;
    }
    for at_once in [1, 64] {
        let name = format!("local_ask_same_{at_once}");
        if figures.wants(&name) {
            let to = sink.clone();
            let same = at_place(node, async move || asks(&to, at_once, runs).await).await??;
            add_asks(&name, &same, figures)?;
        }
    }
    let name = "local_ask_cross_64";
    if figures.wants(name) { add_asks(name, &asks(&sink, 64, runs).await?, figures) } else { Ok(()) }
}

/// So many actors that are there and do nothing: how fast they come, and what each holds.
///
/// # Errors
/// When one is not spawned.
pub(crate) async fn spawn(node: &Node, actors: usize, figures: &mut Figures) -> Result<(), Failure> {
    let wanted = ["spawn", "spawn_single", "spawn_named"].into_iter().filter(|name| figures.wants(name));
    // Of all of them: the later ones live in the memory that the earlier ones have left.
    let before = Usage::now()?.resident_bytes;
    for name in wanted.collect::<Vec<_>>() {
        let began = Instant::now();
        let references = match name {
            "spawn" => {
                let mut references = Vec::with_capacity(actors);
                while references.len() < actors {
                    let together = SPAWN_BATCH.min(actors - references.len());
                    let spawned = node.system().spawn_all((0..together).map(|_| Idle::default)).await;
                    references.extend(spawned.map_err(Failure::of)?.iter().map(Spawned::reference::<Sink>));
                }
                references
            }
            "spawn_single" => one_by_one(actors, |_| node.system().spawn_anonymous(Idle::default)).await?,
            _ => one_by_one(actors, |number| node.spawn(format!("idle-{number}"), Idle::default)).await?,
        };
        let rate = actors as f64 / began.elapsed().as_secs_f64();
        let bytes = (Usage::now()?.resident_bytes - before) / actors as f64;
        figures.add(Figure::of(name, "actors/s", vec![rate]))?;
        figures.add(Figure::of(format!("{name}_bytes"), "bytes", vec![bytes]))?;
        for reference in &references {
            if !node.system().stop(reference) {
                return Err(Failure::new("an actor that was spawned is not there"));
            }
        }
        // Each of them has stopped once the last one has.
        if let Some(last) = references.last() {
            node.system().watch(last).await;
        }
    }
    Ok(())
}

/// Spawns actors with a call for each, many of which wait at once.
async fn one_by_one<F>(actors: usize, spawn: impl Fn(usize) -> F) -> Result<Vec<ActorRef<Sink>>, Failure>
where
    F: Future<Output = Result<Spawned<Idle>, SpawnError>>,
{
    let spawned = stream::iter(0..actors).map(spawn).buffered(SPAWNING);
    spawned.map_ok(|spawned| spawned.reference()).map_err(Failure::of).try_collect().await
}

/// Does something on the thread of the node's actors.
async fn at_place<T: Send + 'static, F: Future<Output = T> + 'static>(
    node: &Node,
    work: impl FnOnce() -> F + Send + 'static,
) -> Result<T, Failure> {
    let (done, result) = oneshot::channel();
    let start = move || {
        actix_rt::spawn(async move {
            // Who waits below may have been interrupted: then the benchmark is over, and its figures are nobody's.
            drop(done.send(work().await));
        });
    };
    node.system().env().spawner.start_at(0, Box::new(start));
    result.await.map_err(Failure::of)
}

async fn rates(sink: &ActorRef<Sink>, runs: Runs) -> Result<Vec<f64>, Failure> {
    tell_for(sink, runs.before).await?;
    let mut rates = Vec::new();
    for _ in 0..runs.times {
        rates.push(tell_for(sink, runs.each).await?);
    }
    Ok(rates)
}

async fn tell_for(sink: &ActorRef<Sink>, duration: Duration) -> Result<f64, Failure> {
    let before = sink.ask(Count).await.map_err(Failure::of)?;
    let began = Instant::now();
    let (mut told, mut after) = (0, before);
    while began.elapsed() < duration {
        for _ in 0..ROUND {
            sink.tell(Tell::of(PAYLOAD)).await.map_err(Failure::of)?;
        }
        told += ROUND;
        after = sink.ask(Count).await.map_err(Failure::of)?;
    }
    let took = began.elapsed();
    if after - before != told {
        return Err(Failure::new(format!("{told} messages were told and {} arrived", after - before)));
    }
    Ok(told as f64 / took.as_secs_f64())
}
