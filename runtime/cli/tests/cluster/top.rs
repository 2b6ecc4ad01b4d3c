//! `synod top` on real processes, with and without a majority.

use serde_json::Value;

use super::{Cluster, until};

#[test]
#[ignore = "slow"]
fn top_shows_each_node_and_names_those_without_figures() {
    let mut cluster = Cluster::start("");
    let command = format!("top --addr {} --timeout 120", cluster.address(0));
    until("the last node reports its processor", || {
        let report: Value = serde_json::from_str(&cluster.run(&format!("{command} --json")).1).ok()?;
        report["nodes"][2]["cores_used"].as_f64().filter(|it| *it > 0.0)
    });
    assert!(cluster.run(&format!("{command} --rows 0")).1.contains("--rows"));

    cluster.kill(1);
    cluster.kill(2);
    until("the first line names the lost majority", || {
        let (_, text) = cluster.run(&command);
        let names_cause = text.lines().next()?.contains("no majority");
        (names_cause && text.matches("no figures: ").count() == 2).then_some(())
    });
}
