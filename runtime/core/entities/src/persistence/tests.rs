//! Flushes and merges of runs, compared with a `BTreeMap`.

mod damage;
mod replica;

use std::ops::ControlFlow;
use std::path::Path;

use bytes::Bytes;
use futures_util::FutureExt;
use synod_cluster::StateMachine;
use synod_protocols::prng::Prng;
use synod_storage::{Disk, RecoverError};

use self::replica::{MACHINE, Replica};
use crate::persistence::change::{EntityAction, RowUpdate, ShardChange};
use crate::persistence::erasure::{erasure_of, expiry_of};
use crate::persistence::feed_segments::segment_name;
use crate::persistence::id_epochs::note_of_removals;
use crate::persistence::journal::Journal;
use crate::persistence::merge_policy::RunLimits;
use crate::persistence::paging::next_batch;
use crate::persistence::rows::keys::{RowOrder, RowSpace, RowSpan};
use crate::persistence::rows::scan::RowScan;
use crate::persistence::side_records::SideRecord;

fn act(name: &str, deed: EntityAction) -> ShardChange {
    ShardChange::Entity { name: name.to_owned(), deed }
}

fn event(name: &str, byte: u8, length: usize) -> ShardChange {
    act(name, EntityAction::Event(vec![byte; length].into()))
}

fn keep(entity: &str, label: &str, for_ms: u64) -> ShardChange {
    act(
        &SideRecord::Answer.name(entity, label),
        EntityAction::Keep { value: for_ms.to_string().into(), for_ms },
    )
}

fn key(entity: &str, number: u8) -> Bytes {
    RowSpace::Collections.key_of(entity, &[&[number / 8, number % 8]])
}

fn put(entity: &str, number: u8, length: usize) -> ShardChange {
    RowUpdate::Put { key: key(entity, number), value: vec![number; length].into() }.into()
}

fn remove(entity: &str, number: u8) -> ShardChange {
    RowUpdate::Remove(key(entity, number)).into()
}

/// Removes the eight rows around this one.
fn clear(entity: &str, number: u8) -> ShardChange {
    RowUpdate::Clear(RowSpace::Collections.key_of(entity, &[&[number / 8]])).into()
}

fn draw_changes(rng: &mut Prng, entity: &str, number: u8) -> Vec<ShardChange> {
    let (segment, pinned) = (segment_name("f", rng.below(3)), RowSpace::Transactions.key(&[&[number % 3]]));
    match rng.below(37) {
        0..7 => vec![event(entity, number, 3)],
        7 => vec![act(entity, EntityAction::State(vec![number].into()))],
        8..10 => vec![act(entity, EntityAction::Delete)],
        10 => vec![erasure_of(entity, 1)],
        11..14 => vec![keep(entity, &(number % 2).to_string(), rng.between(5, 300))],
        14..22 => (number..number + 4).map(|it| put(entity, it, 2_000 * rng.below(4) as usize)).collect(),
        22..26 => (number..number + 6).map(|it| remove(entity, it)).collect(),
        26 => vec![clear(entity, number)],
        27 => vec![RowUpdate::Put { key: pinned, value: vec![number].into() }.into()],
        28 => vec![RowUpdate::Remove(pinned).into()],
        29 => vec![act(&segment, EntityAction::Delete)],
        32 => vec![expiry_of(entity)],
        33 => vec![note_of_removals("k", 0)],
        34..37 => {
            let side = rng.pick(&[SideRecord::Open, SideRecord::Uses]).unwrap();
            vec![act(&side.name(entity, &(number % 2).to_string()), EntityAction::State(vec![number].into()))]
        }
        _ => vec![
            act(&segment, EntityAction::Delete),
            event(&segment, number + 1, 9_000 * rng.between(1, 2) as usize),
        ],
    }
}

