//! Damages each file of a replica in several ways, and checks what a start changes and what a salvage gives.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use synod_storage::{OtherCopies, SimDisk, Store};
use synod_telemetry::Metrics;

use super::replica::store_request;
use super::*;
use crate::persistence::salvage::ShardSalvage;
use crate::persistence::sequential::{JournalEntry, read_journal};

type Files = BTreeMap<PathBuf, Vec<u8>>;
/// Gives the new bytes of a file, or `None` to remove it.
type Damage = fn(&[u8]) -> Option<Vec<u8>>;

const DAMAGES: [Damage; 6] = [
    |_| None,
    |_| Some(Vec::new()),
    |bytes| Some(bytes[..bytes.len() / 2].to_vec()),
    |bytes| Some(flipped(bytes, 0)),
    |bytes| Some(flipped(bytes, bytes.len() / 2)),
    |bytes| Some(flipped(bytes, bytes.len() - 1)),
];

fn flipped(bytes: &[u8], at: usize) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    bytes[at] ^= 1;
    bytes
}

/// All files in a folder and below it.
fn files(disk: &SimDisk, folder: &str) -> Files {
    let mut found = Files::new();
    for path in disk.list(Path::new(folder)).unwrap().iter().map(|name| Path::new(folder).join(name)) {
        let Ok(file) = disk.open(&path, false) else {
            found.extend(files(disk, path.to_str().unwrap()));
            continue;
        };
        let mut bytes = vec![0; file.length().unwrap() as usize];
        file.read_at(0, &mut bytes).unwrap();
        found.insert(path, bytes);
    }
    found
}

fn replace(disk: &SimDisk, path: &Path, bytes: Option<&[u8]>) {
    let Some(bytes) = bytes else { return disk.remove(path).unwrap() };
    let file = disk.open(path, true).unwrap();
    file.set_length(0).and_then(|()| file.write_at(0, bytes)).and_then(|()| file.sync()).unwrap();
}

/// Starts twice with the damage, puts the files back, and compares all data. Gives whether the replica could not start.
fn start_and_put_back(damaged: &[(&PathBuf, Damage)], copies: OtherCopies) -> bool {
    // A start compacts this log up to the newest run.
    let mut replica = four_runs().restart();
    let mut disk = replica.disk.restart();
    let (whole, mut has_failed) = (files(&disk, ""), false);
    damaged.iter().for_each(|(path, damage)| replace(&disk, path, damage(&whole[*path]).as_deref()));
    for _ in 0..2 {
        let (all, snapshots) = (files(&disk, ""), files(&disk, "snapshots"));
        let opened = Store::opened_with(store_request(&disk, &Metrics::default()), copies);
        if let Ok((store, report)) = opened.now_or_never().unwrap() {
            assert!(report.replaced.is_none() && files(&disk, "snapshots") == snapshots, "{damaged:?}");
            has_failed = store.recover(MACHINE).is_err();
            assert_eq!(store.snapshots().is_unusable(MACHINE), has_failed, "{damaged:?}");
        } else {
            assert!(files(&disk, "") == all, "{damaged:?}");
            has_failed = true;
        }
        disk = disk.restart();
    }
    damaged.iter().for_each(|(path, _)| replace(&disk, path, Some(&whole[*path])));
    replica.disk = disk;
    replica.restart().check();
    has_failed
}

fn paths() -> Vec<PathBuf> {
    let found = files(&four_runs().restart().disk, "").into_keys();
    found.filter(|path| path.extension().is_some_and(|it| it != "spare")).collect()
}

#[test]
fn a_start_that_cannot_heal_changes_no_file_and_a_file_that_is_put_back_mends_it() {
    let paths = paths();
    assert!(paths.len() >= 9, "{paths:?}");
    for path in &paths {
        let failures = DAMAGES.map(|damage| start_and_put_back(&[(path, damage)], OtherCopies::None));
        let is_index = path.extension().is_some_and(|it| it == "index");
        assert_eq!(failures[..4], [!is_index; 4], "{path:?}");
    }
}

#[test]
fn two_missing_files_of_a_shard_cost_neither_the_log_nor_a_third_file() {
    let paths = Vec::from_iter(paths().into_iter().filter(|path| path.starts_with("snapshots")));
    for (at, one) in paths.iter().enumerate() {
        for other in &paths[..at] {
            start_and_put_back(&[(one, DAMAGES[0]), (other, DAMAGES[0])], OtherCopies::Possible);
        }
    }
}

