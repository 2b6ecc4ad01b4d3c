//! Tests that a torn tail is cut, damage is reported, and a start reads no more than it has to.

use std::path::{Path, PathBuf};

use synod_protocols::prng::Prng;

use super::*;
use crate::page::read_page;

fn path(name: &str) -> PathBuf {
    Path::new("keys").join(name)
}

/// A store of some segments with index files.
fn full() -> Process {
    let process = open(&SimDisk::default());
    for number in 0..100 {
        process.write(vec![put(M, &format!("key {number:03}"), &"value ".repeat(30))]).unwrap();
    }
    process
}

fn refusal(disk: &SimDisk) -> String {
    open_with(disk, 4096, DamagedLog::Refuse).err().expect("it is refused").to_string()
}

#[test]
fn a_start_reads_keys_and_no_values() {
    let process = full();
    let next = open(&process.disk.crash(1));
    let KeysReport { segments, segments_scanned, records, .. } = next.report;
    assert!(segments > 4 && segments_scanned == 1 && records == 100, "{:?}", next.report);
    assert_eq!(next.text(M, "key 000"), "value ".repeat(30));
}

#[test]
fn an_index_file_that_is_missing_or_damaged_is_made_again() {
    let mut process = full();
    let whole = process.report.clone();
    let index = path("00000002.index");
    for round in 0..3 {
        let disk = process.disk.restart();
        match round {
            0 => disk.remove(&index).unwrap(),
            1 => assert!(disk.flip(&index, 70, 1)),
            _ => assert!(disk.fail_reads(&index)),
        }
        process = open(&disk);
        assert_eq!((process.report.segments_scanned, process.report.records), (2, 100), "{whole:?}");
        process.writer.run();
        process = open(&process.disk.crash(1));
        assert_eq!((process.report.segments_scanned, process.report.records), (1, 100));
    }
}

#[test]
fn damage_in_a_full_segment_is_named_with_its_place() {
    let process = full();
    let disk = process.disk.restart();
    assert!(disk.flip(&path("00000002.segment"), 1000, 1));
    // A start does not read values. A read does.
    let next = open(&disk);
    let damaged: Vec<_> =
        (0..100).filter_map(|it| next.read(M, format!("key {it:03}").as_bytes()).err()).collect();
    assert_eq!(damaged.len(), 1);
    let fault = damaged[0].to_string();
    assert!(fault.starts_with("keys/00000002.segment: the record at byte 964 is damaged"), "{fault}");

    let disk = next.disk.restart();
    disk.remove(&path("00000002.index")).unwrap();
    let error = refusal(&disk);
    assert!(
        error.starts_with("keys/00000002.segment: corrupt at byte 964: the record is damaged"),
        "{error}"
    );
    assert!(disk.fail_sector(&path("00000002.segment"), 2000));
    assert!(refusal(&disk).contains("cannot be read"));
}

#[test]
fn a_segment_that_is_missing_or_cut_is_named() {
    let disk = full().disk.restart();
    disk.open(&path("00000003.segment"), false).unwrap().set_length(3000).unwrap();
    assert_eq!(
        refusal(&disk).split(" of ").next(),
        Some("keys/00000003.segment: corrupt at byte 3000: the file is cut: 3000")
    );
    disk.remove(&path("00000003.segment")).unwrap();
    assert_eq!(refusal(&disk), "keys/00000003.segment: corrupt at byte 0: the segment is missing");
}

#[test]
fn a_newest_segment_that_loses_its_end_later_is_named() {
    let newest = path("00000001.segment");
    let stopped = |is_closed: bool| {
        let process = open(&SimDisk::default());
        process.write(vec![put(M, "a", "1")]).unwrap();
        let first = process.keys.disk_bytes();
        process.write(vec![put(M, "a", "2")]).unwrap();
        if is_closed {
            process.close().unwrap();
        }
        (if is_closed { process.disk.crash(1) } else { process.disk.restart() }, first)
    };
    for is_closed in [true, false] {
        let (disk, first) = stopped(is_closed);
        assert_eq!(open(&disk).text(M, "a"), "2");
        let disk = disk.restart();
        disk.open(&newest, false).unwrap().set_length(first).unwrap();
        let error = refusal(&disk);
        assert!(
            error.starts_with(&format!("keys/00000001.segment: corrupt at byte {first}: its end is lost")),
            "{error}"
        );

        let (disk, first) = stopped(is_closed);
        disk.open(&newest, false).unwrap().write_at(first, &[0; 200]).unwrap();
        assert!(refusal(&disk).contains("its end is lost"));
        disk.remove(&newest).unwrap();
        assert_eq!(refusal(&disk), "keys/00000001.segment: corrupt at byte 0: the segment is missing");
    }

    let (disk, _) = stopped(true);
    assert!(disk.flip(&path("watermark"), 13, 1));
    assert_eq!(open(&disk).text(M, "a"), "2", "a damaged watermark is ignored");
}

