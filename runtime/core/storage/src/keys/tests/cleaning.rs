//! Space is given back, and nothing that was deleted comes back with it.

use std::path::Path;

use synod_protocols::prng::Prng;

use super::*;

/// Changes with values of so many bytes.
fn puts(keys: std::ops::Range<u32>, size: usize, stamp: u8) -> Vec<Change> {
    let value = Bytes::from(vec![stamp; size]);
    keys.map(|key| Change { machine: M, key: key.to_be_bytes().to_vec().into(), value: Some(value.clone()) })
        .collect()
}

fn deletions(keys: std::ops::Range<u32>) -> Vec<Change> {
    keys.map(|key| Change { machine: M, key: key.to_be_bytes().to_vec().into(), value: None }).collect()
}

fn segments(disk: &SimDisk) -> Vec<u32> {
    let names = disk.list(Path::new("keys")).unwrap();
    names.iter().filter_map(|name| crate::keys::segment::segment_number(name)).collect()
}

#[test]
#[ignore = "slow"]
fn space_stays_in_proportion_to_what_is_live() {
    const SEGMENT: u64 = 64 << 10;
    for (seed, hot) in [(1, 3000), (2, 300), (3, 10)] {
        let mut prng = Prng::new(seed);
        let process = open_with(&SimDisk::default(), SEGMENT, DamagedLog::Refuse).unwrap();
        process.write(puts(0..3000, 100, 0)).unwrap();
        let live = 3000 * 124;
        let mut most = 0;
        for round in 0..2000 {
            let key = prng.below(hot) as u32;
            let _answer = process.queue(puts(key..key + 10, 100, round as u8));
            // A commit, and one step of cleaning.
            process.writer.step();
            process.writer.step();
            most = most.max(process.disk.used());
        }
        assert!(most < live * 5 / 2 + 2 * SEGMENT, "{hot} hot keys: {most} bytes for {live}");
        assert!(process.metric("synod_keys_segments_reclaimed_total") > 10);
        assert_eq!(process.keys.len(M), 3000.max(hot as usize + 9));
    }
}

#[test]
fn a_deletion_outlives_the_older_copies_of_the_value() {
    let mut process = open(&SimDisk::default());
    // The first segment stays: all but one of its records are live.
    process.write(puts(0..20, 150, 1)).unwrap();
    process.write(deletions(7..8)).unwrap();
    assert!(!process.keys.contains(M, &7_u32.to_be_bytes()));
    let deleted_in = *segments(&process.disk).last().unwrap();
    for round in 0..60 {
        process.write(puts(100..110, 200, round)).unwrap();
    }
    let left = segments(&process.disk);
    assert!(left.contains(&1) && !left.contains(&2) && !left.contains(&deleted_in.max(2)), "{left:?}");
    for seed in 0..3 {
        process = open(&process.disk.crash(seed));
        assert!(!process.keys.contains(M, &7_u32.to_be_bytes()), "it came back");
        assert_eq!(process.keys.len(M), 29);
    }
    // A value that was written after the deletion is not deleted by its copy.
    process.write(puts(7..8, 10, 9)).unwrap();
    assert_eq!(open(&process.disk.crash(1)).read(M, &7_u32.to_be_bytes()).unwrap().unwrap(), vec![9; 10]);
}

#[test]
fn a_removed_machine_does_not_come_back_and_what_it_wrote_since_stays() {
    let mut process = open(&SimDisk::default());
    process.write(puts(0..20, 150, 1)).unwrap();
    process.write(vec![put(N, "a", "old"), put(N, "b", "old")]).unwrap();
    process.remove(N).unwrap();
    process.write(vec![put(N, "b", "new")]).unwrap();
    for round in 0..60 {
        process.write(puts(100..110, 200, round)).unwrap();
    }
    assert!(segments(&process.disk).contains(&1) && !segments(&process.disk).contains(&2));
    for seed in 0..3 {
        process = open(&process.disk.crash(seed));
        assert_eq!((process.keys(N), process.text(N, "b")), (vec!["b".into()], "new".into()));
    }
}

#[test]
fn deletions_do_not_pile_up_behind_a_segment_that_stays() {
    let process = open(&SimDisk::default());
    process.write(puts(0..20, 150, 1)).unwrap();
    for key in 0..3000 {
        process.write(puts(1000 + key..1001 + key, 0, 1)).unwrap();
        process.write(deletions(1000 + key..1001 + key)).unwrap();
    }
    assert!(process.disk.used() < 2 * 20 * 174 + 4 * 4096, "{} bytes", process.disk.used());
    let next = open(&process.disk.crash(1));
    assert_eq!(next.keys.len(M), 20);
}

