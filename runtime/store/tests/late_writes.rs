//! A node that returns to a causal store with writes from before its removal.

use synod_store::{Conflicts, Level, StoreDefinition};

use crate::world::{FOUR, THREE, create, run, store, stores, until, until_kept_by, until_problem, values};

#[test]
fn a_removed_node_is_outdated_and_keeps_its_writes_until_the_operator_decides() {
    run(1, &FOUR, async |cluster| {
        let (a, d, level) = (cluster.node("a").await, cluster.node("d").await, Level::Causal);
        create(&a, 4, &[]).await;
        stores(&a)
            .create("causal", StoreDefinition::new(level).conflicts(Conflicts::LastWriterWins))
            .await
            .unwrap();
        until_kept_by(&d, &[level], &FOUR).await;
        cluster.partition(&["d"]);
        for key in ["deleted", "only"] {
            store(&d, level).write(key, &"apart".to_owned()).await.unwrap();
        }
        cluster.kill("d");
        until("d is removed", async || a.cluster().unwrap().remove("d").await.is_ok()).await;
        until_kept_by(&a, &[level], &THREE).await;
        store(&a, level).delete("deleted").await.unwrap();
        let report = async || stores(&a).report("causal").await.unwrap();
        until("the tombstone goes", async || report().await.nodes.values().all(|it| it.tombstones == 0))
            .await;

        cluster.heal();
        cluster.restart("d");
        until_problem(&cluster.node("d").await, "store accept-loss causal").await;
        assert!(values(&a, level, "deleted").await.is_empty());
        until("the writes are accepted", async || stores(&a).accept_loss("causal").await.is_ok()).await;
        until("they spread", async || values(&a, level, "only").await == ["apart"]).await;
        until_kept_by(&a, &[level], &FOUR).await;
    });
}
