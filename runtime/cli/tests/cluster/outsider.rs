//! A node without the map's data serves a command, or refuses it at once with the cause.

use super::{Cluster, synod, until};

#[test]
#[ignore = "slow"]
fn commands_at_a_node_without_the_data_work_or_are_refused_at_once() {
    let cluster = Cluster::start("");
    cluster.put(&[0, 1, 2], "before");
    let address = |place| cluster.address(place).to_string();
    synod(&["member", "remove", "node-3", "--addr", &address(0), "--timeout", "120"]);
    until("it knows that it is out", || cluster.status(2).filter(|status| status["role"] == "outsider"));
    // This it does not learn.
    synod(&[
        "member",
        "set",
        "--voters",
        "node-1",
        "--learners",
        "node-2",
        "--addr",
        &address(0),
        "--timeout",
        "120",
    ]);
    let run = |line: &str| cluster.run_at(2, line);
    for (line, cause) in [
        ("kv watch", "no member"),
        ("snapshot", "holds no data"),
        ("backup file --map", "holds no data"),
        ("shards", "neither hosts nor reaches"),
    ] {
        let (succeeded, said) = run(line);
        assert!(!succeeded && said.contains(cause) && !said.contains("within"), "{line}: {said}");
    }
    until("it lists the present members", || run("member list").1.contains("node-2 learner").then_some(()));
    for (line, expected) in [
        ("kv get k --consistency stale", "before"),
        ("backup file", "whole"),
        ("kv lease grant 60", ""),
        ("register put r 1", "set r"),
        ("group add orders", ""),
        ("group list --json", r#""voters":["node-1"]"#),
        ("kv --group orders put k v", "created"),
        ("member add node-2", "node-2 voter"),
    ] {
        let (succeeded, said) = run(line);
        assert!(succeeded && said.contains(expected), "{line}: {said}");
    }
}
