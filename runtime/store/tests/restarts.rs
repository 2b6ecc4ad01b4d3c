//! Stores after restarts, with and without a majority of the first map.

use std::path::{Path, PathBuf};

use synod::internal::wire::address::MachineId;
use synod::sim::SimCluster;
use synod_store::{Level, NodeState, StoreCause, StoreDefinition};

use crate::backups::silent_in_backup;
use crate::world::{
    AVAILABLE, FIVE, FOUR, KEYS, THREE, assert_filled, create, fill, peer, run, seconds, store, stores,
    until, until_kept_by, until_problem, values,
};

#[test]
#[ignore = "slow"]
fn all_keys_outlast_a_restart_of_all_nodes() {
    run(1, &FIVE, async |cluster| {
        let d = cluster.node("d").await;
        create(&d, 5, &Level::ALL).await;
        fill(&d, &Level::ALL).await;
        let epoch = stores(&d).report("quorum").await.unwrap().epoch;
        FIVE.iter().for_each(|name| cluster.kill(name));
        FIVE.iter().for_each(|name| cluster.restart(name));
        cluster.sleep(seconds(3)).await;
        let e = cluster.node("e").await;
        assert_filled(&e, &Level::ALL).await;
        assert_eq!(stores(&e).report("quorum").await.unwrap().epoch, epoch, "no disk has changed");
    });
}

#[test]
fn a_store_that_needs_a_node_which_is_down_is_a_problem_of_the_others() {
    run(3, &THREE, async |cluster| {
        let a = cluster.node("a").await;
        stores(&a).create("quorum", StoreDefinition::new(Level::Quorum).n(3).w(3).r(1)).await.unwrap();
        until_kept_by(&a, &[Level::Quorum], &THREE).await;
        cluster.kill("c");
        until_problem(&a, "may lack a quorum for some keys without c").await;
        cluster.restart("c");
        until("the problem is gone", async || a.problems().await.iter().all(|it| it.service != "stores"))
            .await;
    });
}

#[test]
#[ignore = "slow"]
fn nodes_without_a_vote_serve_after_a_restart_without_any_voter() {
    run(2, &FIVE, async |cluster| {
        let d = cluster.node("d").await;
        create(&d, 5, &[Level::Strong, Level::Causal, Level::Eventual]).await;
        let quorum = StoreDefinition::new(Level::Quorum).n(5).w(4).r(2);
        stores(&d).create("quorum", quorum).await.unwrap();
        fill(&d, &AVAILABLE).await;
        FIVE.iter().for_each(|name| cluster.kill(name));
        ["d", "e"].iter().for_each(|name| cluster.restart(name));
        let (d, e) = (cluster.node("d").await, cluster.node("e").await);
        assert_eq!(stores(&e).create("quorum", quorum).await, Ok(false));
        assert_filled(&e, &[Level::Quorum, Level::Causal]).await;
        for level in [Level::Causal, Level::Eventual] {
            store(&d, level).write("new", &"value".to_owned()).w(2).await.unwrap();
            assert_eq!(values(&e, level, "new").await, ["value"]);
        }
        assert!(store(&d, Level::Strong).read("key").timeout(seconds(1)).await.is_err());
        assert!(stores(&d).create("new", quorum).await.is_err());
        let report = stores(&d).report("quorum").await.unwrap();
        assert_eq!(
            report.problems,
            ["the store quorum may lack a quorum for some keys without a, b, c: start them"]
        );
        let report = stores(&d).report("strong").await.unwrap();
        assert_eq!(report.problems, ["the store strong has no majority without a, b, c: start them"]);

        ["a", "b"].iter().for_each(|name| cluster.restart(name));
        let a = cluster.node("a").await;
        for level in [Level::Causal, Level::Eventual] {
            until("the others are reached", async || {
                store(&a, level).sync().await.is_ok_and(|it| it.missed == ["c"])
            })
            .await;
            assert_eq!(values(&a, level, "new").await, ["value"]);
        }
    });
}

