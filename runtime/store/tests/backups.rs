//! Stores in a backup of the whole cluster, after its restore, and after a recovery.

use std::cell::Cell;
use std::path::Path;

use futures_util::future::{join, join_all};
use synod::Node;
use synod::node::{BackupError, NodeOperations, RestoreOptions};
use synod::services::backup::{ArchiveReader, ClusterBackupOptions};
use synod::services::members::DepartureError;
use synod::sim::SimCluster;
use synod_store::{Level, StoreContext, StoreDefinition};

use crate::world::{
    AVAILABLE, FIVE, THREE, assert_filled, create, fill, peer, run, seconds, store, stores, until,
    until_kept_by, until_problem, values,
};

async fn back_up(node: &Node) -> Result<Vec<u8>, BackupError> {
    let mut options = ClusterBackupOptions::default();
    options.timeout = seconds(8);
    let (mut backup, mut file) = (node.backup_all(options).await?, Vec::new());
    while let Some(piece) = backup.next().await? {
        file.extend_from_slice(&piece);
    }
    Ok(file)
}

/// The size of the registers in a new backup.
async fn register_bytes(node: &Node) -> u64 {
    let file = back_up(node).await.unwrap();
    let parts = ArchiveReader::open(&file[..], Path::new("backup")).unwrap().verify().unwrap().parts;
    parts.iter().find(|part| part.name == "registers/default").unwrap().bytes
}

#[test]
fn a_dropped_strong_store_leaves_no_key_in_the_registers_and_takes_no_other() {
    run(3, &THREE, async |cluster| {
        let a = cluster.node("a").await;
        create(&a, 3, &[Level::Strong]).await;
        a.default_registers().put("own", "value").await.unwrap();
        let before = register_bytes(&a).await;
        fill(&a, &[Level::Strong]).await;
        assert!(register_bytes(&a).await > 2 * before);
        stores(&a).drop_store(Level::Strong.as_str()).await.unwrap();
        assert!(register_bytes(&a).await < 2 * before);
        assert_eq!(a.default_registers().get("own").await.unwrap().value.unwrap(), "value");
    });
}

/// The members that a new backup names as silent.
pub(crate) async fn silent_in_backup(node: &Node) -> Vec<String> {
    let file = back_up(node).await.unwrap();
    ArchiveReader::open(&file[..], Path::new("backup")).unwrap().verify().unwrap().silent
}

/// Ends all nodes, and starts the voters from a backup.
async fn restore(cluster: &SimCluster, file: &[u8]) {
    cluster.simulation().names().iter().for_each(|name| cluster.lose_disk(name.as_str()));
    let voters = THREE.map(peer);
    for name in &voters {
        let env = cluster.simulation().boot(name);
        synod::sim::restore(&env, (name, &voters), file, &RestoreOptions::default()).await.unwrap();
        cluster.simulation().kill(name);
    }
    THREE.iter().for_each(|name| cluster.restart(name));
}

#[test]
#[ignore = "slow"]
fn five_nodes_are_restored_as_three_with_their_siblings() {
    run(1, &FIVE, async |cluster| {
        let d = cluster.node("d").await;
        create(&d, 5, &Level::ALL).await;
        let (nothing, text) = (StoreContext::default(), "text".to_owned());
        for level in AVAILABLE {
            let store = store(&d, level);
            for value in ["one", "two"] {
                store.write("siblings", &value.to_owned()).context(&nothing).await.unwrap();
            }
            let written = store.write("deleted", &text).await.unwrap();
            store.delete("deleted").context(&written).await.unwrap();
        }
        let token = store(&d, Level::Causal).read("siblings").await.unwrap().context;
        fill(&d, &Level::ALL).await;
        cluster.kill("e");
        let file = back_up(&d).await.unwrap();
        store(&d, Level::Quorum).write("later", &text).await.unwrap();

        restore(&cluster, &file).await;
        let b = cluster.node("b").await;
        let first = store(&b, Level::Quorum).read("key-0").timeout(seconds(30)).await;
        assert_eq!(first.unwrap().values, ["key-0"], "a request waits for the restore");
        until_kept_by(&b, &Level::ALL, &THREE).await;
        assert_filled(&b, &Level::ALL).await;
        for level in AVAILABLE {
            assert_eq!(values(&b, level, "siblings").await, ["one", "two"], "{level}");
            assert!(
                values(&b, level, "deleted").await.is_empty() && values(&b, level, "later").await.is_empty()
            );
        }
        let refusal = store(&b, Level::Causal).read("siblings").context(&token).await.unwrap_err();
        assert!(refusal.to_string().contains("before a restore"));
        until("the parts are deleted", async || matches!(b.restored_part("stores/causal").await, Ok(None)))
            .await;
    });
}

