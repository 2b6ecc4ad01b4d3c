//! Missing volumes and lost replicas: what the stores keep, and what a node reports meanwhile.

use synod::Node;
use synod::node::{CopyState, NodeOperations};
use synod::services::Service;
use synod::services::verdict::Absence;
use synod_store::{Level, StoreDefinition};

use crate::restarts::exchange_keys;
use crate::world::{
    AVAILABLE, FOUR, THREE, assert_filled, create, fill, run, seconds, store, stores, until, until_kept_by,
    until_problem, until_up, values,
};

async fn own_copies(node: &Node) -> Vec<CopyState> {
    stores(node).facts().await.iter().filter_map(|set| set.own).collect()
}

#[test]
fn a_store_without_any_copy_says_so_until_the_volume_is_back_or_given_up() {
    run(1, &["a"], async |cluster| {
        let a = cluster.node("a").await;
        create(&a, 1, &[Level::Causal]).await;
        for level in [Level::Quorum, Level::Eventual] {
            stores(&a).create(level.as_str(), StoreDefinition::new(level).n(1)).await.unwrap();
        }
        fill(&a, &AVAILABLE).await;
        let lose_keys = async || {
            let volume = exchange_keys(&cluster, "a", Some(&Vec::new()));
            let a = cluster.node("a").await;
            for level in [Level::Causal, Level::Eventual, Level::Quorum] {
                assert!(store(&a, level).read("key-0").await.is_err(), "{level}");
                until_problem(&a, &format!("the store {level} has lost too many replicas")).await;
            }
            (a, volume)
        };
        exchange_keys(&cluster, "a", Some(&lose_keys().await.1));
        let a = cluster.node("a").await;
        cluster.sleep(seconds(3)).await;
        until_kept_by(&a, &AVAILABLE, &["a"]).await;
        assert_filled(&a, &AVAILABLE).await;

        let (a, _) = lose_keys().await;
        for level in AVAILABLE {
            stores(&a).accept_loss(level.as_str()).await.unwrap();
            until_kept_by(&a, &[level], &["a"]).await;
            assert!(values(&a, level, "key-0").await.is_empty());
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_node_with_a_new_disk_is_not_ready_before_it_counts() {
    run(2, &FOUR, async |cluster| {
        let (a, levels) = (cluster.node("a").await, [Level::Quorum, Level::Eventual]);
        create(&a, 4, &levels).await;
        fill(&a, &levels).await;
        cluster.kill("c");
        cluster.lose_disk("d");
        cluster.restart("d");
        let d = cluster.node("d").await;
        until_problem(&d, "cannot finish their move without c").await;
        cluster.sleep(seconds(5)).await;
        assert!(stores(&d).readiness().await.is_err() && stores(&a).readiness().await.is_ok());
        assert_eq!(own_copies(&d).await, [CopyState::Behind; 2]);
        cluster.restart("c");
        until("d is ready", async || stores(&d).readiness().await.is_ok()).await;
        assert_eq!(own_copies(&d).await, [CopyState::Current; 2]);
        until("d may go", async || a.verdict().await.may_stop(&["d"], Absence::Permanent).is_ok()).await;
        let reasons = a.verdict().await.may_stop(&["c", "d"], Absence::Temporary).unwrap_err();
        assert!(reasons.concat().contains("store quorum"), "{reasons:?}");
    });
}

#[test]
#[ignore = "slow"]
fn the_removal_of_a_dead_node_needs_no_further_word_if_all_replicas_have_each_write() {
    run(3, &FOUR, async |cluster| {
        let a = cluster.node("a").await;
        until_up(&a, 4).await;
        stores(&a).create("quorum", StoreDefinition::new(Level::Quorum).w(3).r(1)).await.unwrap();
        fill(&a, &[Level::Quorum]).await;
        cluster.kill("d");
        until("it is removed", async || a.cluster().unwrap().remove("d").await.is_ok()).await;
        until_kept_by(&a, &[Level::Quorum], &THREE).await;
        assert_filled(&a, &[Level::Quorum]).await;
    });
}
