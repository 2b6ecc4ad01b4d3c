//! Backups and restores that go wrong: the messages name the cause, and their advice works.

use std::time::Duration;

use synod::Node;
use synod::node::RestoreOptions;
use synod::services::backup::ClusterBackupOptions;
use synod::services::entities::{ClusterEntities, WithoutReplica};
use synod::services::members::Cluster;
use tokio::time::sleep;

use crate::entities::backup::back_up;
use crate::entities::ledger::{Add, Count, Note};
use crate::entities::world::{HOSTS, NAMES, TIMEOUT, World, run_cluster};

const VOTER: &[&str] = &["e"];

/// A backup with one note.
async fn noted(world: &World) -> Vec<u8> {
    world.rest().await;
    world.ledger("writer", "one").ask(Add(Note { writer: 1, number: 1 })).await.unwrap();
    back_up(&world.node("writer"), ClusterBackupOptions::default()).await.expect("nothing fails")
}

async fn has_the_note(world: &World) {
    sleep(TIMEOUT).await;
    assert_eq!(world.ledger("writer", "one").ask(Count).deadline(TIMEOUT).await, Ok(1));
}

async fn failure(node: &Node, seconds: u64) -> String {
    let mut options = ClusterBackupOptions::default();
    options.timeout = Duration::from_secs(seconds);
    back_up(node, options).await.unwrap_err().to_string()
}

#[test]
#[ignore = "slow"]
fn shards_go_on_from_the_only_voter_that_was_restored() {
    run_cluster(&NAMES, 1, |world| async move {
        let file = noted(&world).await;
        let world = world.restore(&NAMES, &["a"], &file, &RestoreOptions::default()).await;
        sleep(TIMEOUT).await;
        for name in NAMES {
            let problems = world.node(name).problems().await;
            let text = &problems.iter().find(|it| it.service == "shards").unwrap().text;
            assert!(text.contains("were not restored") && text.contains("recover --shards"), "{text}");
        }
        let text = world.node("b").restored_part("entities/default").await.err().unwrap().to_string();
        assert!(text.contains("stop ALL nodes"), "{text}");
        world.node("a").cluster().unwrap().recover_shards(&[], WithoutReplica::Wait).await.unwrap();
        has_the_note(&world).await;
        world.rest().await;
        assert_eq!(world.node("a").problems().await, []);
    });
}

#[test]
#[ignore = "slow"]
fn a_host_without_a_vote_is_restored_alone() {
    run_cluster(&NAMES, 2, |world| async move {
        let (file, options) = (noted(&world).await, RestoreOptions::default());
        let world = world.restore_apart(VOTER, &["d"], VOTER, &file, &options).await;
        sleep(TIMEOUT).await;
        world.kill("d");
        world.restore_disk("d", &file, &options).await;
        world.start("d").await;
        has_the_note(&world).await;
    });
}

#[test]
#[ignore = "slow"]
fn a_restarted_node_without_shards_waits_for_a_host_of_a_restored_pool() {
    run_cluster(&NAMES, 5, |world| async move {
        let (file, options) = (noted(&world).await, RestoreOptions::default());
        let world = world.restore_apart(VOTER, &["d"], VOTER, &file, &options).await;
        sleep(TIMEOUT).await;
        // A new disk alone would keep the node unready.
        world.kill("writer");
        world.start("writer").await;
        for _ in 0..2 {
            sleep(TIMEOUT).await;
            assert_eq!(world.node("writer").readiness().await.unwrap_err().service, "shards");
        }
        world.kill("d");
        world.restore_disk("d", &file, &options).await;
        world.start("d").await;
        has_the_note(&world).await;
        assert_eq!(world.node("writer").readiness().await, Ok(()));
    });
}

#[test]
#[ignore = "slow"]
fn a_backup_names_the_shards_without_a_majority() {
    run_cluster(&HOSTS, 3, |world| async move {
        world.rest().await;
        world.entities().shards().await[0].nodes[1..].iter().for_each(|name| world.kill(name));
        sleep(TIMEOUT).await;
        for seconds in [5, 30] {
            let text = failure(&world.node("writer"), seconds).await;
            assert!(text.contains("default/0") && text.contains("synod recover --shards"), "{text}");
        }
    });
}

#[test]
fn a_backup_names_a_restored_pool_that_no_node_hosts() {
    run_cluster(&NAMES, 4, |world| async move {
        let (file, options) = (noted(&world).await, RestoreOptions::default());
        let world = world.restore(VOTER, VOTER, &file, &options).await;
        world.kill("writer");
        world.kill("e");
        world.restore_disk("e", &file, &options).await;
        let node = world.boot("e").await;
        Cluster::found(&node, VOTER).await.expect("the cluster is founded");
        sleep(TIMEOUT).await;
        let text = failure(&node, 5).await;
        assert!(text.contains("entities/default was restored, and its hosts have not started"), "{text}");
    });
}