#[test]
#[ignore = "slow"]
fn a_backup_has_all_pages_of_all_nodes_or_fails() {
    run(2, &FIVE, async |cluster| {
        let a = cluster.node("a").await;
        create(&a, 5, &[]).await;
        stores(&a).create("quorum", StoreDefinition::new(Level::Quorum).n(1)).await.unwrap();
        let (written, keys) = (store(&a, Level::Quorum), Vec::from_iter((0..1_400).map(|it| it.to_string())));
        join_all(keys.iter().map(async |key| written.write(key, key).await.unwrap())).await;
        assert!(stores(&a).report("quorum").await.unwrap().nodes.values().any(|it| it.keys > 256));
        let file = back_up(&a).await.unwrap();
        cluster.kill("e");
        let refusal = back_up(&a).await.unwrap_err().to_string();
        assert!(refusal.contains("some keys may be only on e"), "{refusal}");

        restore(&cluster, &file).await;
        let a = cluster.node("a").await;
        until_kept_by(&a, &[Level::Quorum], &THREE).await;
        assert_eq!(
            stores(&a).report("quorum").await.unwrap().nodes.values().map(|it| it.keys).sum::<u64>(),
            1_400
        );
    });
}

#[test]
#[ignore = "slow"]
fn a_causal_backup_has_the_articles_that_its_index_names() {
    run(5, &THREE, async |cluster| {
        let a = cluster.node("a").await;
        create(&a, 3, &[Level::Causal]).await;
        let (blog, is_done) = (store(&a, Level::Causal), Cell::new(false));
        join_all(
            (0..600).map(|it| format!("filler-{it}")).map(async |key| blog.write(&key, &key).await.unwrap()),
        )
        .await;
        let publish = async {
            for article in (0..).map(|it| format!("article-{it}")).take_while(|_| !is_done.get()) {
                blog.write(&article, &article).await.unwrap();
                blog.write("newest", &article).await.unwrap();
            }
        };
        let backup = async {
            let file = back_up(&a).await.unwrap();
            is_done.set(true);
            file
        };
        restore(&cluster, &join(publish, backup).await.1).await;
        let b = cluster.node("b").await;
        until_kept_by(&b, &[Level::Causal], &THREE).await;
        let newest = values(&b, Level::Causal, "newest").await;
        assert_eq!(values(&b, Level::Causal, &newest[0]).await, newest);
    });
}

#[test]
#[ignore = "slow"]
fn a_recovered_cluster_keeps_the_keys_of_its_disks() {
    run(3, &FIVE, async |cluster| {
        let a = cluster.node("a").await;
        create(&a, 5, &Level::ALL).await;
        fill(&a, &Level::ALL).await;
        THREE.iter().for_each(|name| cluster.kill(name));
        let env = cluster.simulation().boot(&peer("a"));
        synod::sim::recover(&env, &peer("a"), "default").await.unwrap();
        cluster.restart("a");
        let a = cluster.node("a").await;
        for name in ["b", "c"] {
            let is_gone = |it| matches!(it, Ok(_) | Err(DepartureError::Unknown(_)));
            until("it is removed", async || is_gone(a.cluster().unwrap().remove(name).await)).await;
        }
        until("the loss is accepted", async || stores(&a).accept_loss("quorum").await.is_ok()).await;
        until_kept_by(&a, &AVAILABLE, &["a", "d", "e"]).await;
        assert_filled(&cluster.node("d").await, &Level::ALL).await;
    });
}

#[test]
fn siblings_beyond_the_limit_of_a_write_are_reported_after_a_restore() {
    run(4, &THREE, async |cluster| {
        let (a, c, nothing) = (cluster.node("a").await, cluster.node("c").await, StoreContext::default());
        create(&a, 3, &[Level::Causal]).await;
        store(&c, Level::Causal).sync().await.unwrap();
        cluster.partition(&["c"]);
        for (node, number) in [&a, &c].into_iter().cycle().zip(0..66) {
            store(node, Level::Causal).write("key", &number.to_string()).context(&nothing).await.unwrap();
        }
        cluster.heal();
        until("the siblings meet", async || values(&a, Level::Causal, "key").await.len() == 66).await;
        restore(&cluster, &back_up(&a).await.unwrap()).await;
        let a = cluster.node("a").await;
        until_problem(&a, "beyond the limits of their keys (2)").await;
        stores(&a).accept_loss("causal").await.unwrap();
        until("the problem is gone", async || a.problems().await.iter().all(|it| it.service != "stores"))
            .await;
    });
}

#[test]
fn stores_and_registers_refuse_writes_while_the_cluster_is_closed() {
    run(1, &THREE, async |cluster| {
        let (a, text) = (cluster.node("a").await, "text".to_owned());
        create(&a, 3, &Level::ALL).await;
        assert!(a.cluster().unwrap().close_for_writes().await.unwrap().is_empty());
        let refusal = a.default_registers().put("key", "value").await.unwrap_err();
        assert_eq!(refusal.outcome, synod::protocols::Outcome::NotExecuted);
        for level in Level::ALL {
            let error = store(&a, level).write("key", &text).await.unwrap_err();
            assert!(error.outcome == refusal.outcome && error.to_string().contains("closed"), "{error}");
        }
        a.cluster().unwrap().open_for_writes().await.unwrap();
        for level in Level::ALL {
            store(&a, level).write("key", &text).await.unwrap();
        }
    });
}
