//! The table of workloads: the commands reach each by its name, and a test adds its own.

use std::process::{Command, Output};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use serde_json::Value;
use synod::sim::{Boot, Outcome, SimCluster};
use synod_tools::{Workload, Workloads};

fn synod(line: &str) -> Output {
    Command::new(env!("CARGO_BIN_EXE_synod")).args(line.split(' ')).output().unwrap()
}

/// Restarts one of two nodes. Seed 7 returns an error, and seed 8 panics.
fn restarts(seed: u64) -> Outcome<Result<(), String>> {
    let start = |boot: Boot| boot.builder().start();
    SimCluster::run(seed, &["a", "b"], start, async move |cluster| {
        cluster.restart("a");
        cluster.node("a").await;
        cluster.sleep(Duration::from_secs(1)).await;
        assert!(seed != 8, "an assertion failed");
        if seed == 7 { Err("a rule is broken".to_owned()) } else { Ok(()) }
    })
}

/// Depends on more than its seed.
fn unrepeatable(seed: u64) -> Outcome<Result<(), String>> {
    static RUNS: AtomicU64 = AtomicU64::new(0);
    restarts(seed + RUNS.fetch_add(1, Ordering::Relaxed))
}

#[test]
fn a_test_adds_a_workload_and_runs_it_by_name() {
    let workloads = Workloads::builtin()
        .with(Workload::simulated("restarts", "Restarts a node", restarts))
        .with(Workload::simulated("unrepeatable", "Counts its runs", unrepeatable));
    let report = workloads.simulate("restarts", &["--seeds", "0..3", "--twice"]).unwrap();
    assert!(report.seeds == 3 && report.events > 0, "{report}");

    let failure = |name, options: &[&str]| workloads.simulate(name, options).unwrap_err().to_string();
    assert_eq!(
        failure("restarts", &["--seeds", "6..8"]),
        "seed 7: a rule is broken\nreplay it with: synod sim restarts --seeds 7"
    );
    assert!(failure("restarts", &["--seeds", "8"]).starts_with("seed 8: an assertion failed\n"));
    assert!(failure("unrepeatable", &["--seeds", "0", "--twice"]).starts_with("seed 0 is not one run"));
    assert!(failure("map", &[]).contains("unrecognized subcommand"));
}

#[test]
#[ignore = "slow"]
fn each_simulation_reports_and_repeats_in_a_second_process() {
    for workload in ["raft --commands 50", "nodes", "registers"] {
        let output = synod(&format!("--json sim {workload} --seeds 3..5 --seconds 2 --twice"));
        assert!(output.status.success(), "{output:?}");
        let text = String::from_utf8(output.stdout).unwrap();
        let (report, rest) = text.split_once('\n').unwrap();
        let report: Value = serde_json::from_str(report).unwrap();
        assert_eq!((&report["seeds"], report.get("failure")), (&2.into(), Some(&Value::Null)), "{report}");
        assert_eq!(rest, "2 seeds are the same runs in a second process\n");
    }
}

#[test]
#[ignore = "slow"]
fn twins_repeat_in_a_second_process_and_one_twin_more_forks() {
    let output = synod("sim bft --seeds 0..5 --twice");
    assert!(output.status.success(), "{output:?}");
    // One job, because the run reports the seed that fails first.
    let output = synod("sim bft --seeds 0..200 --extra-twin --jobs 1");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert_eq!(output.status.code(), Some(1), "{text}");
    assert!(text.contains("agreement broken") && text.contains("--faults 1 --extra-twin"), "{text}");
}

#[test]
fn chaos_refuses_options_that_do_not_fit_its_workload() {
    let directory = tempfile::tempdir().unwrap();
    let history = directory.path().join("history.jsonl");
    for (options, complaint) in [
        ("--entities --nodes 3", "--entities needs --nodes 4 or more: with fewer, no shard can move"),
        ("--workload entities --nodes 3", "--workload entities needs --nodes 4 or more"),
        ("--workload registers --reads stale", "--reads cannot be used with --workload registers"),
        ("--registers --reads stale", "cannot be used with"),
        ("--registers --entities", "cannot be used with"),
        ("--registers --workload map", "cannot be used with"),
        ("--workload raft", "possible values: map, registers, store, entities, byzantine"),
    ] {
        let output = synod(&format!("chaos --history {} {options}", history.display()));
        assert_eq!(output.status.code(), Some(64), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains(complaint), "{output:?}");
    }
    assert!(!history.exists());
}