/// Gives the number of merges that have succeeded.
fn follow_model(seed: u64, steps: u32) -> u32 {
    let (mut rng, mut replica, mut flush, mut merge, mut merges) =
        (Prng::new(seed), Replica::new(), None, None, 0);
    for _ in 0..steps {
        let (entity, number) = (format!("k/{}", rng.below(5)), rng.below(16) as u8);
        replica.apply(draw_changes(&mut rng, &entity, number));
        match rng.below(50) {
            0..14 => match flush.take() {
                // The others are like flushes that fail.
                Some(begun) if rng.chance(0.9) => assert!(replica.end_flush(begun).is_some(), "seed {seed}"),
                Some(_) | None => flush = Some(replica.begin_flush()),
            },
            14..20 => match (merge.take(), replica.runs() as u64) {
                (Some(begun), _) => merges += u32::from(replica.end_merge(begun)),
                (None, 0..3) => {}
                (None, runs) => {
                    let first = rng.below(runs - 1);
                    merge = Some(replica.begin_merge(first as usize..rng.between(first + 2, runs) as usize));
                }
            },
            20..28 => replica.with(|journal| journal.shrink_caches(0.0)),
            28..31 => replica.check(),
            31 => (flush, merge, replica) = (None, None, replica.crash(rng.next_u64())),
            32..36 => replica.check_record(&entity),
            36..39 => replica.check_record(&SideRecord::Answer.name(&entity, "0")),
            39..43 => replica.check_rows(&RowScan::of_key(&key(&entity, rng.below(20) as u8))),
            _ => {
                let scan = RowScan {
                    order: if rng.chance(0.5) { RowOrder::Ascending } else { RowOrder::Descending },
                    rows_max: rng.between(1, 9) as usize,
                    ..RowScan::all(RowSpan { start: key(&entity, number / 2), end: key(&entity, number + 9) })
                };
                replica.check_keys(&scan);
                replica.check_rows(&scan);
            }
        }
    }
    replica.check();
    merges
}

#[test]
fn reads_ranges_and_counts_follow_a_model() {
    assert!(follow_model(0, 600) > 5);
}

#[test]
#[ignore = "slow"]
fn reads_ranges_and_counts_follow_a_model_with_many_seeds() {
    (1..40).for_each(|seed| assert!(follow_model(seed, 1_000) > 5, "seed {seed}"));
}

/// The later three remove all kinds of things from the first. One entity has an event in each, and a range is filled again.
fn four_runs() -> Replica {
    let (mut replica, segment) = (Replica::new(), segment_name("f", 0));
    replica.apply((0..16).map(|number| put("k/a", number, 9)));
    replica.apply([keep("k/erased", "key", 9_000), keep("k/a", "key", 9_000), event(&segment, 1, 17_000)]);
    replica.flush([event("k/a", 0, 1), event("k/deleted", 0, 1)]).unwrap();
    replica.apply([act("k/deleted", EntityAction::Delete), erasure_of("k/erased", 1)]);
    replica.flush([event("k/a", 1, 1), remove("k/a", 1), clear("k/a", 8)]).unwrap();
    replica.flush([event("k/a", 2, 1), put("k/a", 9, 0)]).unwrap();
    let size = replica.flush([event("k/a", 3, 1)]).unwrap();
    assert!((17_000..20_000).contains(&size), "{size}: Raft learns the whole size, with the segment once");
    replica
}

#[test]
fn nothing_deleted_comes_back_when_newer_runs_merge_without_the_oldest() {
    let mut replica = four_runs();
    for runs in [2..4, 1..3, 0..2] {
        assert!(replica.merge(runs));
        replica.check();
        replica = replica.crash(1);
        replica.check();
        ["k/a", "k/deleted", "#:k/k/erased\nkey"].iter().for_each(|name| replica.check_record(name));
    }
    assert_eq!(replica.with(|it| it.table().counts().side().by_state()[4]), 1);
}

#[test]
fn a_read_of_one_row_finds_no_removed_one_in_a_cached_block() {
    let replica = four_runs();
    for number in (0..17).chain(0..17) {
        replica.check_rows(&RowScan::of_key(&key("k/a", number)));
    }
}

#[test]
fn an_erasure_spares_the_ids_that_continue_its_own_with_a_line_feed() {
    let mut replica = Replica::new();
    // So many that some share a bucket with the erased one.
    let neighbours = Vec::from_iter((0..500).map(|number| format!("k/a\n{number}")));
    replica.apply(neighbours.iter().map(|entity| keep(entity, "0", 1 << 30)));
    replica.apply([keep("k/a", "0", 1 << 30), erasure_of("k/a", 1)]);
    for entity in &neighbours {
        let name = SideRecord::Answer.name(entity, "0");
        assert!(
            replica.with(|journal| journal.table().names_in_memory(&name, None).count() == 1),
            "{entity:?}"
        );
    }
}

#[test]
fn a_kind_is_found_while_the_erasure_of_a_deleted_entity_lowers_its_count() {
    let mut replica = four_runs();
    assert!(!replica.with(|it| it.records().has_unconfirmed("k/")));
    for (erased, is_stored) in [("k/deleted", true), ("k/a", false)] {
        replica.apply([erasure_of(erased, 2)]);
        let table = replica.with(|it| it.table().freeze());
        assert!(table.has_unconfirmed("k/") && !table.has_unconfirmed("other/"));
        assert_eq!(table.has_record("k/").unwrap(), is_stored);
    }
}

