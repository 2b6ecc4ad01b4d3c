//! `synod chaos` as people use it: real processes, a real proxy, real faults; what it judges, and that nothing is left behind.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::process::Command;

use serde_json::Value;
use synod_testkit::{Finished, Process, Signal, run, signal, until};

const BINARY: &str = env!("CARGO_BIN_EXE_synod");

fn chaos(directory: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new(BINARY);
    command.args(["chaos", "--json", "--nodes", "3", "--history"]).arg(directory.join("history.jsonl"));
    command.args(arguments).env("TMPDIR", directory);
    command
}

fn card(output: &Finished) -> Value {
    output.stdout.parse().unwrap_or_else(|error| panic!("{error}: {}", output.stderr))
}

/// The nodes that run and whose files are in this directory.
fn living(directory: &Path) -> Vec<u32> {
    let name = directory.to_str().unwrap();
    let processes = std::fs::read_dir("/proc").unwrap().flatten().filter(|entry| {
        let line = std::fs::read(entry.path().join("cmdline")).unwrap_or_default();
        let line = String::from_utf8_lossy(&line).into_owned();
        line.contains(name) && line.contains("--exit-with-stdin")
    });
    processes.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect()
}

fn assert_clean(directory: &Path) {
    assert_eq!(living(directory), [0_u32; 0], "a node lives on");
    let left: Vec<_> =
        std::fs::read_dir(directory).unwrap().flatten().map(|entry| entry.file_name()).collect();
    assert_eq!(left, ["history.jsonl"], "files are left behind");
}

fn wait_for_a_fault(directory: &Path) {
    let history = directory.join("history.jsonl");
    until("a fault strikes", || std::fs::read_to_string(&history).ok().filter(|it| it.contains("nemesis")));
}

#[test]
#[ignore = "slow"]
fn a_run_under_faults_is_linearizable_and_leaves_its_history_only() {
    judge_and_leave_nothing(&["--for", "8", "--faults", "kill,cut,loss", "--seed", "5"]);
}

#[test]
#[ignore = "slow"]
fn registers_under_faults_are_linearizable_too() {
    judge_and_leave_nothing(&["--registers", "--for", "8", "--faults", "kill,pause", "--seed", "5"]);
}

fn judge_and_leave_nothing(arguments: &[&str]) {
    let directory = tempfile::tempdir().unwrap();
    let output = run(&mut chaos(directory.path(), arguments));
    let card = card(&output);
    assert_eq!(output.status.code(), Some(0), "{card}");
    assert_eq!((&card["verdict"], &card["seed"]), (&"linearizable".into(), &5.into()));
    assert!(card["operations"]["ok"].as_u64().unwrap() > 100, "{card}");
    let installed = card["faults"].as_array().unwrap().iter().map(|row| row["installed"].as_u64().unwrap());
    assert!(installed.sum::<u64>() >= 2, "{card}");
    assert_clean(directory.path());
    let history = directory.path().join("history.jsonl");
    let check = Command::new(BINARY).arg("check").arg(history).args(["--model", "cas-register"]).output();
    assert_eq!(check.unwrap().status.code(), Some(0));
}

#[test]
#[ignore = "slow"]
fn a_run_with_stale_reads_is_judged_not_linearizable() {
    let directory = tempfile::tempdir().unwrap();
    let arguments = ["--for", "8", "--faults", "pause,cut", "--reads", "stale", "--seed", "6"];
    let output = run(&mut chaos(directory.path(), &arguments));
    let card = card(&output);
    assert_eq!(output.status.code(), Some(1), "{card}");
    assert_eq!(card["verdict"], "not linearizable");
}

#[test]
fn a_history_that_cannot_be_written_is_no_verdict() {
    let directory = tempfile::tempdir().unwrap();
    let output = run(&mut chaos(&directory.path().join("nowhere"), &[]));
    assert_eq!(output.status.code(), Some(74), "{output:?}");
    assert!(output.stderr.contains("nowhere/history.jsonl: cannot write it"));
}

#[test]
#[ignore = "slow"]
fn a_node_that_ends_by_itself_fails_the_run_and_stands_on_the_card() {
    for faults in ["pause", "kill"] {
        let directory = tempfile::tempdir().unwrap();
        let child =
            Process::spawn(&mut chaos(directory.path(), &["--for", "6", "--faults", faults, "--seed", "7"]));
        wait_for_a_fault(directory.path());
        // As the kernel does when memory runs out. All may be down just then.
        until("a node is killed", || signal(*living(directory.path()).first()?, Signal::KILL).then_some(()));
        let output = child.finish();
        let card = card(&output);
        assert_eq!(output.status.code(), Some(1), "{card}");
        assert_eq!(card["verdict"], "linearizable");
        assert_eq!(card["crashes"].as_array().unwrap().len(), 1, "{card}");
        let complaint = output.stderr;
        assert!(complaint.contains("ended by itself (signal: 9"), "{complaint}");
        assert_clean(directory.path());
    }
}

#[test]
#[ignore = "slow"]
fn a_path_need_not_be_text() {
    let root = tempfile::tempdir().unwrap();
    let directory = root.path().join(OsStr::from_bytes(b"caf\xe9"));
    std::fs::create_dir(&directory).unwrap();
    let mut command = chaos(&directory, &["--for", "1", "--faults", "disk-full"]);
    let output = command.env("TMPDIR", root.path()).output().unwrap();
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    assert!(directory.join("history.jsonl").exists());
}

#[test]
#[ignore = "slow"]
fn a_signal_ends_everything_even_nodes_that_stand_still() {
    let directory = tempfile::tempdir().unwrap();
    let mut child = Process::spawn(&mut chaos(directory.path(), &["--for", "60", "--faults", "pause"]));
    wait_for_a_fault(directory.path());
    child.signal(Signal::TERM);
    assert_eq!(child.wait().code(), Some(2));
    assert_clean(directory.path());
}