#[test]
fn a_dropped_store_is_deleted_also_at_a_node_that_was_away() {
    run(3, &THREE, async |cluster| {
        let (a, levels) = (cluster.node("a").await, [Level::Strong, Level::Quorum, Level::Causal]);
        create(&a, 3, &levels).await;
        fill(&a, &levels).await;
        let machine = MachineId::of("synod.stores", "dropped");
        cluster.kill("c");
        for level in levels {
            stores(&a).drop_store(level.as_str()).await.unwrap();
            assert!(matches!(
                store(&a, level).read("key-0").await.unwrap_err().cause,
                StoreCause::NotFound(_)
            ));
        }
        for level in [Level::Strong, Level::Causal] {
            assert_eq!(stores(&a).create(level.as_str(), StoreDefinition::new(level)).await, Ok(true));
            store(&a, level).write("new", &"value".to_owned()).await.unwrap();
        }
        cluster.restart("c");
        let c = cluster.node("c").await;
        until_kept_by(&a, &[Level::Causal], &THREE).await;
        let causal = store(&c, Level::Causal);
        until("all agree", async || causal.sync().await.is_ok_and(|it| it.missed.is_empty())).await;
        assert!(stores(&c).list().keys().eq(["causal", "strong"]));
        for level in [Level::Strong, Level::Causal] {
            assert!(values(&c, level, "key-0").await.is_empty(), "{level}");
        }
        let keys = c.keys().await.unwrap();
        let names = keys.scan(machine, &[], None, 10);
        let machines = names.iter().flat_map(|name| {
            ["store.quorum", "store.causal"]
                .map(|protocol| MachineId::of(protocol, str::from_utf8(name).unwrap()))
        });
        let machines: Vec<_> = machines.filter(|it| keys.len(*it) >= KEYS).collect();
        assert_eq!(machines.len(), 2);

        THREE.iter().for_each(|name| cluster.kill(name));
        cluster.restart("c");
        let c = cluster.node("c").await;
        assert_eq!(values(&c, Level::Causal, "new").await, ["value"]);
        let keys = c.keys().await.unwrap();
        assert!(machines.into_iter().chain([machine]).all(|it| keys.is_empty(it)));
    });
}

pub(crate) type Files = Vec<(PathBuf, Vec<u8>)>;

/// Restarts a node, with these files as its keyed store if there are any. Returns the files that it had.
pub(crate) fn exchange_keys(cluster: &SimCluster, node: &str, files: Option<&Files>) -> Files {
    cluster.kill(node);
    let (disk, folder) = (cluster.simulation().boot(&peer(node)).disk.unwrap(), Path::new("keys"));
    let take = |name: PathBuf| {
        let path = folder.join(name);
        let file = disk.open(&path, false).unwrap();
        let mut bytes = vec![0; file.length().unwrap() as usize];
        file.read_at(0, &mut bytes).unwrap();
        disk.remove(&path).unwrap();
        (path, bytes)
    };
    let before: Files = disk.list(folder).unwrap().into_iter().map(take).collect();
    for (path, bytes) in files.unwrap_or(&before) {
        let file = disk.open(path, true).unwrap();
        file.write_at(0, bytes).and_then(|()| file.sync()).unwrap();
    }
    disk.sync_directory(folder).unwrap();
    cluster.restart(node);
    before
}

#[test]
#[ignore = "slow"]
fn an_older_copy_of_a_disk_loses_no_write_and_revives_no_key() {
    run(4, &FOUR, async |cluster| {
        let (a, d) = (cluster.node("a").await, cluster.node("d").await);
        create(&a, 4, &AVAILABLE).await;
        fill(&d, &AVAILABLE).await;
        let copy = exchange_keys(&cluster, "d", None);
        let d = cluster.node("d").await;
        until_kept_by(&d, &AVAILABLE, &FOUR).await;
        let keys = || (0..KEYS).map(|number| format!("key-{number}"));
        for (level, key) in AVAILABLE.into_iter().flat_map(|level| keys().map(move |key| (level, key))) {
            store(&d, level).delete(&key).await.unwrap();
        }
        for level in AVAILABLE {
            let nodes = async || stores(&a).report(level.as_str()).await.unwrap().nodes.into_values();
            until("the tombstones go", async || nodes().await.all(|it| it.keys + it.tombstones == 0)).await;
        }

        exchange_keys(&cluster, "d", Some(&copy));
        let d = cluster.node("d").await;
        store(&d, Level::Causal).write("new", &"value".to_owned()).await.unwrap();
        until_problem(&d, "d runs on an older copy of its directory, so the store quorum").await;
        until_problem(&d, "d runs on an older copy of its directory, so the store eventual").await;
        for level in AVAILABLE {
            store(&d, level).sync().await.unwrap();
            for key in keys() {
                assert!(values(&d, level, &key).await.is_empty(), "{level} {key}");
            }
        }
        assert_eq!(values(&a, Level::Causal, "new").await, ["value"]);
        assert_eq!(stores(&a).report("quorum").await.unwrap().nodes["d"].state, NodeState::Outdated);
        assert_eq!(silent_in_backup(&a).await, ["d"]);

        stores(&a).accept_loss("eventual").await.unwrap();
        until_kept_by(&a, &[Level::Eventual], &FOUR).await;
        cluster.lose_disk("d");
        cluster.restart("d");
        until_kept_by(&a, &AVAILABLE, &FOUR).await;
        assert!(stores(&a).report("quorum").await.unwrap().nodes.values().all(|it| it.keys == 0));
    });
}
