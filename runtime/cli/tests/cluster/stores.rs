//! `synod store` on real processes: all levels, a node that restarts alone, and a backup that is restored.

use std::fs;

use super::{Cluster, NAMES, until};

#[test]
#[ignore = "slow"]
fn stores_are_written_without_a_majority_and_restored_from_a_backup() {
    let mut cluster = Cluster::start("");
    cluster.check(
        0,
        &[
            ("store create carts --level best", false, "the levels are strong, quorum"),
            ("store create carts --level quorum --w 1 --r 1", false, "needs w + r > n"),
            ("store create carts --level quorum", true, "created carts: quorum (n 3, w 2, r 2)"),
            ("store create carts --level quorum --r 2", true, "exists already"),
            ("store create locks --level strong", true, "created locks: strong"),
            ("store create notes --level causal --last-writer-wins", true, "causal, last writer wins"),
            ("store status", true, "carts quorum (n 3, w 2, r 2) locks strong"),
            ("store get baskets ada", false, "there is no store baskets"),
            ("store get carts ada", false, "ada has no value"),
            ("store put carts ada tea --w 1", false, "w is 1, and has to be 2 to 3"),
            ("store put carts ada tea", true, "set ada"),
            ("store put carts ada milk --context -", true, "set ada"),
            ("store get carts ada", false, "ada has 2 siblings"),
            ("store put locks a/b one --json", true, "\"context\":"),
            ("store put notes ada first", true, "set ada"),
            ("store put carts bob tea", true, "set bob"),
            ("store delete carts bob", true, "deleted bob"),
        ],
    );
    until("all nodes keep the keys", || {
        let (_, said) = cluster.run_at(1, "store status carts");
        (said.matches("ready").count() == 4).then_some(())
    });
    until("all nodes are reached", || {
        cluster.run_at(1, "store sync notes").1.contains("all replicas agree").then_some(())
    });
    until("a backup is taken", || cluster.run_at(1, "backup all.backup --all").0.then_some(()));

    (0..3).for_each(|place| cluster.kill(place));
    cluster.begin(2);
    cluster
        .check(2, &[("store get notes ada", true, "first"), ("store put notes ada second", true, "set ada")]);
    cluster.kill(2);

    NAMES.iter().for_each(|name| fs::remove_dir_all(cluster.root.path().join(name)).unwrap());
    let (done, said) =
        cluster.run("restore all.backup --config node-1.toml --config node-2.toml --config node-3.toml");
    assert!(done && !said.contains("needs 3 nodes"), "{said}");
    (0..3).for_each(|place| cluster.begin(place));
    cluster.check(
        1,
        &[
            ("store get carts ada --json", true, "[\"dGVh\",\"bWlsaw==\"]"),
            ("store get carts bob", false, "bob has no value"),
            ("store get locks a/b", true, "one"),
            ("store sync notes", true, "agree"),
            ("store get notes ada", true, "first"),
            ("store drop notes", true, "dropped notes"),
            ("store drop notes", false, "there is no store notes"),
        ],
    );
}
