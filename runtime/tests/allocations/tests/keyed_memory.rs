//! The memory of the keyed store and of a store of registers, however large the values.

use std::sync::Arc;
use std::sync::mpsc::channel;

use bytes::Bytes;
use stats_alloc::Region;
use synod::internal::storage::{Change, DamagedLog, Keys, KeysOptions, OpenKeys, RealDisk, ThreadWorker};
use synod::internal::wire::address::MachineId;
use synod::protocols::paxos::registers::{self, Command, Condition, Config, Registers, Reply};
use synod::protocols::prng::Prng;
use synod::protocols::protocol::{Effect, Input, KeyWork, Outbox, Recovered};
use synod::protocols::{NodeId, Protocol, StoreId, Timestamp, Token, WriteId};
use synod::telemetry::Metrics;

use crate::isolation::{ALLOCATOR, alone};

const MACHINE: MachineId = MachineId(1);
const RECORDS: usize = 50_000;
const KEY: usize = 16;
/// What a record may take beside its key, in bytes asked of the allocator.
const BESIDE_KEY: usize = 64;

fn write(keys: &Keys, changes: Vec<Change>) {
    let (sender, receiver) = channel();
    keys.write(changes, move |written| sender.send(written).expect("the test waits"));
    receiver.recv().expect("an answer").expect("it is written");
}

fn change(prng: &mut Prng, value: Option<&Bytes>) -> Change {
    let key = [prng.next_u64(), prng.next_u64()].map(u64::to_be_bytes).concat();
    Change { machine: MACHINE, key: key.into(), value: value.cloned() }
}

#[test]
#[ignore = "slow"]
fn values_are_not_in_memory() {
    alone(|| {
        a_record_takes_little_memory_beside_its_key();
        registers_keep_no_more_than_their_caches();
    });
}

/// Each value is a slice of a larger buffer, as the body of an HTTP request is.
fn registers_keep_no_more_than_their_caches() {
    const CACHE_BYTES: usize = 1 << 20;
    let config =
        Config { cache_bytes: CACHE_BYTES, ..Config::lan(NodeId(1), [NodeId(1)].into(), StoreId(1)) };
    let (mut machine, mut out) = (Registers::restore(config, 1, Recovered::default()), Outbox::default());
    // The disk is empty, and has every write at once.
    let mut inputs = vec![Input::Persisted(WriteId(1 << 60))];
    let (region, mut changed) = (Region::new(ALLOCATOR), 0);
    for number in 0..10_000 {
        let value = Some(Bytes::from(vec![7; 4096]).slice(..20));
        let change = registers::Change { condition: Condition::Always, value };
        let command = Command::Change { key: format!("key/{number}").into(), change };
        inputs.push(Input::Command { token: Token(number + 1), command });
        while let Some(input) = inputs.pop() {
            machine.handle(Timestamp::ZERO, input, &mut out);
            for effect in out.take() {
                match effect {
                    Effect::Keys(KeyWork::Get { request, .. }) => {
                        inputs.push(Input::Fetched { request, record: None })
                    }
                    Effect::Reply { reply: Reply::Changed { .. }, .. } => changed += 1,
                    _ => {}
                }
            }
        }
    }
    let change = region.change();
    let held = change.bytes_allocated.saturating_sub(change.bytes_deallocated);
    assert!(changed == 10_000 && held < 2 * CACHE_BYTES, "{held} bytes for {changed} registers");
}

fn a_record_takes_little_memory_beside_its_key() {
    let directory = tempfile::tempdir().expect("a directory");
    let worker = |name| Arc::new(ThreadWorker::start(name).expect("a thread"));
    let (keys, _) = Keys::open(OpenKeys {
        disk: Arc::new(RealDisk::new(directory.path()).expect("a disk")),
        writer: worker("writer"),
        reader: worker("reader"),
        options: KeysOptions { segment_bytes: 2 << 20 },
        damaged: DamagedLog::Refuse,
        seed: 1,
        metrics: Metrics::default(),
    })
    .expect("a store");
    let value = Bytes::from(vec![7; 100]);
    let mut prng = Prng::new(1);
    write(&keys, vec![change(&mut prng, Some(&value))]);

    let region = Region::new(ALLOCATOR);
    let held = || {
        let change = region.change();
        change.bytes_allocated.saturating_sub(change.bytes_deallocated)
    };
    let begun = prng.clone();
    for _ in 0..RECORDS / 1000 {
        write(&keys, (0..1000).map(|_| change(&mut prng, Some(&value))).collect());
    }
    let full = held();
    assert_eq!(keys.len(MACHINE), RECORDS + 1);
    assert!(full > KEY * RECORDS && full < (KEY + BESIDE_KEY) * RECORDS, "{} bytes a record", full / RECORDS);

    // Of ten records nine are deleted, and take their memory with them.
    let mut prng = begun;
    for _ in 0..RECORDS / 1000 {
        let changes = (0..1000).map(|_| change(&mut prng, None));
        write(&keys, changes.enumerate().filter(|(at, _)| at % 10 > 0).map(|(_, change)| change).collect());
    }
    let left = keys.len(MACHINE);
    assert_eq!(left, RECORDS / 10 + 1);
    assert!(held() < full / 2, "{} bytes for {left} records of which there were {RECORDS}", held());
}