#[test]
fn a_node_without_peers_keeps_its_log_if_all_files_of_a_snapshot_are_missing() {
    let paths = paths();
    let all = paths.iter().filter(|path| path.starts_with("snapshots")).map(|path| (path, DAMAGES[0]));
    assert!(start_and_put_back(&Vec::from_iter(all), OtherCopies::None));
}

#[test]
fn erasing_a_replica_that_cannot_start_sets_its_files_aside() {
    let replica = four_runs().restart();
    replica.disk.remove(Path::new(&replica.files(".snapshot")[0])).unwrap();
    let replica = replica.restart();
    assert_eq!(replica.files(".run").len(), 3);
    replica.store.erase(MACHINE).now_or_never().unwrap().unwrap();
    assert_eq!((replica.files("").len(), replica.files("damaged").len()), (3, 3));
}

#[test]
fn each_file_that_is_deleted_while_it_is_in_use_is_found() {
    for path in paths().into_iter().filter(|path| path.extension().is_some_and(|it| it != "index")) {
        let replica = four_runs().restart();
        let deleted = || {
            let (sender, segment) = std::sync::mpsc::channel();
            replica.store.log().find_deleted(move |found| sender.send(found).unwrap());
            replica.store.snapshots().find_deleted();
            segment.try_recv().unwrap().or(replica.store.snapshots().deleted().pop().map(|(_, path)| path))
        };
        assert_eq!(deleted(), None);
        replica.disk.remove(&path).unwrap();
        assert_eq!(deleted(), Some(path));
    }
}

/// The rows and records of a backup's section, and its losses.
fn salvage(replica: &Replica) -> (BTreeMap<Vec<u8>, Vec<u8>>, Vec<String>) {
    let (mut frozen, salvage) = (replica.with(|journal| journal.freeze()), Arc::<ShardSalvage>::default());
    frozen.salvage = Some(salvage.clone());
    let bytes = Vec::from_iter(std::iter::from_fn(|| frozen.next_piece().unwrap()).flatten());
    let mut items = BTreeMap::new();
    let read = read_journal(&mut &bytes[..], &mut |entry| {
        match entry {
            JournalEntry::Row { key, value } => items.insert(key.to_vec(), value.to_vec()),
            JournalEntry::Record(row) => items.insert(row.name.into(), row.parts.to_vec()),
        };
        Ok(())
    });
    read.unwrap();
    (items, salvage.losses())
}

#[test]
fn a_salvage_gives_only_present_values_and_lacks_only_a_damaged_block() {
    let (mut replica, name) = (Replica::new(), |number: u8| format!("k/{number}"));
    replica.apply((0..150).map(|number| event(&name(number), 1, 200)));
    replica.flush((0..150).map(|number| put("k/a", number, 900))).unwrap();
    for step in [3, 5] {
        for number in (0..140).step_by(step) {
            replica.apply([event(&name(number), 2, 200), act(&name(number + 1), EntityAction::Delete)]);
            replica.apply([put("k/a", number, 700 + step), remove("k/a", number + 1)]);
        }
        replica.flush([]).unwrap();
    }
    // Memory has only the ends of these records.
    replica.apply((0..150).step_by(7).map(|number| event(&name(number), 3, 5)));
    let (whole, losses) = salvage(&replica);
    assert!(replica.runs() == 3 && losses.is_empty());
    let mut all_losses = Vec::new();
    for (path, bytes) in files(&replica.disk, "snapshots") {
        for at in (100..bytes.len() as u64).step_by(9_000) {
            assert!(replica.disk.flip(&path, at, 1));
            let (items, losses) = salvage(&replica);
            assert!(items.iter().all(|(key, value)| whole.get(key) == Some(value)), "{path:?} at {at}");
            assert!(items.len() == whole.len() || !losses.is_empty(), "{path:?} at {at}");
            assert!(3 * items.len() > 2 * whole.len(), "{path:?} at {at}: {losses:?}");
            all_losses.extend(losses);
            assert!(replica.disk.flip(&path, at, 1));
        }
    }
    for words in ["rows of \"k/a\"", "a block of records", "the record \"k/"] {
        assert!(all_losses.iter().any(|loss| loss.starts_with(words)), "{words}");
    }
}
