//! `synod topology` on real processes, with and without a majority.

use serde_json::{Value, json};

use super::{Cluster, NAMES, until};

#[test]
#[ignore = "slow"]
fn the_topology_is_shown_with_all_nodes_and_by_the_last_one() {
    let mut cluster = Cluster::start("");
    let command = format!("topology --addr {} --timeout 120", cluster.address(0));
    let shown = |cluster: &Cluster, form: &str, words: &str| {
        until(words, || Some(cluster.run(&format!("{command}{form}")).1).filter(|said| said.contains(words)))
    };
    // While a cluster is founded, its first views lack some members.
    until("all are members", || {
        cluster
            .request(0, "GET", "/nodes", "")
            .filter(|(_, nodes)| nodes.matches(r#""state":"up""#).count() == 3)
    });
    shown(&cluster, "", "2: every pair is linked");
    shown(&cluster, " --dot", "\"node-2\" -- \"node-3\" [label=");
    let (_, metrics) = until("the metrics", || cluster.request(0, "GET", "/metrics", ""));
    assert!(metrics.contains("\nsynod_topology_articulation_points "), "{metrics}");

    cluster.kill(1);
    cluster.kill(2);
    let said = shown(&cluster, " --json", r#""unreachable":["node-2","node-3"]"#);
    let topology: Value = serde_json::from_str(&said).unwrap();
    assert_eq!((&topology["partitions"], &topology["diameter"]), (&json!([[NAMES[0]]]), &json!(0)));
}