#[test]
fn damage_below_what_was_durable_is_no_torn_tail() {
    let process = open(&SimDisk::default());
    process.write(vec![put(M, "a", "1"), put(M, "b", "1")]).unwrap();
    process.write(vec![put(M, "a", "2")]).unwrap();
    let newest = path("00000001.segment");
    let disk = process.disk.restart();
    assert!(disk.flip(&newest, 60, 1));
    let error = refusal(&disk);
    assert!(
        error.starts_with("keys/00000001.segment: corrupt at byte 54: the record is damaged, and"),
        "{error}"
    );

    // The last record of a store that was not closed is a torn one, if no mark followed it.
    assert!(disk.flip(&newest, 60, 1));
    let process = open(&disk);
    process.writer.run();
    let _answer = process.queue(vec![put(M, "c", "3"), put(M, "d", "3")]);
    process.writer.step();
    assert!(process.keys.contains(M, b"c"));
    let end = process.keys.disk_bytes();
    let disk = process.disk.crash(1);
    assert!(disk.flip(&newest, end - 1, 1));
    let next = open(&disk);
    assert_eq!(next.keys(M), ["a", "b"], "a write counts whole or not at all");
    assert_eq!(next.report.torn_bytes, 44);
    next.write(vec![put(M, "e", "4")]).unwrap();
    assert_eq!(open(&next.disk.crash(1)).keys(M), ["a", "b", "e"]);
}

#[test]
fn a_damaged_store_is_set_aside_whole() {
    let process = full();
    let name = process.keys.store();
    let disk = process.disk.restart();
    let files = disk.list(Path::new("keys")).unwrap();
    disk.remove(&path("00000002.segment")).unwrap();
    let process = open_with(&disk, 4096, DamagedLog::Repair).unwrap();
    let replaced = process.report.replaced.clone().expect("it is reported");
    assert_eq!(replaced.directory, Path::new("keys.damaged-1"));
    assert_eq!(replaced.reason, "keys/00000002.segment: corrupt at byte 0: the segment is missing");
    assert_eq!(disk.list(&replaced.directory).unwrap().len(), files.len() - 1);
    assert!(process.keys.is_empty(M) && process.keys.store() != name);

    let second = process.keys.store();
    let next = open(&process.disk.crash(1));
    assert_eq!((next.keys.store(), next.report.replaced.clone()), (second, None), "its name is durable");
    assert_eq!(next.report.set_aside, [replaced.directory]);
    next.write(vec![put(M, "a", "1")]).unwrap();
    let disk = next.disk.restart();
    assert!(disk.flip(&path("00000001.segment"), 0, 1));
    let third = open_with(&disk, 4096, DamagedLog::Repair).unwrap();
    assert_eq!(third.report.set_aside.len(), 2);
    assert!(third.keys.store() != second && third.keys.store() != name);
}

#[test]
fn a_segment_that_cannot_be_read_is_not_cleaned() {
    let process = full();
    assert!(process.disk.flip(&path("00000002.segment"), 1000, 1));
    for number in 1..100 {
        process.write(vec![delete(M, &format!("key {number:03}"))]).unwrap();
    }
    assert!(process.disk.list(Path::new("keys")).unwrap().contains(&"00000002.segment".into()));
    process.write(vec![put(M, "a", "1")]).unwrap();
    assert_eq!(open(&process.disk.crash(1)).keys(M), ["a", "key 000"]);
}

#[test]
#[ignore = "slow"]
fn no_damage_is_taken_for_data() {
    let value = "value ".repeat(30);
    let (mut replaced, mut unread) = (0, 0);
    for seed in 0..150 {
        let mut prng = Prng::new(seed);
        let disk = full().disk.restart();
        let files = disk.list(Path::new("keys")).unwrap();
        for _ in 0..prng.between(1, 3) {
            let file = path(prng.pick(&files).unwrap().to_str().unwrap());
            let length = disk.open(&file, false).unwrap().length().unwrap();
            match prng.below(4) {
                0 => disk.open(&file, false).unwrap().set_length(prng.below(length)).unwrap(),
                1 => disk
                    .open(&file, false)
                    .unwrap()
                    .write_at(prng.below(length), &[prng.below(256) as u8; 40])
                    .unwrap(),
                _ => drop(disk.flip(&file, prng.below(length), 1 << prng.below(8))),
            }
        }
        let process = match open_with(&disk, 4096, DamagedLog::Repair) {
            Ok(process) => process,
            Err(error) => {
                assert!(matches!(error, OpenError::Version { .. }), "seed {seed}: {error}");
                continue;
            }
        };
        replaced += usize::from(process.report.replaced.is_some());
        let has_watermark = read_page(&disk, &path("watermark"), 16).unwrap().is_some();
        assert!(process.keys.len(M) == 100 || !has_watermark, "seed {seed}: keys are gone without a word");
        process.writer.run();
        for key in process.keys.scan(M, b"", None, usize::MAX) {
            match process.read(M, &key) {
                Ok(read) => assert_eq!(read.as_deref(), Some(value.as_bytes()), "seed {seed}"),
                Err(_) => unread += 1,
            }
        }
    }
    assert!(replaced > 10 && unread > 10, "{replaced} stores replaced, {unread} records damaged");
}
