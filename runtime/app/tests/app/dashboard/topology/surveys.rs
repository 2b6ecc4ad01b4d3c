//! The topology of simulated clusters with cut links, one-way paths, dead nodes and older versions.

use std::time::Duration;

use serde_json::{Value, json};
use synod::sim::SimCluster;
use synod_dashboard::topology::{articulation_points, observe};
use tokio::time::sleep;

use super::network::{cut_links, cut_paths, peer, run, until};

async fn seen_by(cluster: &SimCluster, name: &str) -> Value {
    serde_json::to_value(observe(&cluster.node(name).await).await.unwrap()).unwrap()
}

fn states(topology: &Value) -> Vec<&str> {
    topology["nodes"].as_array().unwrap().iter().map(|node| node["state"].as_str().unwrap()).collect()
}

/// The edge between two nodes, or null.
fn edge(topology: &Value, a: &str, b: &str) -> Value {
    let mut edges = topology["edges"].as_array().unwrap().iter();
    edges.find(|edge| edge["a"] == a && edge["b"] == b).cloned().unwrap_or_default()
}

fn assert_has(value: &Value, fields: &Value) {
    for (key, wanted) in fields.as_object().unwrap() {
        assert_eq!(value.get(key), Some(wanted), "{key} of {value}");
    }
}

/// The gauge of each of these nodes.
async fn gauges(cluster: &SimCluster, names: &str) -> String {
    let mut values = String::new();
    for name in names.split_inclusive(|_: char| true) {
        let text = cluster.node(name).await.metrics().render();
        values
            .extend(text.lines().filter_map(|line| line.strip_prefix("synod_topology_articulation_points ")));
    }
    values
}

/// Fails if one of these nodes warns of a split within 15 s.
async fn assert_calm(cluster: &SimCluster, names: &str) {
    for _ in 0..10 {
        sleep(Duration::from_millis(1500)).await;
        assert_eq!(gauges(cluster, names).await, "0".repeat(names.len()));
    }
}

#[test]
#[ignore = "slow"]
fn a_healthy_cluster_is_complete_and_has_round_trip_times() {
    run("abcd", "", async |cluster| {
        cluster.simulation().distance(&peer("b"), &peer("c"), Duration::from_millis(20));
        assert_calm(cluster, "abcd").await;
        let metrics = cluster.node("a").await.metrics().render();
        assert!(metrics.contains("synod_topology_surveys_total 0\n"), "nothing is sent while nobody looks");
        let seen = seen_by(cluster, "a").await;
        assert_eq!(states(&seen), ["answered"; 4]);
        assert_has(
            &seen,
            &json!({ "diameter": 1, "connectivity": 3, "minimum_cut": [], "is_complete": true }),
        );
        for end in ["a_rtt_us", "b_rtt_us"] {
            assert!((35_000..50_000).contains(&edge(&seen, "b", "c")[end].as_u64().unwrap()), "{seen}");
            assert!(edge(&seen, "a", "b")[end].as_u64().unwrap() < 10_000, "{seen}");
        }
    });
}

#[test]
fn the_end_of_a_chain_sees_all_of_it() {
    run("abcde", "", async |cluster| {
        cut_links(cluster, "ac ad ae bd be ce").await;
        let seen = seen_by(cluster, "a").await;
        assert_eq!(states(&seen), ["answered", "answered", "relayed", "relayed", "relayed"]);
        let bridges = [["a", "b"], ["b", "c"], ["c", "d"], ["d", "e"]];
        assert_has(
            &seen,
            &json!({ "diameter": 4, "articulation_points": ["b", "c", "d"], "bridges": bridges }),
        );
        assert_has(&edge(&seen, "c", "e"), &json!({ "a_to_b": "down", "b_to_a": "down", "a_rtt_us": null }));
    });
}

#[test]
#[ignore = "slow"]
fn every_node_warns_of_an_articulation_point_until_a_link_is_back() {
    run("abcde", "", async |cluster| {
        cut_links(cluster, "ad ae bd").await;
        assert_has(&seen_by(cluster, "e").await, &json!({ "connectivity": 2, "articulation_points": [] }));
        assert_calm(cluster, "abcde").await;
        // Both sides are equal, so each of their nodes is linked to exactly half of the others.
        cut_links(cluster, "be").await;
        until("all warn", async || gauges(cluster, "abcde").await == "11111").await;
        assert_eq!(articulation_points(&cluster.node("c").await), ["c"]);
        assert_has(
            &seen_by(cluster, "e").await,
            &json!({ "connectivity": 1, "minimum_cut": ["c"], "bridges": [] }),
        );
        cluster.heal();
        until("none warns", async || gauges(cluster, "abcde").await == "00000").await;
    });
}

#[test]
fn a_one_way_path_is_no_link_and_the_deaf_end_reports_it_first() {
    run("abc", "", async |cluster| {
        cut_paths(cluster, "ac");
        let c = cluster.node("c").await;
        until("c misses a", async || c.system().members().len() == 1).await;
        let seen = seen_by(cluster, "b").await;
        assert_has(&edge(&seen, "a", "c"), &json!({ "a_to_b": "up", "b_to_a": "down" }));
        assert_has(&seen, &json!({ "diameter": 2, "articulation_points": ["b"] }));
        until("all warn", async || gauges(cluster, "abc").await == "111").await;
        assert_has(
            &edge(&seen_by(cluster, "a").await, "a", "c"),
            &json!({ "a_to_b": "down", "b_to_a": "down" }),
        );
    });
}

#[test]
#[ignore = "slow"]
fn a_minority_shows_its_own_side_and_no_guess_about_the_other() {
    run("abcde", "", async |cluster| {
        cluster.partition(&["a", "d"]);
        assert_calm(cluster, "abcde").await;
        let seen = seen_by(cluster, "d").await;
        assert_has(
            &seen,
            &json!({ "partitions": [["a", "d"]], "unreachable": ["b", "c", "e"], "connectivity": 1 }),
        );
        assert_has(&edge(&seen, "a", "b"), &json!({ "a_to_b": "down", "b_to_a": "unknown" }));
        assert_eq!(edge(&seen, "b", "c"), Value::Null);
    });
}

#[test]
fn a_node_that_dies_raises_no_warning() {
    run("abc", "", async |cluster| {
        // Its links end one after the other, and a survey falls in between.
        cut_paths(cluster, "ca ac");
        sleep(Duration::from_millis(2900)).await;
        cluster.kill("c");
        assert_calm(cluster, "ab").await;
        assert_eq!(states(&seen_by(cluster, "a").await), ["answered", "answered", "unreachable"]);
    });
}

#[test]
#[ignore = "slow"]
fn older_nodes_are_silent_and_no_split() {
    run("abcde", "cde", async |cluster| {
        let seen = seen_by(cluster, "a").await;
        assert_eq!(states(&seen), ["answered", "answered", "silent", "silent", "silent"]);
        let whole = [["a", "b", "c", "d", "e"]];
        assert_has(&seen, &json!({ "is_complete": false, "partitions": whole, "articulation_points": [] }));
        assert_has(&seen, &json!({ "diameter": null, "connectivity": null, "minimum_cut": null }));
        // Without the unknown links, b would be an articulation point.
        cut_links(cluster, "ad ae").await;
        let seen = seen_by(cluster, "a").await;
        assert_has(&seen, &json!({ "partitions": whole, "articulation_points": null, "bridges": null }));
        assert_calm(cluster, "ab").await;
        // Now it is one in any case.
        cut_links(cluster, "ac").await;
        until("both warn", async || gauges(cluster, "ab").await == "11").await;
    });
}
