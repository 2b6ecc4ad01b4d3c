//! Faults of nodes expire no instance, and callers keep their lists.
//!
//! nacos#1873, #3934, #4829, #7697 and #10209: the restart of one server deregistered instances, or gave callers empty lists.

use synod::node::{NodeOperations, RestoreOptions};
use synod::services::backup::ClusterBackupOptions;
use synod_discovery::registry::{Check, Health, Instance, RegistryError};

use super::setup::{World, leader, millis, run, settle, with_ttl};
use crate::world::{NODES, VOTERS, peer, seconds, until};

#[test]
#[ignore = "slow"]
fn a_change_of_leader_or_monitor_expires_nobody() {
    run(1, &NODES, async |world| {
        let e = world.node("e").await;
        let mut ids = Vec::new();
        for name in NODES {
            ids.extend(e.ids_at(name, 1).await);
        }
        for id in &ids {
            e.registry.register(with_ttl(id, seconds(6))).await.unwrap();
        }
        let (fewest, beats) = (e.fewest_available(), e.beat(&ids));
        for fault in 0..4 {
            let name = if fault == 3 { "d" } else { leader(&world).await };
            assert!(ids.iter().any(|id| e.registry.monitor_of(id).unwrap() == name));
            match fault {
                0 | 3 => world.kill(name),
                1 => world.pause(name),
                _ => world.partition(&[name]),
            }
            world.sleep(seconds(15)).await;
            assert!(ids.iter().all(|id| e.registry.monitor_of(id).unwrap() != name));
            match fault {
                0 | 3 => world.restart(name),
                1 => world.resume(name),
                _ => world.heal(),
            }
            settle(&world, &NODES).await;
            world.sleep(seconds(8)).await;
            assert_eq!(fewest.get(), 5, "fault {fault}");
        }
        beats.abort();
        until("the new monitors work", seconds(7), async || e.available("web") == 0).await;
    });
}

