//! Random writes, reads, full disks, failures, crashes and restarts against a plain map.
//!
//! What is seen is always what was submitted and not refused. What the next process finds is what a prefix of that made, with everything that
//! was acknowledged.

use std::collections::BTreeMap;
use std::sync::mpsc::{Receiver, channel};

use futures_util::FutureExt;
use synod_protocols::prng::Prng;

use super::*;
use crate::keys::submission::Work;

type World = BTreeMap<(MachineId, Bytes), Bytes>;

/// What was submitted by one process, with the answers.
#[derive(Default)]
struct Issued(Vec<(Work, Outcome)>);

/// What happened in a run, so that a test can see that it tested something.
#[derive(Debug, Default)]
struct Tally {
    torn: u64,
    refused: u64,
    failed: u64,
    cleaned: u64,
    scanned: u64,
    listed: u64,
}

fn apply(world: &mut World, work: &Work) {
    match work {
        Work::Changes(changes) => {
            for Change { machine, key, value } in changes {
                match value {
                    Some(value) => drop(world.insert((*machine, key.clone()), value.clone())),
                    None => drop(world.remove(&(*machine, key.clone()))),
                }
            }
        }
        Work::Remove(machine) => world.retain(|(of, _), _| of != machine),
    }
}

fn random_key(prng: &mut Prng) -> Bytes {
    let mut key = vec![b'k'; prng.between(1, 5) as usize];
    key.push(prng.below(8) as u8);
    key.into()
}

fn random_change(prng: &mut Prng, stamp: &mut u64) -> Change {
    *stamp += 1;
    let machine = MachineId(prng.between(1, 3));
    let key = random_key(prng);
    let size = if prng.chance(0.03) { prng.below(6000) } else { prng.below(150) };
    let mut value = stamp.to_le_bytes().to_vec();
    value.resize(8 + size as usize, *stamp as u8);
    Change { machine, key, value: prng.chance(0.6).then(|| value.into()) }
}

impl Issued {
    fn submit(&mut self, process: &Process, work: Work) {
        let outcome = Outcome::default();
        let place = Arc::clone(&outcome);
        let done = move |result| assert!(place.lock().unwrap().replace(result).is_none(), "answered once");
        match &work {
            Work::Changes(changes) => process.keys.write(changes.clone(), done),
            Work::Remove(machine) => process.keys.remove(*machine, done),
        }
        self.0.push((work, outcome));
    }

    /// The writes that were not refused, each with whether it was acknowledged.
    fn accepted(&self) -> impl Iterator<Item = (&Work, bool)> {
        self.0.iter().filter_map(|(work, outcome)| match &*outcome.lock().unwrap() {
            Some(Err(WriteFault::NoSpace)) => None,
            Some(Ok(())) => Some((work, true)),
            Some(Err(_)) | None => Some((work, false)),
        })
    }

    fn world(&self, before: &World) -> World {
        let mut world = before.clone();
        self.accepted().for_each(|(work, _)| apply(&mut world, work));
        world
    }
}

/// All that a process has, by scans and reads.
fn found(process: &Process) -> World {
    let mut world = World::new();
    for machine in (1..=3).map(MachineId) {
        let keys = process.keys.scan(machine, b"", None, usize::MAX);
        assert_eq!(keys.len(), process.keys.len(machine));
        for key in keys {
            let value = process.read(machine, &key).unwrap().expect("a scanned key has a value");
            world.insert((machine, key), value);
        }
    }
    world
}

fn disturb(process: &Process, prng: &mut Prng) {
    match prng.below(60) {
        0 => process.disk.stop_after(prng.below(30)),
        1 => process.disk.fail_sync_after(prng.below(8)),
        2..6 => process.disk.set_capacity(Some(process.disk.used() + prng.below(8000))),
        6..10 => process.disk.set_capacity(None),
        _ => {}
    }
}

/// A read under way, with what it has to find whatever happens until it runs.
type Reading = (Option<Bytes>, Receiver<Result<Option<Bytes>, ReadFault>>);

fn begin_read(process: &Process, prng: &mut Prng, world: &World) -> Reading {
    let machine = MachineId(prng.between(1, 3));
    let key = random_key(prng);
    let (sender, receiver) = channel();
    process.keys.read(machine, &key, move |read| sender.send(read).unwrap());
    (world.get(&(machine, key)).cloned(), receiver)
}

