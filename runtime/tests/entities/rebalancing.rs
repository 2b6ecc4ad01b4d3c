//! Shards follow the members of a cluster, and their entities keep everything.

use std::time::Duration;

use synod::prelude::*;
use synod::services::entities::{EntityOptions, Kinds, PlacementError};
use tokio::time::sleep;

use crate::entities::ledger::{Add, Count, Ledgers, Note};
use crate::entities::world::{NAMES, SHARDS, TIMEOUT, World, run_cluster};
use crate::sim_nodes::named;

/// Adds a note to ledgers in all shards, which have so many then.
async fn add_to_all(world: &World, through: &str, number: u32) {
    for id in 0..24 {
        let added = world.ledger(through, &id.to_string()).ask(Add(Note { writer: 0, number }));
        assert_eq!(added.deadline(TIMEOUT).await, Ok(number), "ledger {id}");
    }
}

#[test]
#[ignore = "slow"]
fn a_new_node_gets_what_the_dry_run_said_and_a_drained_one_gets_it_again() {
    run_cluster(&NAMES, 1, |world| async move {
        add_to_all(&world, "writer", 1).await;
        let entities = world.entities();
        let plan = entities.plan(&["d"], &[]).await.unwrap();
        let share = plan.nodes[3].will_keep as u64;
        assert!(share > 0 && plan.moves.len() as u64 == share);
        assert_eq!(entities.plan(&[], &[]).await.unwrap().moves, []);
        world.start("d").await;
        assert_eq!((world.rest().await, world.gauge("d", "synod_shards_kept")), (share, share));
        add_to_all(&world, "d", 2).await;

        entities.drain("a").await.unwrap();
        world.rest().await;
        assert_eq!(world.gauge("a", "synod_shards_kept"), 0);
        add_to_all(&world, "a", 3).await;
        entities.undrain("a").await.unwrap();
        world.rest().await;
        assert_eq!(world.gauge("a", "synod_shards_kept"), plan.nodes[0].will_keep as u64);
        for (number, name) in (4..).zip(["a", "b", "c", "d"]) {
            world.kill(name);
            add_to_all(&world, "writer", number).await;
            world.start(name).await;
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_rolling_restart_moves_nothing_and_moves_wait_until_a_dead_host_is_removed() {
    run_cluster(&NAMES, 2, |world| async move {
        world.start("d").await;
        let moves = world.rest().await;
        for (number, name) in (1..).zip(["a", "b", "c", "d"]) {
            world.node(name).shutdown(Duration::from_secs(1)).await;
            world.kill(name);
            add_to_all(&world, "writer", number).await;
            sleep(Duration::from_secs(10)).await;
            world.start(name).await;
            assert_eq!(world.rest().await, moves, "after the restart of {name}");
        }
        world.kill("d");
        sleep(Duration::from_secs(3)).await;
        world.start("e").await;
        sleep(TIMEOUT).await;
        assert_eq!(world.entities().plan(&[], &[]).await.unwrap().waiting_for, ["d"]);
        assert_eq!(world.gauge("e", "synod_shards_kept"), 0);
        world.node("a").cluster().unwrap().remove("d").await.unwrap();
        world.rest().await;
        world.kill("a");
        add_to_all(&world, "writer", 5).await;
        // It has old replicas on its disk.
        world.start("a").await;
        world.start("d").await;
        world.rest().await;
        assert!(world.gauge("d", "synod_shards_kept") > 0);
        add_to_all(&world, "d", 6).await;
    });
}

#[test]
fn a_single_founder_hands_everything_over_before_it_leaves() {
    run_cluster(&["a"], 3, |world| async move {
        add_to_all(&world, "writer", 1).await;
        assert_eq!(world.entities().drain("a").await, Err(PlacementError::Last("a".into())));
        assert_eq!(world.entities().drain("b").await, Err(PlacementError::Unknown("b".into())));
        world.start("b").await;
        let cluster = world.node("a").cluster().unwrap();
        cluster.drain("a").await.unwrap();
        cluster.left().await;
        world.kill("a");
        add_to_all(&world, "writer", 2).await;
        assert_eq!(world.gauge("b", "synod_shards_kept"), u64::from(SHARDS));
    });
}

#[test]
#[ignore = "slow"]
fn a_host_that_lost_its_disk_founds_nothing_and_is_filled_again() {
    // The first map is on a node that stays, so that the one founder of the shards can lose its disk.
    run_cluster(&["d"], 4, |world| async move {
        add_to_all(&world, "writer", 1).await;
        world.start("b").await;
        world.start("c").await;
        world.rest().await;
        for (number, name) in (2..).zip(["d", "b", "c"]) {
            world.kill(name);
            assert!(world.simulation.replace_disk(&named(name)));
            let others = || ["d", "b", "c"].into_iter().filter(|other| *other != name).map(named);
            others().for_each(|other| world.simulation.pause(&other));
            world.start(name).await;
            let alone = world.ledger(name, "0").ask(Count).deadline(TIMEOUT).await;
            assert!(alone.is_err(), "{name} answers {alone:?} from an empty disk");
            others().for_each(|other| world.simulation.resume(&other));
            add_to_all(&world, name, number).await;
            world.rest().await;
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_client_with_one_address_follows_the_shards_and_reaches_open_kinds_only() {
    run_cluster(&NAMES, 5, |world| async move {
        let client = world.client(SHARDS).await;
        add_to_all(&world, "app", 1).await;
        world.start("d").await;
        world.rest().await;
        for name in NAMES {
            world.entities().drain(name).await.unwrap();
        }
        world.rest().await;
        add_to_all(&world, "app", 2).await;
        let closed = client.entity::<Ledgers>("purse", "one").unwrap().ask(Count).await;
        assert_eq!(closed, Err(AskError::not_executed(Cause::Denied)));
    });
}

#[test]
#[ignore = "slow"]
fn hosts_and_clients_take_the_number_of_shards_that_the_cluster_has() {
    run_cluster(&NAMES, 8, |mut world| async move {
        add_to_all(&world, "writer", 1).await;
        world.rest().await;
        world.client(1).await;
        add_to_all(&world, "app", 2).await;
        for (number, shards) in [(3, 1), (4, 256)] {
            // The first host starts while the first map has no majority.
            world.shards = shards;
            world.restart(None).await;
            world.rest().await;
            add_to_all(&world, "a", number).await;
            assert_eq!(world.node("a").entities().unwrap().shards().await.len(), SHARDS as usize);
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_member_does_not_host_entities_without_its_cluster() {
    run_cluster(&NAMES, 7, |world| async move {
        world.rest().await;
        world.kill("a");
        let node = world.boot("a").await;
        let refusal =
            node.host_entities(NAMES, Kinds::default(), EntityOptions::default()).await.unwrap_err();
        assert!(refusal.to_string().contains("before host_entities"), "{refusal}");
    });
}
