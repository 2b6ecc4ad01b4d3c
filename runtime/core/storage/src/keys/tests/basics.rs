//! Tests each operation by itself.

use std::path::Path;

use super::*;
use crate::keys::options::{KEY_BYTES_MAX, VALUE_BYTES_MAX};

#[test]
fn a_store_that_is_not_written_has_no_files() {
    let disk = SimDisk::default();
    let process = open(&disk);
    assert_eq!(process.read(M, b"a").unwrap(), None);
    assert!(!process.keys.contains(M, b"a") && process.keys.is_empty(M));
    let name = process.keys.store();
    process.close().unwrap();
    assert_eq!((disk.costs().operations, disk.used()), (0, 0));
    assert_eq!(open(&disk.restart()).keys.store(), name, "the seed is the same");
}

#[test]
fn what_was_written_is_read_now_and_by_the_next_process() {
    let mut process = open(&SimDisk::default());
    process.write(vec![put(M, "b", "1"), put(M, "a", ""), put(N, "b", "2")]).unwrap();
    process.write(vec![put(M, "b", "3"), put(M, "c", "4"), delete(M, "a"), delete(M, "z")]).unwrap();
    let name = process.keys.store();
    for _ in 0..3 {
        assert_eq!((process.keys(M), process.keys(N)), (vec!["b".into(), "c".into()], vec!["b".into()]));
        assert_eq!([process.text(M, "b"), process.text(M, "c"), process.text(N, "b")], ["3", "4", "2"]);
        assert_eq!(process.read(M, b"a").unwrap(), None);
        assert_eq!((process.keys.len(M), process.keys.len(N), process.keys.store()), (2, 1, name));
        process = open(&process.disk.crash(1));
        assert_eq!((process.report.records, process.report.torn_bytes), (3, 0));
    }
}

#[test]
fn a_read_sees_what_was_submitted_before_it_and_is_durable_later() {
    let process = open(&SimDisk::default());
    process.write(vec![put(M, "a", "1"), put(M, "b", "1"), put(M, "d", "1")]).unwrap();
    let first = process.queue(vec![put(M, "a", "2"), delete(M, "b"), put(M, "c", "2")]);
    let second = process.queue(vec![put(M, "a", "3")]);
    assert_eq!([process.text(M, "a"), process.text(M, "c"), process.text(M, "d")], ["3", "2", "1"]);
    assert!(!process.keys.contains(M, b"b") && process.keys.contains(M, b"c"));
    assert_eq!((process.keys(M), process.keys.len(M)), (vec!["a".into(), "c".into(), "d".into()], 3));
    assert_eq!((*first.lock().unwrap()).clone(), None);
    let syncs = process.disk.costs().syncs;
    process.writer.step();
    assert_eq!([&first, &second].map(|it| it.lock().unwrap().clone()), [Some(Ok(())), Some(Ok(()))]);
    assert_eq!(process.disk.costs().syncs, syncs + 1, "one sync for all that wait");
    assert_eq!(
        (process.keys(M), process.text(M, "a")),
        (vec!["a".into(), "c".into(), "d".into()], "3".into())
    );
}

#[test]
fn a_scan_gives_keys_in_order_after_a_key_and_below_a_prefix() {
    let process = open(&SimDisk::default());
    let names = ["", "a", "a/1", "a/2", "a/3", "b", "b/1"];
    process.write(names.iter().step_by(2).map(|name| put(M, name, "x")).collect()).unwrap();
    let _second_half_is_pending = process.queue(names.iter().map(|name| put(M, name, "y")).collect());
    let scan = |prefix: &str, after: Option<&str>, limit| {
        let found = process.keys.scan(M, prefix.as_bytes(), after.map(str::as_bytes), limit);
        found.into_iter().map(|key| String::from_utf8(key.to_vec()).unwrap()).collect::<Vec<_>>()
    };
    for _ in 0..2 {
        assert_eq!(scan("", None, 9), names);
        assert_eq!(scan("a/", None, 9), ["a/1", "a/2", "a/3"]);
        assert_eq!(scan("a/", Some("a/1"), 1), ["a/2"]);
        assert_eq!(scan("a/", Some("a"), 1), ["a/1"]);
        assert_eq!(scan("a/", Some("b"), 1), [""; 0]);
        assert_eq!(scan("", Some("a/3"), 9), ["b", "b/1"]);
        process.writer.run();
    }
}