/// One life of a process. Gives what it submitted.
fn live(process: &Process, prng: &mut Prng, before: &World, stamp: &mut u64) -> Issued {
    let (mut issued, mut readings) = (Issued::default(), Vec::new());
    for _ in 0..prng.below(120) {
        disturb(process, prng);
        let work = if prng.chance(0.02) {
            Work::Remove(MachineId(prng.between(1, 3)))
        } else {
            Work::Changes((0..prng.between(1, 4)).map(|_| random_change(prng, stamp)).collect())
        };
        issued.submit(process, work);
        for _ in 0..prng.below(4) {
            process.writer.step();
        }
        if process.keys.failed().now_or_never().is_some() {
            break;
        }
        if prng.chance(0.2) {
            readings.push(begin_read(process, prng, &issued.world(before)));
        }
        if prng.chance(0.2) {
            assert_eq!(found(process), issued.world(before), "what is seen");
            // `found` has not run the reader if all keys are gone.
            process.reader.run();
            for (wanted, read) in readings.drain(..) {
                assert_eq!(read.try_recv().unwrap().unwrap(), wanted, "what was there when it was asked for");
            }
        }
    }
    issued
}

/// The state that a prefix of the submitted writes made, no shorter than what was acknowledged, which is what was found.
fn matching(before: &World, issued: &Issued, recovered: &World) -> Option<World> {
    let accepted: Vec<_> = issued.accepted().collect();
    let acknowledged = accepted.iter().rposition(|(_, is)| *is).map_or(0, |last| last + 1);
    let mut world = before.clone();
    accepted[..acknowledged].iter().for_each(|(work, _)| apply(&mut world, work));
    let mut rest = accepted[acknowledged..].iter();
    while world != *recovered {
        apply(&mut world, rest.next()?.0);
    }
    Some(world)
}

/// Opens a store, again if a failure that was to come comes now.
fn reopen(disk: &SimDisk, segment_bytes: u64) -> Process {
    match open_with(disk, segment_bytes, DamagedLog::Refuse) {
        Err(OpenError::Io { .. }) => open(&disk.restart()),
        opened => opened.unwrap(),
    }
}

fn run(seed: u64, tally: &mut Tally) {
    let mut prng = Prng::new(seed);
    let (mut disk, mut world, mut stamp) = (SimDisk::default(), World::new(), 0);
    for _ in 0..12 {
        let process = reopen(&disk, 4096 << prng.below(3));
        assert_eq!(found(&process), world, "seed {seed}: what was found before");
        let issued = live(&process, &mut prng, &world, &mut stamp);
        tally.refused += process.metric("synod_keys_space_refusals_total");
        tally.cleaned += process.metric("synod_keys_segments_reclaimed_total");
        tally.failed += process.metric("synod_keys_failures_total");
        disk = if prng.chance(0.25) { process.disk.restart() } else { process.disk.crash(prng.next_u64()) };
        if prng.chance(0.5) {
            disk.set_capacity(None);
        }
        let next = reopen(&disk, 4096 << prng.below(3));
        tally.torn += next.report.torn_bytes;
        tally.scanned += next.report.segments_scanned.saturating_sub(1);
        tally.listed += next.report.segments - next.report.segments_scanned;
        let recovered = found(&next);
        let count = issued.0.len();
        world = matching(&world, &issued, &recovered)
            .unwrap_or_else(|| panic!("seed {seed}: no prefix of {count} writes is what was found"));
        disk = if prng.chance(0.5) { next.disk.restart() } else { next.disk.crash(prng.next_u64()) };
    }
}

fn run_all(seeds: std::ops::Range<u64>) {
    let mut tally = Tally::default();
    seeds.for_each(|seed| run(seed, &mut tally));
    let Tally { torn, refused, failed, cleaned, scanned, listed } = tally;
    let happened = [torn, refused, failed, cleaned, scanned, listed].iter().all(|count| *count > 0);
    assert!(happened, "the faults were there: {tally:?}");
}

#[test]
#[ignore = "slow"]
fn what_is_found_is_a_prefix_with_everything_acknowledged() {
    run_all(0..60);
    // A torn tail that was cut in the cache alone, because the first sync of the next process failed.
    run(4064, &mut Tally::default());
}

#[test]
#[ignore = "long: the same with more seeds takes minutes"]
fn what_is_found_is_a_prefix_with_everything_acknowledged_on_many_seeds() {
    run_all(60..20_000);
}
