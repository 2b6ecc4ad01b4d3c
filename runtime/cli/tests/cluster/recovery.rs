//! `synod recover --shards` on real processes, after the first map was recovered.

use super::{Cluster, until};

#[test]
#[ignore = "slow"]
fn the_shards_of_a_recovered_node_go_on_after_the_operator_has_agreed() {
    let mut cluster = Cluster::start_with("", &["--chaos-entities"]);
    let access = |cluster: &Cluster, body: &str| {
        let ask = || cluster.request(2, "POST", "/entities/cell/one/chaos.Access", body);
        until("the entity answers", || ask().filter(|(status, _)| *status == 200)).1
    };
    let address = format!("--addr {}", cluster.address(2));
    access(&cluster, r#"{"Write":7}"#);
    until("all shards have a host", || cluster.run(&format!("shards {address}")).0.then_some(()));
    let (done, said) =
        cluster.run(&format!("nodes may-stop node-1 --for-good --wait --timeout 120 {address}"));
    assert!(done && said.contains("node-1 may stop for good"), "{said}");
    // Without node-1, every write needs node-3.
    cluster.kill(0);
    cluster.put(&[2], "node-3 has the placement");
    access(&cluster, r#"{"Write":8}"#);
    until("all shards have a host, and lack a replica", || {
        let (done, said) = cluster.run(&format!("shards {address}"));
        (!done && said.contains("8 shards have no working copy on node-1")).then_some(())
    });
    let (done, said) = cluster.run(&format!("nodes may-stop node-2 {address}"));
    assert!(!done && said.contains("8 shards would have no quorum"), "{said}");
    (1..3).for_each(|place| cluster.kill(place));

    let (done, said) = cluster.run("recover --config node-3.toml --yes");
    assert!(done && said.contains("8 shards of entities lose their majority, and 0 of them"), "{said}");
    cluster.begin(2);
    let recover = |more: &str| cluster.run(&format!("recover --shards {address} --timeout 120{more}"));
    until("all replicas run", || {
        let said = recover(" --lost node-1,node-2").1;
        (said.matches("goes on from node-3").count() == 8).then_some(())
    });
    for (more, succeeds, words) in [
        (" --yes", false, "8 shards wait for nodes that do not answer"),
        (" --lost node-9", false, "no node called node-9"),
        (" --lost node-1,node-2", false, "nothing was changed"),
        (" --lost node-1,node-2 --yes", true, "Messages may be doubled"),
        (" --lost node-1,node-2 --yes --empty", true, "No shard has lost its majority"),
    ] {
        let (done, said) = recover(more);
        assert!(done == succeeds && said.contains(words), "{more}: {said}");
        assert_eq!(
            said.contains(&format!("--floor {}", 2_u64 << 40)),
            words.contains("doubled"),
            "{more}: {said}"
        );
    }
    assert_eq!(access(&cluster, r#""Read""#), "8");
}
