//! Replicas keep their logs for a continuous backup, and a cut says so if they could not.

use std::path::Path;
use std::time::Duration;

use synod::internal::storage::{Disk, LogMarks, SegmentHeader, SegmentReader};
use synod::internal::{BackupSegment, LogBackup, LogBackupOptions, LogCut, log_backup};
use synod::protocols::LogIndex;
use synod::services::kv::{Call, Put};
use tokio::time::sleep;

use crate::entities::ledger::{Add, Note};
use crate::entities::pool_site::{self, CORE, Pool, give};
use crate::entities::world::{NAMES, SHARDS, TIMEOUT, World, id_in, run_cluster};
use crate::sim_nodes::named;

const SECOND: Duration = Duration::from_secs(1);
/// Enough for two snapshots.
const NOTES: u32 = 120;

fn with_cluster(test: impl AsyncFnOnce(World)) {
    run_cluster(&NAMES, 1, async |world| {
        world.rest().await;
        test(world).await;
    });
}

/// The node `writer` has no replica.
fn handle(world: &World, adjust: fn(&mut LogBackupOptions)) -> LogBackup {
    let mut options = LogBackupOptions::default();
    adjust(&mut options);
    log_backup(&world.node("writer"), "test", options)
}

async fn write(world: &World, shard: u32, notes: u32) {
    let ledger = world.ledger("writer", &id_in("ledger", "notes", shard));
    for number in 0..notes {
        ledger.ask(Add(Note { writer: 0, number })).deadline(TIMEOUT).await.expect("no write is held up");
    }
}

/// Verifies that it has each entry of its ranges, and gives their number.
async fn read(mut segment: BackupSegment) -> (SegmentHeader, u32) {
    let (mut file, mut entries) = (Vec::new(), 0);
    while let Some(piece) = segment.next().await.expect("nothing fails") {
        file.extend_from_slice(&piece);
    }
    let mut reader = SegmentReader::open(&file[..], Path::new("segment")).unwrap();
    while reader.next_entry().unwrap().is_some() {
        entries += 1;
    }
    (reader.header().clone(), entries)
}

async fn begin(log: &LogBackup) -> LogMarks {
    let (header, entries) = read(log.begin().await.expect("all shards have hosts")).await;
    assert_eq!((entries, &header.after.groups), (0, &header.marks.groups));
    log.confirm(&header.marks).await;
    header.marks
}

/// Takes the next segment, and gives the number of its entries.
async fn save(log: &LogBackup, saved: &mut LogMarks) -> u32 {
    let cut = log.cut(saved).await;
    let Ok(LogCut::Segment(segment)) = cut else { panic!("{cut:?}") };
    let (header, entries) = read(segment).await;
    *saved = header.marks;
    log.confirm(saved).await;
    entries
}

async fn assert_needs_base(log: &LogBackup, saved: &LogMarks, words: &str) {
    let cut = log.cut(saved).await;
    assert!(matches!(&cut, Ok(LogCut::NeedsBase(reason)) if reason.contains(words)), "{cut:?}");
}

async fn purge(world: &World) {
    let report = world.entities().purge_disks(None, 60 * SECOND).await.unwrap();
    assert_eq!(report.purged, NAMES, "{report:?}");
}

#[test]
#[ignore = "slow"]
fn entries_outlast_snapshots_a_restart_of_all_hosts_and_a_failover() {
    with_cluster(async |world| {
        let mut saved = begin(&handle(&world, |_| ())).await;
        write(&world, 0, NOTES).await;
        sleep(2 * SECOND).await;
        // No handle lives, so only the disks know of the pin.
        world.restart(None).await;
        write(&world, 0, NOTES).await;
        world.kill(world.entities().shards().await[0].host.as_deref().unwrap());
        write(&world, 0, NOTES).await;
        sleep(10 * SECOND).await;
        assert!(save(&handle(&world, |_| ()), &mut saved).await >= 3 * NOTES);
    });
}