#[test]
fn a_record_that_changes_during_its_flush_is_stored_once() {
    let mut replica = four_runs();
    replica.apply([event("k/new", 1, 1), event("k/a", 4, 1)]);
    let flush = replica.begin_flush();
    replica.apply([act("k/new", EntityAction::Delete), event("k/a", 5, 1)]);
    replica.end_flush(flush).unwrap();
    replica.flush([]).unwrap();
    replica.check();
}

#[test]
fn a_crash_at_each_write_of_flushes_and_merges_loses_nothing() {
    for operations in 0.. {
        let mut replica = four_runs();
        replica.disk.stop_after(operations);
        let has_ended = replica.flush([remove("k/a", 2)]).is_some()
            && replica.merge(1..3)
            && replica.merge(0..3)
            && replica.files("").len() == 4;
        replica.crash(operations).check();
        if has_ended {
            break;
        }
    }
}

#[test]
fn a_failure_at_each_write_of_a_merge_harms_no_later_one() {
    for operations in 0.. {
        let mut replica = four_runs();
        replica.disk.stop_after(operations);
        if replica.merge(0..2) {
            break;
        }
        replica.disk.stop_after(1 << 20);
        replica.merge(1..3);
        replica.flush([remove("k/a", 2)]).unwrap();
        replica.crash(operations).check();
    }
}

#[test]
fn a_disk_that_fills_during_a_merge_keeps_the_runs_and_gets_its_room_back() {
    let mut replica = four_runs();
    replica.disk.set_capacity(Some(replica.disk.used() + 5_000));
    assert!(!replica.merge(0..4) && replica.files("draft").is_empty());
    replica.flush([act(&segment_name("f", 0), EntityAction::Delete)]).unwrap();
    assert!(replica.merge(0..5));
    replica.check();
}

#[test]
fn a_long_merge_keeps_no_other_replaced_file() {
    let mut replica = four_runs();
    let (long, open) = (replica.begin_merge(0..2), replica.disk.open_files());
    for round in 1..4 {
        replica.flush([event(&segment_name("f", round), 1, 17_000), put("k/a", 1, 1)]).unwrap();
        assert!(replica.merge(3..5));
        assert_eq!((replica.disk.open_files(), replica.files(".run").len()), (open, 3));
    }
    assert!(replica.end_merge(long));
    replica = replica.crash(1);
    let open = replica.disk.open_files();
    assert!(replica.merge(0..3));
    assert_eq!(replica.disk.open_files(), open - 2, "no segment keeps its old run");
    replica.check();
}

#[test]
fn a_flush_that_has_written_its_run_keeps_no_replaced_file() {
    let mut replica = four_runs();
    let ((mut frozen, _), open) = (replica.begin_flush(), replica.disk.open_files());
    let _read_back = frozen.read_back.take();
    frozen.write_to(&mut std::io::sink()).unwrap();
    assert!(replica.merge(1..4));
    assert_eq!(replica.disk.open_files(), open - 2);
}

#[test]
fn a_panic_in_a_read_back_fails_the_flush_and_leaves_no_draft() {
    let mut replica = four_runs();
    replica.apply([event("k/a", 4, 1)]);
    let (mut frozen, index) = replica.begin_flush();
    frozen.read_back = Some(Box::new(|_| std::panic::resume_unwind(Box::new(()))));
    assert!(replica.end_flush((frozen, index)).is_none() && replica.files("draft").is_empty());
    replica.flush([]).unwrap();
    replica.crash(1).check();
}

#[test]
fn a_rename_that_fails_after_it_took_effect_loses_no_later_run() {
    let mut replica = four_runs();
    let merge = replica.begin_merge(0..2);
    let (draft, snapshot) = (replica.files("draft").remove(0), replica.files(".snapshot").remove(0));
    replica.disk.rename(Path::new(&draft), Path::new(&snapshot)).unwrap();
    assert!(!replica.end_merge(merge) && !replica.merge(1..3));
    replica.flush([remove("k/a", 2)]).unwrap();
    replica.crash(1).check();
}

#[test]
fn a_replica_does_not_start_without_any_run_that_its_log_relies_on() {
    for missing in 0..3 {
        // A start compacts this log up to the newest run.
        let replica = four_runs().restart();
        assert_eq!(replica.runs(), 4);
        replica.disk.remove(Path::new(&replica.files(".run")[missing])).unwrap();
        let recovered = replica.restart().store.recover(MACHINE);
        assert!(matches!(recovered, Err(RecoverError::SnapshotMissing { .. })), "{recovered:?}");
    }
}