#[test]
fn a_removed_machine_has_no_records_and_may_write_again() {
    let mut process = open(&SimDisk::default());
    process.write(vec![put(M, "a", "1"), put(M, "b", "1"), put(N, "a", "1")]).unwrap();
    process.keys.remove(M, |result| result.unwrap());
    let _again = process.queue(vec![put(M, "b", "2"), put(M, "c", "2")]);
    for _ in 0..3 {
        assert_eq!((process.keys(M), process.keys.len(M)), (vec!["b".into(), "c".into()], 2));
        assert_eq!([process.text(M, "a"), process.text(M, "b"), process.text(N, "a")], ["", "2", "1"]);
        process.writer.run();
        process = open(&process.disk.crash(1));
    }
    process.remove(M).unwrap();
    assert!(open(&process.disk.crash(1)).keys.is_empty(M));
}

#[test]
fn what_is_too_large_is_refused_before_it_is_seen() {
    let process = open(&SimDisk::default());
    let change = |key: usize, value: usize| {
        vec![
            put(M, "a", "1"),
            Change { machine: M, key: vec![7; key].into(), value: Some(vec![7; value].into()) },
        ]
    };
    process.write(change(KEY_BYTES_MAX, VALUE_BYTES_MAX)).unwrap();
    process.write(vec![delete(M, "a")]).unwrap();
    for (key, value, limit) in
        [(KEY_BYTES_MAX + 1, 0, KEY_BYTES_MAX), (1, VALUE_BYTES_MAX + 1, VALUE_BYTES_MAX)]
    {
        let refusal = WriteFault::TooLarge { bytes: limit as u64 + 1, limit: limit as u64 };
        assert_eq!(process.write(change(key, value)), Err(refusal));
        assert!(!process.keys.contains(M, b"a"));
    }
    let process = open(&process.disk.restart());
    assert_eq!(process.read(M, &[7; KEY_BYTES_MAX]).unwrap().unwrap(), vec![7; VALUE_BYTES_MAX]);
}

#[test]
fn a_failed_sync_ends_the_store() {
    let process = open(&SimDisk::default());
    process.write(vec![put(M, "a", "1")]).unwrap();
    process.disk.fail_next_sync();
    assert_eq!(process.write(vec![put(M, "a", "2")]), Err(WriteFault::Failed));
    assert_eq!(process.write(vec![put(M, "a", "3")]), Err(WriteFault::Failed));
    assert!(process.read(M, b"a").is_err() && process.keys.contains(M, b"a"));
    let failure = process.writer.wait(process.keys.failed());
    assert!(failure.to_string().contains("keys/00000001.segment"), "{failure}");
    assert_eq!(process.close(), Err(WriteFault::Failed));

    // The next process finds in the cache what the disk never got, and has to write it again.
    let next = open(&process.disk.restart());
    let found = next.text(M, "a");
    assert_eq!(found, "2");
    assert_eq!(open(&next.disk.crash(1)).text(M, "a"), found);
}

#[test]
fn a_closed_store_accepts_nothing() {
    let process = open(&SimDisk::default());
    let last = process.queue(vec![put(M, "a", "1")]);
    process.close().unwrap();
    assert_eq!(last.lock().unwrap().take(), Some(Ok(())));
    assert_eq!(process.write(vec![put(M, "a", "2")]), Err(WriteFault::Failed));
    assert!(process.read(M, b"a").is_err());
    assert_eq!(open(&process.disk.crash(1)).text(M, "a"), "1");
}

#[test]
fn a_dropped_write_is_answered() {
    let process = open(&SimDisk::default());
    let outcome = process.queue(vec![put(M, "a", "1")]);
    let Process { writer, keys, .. } = process;
    writer.clear();
    drop(keys);
    assert_eq!(outcome.lock().unwrap().take(), Some(Err(WriteFault::Failed)));
}

#[test]
fn a_later_format_is_refused_in_words() {
    let process = open(&SimDisk::default());
    process.write(vec![put(M, "a", "1")]).unwrap();
    let disk = process.disk.restart();
    disk.open(Path::new("keys/00000001.segment"), false).unwrap().write_at(8, &[9]).unwrap();
    let error = open_with(&disk, 4096, DamagedLog::Repair).err().unwrap();
    assert!(
        error.to_string().starts_with("keys/00000001.segment: written in format 9, this program reads"),
        "{error}"
    );
}