#[test]
fn on_a_full_disk_deletions_make_room() {
    let process = open(&SimDisk::default());
    process.write(puts(0..10, 100, 1)).unwrap();
    process.disk.set_capacity(Some(60_000));
    let mut written = 10;
    while process.write(puts(written..written + 10, 100, 1)).is_ok() {
        written += 10;
    }
    assert_eq!(process.write(puts(0..10, 100, 2)), Err(WriteFault::NoSpace));
    let first = 0_u32.to_be_bytes();
    assert_eq!(process.read(M, &first).unwrap().unwrap(), vec![1; 100], "nothing of it is visible");
    assert!(written > 200 && process.metric("synod_keys_space_refusals_total") == 2);

    let process = open(&process.disk.restart());
    for key in 0..written * 3 / 4 {
        process.write(deletions(key..key + 1)).unwrap();
    }
    process.write(puts(0..100, 100, 3)).unwrap();
    let next = open(&process.disk.crash(1));
    assert_eq!(next.read(M, &first).unwrap().unwrap(), vec![3; 100]);
    assert_eq!(next.keys.len(M) as u32, written - written * 3 / 4 + 100);
}

#[test]
fn a_refusal_is_answered_before_anything_later_is_written() {
    let process = open(&SimDisk::default());
    process.write(puts(0..10, 100, 1)).unwrap();
    process.disk.set_capacity(Some(process.disk.used()));
    while process.write(puts(0..10, 100, 2)).is_ok() {}
    let refused = process.queue(puts(0..10, 100, 3));
    let deletion = process.queue(deletions(0..1));
    // The first sync is for the mark that followed the last write.
    process.disk.fail_sync_after(1);
    process.writer.run();
    // If both had failed, the deletion could be found later without the write before it.
    let outcomes = [refused, deletion].map(|outcome| outcome.lock().unwrap().take());
    assert_eq!(outcomes, [Some(Err(WriteFault::NoSpace)), Some(Err(WriteFault::Failed))]);
}

#[test]
fn a_write_waits_for_one_step_of_cleaning_at_most() {
    const SEGMENT: u64 = 64 << 10;
    let process = open_with(&SimDisk::default(), SEGMENT, DamagedLog::Refuse).unwrap();
    process.write(puts(0..1000, 100, 1)).unwrap();
    let (mut steps, mut most) = (0, 0);
    for round in 0..200 {
        let key = round % 70 * 10;
        let _answer = process.queue(puts(key..key + 10, 100, 2));
        process.writer.step();
        let before = process.disk.costs().bytes;
        steps += u32::from(process.writer.step());
        most = most.max(process.disk.costs().bytes - before);
    }
    assert!(steps == 200 && (1..SEGMENT / 4).contains(&most), "{most} bytes in a step");
    assert!(process.metric("synod_keys_segments_reclaimed_total") > 0);
}

#[test]
fn writes_go_on_while_no_file_can_be_opened() {
    let process = open(&SimDisk::default());
    process.write(puts(0..10, 100, 1)).unwrap();
    process.disk.refuse_files(true);
    for key in 1..20 {
        process.write(puts(key * 10..key * 10 + 10, 100, 1)).unwrap();
    }
    assert_eq!(segments(&process.disk), [1]);
    process.disk.refuse_files(false);
    process.write(puts(200..210, 100, 1)).unwrap();
    assert_eq!(segments(&process.disk), [1, 2]);
    process.disk.refuse_files(true);
    process.write(puts(210..220, 100, 1)).unwrap();
    process.disk.refuse_files(false);
    assert_eq!(open(&process.disk.crash(1)).keys.len(M), 220);
}

#[test]
fn an_index_file_for_which_there_is_no_file_or_space_is_made_by_the_next_process() {
    for files in [true, false] {
        let process = open(&SimDisk::default());
        process.write(puts(0..25, 100, 1)).unwrap();
        // The next segment begins in this step, the index file of the first one in the next.
        let _answer = process.queue(puts(25..50, 100, 1));
        process.writer.step();
        assert_eq!(segments(&process.disk), [1, 2]);
        process.disk.refuse_files(files);
        process.disk.set_capacity((!files).then_some(process.disk.used()));
        process.writer.run();
        process.disk.refuse_files(false);
        process.disk.set_capacity(None);
        process.write(puts(50..51, 100, 1)).unwrap();
        let next = open(&process.disk.crash(1));
        assert_eq!((next.report.segments_scanned, next.keys.len(M)), (2, 51));
        next.writer.run();
        assert_eq!(open(&next.disk.crash(1)).report.segments_scanned, 1);
    }
}
