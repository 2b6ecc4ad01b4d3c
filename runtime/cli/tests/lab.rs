//! `synod lab` as people use it: the published numbers are met already by few trials, and the drawing is one.

use std::process::{Command, Output};

use serde_json::Value;

const BINARY: &str = env!("CARGO_BIN_EXE_synod");

fn lab(arguments: &[&str]) -> Output {
    Command::new(BINARY).arg("lab").args(arguments).output().unwrap()
}

#[test]
#[ignore = "slow"]
fn the_time_to_replace_a_leader_is_as_published_and_the_same_each_time() {
    let directory = tempfile::tempdir().unwrap();
    let svg = directory.path().join("out.svg");
    let output = lab(&["election", "--svg", svg.to_str().unwrap()]);
    assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stderr));
    assert!(String::from_utf8_lossy(&output.stdout).contains("150–155 ms"));
    let drawing = std::fs::read_to_string(svg).unwrap();
    assert!(drawing.starts_with("<svg") && drawing.contains("<polyline") && !drawing.contains("<script"));
    assert_eq!(lab(&["election"]).stdout, output.stdout);
}

#[test]
#[ignore = "slow"]
fn writers_of_registers_hardly_notice_that_a_node_is_cut_off() {
    let output = lab(&["paxos", "--trials", "2", "--json"]);
    assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stderr));
    let json: Value = serde_json::from_slice(&output.stdout).unwrap();
    let longest = |line: usize| json["lines"][line]["longest_ms"].as_u64().unwrap();
    assert_eq!(json["lines"][2]["times"], 6, "each node of each cluster");
    assert!(longest(2) < longest(0), "{json}");
}

#[test]
#[ignore = "slow"]
fn f_liars_make_3f_members_disagree_and_never_one_more() {
    let output = lab(&["byzantine", "--trials", "40", "--json"]);
    assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stderr));
    let json: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(
        [0, 1, 2, 3].map(|line| json["lines"][line]["disagreements"] == 0),
        [false, true, false, true]
    );
    let last = json["shortest_run"].as_array().unwrap().last().unwrap();
    assert!(last.as_str().unwrap().starts_with("agreement broken"), "{last}");
}

#[test]
fn paxos_decides_one_value_and_only_once_delays_are_bounded() {
    let output = lab(&["flp", "--trials", "2", "--json"]);
    assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stderr));
    let json: Value = serde_json::from_slice(&output.stdout).unwrap();
    let of_a_day = |field: &str| json["lines"][4][field].as_u64().unwrap();
    assert!(of_a_day("failed_ballots") > 8_000 && of_a_day("longest_hold_ms") > 10_000, "{json}");
    assert_eq!(["decided_early", "undecided", "disagreements"].map(of_a_day), [0; 3]);
}

#[test]
#[ignore = "slow"]
fn partitions_end_as_published_and_too_few_votes_miss_the_tolerance() {
    let output = lab(&["partition", "--trials", "20", "--json"]);
    assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stderr));
    let json: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(json["lines"].as_array().unwrap().len(), 12);
    let output = lab(&["split-vote", "--trials", "50"]);
    assert_eq!(output.status.code(), Some(1), "chance alone is larger than a point");
    assert!(String::from_utf8_lossy(&output.stderr).contains("outside of the tolerance"));
}

#[test]
#[ignore = "slow"]
fn balancers_succeed_as_published_and_only_limited_retries_let_a_server_recover() {
    let directory = tempfile::tempdir().unwrap();
    let files = ["balance.svg", "storm.svg"].map(|name| directory.path().join(name).display().to_string());
    let output = lab(&["balance", "--trials", "1", "--json", "--svg", &files[0], "--storm-svg", &files[1]]);
    assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stderr));
    let json: Value = serde_json::from_slice(&output.stdout).unwrap();
    let success = |line: usize| json["lines"][line]["success_percent"].as_f64().unwrap();
    assert!(success(0) < success(1) && success(1) < success(2) && success(2) > 99.85, "{json}");
    let recovery = |line: usize| json["retry_storm"][line]["recovery_seconds"].as_u64();
    assert!(recovery(0).is_none() && recovery(2).unwrap() < recovery(1).unwrap(), "{json}");
    for (file, lines) in files.iter().zip([3, 6]) {
        assert_eq!(std::fs::read_to_string(file).unwrap().matches("<polyline").count(), lines);
    }
    assert_eq!(lab(&["balance", "--trials", "1", "--json"]).stdout, output.stdout);
}

fn capacity(line: &str) -> Output {
    lab(&["capacity"].into_iter().chain(line.split(' ')).collect::<Vec<_>>())
}

#[test]
fn an_estimate_of_capacity_names_its_limit_and_each_unchecked_input() {
    let output = capacity("--one-machine --rtt-ms 500 --clients 10 --writes 5 --json");
    assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stderr));
    let json: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(json["writes_per_second"]["value"].as_f64().unwrap().round(), 10.0);
    assert_eq!(json["limited_by"]["value"], "round trips");
    assert_eq!(json["nodes_needed"]["value"], 3);
    assert!(json["latency_ms"]["extrapolated"][0].as_str().unwrap().starts_with("--rtt-ms 500"), "{json}");
    assert!(json["memory_mib"]["extrapolated"].as_array().unwrap().is_empty(), "{json}");

    let text = String::from_utf8(capacity("--cores 64 --writes 900000000").stdout).unwrap();
    for part in ["extrapolated [1] [2]", "[2] --cores 64", "out of reach", "The map is one group"] {
        assert!(text.contains(part), "{text}");
    }
}

#[test]
#[ignore = "slow"]
fn an_estimate_of_capacity_rejects_numbers_that_no_cluster_has() {
    let options = "cores sync-ms rtt-ms nodes clients value-bytes writes count stored-bytes state-bytes";
    let numbers = ["0", "-1", "NaN", "inf", "1e30", "many"];
    let bad = options.split(' ').flat_map(|option| numbers.map(|number| format!("--{option} {number}")));
    for line in bad.chain(["--cores 1.5", "--writes 50.000"].map(str::to_owned)) {
        let output = capacity(&line);
        let complaint = String::from_utf8_lossy(&output.stderr);
        assert_eq!((output.status.code(), output.stdout.len()), (Some(64), 0), "{line}");
        assert!(complaint.lines().next().unwrap().contains(": expected a "), "{line}: {complaint}");
    }
    assert_eq!(capacity("--state-bytes 8").status.code(), Some(64), "the map has no states");
}