#[test]
fn a_deleted_or_cut_run_is_named_and_counted_once() {
    for (at, is_cut) in [(0, false), (1, false), (2, false), (1, true)] {
        let replica = four_runs().restart();
        let run = replica.files(".run").remove(at);
        if is_cut {
            let file = replica.disk.open(Path::new(&run), false).unwrap();
            file.set_length(40).and_then(|()| file.sync()).unwrap();
        } else {
            replica.disk.remove(Path::new(&run)).unwrap();
        }
        let named = if is_cut { run } else { format!("{}-*.run", run.rsplit_once('-').unwrap().0) };
        let replica = replica.restart();
        let error = replica.store.recover(MACHINE).unwrap_err().to_string();
        assert!(error.starts_with(&named), "{error}");
        assert!(replica.metrics.render().contains("synod_snapshot_corruptions_total 1\n"), "{named}");
    }
}

#[test]
fn a_gap_in_the_runs_is_counted_before_any_replica_starts() {
    let replica = four_runs();
    let oldest = replica.files(".run").into_iter().min_by_key(|name| (name.len(), name.clone())).unwrap();
    replica.disk.remove(Path::new(&oldest)).unwrap();
    assert!(replica.restart().metrics.render().contains("synod_snapshot_corruptions_total 1\n"));
}

#[test]
fn each_of_256_shards_has_at_most_eight_open_files_even_without_merges() {
    let mut replica = Replica::new();
    let others = replica.disk.open_files();
    for round in 0..20 {
        replica.flush([event("k/a", round, 1)]).unwrap();
        assert_eq!(replica.disk.open_files() - others, u64::from(round % 8 + 1));
    }
    replica.check();
}

#[test]
fn runs_travel_as_one_resumable_snapshot_which_ends_a_merge() {
    let mut replica = four_runs();
    let (mut leader, merge) = (replica.peer(), replica.begin_merge(0..2));
    leader.flush((0..150).map(|number| put("k/b", number, 4_000))).unwrap();
    leader.apply((0..150).map(|number| event(&format!("k/{number}"), number, 4_000)));
    leader
        .flush((0..200).map(|it| if it % 2 == 0 { remove("k/b", it) } else { put("k/b", it, 5_000) }))
        .unwrap();
    replica.receive(&leader);
    assert!(!replica.end_merge(merge));
    assert_eq!((leader.runs(), replica.files("").len()), (2, 2));
    replica.check();
}

#[test]
fn a_merge_ends_when_its_replica_is_opened_anew_or_erased() {
    let mut replica = four_runs();
    let merge = replica.begin_merge(1..3);
    replica.load();
    assert!(!replica.end_merge(merge));
    let merge = replica.begin_merge(0..2);
    replica.store.erase(MACHINE).now_or_never().unwrap().unwrap();
    assert!(!replica.end_merge(merge));
    assert_eq!(replica.files(""), [""; 0]);
}

#[test]
fn a_queue_skips_what_it_has_consumed_and_finds_a_row_put_there() {
    let (mut replica, head) =
        (Replica::new(), RowScan { rows_max: 1, ..RowScan::all(RowSpan::of_collections("k/a")) });
    replica.flush((0..100).map(|number| put("k/a", number, 4_000))).unwrap();
    replica.flush((0..90).map(|number| remove("k/a", number))).unwrap();
    replica.check_rows(&head);
    assert!(replica.with(|journal| journal.usage().cached) < 50_000);
    replica.flush([remove("k/a", 90)]).unwrap();
    let before = replica.disk.costs().reads;
    replica.check_rows(&head);
    assert!(replica.disk.costs().reads - before <= 3, "one block of each run");
    replica.flush([put("k/a", 40, 1)]).unwrap();
    replica.check_rows(&head);
}

#[test]
fn a_record_or_a_row_takes_one_read_whatever_its_run() {
    let mut replica = Replica::new();
    for run in 0..6 {
        replica
            .flush([
                event(&format!("k/{run}"), 0, 1),
                put("k/a", 0, 1),
                put("k/a", 50 + run, 1),
                put("k/a", 99, 1),
            ])
            .unwrap();
    }
    let before = replica.disk.costs().reads;
    for run in 0..6 {
        replica.with(|journal| journal.shrink_caches(0.0));
        replica.check_record(&format!("k/{run}"));
        replica.check_rows(&RowScan::of_key(&key("k/a", 50 + run)));
    }
    assert_eq!(replica.disk.costs().reads - before, 12);
}

