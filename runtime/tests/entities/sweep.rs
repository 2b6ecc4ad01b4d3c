//! Writers under every fault: each note is kept once, in the order of its writer, and no answer lies.
//!
//! `SYNOD_SEEDS="A..B"` sweeps other seeds.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use synod::prelude::*;
use synod::protocols::prng::Prng;
use synod::protocols::sim::{FaultKind, NetworkConfig, Tally};
use tokio::time::{Instant, sleep};

use crate::entities::ledger::{Add, Count, List, Note};
use crate::entities::snapshot_disk::{MERGE_STEPS, SnapshotTrouble};
use crate::entities::world::{
    HOSTS, NAMES, SHARDS, TIMEOUT, World, is_short_of_memory, run, run_cluster, with_run_seeds, writes_runs,
};
use crate::setup::{Disturbance, disturb};
use crate::sim_nodes::named;

const IDS: [&str; 3] = ["one", "two", "three"];
const WRITERS: u32 = 6;
const TROUBLES: u32 = 8;

/// What became of the notes, by entity.
#[derive(Default)]
struct Told {
    /// The answer to each note: its place.
    places: BTreeMap<(&'static str, Note), u32>,
    /// The greatest of these places for each ledger.
    last_places: BTreeMap<&'static str, u32>,
    refused: Vec<(&'static str, Note)>,
    in_doubt: u32,
    breaches: Vec<String>,
    reads: u32,
    longest: Duration,
}

/// Writes notes to one ledger after another until told to stop. Every other writer does not wait for answers.
async fn write(
    world: World,
    pace: Duration,
    writer: u32,
    told: Rc<RefCell<Told>>,
    is_over: Rc<RefCell<bool>>,
) {
    let mut chance = Prng::fork(world.simulation.seed(), u64::from(writer));
    for number in 0.. {
        if *is_over.borrow() {
            return;
        }
        let id = *chance.pick(&IDS).expect("there are some");
        if !pace.is_zero() {
            sleep(chance.duration(Duration::ZERO, pace)).await;
        }
        let (note, ledger) = (Note { writer, number }, world.ledger("writer", id));
        if writer % 3 == 2 {
            let told = told.clone();
            if ledger.tell(Add(note)).await.is_err() {
                told.borrow_mut().refused.push((id, note));
            }
            sleep(chance.duration(Duration::ZERO, Duration::from_millis(30))).await;
            continue;
        }
        let begun = Instant::now();
        if chance.chance(0.3) {
            let least = told.borrow().last_places.get(id).copied();
            if let Ok(count) = ledger.ask(Count).deadline(TIMEOUT).await {
                let mut told = told.borrow_mut();
                told.reads += 1;
                if Some(count) < least {
                    told.breaches
                        .push(format!("{id} had {least:?} notes before it was asked, and says {count}"));
                }
            }
        }
        let answer = ledger.ask(Add(note)).deadline(TIMEOUT).await;
        let mut told = told.borrow_mut();
        told.longest = told.longest.max(begun.elapsed());
        match answer {
            Ok(place) => {
                told.places.insert((id, note), place);
                told.last_places.entry(id).and_modify(|last| *last = place.max(*last)).or_insert(place);
            }
            Err(AskError { outcome: Outcome::NotExecuted, .. }) => told.refused.push((id, note)),
            Err(AskError { outcome: Outcome::Unknown, .. }) => told.in_doubt += 1,
        }
    }
}

/// Disturbs one node after the other.
pub(crate) async fn trouble(world: &World, seed: u64) {
    trouble_among(world, seed, &NAMES, async |_| ()).await;
}

/// Drains hosts and takes them back. Each fault strikes soon after a move has begun.
pub(crate) async fn trouble_while_shards_move(world: &World, seed: u64) {
    world.start("d").await;
    world.start("e").await;
    let (entities, mut struck) = (world.entities(), 0);
    let set_moving = async |chance: &mut Prng| {
        for _ in 0..200 {
            let Ok(plan) = entities.plan(&[], &[]).await else { continue };
            if plan.moves.iter().any(|it| it.begun) {
                struck += 1;
                return;
            }
            if plan.moves.is_empty() || chance.chance(0.02) {
                let node = chance.pick(&plan.nodes).expect("there are hosts");
                // It may be refused for the last host.
                let _ = if node.drained {
                    entities.undrain(&node.name).await
                } else {
                    entities.drain(&node.name).await
                };
            }
            sleep(Duration::from_millis(100)).await;
        }
    };
    trouble_among(world, seed, &HOSTS, set_moving).await;
    println!("seed {seed}: {} moves, {struck} faults right after one began", world.rest().await);
    assert!(struck > 0, "seed {seed}: nothing moved");
}

async fn trouble_among(world: &World, seed: u64, names: &[&str], mut before: impl AsyncFnMut(&mut Prng)) {
    let (mut chance, mut drifts) = (Prng::fork(seed, 77), Prng::fork(seed, 78));
    for _ in 0..TROUBLES {
        before(&mut chance).await;
        sleep(chance.duration(Duration::ZERO, Duration::from_secs(1))).await;
        let name = chance.pick(names).expect("there are some");
        // Leases tolerate one percent between two clocks.
        world.simulation.drift(&named(name), drifts.below(8_001) as i32 - 4_000);
        let lasts = chance.duration(Duration::from_millis(200), Duration::from_secs(3));
        let how = match chance.below(10) {
            0..2 => Disturbance::Partition,
            2..4 => Disturbance::OneWay,
            4..6 => Disturbance::Pause,
            6 => Disturbance::Weather,
            _ => {
                if is_short_of_memory(seed) {
                    *world.disk(name).trouble.lock() =
                        SnapshotTrouble::StopsAfter(drifts.below(MERGE_STEPS + 1));
                    sleep(Duration::from_millis(300)).await;
                }
                world.kill(name);
                sleep(lasts).await;
                world.start(name).await;
                continue;
            }
        };
        disturb(&world.simulation, &mut chance, named(name), how, lasts).await;
        sleep(lasts).await;
        world.simulation.weather(NetworkConfig::calm());
    }
}

/// Compares what was told with what is kept.
async fn judge(world: &World, told: &mut Told) {
    for id in IDS {
        let notes = world.ledger("writer", id).ask(List).deadline(TIMEOUT).await;
        let Ok(notes) = notes else {
            told.breaches.push(format!("{id} cannot be read when all is calm: {notes:?}"));
            continue;
        };
        let mut last = BTreeMap::new();
        for note in &notes {
            // Notes of one writer stand in its order, so none stands twice.
            if last.insert(note.writer, note.number).is_some_and(|before| before >= note.number) {
                told.breaches.push(format!("{id} has {note:?} twice or out of order"));
            }
        }
        for ((_, note), place) in told.places.iter().filter(|((at, _), _)| *at == id) {
            if notes.get(*place as usize - 1) != Some(note) {
                told.breaches.push(format!("{id} has said that {note:?} is number {place}, and it is not"));
            }
        }
        for (_, note) in told.refused.iter().filter(|(at, _)| *at == id) {
            if notes.contains(note) {
                told.breaches.push(format!("{id} has {note:?}, which was refused"));
            }
        }
    }
}

pub(crate) fn seeds() -> std::ops::Range<u64> {
    crate::seeds::seeds_or(0..3)
}

#[test]
#[ignore = "slow"]
fn each_note_is_kept_once_and_in_order_whatever_happens_to_nodes_and_links() {
    sweep(|seed| run(seed, |world| written_under(world, Duration::ZERO, trouble)));
}

#[test]
#[ignore = "slow"]
fn each_note_is_kept_once_and_in_order_while_shards_move() {
    let pace = Duration::from_millis(150);
    sweep(|seed| run_cluster(&NAMES, seed, |world| written_under(world, pace, trouble_while_shards_move)));
}

#[test]
#[ignore = "slow"]
fn every_shard_has_a_host_soon_after_one_dies() {
    let mut longest = Duration::ZERO;
    for seed in 0..6 {
        longest = longest.max(run(seed, |world| async move {
            sleep(Duration::from_secs(5)).await;
            let dead = world.entities().shards().await[0].host.clone().expect("it has a host");
            world.kill(&dead);
            let (began, hosted) = (Instant::now(), |name: &&str| world.gauge(name, "synod_shards_hosted"));
            while NAMES.iter().filter(|name| **name != dead).map(hosted).sum::<u64>() < u64::from(SHARDS) {
                sleep(Duration::from_millis(10)).await;
            }
            began.elapsed()
        }));
    }
    // In virtual time. A drawn timeout is up to twice the shortest one, and the gauge is up to half a second old.
    let most = 4 * synod::node::RaftConfig::default().election_timeout + Duration::from_millis(500);
    assert!(longest <= most, "{longest:?}");
}

/// Writers pause for up to `pace` between two notes.
async fn written_under(world: World, pace: Duration, trouble: impl AsyncFn(&World, u64)) -> (Tally, Told) {
    let (told, is_over) = (Rc::<RefCell<Told>>::default(), Rc::default());
    let writer = |writer| actix::spawn(write(world.clone(), pace, writer, told.clone(), Rc::clone(&is_over)));
    let writers: Vec<_> = (0..WRITERS).map(writer).collect();
    trouble(&world, world.simulation.seed()).await;
    if writes_runs(world.simulation.seed()) {
        world.await_merged_runs().await;
    }
    is_over.replace(true);
    for writer in writers {
        writer.await.expect("no writer panics");
    }
    let mut told = told.take();
    judge(&world, &mut told).await;
    (world.simulation.faults(), told)
}

fn sweep(run: impl Fn(u64) -> (Tally, Told)) {
    let (mut faults, mut answered) = (Tally::default(), 0);
    for seed in with_run_seeds(seeds()) {
        let (struck, told) = run(seed);
        println!(
            "seed {seed}: {} notes answered, {} refused, {} in doubt, {} reads, longest wait {:?}",
            told.places.len(),
            told.refused.len(),
            told.in_doubt,
            told.reads,
            told.longest
        );
        assert_eq!(told.breaches, [""; 0], "SYNOD_SEEDS={seed}..{} replays this", seed + 1);
        faults.merge(&struck);
        answered += told.places.len();
    }
    assert!(answered > 100, "{answered} notes");
    println!("{} partitions", faults.count(FaultKind::Partition).injected);
}