#[test]
#[ignore = "slow"]
fn a_replica_that_began_from_a_snapshot_leaves_the_entries_to_the_others() {
    with_cluster(async |world| {
        for shard in 0..SHARDS {
            write(&world, shard, NOTES).await;
        }
        let log = handle(&world, |_| ());
        let mut saved = begin(&log).await;
        for shard in 0..SHARDS {
            write(&world, shard, NOTES).await;
        }
        world.start("d").await;
        assert!(world.rest().await > 0);
        let joiner = log_backup(&world.node("d"), "test", LogBackupOptions::default());
        assert!(save(&joiner, &mut saved).await >= SHARDS * NOTES);
    });
}

#[test]
#[ignore = "slow"]
fn beyond_the_bound_writes_win_and_a_new_chain_begins() {
    with_cluster(async |world| {
        let log = handle(&world, |options| options.bytes_max = 4 << 10);
        let saved = begin(&log).await;
        write(&world, 0, 2 * NOTES).await;
        assert_needs_base(&log, &saved, "dropped").await;
        let mut next = begin(&log).await;
        write(&world, 0, 1).await;
        assert!(save(&log, &mut next).await > 0 && next.timeline != saved.timeline);
    });
}

#[test]
#[ignore = "slow"]
fn the_pins_last_as_long_as_a_handle() {
    with_cluster(async |world| {
        let has_file = || NAMES.map(|name| world.disk(name).open(Path::new("pins"), false).is_ok());
        assert_eq!(has_file(), [false; 3]);
        let log = handle(&world, |_| ());
        let saved = begin(&log).await;
        write(&world, 0, NOTES).await;
        sleep(130 * SECOND).await;
        assert_eq!(has_file(), [true; 3]);
        drop(log);
        sleep(130 * SECOND).await;
        assert_eq!(has_file(), [false; 3]);
        assert_needs_base(&handle(&world, |_| ()), &saved, "dropped").await;
    });
}

#[test]
#[ignore = "slow"]
fn a_purge_waits_for_the_next_segment_but_not_for_ever() {
    with_cluster(async |world| {
        let log = handle(&world, |options| options.purge_wait = 20 * SECOND);
        let mut saved = begin(&log).await;
        write(&world, 0, 3).await;
        let saving = async {
            sleep(10 * SECOND).await;
            assert!(save(&log, &mut saved).await >= 3);
            // The snapshots of these must not let the purge take more than it has waited for.
            write(&world, 0, NOTES).await;
        };
        tokio::join!(biased; purge(&world), saving);
        assert!(save(&log, &mut saved).await >= NOTES);
        write(&world, 0, 3).await;
        purge(&world).await;
        assert_needs_base(&log, &saved, "dropped").await;
    });
}

#[test]
#[ignore = "slow"]
fn only_lasting_writes_make_a_segment_and_count_as_unsaved() {
    with_cluster(async |world| {
        let node = world.node("a");
        let log = log_backup(&node, "test", LogBackupOptions::default());
        let mut saved = begin(&log).await;
        let lock = node.lock("held").await.unwrap();
        sleep(30 * SECOND).await;
        drop(lock);
        sleep(SECOND).await;
        assert!(matches!(log.cut(&saved).await, Ok(LogCut::Unchanged)));
        assert_eq!(log.unsaved_since_ms(), None);

        node.cluster().unwrap().map().put(Put::new("key", "value"), Call::default()).await.unwrap();
        sleep(2 * SECOND).await;
        let since = log.unsaved_since_ms();
        write(&world, 1, 1).await;
        sleep(2 * SECOND).await;
        assert!(since > Some(saved.taken_ms) && log.unsaved_since_ms() == since, "{since:?}");
        save(&log, &mut saved).await;
        assert_eq!(log.unsaved_since_ms(), None);
    });
}