#[test]
fn new_names_rarely_need_a_read_although_there_are_many_runs() {
    let mut replica = Replica::new();
    replica.flush([event("k/a", 0, 1)]).unwrap();
    for run in 0..5 {
        replica.flush((0..200).map(|number| event(&format!("k/{run}-{number}"), 0, 1))).unwrap();
    }
    let replica = replica.restart();
    let table = replica.with(|journal| journal.table().freeze());
    let reads = (0..5_000).filter(|number| table.lookup(&format!("k/{number}")).exists().is_none()).count();
    assert!(reads < 10, "{reads}");
    (0..5).for_each(|run| replica.check_record(&format!("k/{run}-7")));
}

#[test]
fn small_changes_are_not_paged_out_where_flushes_are_cheap() {
    // The size from which runs begin, the shards, the setting, the size of ten changes, and how many of them are due.
    for (from_bytes, shards, most, length, due) in [
        (0, 1, usize::MAX, 1_000, 0),
        (0, 1, usize::MAX, 3_000, 9),
        (0, 1, 4_500, 1_000, 6),
        (0, 256, usize::MAX, 1_000, 6),
        (1 << 20, 1, usize::MAX, 1_000, 6),
    ] {
        let mut replica = Replica::new();
        replica.flush([event("k/a", 0, 1)]).unwrap();
        replica.with(|journal| journal.run_limits = Some(RunLimits::new(from_bytes, shards)));
        replica.apply((0..10).map(|number| event(&format!("k/{number}"), number, length)));
        assert_eq!(replica.with(|journal| next_batch(journal, (4_500, most)).len()), due);
        let flush = replica.begin_flush();
        replica.end_flush(flush).unwrap();
        assert!(replica.with(|journal| next_batch(journal, (4_500, most)).is_empty()));
        assert!((3_000..6_000).contains(&replica.with(|journal| journal.usage().cached)));
        replica.check();
    }
}

#[test]
fn a_damaged_run_uncovers_no_older_record() {
    let replica = four_runs();
    replica.disk.fail_reads(Path::new(&replica.files(".run")[0]));
    let table = replica.with(|journal| journal.table().freeze());
    assert!(table.read("k/deleted").is_err() && table.needs_other_replica());
    let found = table.scan_readable("k/deleted", None, &mut |_| Ok(ControlFlow::Break(())), &mut |_| Ok(()));
    assert_eq!(found.unwrap(), None);
}

#[test]
fn a_start_sets_runs_aside_that_are_damaged_or_follow_a_missing_one() {
    let replica = four_runs();
    replica.disk.remove(Path::new(&replica.files(".run")[0])).unwrap();
    let replica = replica.restart();
    assert_eq!((replica.runs(), replica.files("damaged").len()), (1, 2));
    let replica = four_runs();
    replica.disk.flip(Path::new(&replica.files(".run")[1]), 0, 1);
    let replica = replica.restart();
    assert_eq!((replica.runs(), replica.files("damaged").len()), (0, 4));
}

#[test]
fn a_released_snapshot_is_the_oldest_run() {
    let released: [(&str, &[u8]); 2] = [
        ("snapshot", include_bytes!("../../../../tests/compatible/data/20efa77-shard.snapshot")),
        ("index", include_bytes!("../../../../tests/compatible/data/20efa77-shard.index")),
    ];
    let mut replica = Replica::new();
    for (extension, bytes) in released {
        let file =
            replica.disk.open(Path::new(&format!("snapshots/{:016x}.{extension}", MACHINE.0)), true).unwrap();
        file.write_at(0, bytes).and_then(|()| file.sync()).unwrap();
    }
    replica = replica.restart();
    let content = |journal: &mut Journal| {
        let mut bytes = Vec::new();
        journal.snapshot().write_to(&mut bytes).unwrap();
        (bytes, journal.len())
    };
    let mut in_memory = Journal::restore(&mut &replica.with(content).0[..]).unwrap();
    let names = Vec::from_iter(in_memory.records().names_in_memory("account/", None).map(str::to_owned));
    assert!(names.len() > 3);
    for removed in &names[..3] {
        let change = |journal: &mut Journal| {
            names.iter().for_each(|name| journal.table().push(name, b"event"));
            journal.table().remove(removed);
            journal.rows().remove_collections(removed);
        };
        change(&mut in_memory);
        replica.with(change);
        replica.flush([]).unwrap();
    }
    for runs in [1..4, 0..2] {
        assert!(replica.merge(runs));
        replica = replica.crash(1);
        assert!(replica.with(content) == content(&mut in_memory));
    }
}