#[test]
#[ignore = "slow"]
fn heartbeats_that_do_not_reach_the_monitor_go_through_the_row() {
    run(2, &NODES, async |world| {
        let d = world.node("d").await;
        let ids = d.ids_at("e", 1).await;
        d.registry.register(with_ttl(&ids[0], seconds(4))).await.unwrap();
        world.simulation().distance(&peer("d"), &peer("e"), seconds(3_600));
        let (fewest, beats) = (d.fewest_available(), d.beat(&ids));
        world.sleep(seconds(15)).await;
        assert_eq!((fewest.get(), d.registry.monitor_of(&ids[0])), (1, Some("e".to_owned())));
        assert!(d.metric(r#"synod_registry_heartbeats_total{to="row"}"#) > Some(5));
        beats.abort();
        d.becomes(&ids[0], Some(Health::Critical), seconds(5)).await;
    });
}

#[test]
#[ignore = "slow"]
fn without_a_majority_lists_stay_and_afterwards_times_start_again() {
    run(3, &NODES, async |world| {
        let (a, e) = (world.node("a").await, world.node("e").await);
        a.fleet(15, seconds(15)).await;
        let doomed = Check::ttl(seconds(1)).deregister_after(seconds(15));
        let id = &a.ids_at("a", 1).await[0];
        a.registry.register(Instance::new("mail", id).check(doomed)).await.unwrap();
        world.sleep(millis(100)).await;
        let fewest = [&a, &e].map(|host| host.fewest_available());
        ["b", "c"].into_iter().for_each(|name| world.kill(name));
        world.sleep(seconds(40)).await;
        assert!(matches!(e.registry.register(Instance::new("web", "w")).await, Err(RegistryError::Rows(_))));

        world.restart("d");
        let d = world.node("d").await;
        assert_eq!(d.registry.deregister("web-0").await, Err(RegistryError::NotSynced));
        world.sleep(seconds(30)).await;
        assert!(!d.registry.is_synced());
        assert!(format!("{:?}", d.node.problems().await).contains("has not read the registry"));

        ["b", "c"].into_iter().for_each(|name| world.restart(name));
        world.sleep(seconds(14)).await;
        assert_eq!((fewest.map(|it| it.get()), d.available("web")), ([15, 15], 15));
        assert!(a.health(id).is_some() && a.metric("synod_registry_grace_periods_total") > Some(0));
        until("they expire", seconds(20), async || a.available("web") == 0 && a.health(id).is_none()).await;
    });
}

#[test]
fn a_monitor_that_stalled_starts_its_times_again() {
    run(4, &["a"], async |world| {
        let a = world.node("a").await;
        a.fleet(3, seconds(10)).await;
        world.sleep(seconds(1)).await;
        world.pause("a");
        world.sleep(seconds(60)).await;
        world.resume("a");
        world.sleep(millis(9_500)).await;
        assert_eq!(a.available("web"), 3);
        until("they expire", seconds(2), async || a.available("web") == 0).await;
    });
}

#[test]
#[ignore = "slow"]
fn a_node_that_lost_its_disk_gets_all_instances_and_monitors_again() {
    run(5, &NODES, async |world| {
        let e = world.node("e").await;
        let ids = e.fleet(15, seconds(6)).await;
        let (fewest, beats) = (e.fewest_available(), e.beat(&ids));
        world.lose_disk("b");
        world.sleep(seconds(8)).await;
        world.restart("b");
        settle(&world, &NODES).await;
        // Its own replica stays empty until an operator replaces it, so it has to learn changes from the others.
        world.kill("d");
        settle(&world, &["a", "b", "c", "e"]).await;
        let b = world.node("b").await;
        assert_eq!((fewest.get(), b.available("web")), (15, 15));
        assert!(b.status().await["monitored"].as_u64() > Some(0));
        beats.abort();
        until("they expire", seconds(8), async || b.available("web") == 0).await;
    });
}

#[test]
#[ignore = "slow"]
fn a_restart_of_all_nodes_keeps_instances_and_expires_nobody_at_once() {
    run(6, &VOTERS, async |world| {
        prepare(&world).await;
        VOTERS.into_iter().for_each(|name| world.kill(name));
        starts_afresh(&world).await;
    });
}

#[test]
#[ignore = "slow"]
fn a_restored_backup_keeps_instances_and_expires_nobody_at_once() {
    run(7, &VOTERS, async |world| {
        prepare(&world).await;
        let mut backup =
            world.node("a").await.node.backup_all(ClusterBackupOptions::default()).await.unwrap();
        let mut file = Vec::new();
        while let Some(piece) = backup.next().await.unwrap() {
            file.extend_from_slice(&piece);
        }
        VOTERS.into_iter().for_each(|name| world.lose_disk(name));
        let voters = VOTERS.map(peer);
        for name in &voters {
            let env = world.simulation().boot(name);
            synod::sim::restore(&env, (name, &voters), &file, &RestoreOptions::default()).await.unwrap();
            world.simulation().kill(name);
        }
        starts_afresh(&world).await;
    });
}

/// Nine instances that are about to expire, one in maintenance, and one that is bound to a process.
async fn prepare(world: &World) {
    let a = world.node("a").await;
    a.fleet(10, seconds(10)).await;
    a.registry.set_maintenance("web-0", Some("new disk")).await.unwrap();
    a.registry.register(Instance::new("shop", "bound").bound_to_process()).await.unwrap();
    world.sleep(seconds(8)).await;
}

async fn starts_afresh(world: &World) {
    world.sleep(seconds(600)).await;
    VOTERS.into_iter().for_each(|name| world.restart(name));
    let b = world.node("b").await;
    b.registry.synced().await;
    let fewest = b.fewest_available();
    world.sleep(millis(9_500)).await;
    assert_eq!((fewest.get(), b.health("bound")), (9, Some(Health::Critical)));
    assert_eq!(b.registry.instance("web-0").unwrap().maintenance.as_deref(), Some("new disk"));
    until("they expire", seconds(5), async || b.available("web") == 0).await;
    b.registry.heartbeat("web-1", Health::Passing, "").await.unwrap();
    assert_eq!(b.available("web"), 1);
    b.becomes("bound", None, seconds(60)).await;
}
