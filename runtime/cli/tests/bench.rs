//! The benchmarks as people run them, but short: every figure is there, and none is nothing.

use std::collections::BTreeMap;
use std::process::Command;

use serde_json::Value;

/// Runs `synod bench` and gives the middle of each figure.
fn bench(arguments: &[&str]) -> BTreeMap<String, f64> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_synod"));
    let output = command.args(["bench", "--json"]).args(arguments).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let text = String::from_utf8(output.stdout).unwrap();
    let figure = |line: &str| {
        let figure: Value = serde_json::from_str(line).unwrap();
        let number = |name: &str| figure[name].as_f64().unwrap_or_else(|| panic!("{name}: {line}"));
        let (min, median, max) = (number("min"), number("median"), number("max"));
        // The few actors of a test may take memory that others gave back.
        // An idle node may use less processor time than the kernel counts.
        let is_something = 0.0 < min || figure["unit"] == "bytes" || figure["unit"] == "ms/s";
        assert!(is_something && min <= median && median <= max, "{line}");
        assert!(figure["unit"].as_str().is_some_and(|unit| !unit.is_empty()), "{line}");
        (figure["name"].as_str().unwrap().to_owned(), median)
    };
    text.lines().map(figure).collect()
}

#[test]
#[ignore = "slow"]
fn messages_between_two_processes() {
    let figures = bench(&["messaging", "--seconds", "0.04", "--runs", "2", "--actors", "10000"]);
    for name in [
        "remote_tell_1",
        "remote_tell_1000",
        "remote_ask_1_p50",
        "remote_ask_1_p99",
        "remote_ask_64",
        "remote_ask_1024",
        "remote_ask_1_p99_beside_bulk",
        "remote_tell_64m_beside_asks",
        "topic_publish_1000",
        "local_tell_same",
        "local_tell_cross",
    ] {
        assert!(figures.contains_key(name), "{name} is missing: {figures:?}");
    }
    assert!(figures["remote_ask_1_p50"] <= figures["remote_ask_1_p99"]);
    let complaint = refusal("nope");
    let (_, names) = complaint.lines().next().unwrap().split_once("there are ").unwrap();
    let names: Vec<&str> = names.split(", ").collect();
    for name in &names {
        assert!(figures.keys().any(|figure| figure.starts_with(name)), "{name} is promised, not measured");
    }
    for figure in figures.keys().filter(|figure| *figure != "remote_tell_64m_beside_asks") {
        assert!(names.iter().any(|name| figure.starts_with(name)), "{figure} cannot be asked for");
    }
}

/// What is said about names that no figure has.
fn refusal(only: &str) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_synod"));
    let output = command.args(["bench", "messaging", "--json", "--only", only]).output().unwrap();
    assert_eq!(output.status.code(), Some(64), "{output:?}");
    String::from_utf8(output.stderr).unwrap()
}

#[test]
fn a_name_that_no_figure_has_is_refused_with_those_there_are() {
    let complaint = refusal("local_tell,nope");
    assert!(complaint.contains("nope") && complaint.contains("remote_ask_1024"), "{complaint}");
}

#[test]
#[ignore = "slow"]
fn a_byzantine_group_is_measured_beside_raft() {
    let figures = bench(&["bft", "--nodes", "4", "--clients", "8", "--seconds", "0.25"]);
    for name in ["raft_4_nodes_8", "bft_4_nodes_8", "bft_4_nodes_8_p50", "ratio_4_nodes_8"] {
        assert!(figures.contains_key(name), "{name} is missing: {figures:?}");
    }
}

#[test]
#[ignore = "slow"]
fn durable_writes_and_the_death_of_a_leader() {
    let figures = bench(&["kv", "--clients", "1,8", "--seconds", "0.5", "--kills", "1", "--starts", "1"]);
    for name in [
        "kv_put_native_1",
        "kv_put_native_8_p99",
        "kv_put_http_1_p50",
        "kv_put_http_8",
        "kv_recovery_native",
        "kv_recovery_http",
        "kv_cold_start",
    ] {
        assert!(figures.contains_key(name), "{name} is missing: {figures:?}");
    }
}

#[test]
#[ignore = "slow"]
fn one_measurement_of_the_map_runs_alone() {
    let figures = bench(&["kv", "--measure=native", "--value-bytes=4096", "--clients=8", "--seconds=0.25"]);
    assert!(
        figures.keys().eq(["kv_put_native_8", "kv_put_native_8_p50", "kv_put_native_8_p99"]),
        "{figures:?}"
    );
    let figures = bench(&["kv", "--measure=memory", "--keys=300"]);
    assert!(figures.keys().eq(["kv_node_memory"]), "{figures:?}");
}

#[test]
#[ignore = "slow"]
fn events_of_entities_and_their_memory_are_measured_alone() {
    let figures = bench(&["entities", "--measure=events", "--shards=6", "--clients=8", "--seconds=0.25"]);
    assert!(figures.contains_key("entity_event_8") && !figures.contains_key("entity_tell"), "{figures:?}");
    let figures = bench(&["entities", "--measure=stored", "--shards=6", "--count=300"]);
    assert!(figures.contains_key("entity_host_memory"), "{figures:?}");
}

#[test]
#[ignore = "slow"]
fn transfers_keep_their_total_and_pages_of_an_index_are_right() {
    for (measure, shards, name) in [
        ("transfers", 6, "hot_transfer_8_p99"),
        ("transfers", 1, "hot_transfer_8_p99"),
        ("index", 6, "index_page_8_p50"),
    ] {
        let arguments = format!(
            "entities --measure {measure} --shards {shards} --count 200 --clients 8 --seconds 0.25 --runs 1"
        );
        let figures = bench(&arguments.split(' ').collect::<Vec<_>>());
        assert!(figures.contains_key(name), "{name} is missing: {figures:?}");
    }
}

#[test]
#[ignore = "slow"]
fn events_arrive_in_a_projection() {
    let arguments = "entities --measure projection --shards 6 --clients 8 --seconds 0.5 --runs 1";
    let figures = bench(&arguments.split(' ').collect::<Vec<_>>());
    for name in ["projected_event_8", "projection_at_50_rate", "projection_at_50_lag_p99"] {
        assert!(figures.contains_key(name), "{name} is missing: {figures:?}");
    }
}

#[test]
#[ignore = "slow"]
fn a_simulated_cluster_grows_idles_and_loses_nodes() {
    let figures = bench(&["nodes", "--nodes", "12", "--shards", "8", "--seconds", "30"]);
    for name in ["join_all_spread", "join_one_up", "idle_node_sent", "idle_voter_packets", "death_of_leader"]
    {
        assert!(figures.contains_key(name), "{name} is missing: {figures:?}");
    }
}

#[test]
#[ignore = "slow"]
fn changes_and_idle_cost_of_the_registry() {
    let figures =
        bench(&["registry", "--instances", "40", "--seconds", "0.4", "--interval", "0.2", "--changes", "3"]);
    for group in ["registry_40", "registry_40_heartbeats"] {
        for name in ["processor", "memory", "change_voter", "change_no_vote"] {
            assert!(
                figures.contains_key(&format!("{group}_{name}")),
                "{group}_{name} is missing: {figures:?}"
            );
        }
    }
}

#[test]
#[ignore = "slow"]
fn each_live_reader_gets_each_change_while_one_is_stalled() {
    assert_eq!(bench(&["live", "--shards", "4", "--readers", "30", "--changes", "2"]).len(), 6);
}
