//! The ring follows nodes that join, drain, lose their disks or are removed.

use futures_util::future::join;
use synod::services::members::MemberState;
use synod_store::{Level, NodeState, StoreDefinition, StoreState};

use crate::world::{
    AVAILABLE, FIVE, FOUR, KEYS, THREE, assert_filled, create, fill, peer, run, seconds, store, stores,
    until, until_kept_by, until_problem, until_up, values,
};

#[test]
fn a_node_that_was_away_at_the_creation_gets_its_keys() {
    run(1, &THREE, async |cluster| {
        let a = cluster.node("a").await;
        until_up(&a, 3).await;
        cluster.kill("c");
        create(&a, 3, &AVAILABLE).await;
        fill(&a, &AVAILABLE).await;
        until_problem(&a, "quorum has 2 of its 3 replicas").await;
        cluster.restart("c");
        until_kept_by(&a, &AVAILABLE, &THREE).await;
        cluster.kill("a");
        let c = cluster.node("c").await;
        assert_filled(&c, &AVAILABLE).await;
        assert_eq!(stores(&c).report("quorum").await.unwrap().nodes["c"].keys, KEYS as u64);
    });
}

#[test]
#[ignore = "slow"]
fn replicas_are_in_different_zones_and_a_new_disk_is_refilled() {
    run(2, &FIVE, async |cluster| {
        let a = cluster.node("a").await;
        create(&a, 5, &AVAILABLE).await;
        fill(&a, &AVAILABLE).await;
        let before = stores(&a).report("quorum").await.unwrap();
        assert_eq!(before.nodes["e"].keys, KEYS as u64, "it is alone in the third zone");
        cluster.lose_disk("e");
        cluster.restart("e");
        let e = cluster.node("e").await;
        assert_filled(&e, &[Level::Quorum]).await;
        until_kept_by(&a, &AVAILABLE, &FIVE).await;
        for level in AVAILABLE {
            let report = stores(&a).report(level.as_str()).await.unwrap();
            assert!(report.epoch > before.epoch && report.nodes["e"].keys == KEYS as u64, "{report:?}");
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_drained_node_leaves_its_keys_behind_while_clients_write() {
    run(3, &FOUR, async |cluster| {
        let (a, d) = (cluster.node("a").await, cluster.node("d").await);
        create(&a, 4, &[Level::Quorum, Level::Causal]).await;
        stores(&a).create("eventual", StoreDefinition::new(Level::Eventual).n(1)).await.unwrap();
        fill(&a, &AVAILABLE).await;
        assert!(stores(&a).report("eventual").await.unwrap().nodes["d"].keys > 0);
        // The move waits for this node, so the drain has to.
        cluster.kill("c");
        a.cluster().unwrap().drain("d").await.unwrap();
        until_problem(&a, "cannot finish their move without c").await;
        cluster.sleep(seconds(5)).await;
        assert_eq!(a.cluster().unwrap().view().members[&peer("d")].state, MemberState::Leaving);
        assert_eq!(stores(&a).report("eventual").await.unwrap().state, StoreState::Moving);
        cluster.restart("c");
        let write = async {
            for number in 0..10 {
                store(&d, Level::Causal).write("count", &number.to_string()).await.unwrap();
                cluster.sleep(seconds(1) / 2).await;
            }
        };
        join(write, d.cluster().unwrap().left()).await;
        cluster.kill("d");
        until_kept_by(&a, &AVAILABLE, &THREE).await;
        assert_filled(&a, &AVAILABLE).await;
        assert_eq!(values(&a, Level::Causal, "count").await, ["9"]);

        a.cluster().unwrap().drain("c").await.unwrap();
        until_problem(&a, "c cannot leave, because the store quorum needs 3 nodes").await;
        cluster.sleep(seconds(2)).await;
        assert_eq!(stores(&a).report("quorum").await.unwrap().nodes.len(), 3);
        assert_eq!(stores(&a).report("quorum").await.unwrap().nodes["c"].state, NodeState::Ready);
    });
}

#[test]
#[ignore = "slow"]
fn a_move_ends_although_the_leaving_node_has_lost_its_disk() {
    run(5, &FOUR, async |cluster| {
        let a = cluster.node("a").await;
        create(&a, 4, &AVAILABLE).await;
        fill(&a, &AVAILABLE).await;
        cluster.kill("c");
        a.cluster().unwrap().drain("d").await.unwrap();
        until_problem(&a, "cannot finish their move without c").await;
        cluster.lose_disk("d");
        // The restart calls the drain off. The next one begins before the ring has the new disk.
        let view = a.cluster().unwrap().view();
        cluster.restart("d");
        let incarnation = view.members[&peer("d")].incarnation;
        while a.cluster().unwrap().view().members[&peer("d")].incarnation == incarnation {
            cluster.sleep(seconds(1) / 100).await;
        }
        a.cluster().unwrap().drain("d").await.unwrap();
        cluster.restart("c");
        until_kept_by(&a, &AVAILABLE, &THREE).await;
        assert_filled(&a, &AVAILABLE).await;
    });
}

#[test]
#[ignore = "slow"]
fn the_loss_of_too_many_replicas_waits_for_the_operator() {
    run(4, &FIVE, async |cluster| {
        let a = cluster.node("a").await;
        create(&a, 5, &[Level::Quorum]).await;
        fill(&a, &[Level::Quorum]).await;
        ["d", "e"].iter().for_each(|name| cluster.kill(name));
        for name in ["d", "e"] {
            until("it is removed", async || a.cluster().unwrap().remove(name).await.is_ok()).await;
        }
        let is_stuck = async || {
            stores(&a).report("quorum").await.unwrap().problems.concat().contains("accept-loss quorum")
        };
        until("the store lacks sources", is_stuck).await;
        cluster.sleep(seconds(3)).await;
        assert_eq!(stores(&a).report("quorum").await.unwrap().state, StoreState::Moving);
        stores(&a).accept_loss("quorum").await.unwrap();
        until_kept_by(&a, &[Level::Quorum], &THREE).await;
        assert_filled(&a, &[Level::Quorum]).await;
    });
}
