//! Backups from nodes that die, refuse, or send something else. A test in which the command prints runs `alone`.

use std::path::{Path, PathBuf};

use clap::Parser;
use synod::internal::storage::{BackupHeader, Disk, SimDisk, write_backup};
use synod::internal::wire::address::MachineId;
use synod::protocols::log::SnapshotMeta;
use synod::protocols::{LogIndex, LogTime, Term};
use synod_testkit::alone;

use super::BackupCommand;
use crate::fake_node::{FakeNode, FakeReply};
use crate::output::Form;

#[derive(Parser)]
struct Line {
    #[command(flatten)]
    command: BackupCommand,
}

fn run(arguments: &[&str]) -> Result<(), String> {
    let line = Line::try_parse_from([&["backup"], arguments].concat()).map_err(|error| error.to_string())?;
    line.command.run(Form::Programs).map_err(|failure| failure.to_string())
}

fn whole() -> Vec<u8> {
    let (disk, path) = (SimDisk::default(), Path::new("file"));
    let meta = SnapshotMeta {
        index: LogIndex(9),
        term: Term(2),
        time: LogTime(5),
        configuration: Default::default(),
    };
    let header = BackupHeader {
        cluster: "shop".into(),
        service: "kv".into(),
        node: "node-2".into(),
        program: "1".into(),
        members: vec!["node-2".into()],
        machine: MachineId(1),
        index: meta.index,
        term: meta.term,
        time: meta.time,
    };
    let length = write_backup(&disk, path, &header, meta, |out| out.write_all(&[7; 3 << 20])).unwrap();
    let mut bytes = vec![0; length as usize];
    disk.open(path, false).unwrap().read_at(0, &mut bytes).unwrap();
    bytes
}

struct Place {
    directory: tempfile::TempDir,
}

impl Place {
    fn new() -> Self {
        Self { directory: tempfile::tempdir().unwrap() }
    }

    fn file(&self) -> PathBuf {
        self.directory.path().join("a.backup")
    }

    fn names(&self) -> Vec<String> {
        let entries = std::fs::read_dir(self.directory.path()).unwrap();
        entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
    }
}

#[test]
fn when_a_node_dies_in_the_middle_the_next_one_gives_a_backup_of_its_own() {
    alone(|| {
        let bytes = whole();
        let (cut, good) = (bytes.clone(), bytes.clone());
        let dying = FakeNode::start(move |_| FakeReply::Cut(cut.clone(), 2 << 20));
        let silent = FakeNode::start(|_| FakeReply::Hang);
        let alive = FakeNode::start(move |_| FakeReply::Answer(200, Vec::new(), good.clone()));
        let place = Place::new();
        let file = place.file();
        let addresses = [&dying, &silent, &alive].map(|node| node.address.clone()).join(",");
        run(&[file.to_str().unwrap(), "--map", "--addr", &addresses]).unwrap();
        assert_eq!(std::fs::read(&file).unwrap(), bytes);
        assert_eq!(place.names(), ["a.backup"]);
        assert_eq!((dying.asked().len(), alive.asked().len()), (1, 1));
        run(&[file.to_str().unwrap(), "--map", "--check"]).unwrap();
        let again = run(&[file.to_str().unwrap(), "--map", "--addr", &addresses]).unwrap_err();
        assert!(
            again.ends_with("a.backup: it is there already, and this command replaces nothing"),
            "{again}"
        );
    });
}

#[test]
fn what_does_not_verify_is_no_backup_and_leaves_no_file() {
    alone(|| {
        let mut damaged = whole();
        damaged[2 << 20] ^= 1;
        let node = FakeNode::start(move |_| FakeReply::Answer(200, Vec::new(), damaged.clone()));
        let place = Place::new();
        let refusal =
            run(&[place.file().to_str().unwrap(), "--map", "--addr", &node.address, "--timeout", "1"])
                .unwrap_err();
        assert!(refusal.contains("the backup is damaged: chunk 1"), "{refusal}");
        assert!(place.names().is_empty());
    });
}

#[test]
fn a_node_that_gives_none_is_believed() {
    let body = br#"{"error":"this node gives no backups (http.backup)","outcome":"not_executed"}"#;
    let node = FakeNode::start(|_| FakeReply::Answer(403, Vec::new(), body.to_vec()));
    let place = Place::new();
    let refusal = run(&[place.file().to_str().unwrap(), "--addr", &node.address]).unwrap_err();
    let expected = "refused with status 403: this node gives no backups (http.backup)";
    assert!(refusal.ends_with(expected) && node.asked().len() == 1, "{refusal}");
    assert!(place.names().is_empty());
}

#[test]
fn a_node_is_told_to_take_no_longer_than_the_command_may() {
    let place = Place::new();
    let node = FakeNode::start(|_| {
        FakeReply::Answer(503, Vec::new(), br#"{"error":"no leader is known"}"#.to_vec())
    });
    let file = place.file();
    let refusal =
        run(&[file.to_str().unwrap(), "--map", "--addr", &node.address, "--timeout", "0.5"]).unwrap_err();
    assert!(refusal.contains("no leader is known"), "{refusal}");
    for asked in node.asked() {
        let told = asked.header("synod-timeout-ms").and_then(|told| told.parse::<u64>().ok());
        assert!(told.is_some_and(|told| told <= 500), "{asked:?}");
    }
}

#[test]
fn a_node_of_an_earlier_release_gives_no_map_in_place_of_everything() {
    alone(|| {
        let old = FakeNode::start(|asked| match asked.line.split([' ', '?']).nth(1) {
            Some("/backup") => FakeReply::Answer(200, Vec::new(), whole()),
            _ => {
                FakeReply::Answer(404, Vec::new(), br#"{"error":"there is nothing at /backup/all"}"#.to_vec())
            }
        });
        let confused = FakeNode::start(|_| FakeReply::Answer(200, Vec::new(), whole()));
        let place = Place::new();
        for (node, cause) in [(old, "upgrade the node"), (confused, "no backup of a whole cluster")] {
            let refusal = run(&[place.file().to_str().unwrap(), "--addr", &node.address]).unwrap_err();
            assert!(refusal.contains(cause) && place.names().is_empty(), "{refusal}");
        }
    });
}

#[test]
fn a_full_backup_that_breaks_off_begins_again_and_ends_with_the_cause() {
    alone(|| {
        let cause = b"cannot back up service/stock";
        let frames =
            [&[0; 5][..], &[0, 3, 0, 0, 0], b"syn", &[1, cause.len() as u8, 0, 0, 0], cause].concat();
        let cut = frames.clone();
        let failing = FakeNode::start(move |_| FakeReply::Answer(200, Vec::new(), frames.clone()));
        let dying = FakeNode::start(move |_| FakeReply::Cut(cut.clone(), 12));
        let (place, addresses) = (Place::new(), format!("{},{}", failing.address, dying.address));
        let refusal = run(&[place.file().to_str().unwrap(), "--addr", &addresses]).unwrap_err();
        assert!(refusal.ends_with("cannot back up service/stock") && place.names().is_empty(), "{refusal}");
        assert_eq!((failing.asked().len(), dying.asked().len()), (3, 2));
    });
}