#[test]
#[ignore = "slow"]
fn marks_of_another_history_need_a_base() {
    with_cluster(async |world| {
        let log = handle(&world, |_| ());
        let saved = begin(&log).await;
        // As after all disks were set back to a copy, before and after the log has reached the mark again.
        let mut ahead = saved.clone();
        ahead.groups[0].index = LogIndex(ahead.groups[0].index.0 + 1_000);
        assert_needs_base(&log, &ahead, "set back").await;
        write(&world, 0, 1).await;
        let mut other = saved.clone();
        other.groups[0].checksum ^= 1;
        assert_needs_base(&log, &other, "set back").await;
        let mut fewer = saved.clone();
        fewer.groups.remove(1);
        assert_needs_base(&log, &fewer, "other pools").await;
    });
}

#[test]
#[ignore = "slow"]
fn an_unused_store_of_registers_that_answers_late_is_not_uncovered() {
    with_cluster(async |world| {
        world.node(NAMES[0]).registers("flags", NAMES).await.unwrap();
        let log = handle(&world, |_| ());
        let majority = async {
            sleep(3 * SECOND).await;
            for name in &NAMES[1..] {
                world.node(name).registers("flags", NAMES).await.unwrap();
            }
        };
        let (segment, ()) = tokio::join!(log.begin(), majority);
        assert_eq!(segment.unwrap().header().uncovered, [""; 0]);
    });
}

#[test]
#[ignore = "slow"]
fn a_store_of_registers_is_uncovered_once_it_holds_data() {
    with_cluster(async |world| {
        let mut stores = Vec::new();
        for name in NAMES {
            stores.push(world.node(name).registers("flags", NAMES).await.unwrap());
        }
        sleep(5 * SECOND).await;
        let log = handle(&world, |_| ());
        assert_eq!(log.begin().await.unwrap().header().uncovered, [""; 0]);
        stores[0].put("key", "value").await.unwrap();
        assert_eq!(log.begin().await.unwrap().header().uncovered, ["registers/flags"]);
    });
}

#[test]
#[ignore = "slow"]
fn one_shard_needs_no_pause_and_two_distant_ones_hold_their_outboxes() {
    const BANK: Pool = Pool { name: "bank", founders: &["a"], kinds: &["account"], shards: 1 };
    for (shards, is_moment) in [(1, true), (2, false)] {
        pool_site::run(1, &[Pool { shards, ..BANK }], |site| async move {
            let log = log_backup(&site.start("f", &[]).await, "test", LogBackupOptions::default());
            sleep(3 * SECOND).await;
            // Too far for a pause.
            site.simulation.distance(&named("f"), &named("a"), Duration::from_millis(140));
            let saved = begin(&log).await;
            give(&site.node(CORE), "account/ann", "account/bob").await.unwrap();
            let Ok(LogCut::Segment(segment)) = log.cut(&saved).await else { panic!("no segment") };
            let (header, entries) = read(segment).await;
            assert!(header.is_moment == is_moment && entries > 0, "{header:?}");
        });
    }
}

#[test]
#[ignore = "slow"]
fn a_host_that_cannot_prove_its_tenure_gives_no_mark() {
    const BANK: Pool = Pool { name: "bank", founders: &NAMES, kinds: &["account"], shards: 1 };
    pool_site::run(1, &[BANK], |site| async move {
        let log = log_backup(&site.node(CORE), "test", LogBackupOptions::default());
        give(&site.node(CORE), "account/ann", "account/bob").await.unwrap();
        sleep(SECOND).await;
        begin(&log).await;
        // The host still answers the core. For all it knows, the other two have elected another one.
        for from in NAMES {
            for to in NAMES.into_iter().filter(|to| *to != from) {
                site.simulation.cut_path(&named(from), &named(to));
            }
        }
        let cut = log.begin().await;
        assert!(cut.is_err(), "{cut:?}");
    });
}
