//! A monitor that is far from the voters decides on what it saw some time ago. What happens meanwhile must win.

use futures_util::future::join_all;
use synod_discovery::registry::{Check, Health, Instance};

use super::setup::{Host, World, millis, run, with_ttl};
use crate::world::{NODES, VOTERS, peer, seconds};

/// Moves `e` away, and returns `a`, `e`, and ids that `e` monitors.
async fn distant_monitor(world: &World) -> (Host, Host, Vec<String>) {
    let (a, e) = (world.node("a").await, world.node("e").await);
    let ids = a.ids_at("e", 16).await;
    VOTERS.into_iter().for_each(|voter| world.simulation().distance(&peer("e"), &peer(voter), millis(50)));
    world.sleep(seconds(1)).await;
    (a, e, ids)
}

#[test]
#[ignore = "slow"]
fn a_decision_applies_only_to_the_registration_that_was_checked() {
    run(1, &NODES, async |world| {
        let (a, _, ids) = distant_monitor(&world).await;
        let race = async |(step, id): (u64, &String)| {
            let doomed = Check::ttl(seconds(1)).deregister_after(seconds(2));
            a.registry.register(Instance::new("web", id).check(doomed)).await.unwrap();
            world.sleep(millis(2_000 + 70 * step)).await;
            let was_there = a.health(id).is_some();
            a.registry.register(with_ttl(id, seconds(60))).await.unwrap();
            was_there
        };
        let were_there = join_all((0..).zip(&ids).map(race)).await;
        assert!(were_there.contains(&true) && were_there.contains(&false), "{were_there:?}");
        world.sleep(seconds(2)).await;
        assert_eq!(a.available("web"), ids.len());
    });
}

#[test]
#[ignore = "slow"]
fn a_heartbeat_counts_also_while_the_expiry_is_being_written() {
    run(2, &NODES, async |world| {
        let (a, e, ids) = distant_monitor(&world).await;
        let races = join_all((0..).zip(&ids).map(async |(step, id): (u64, &String)| {
            a.registry.register(with_ttl(id, seconds(5))).await.unwrap();
            world.sleep(millis(5_000 + 70 * step)).await;
            let before = a.health(id);
            e.registry.heartbeat(id, Health::Passing, "").await.unwrap();
            before
        }));
        let before = races.await;
        assert!(before.contains(&Some(Health::Passing)) && before.contains(&Some(Health::Critical)));
        world.sleep(seconds(2)).await;
        assert_eq!(a.available("web"), ids.len());
    });
}

#[test]
#[ignore = "slow"]
fn a_monitor_that_was_replaced_and_does_not_know_it_writes_nothing() {
    run(3, &NODES, async |world| {
        let a = world.node("a").await;
        let ids = a.ids_at("e", 12).await;
        // By the times of `e`, they expire one after the other from the end of the partition.
        for (step, id) in (0..).zip(&ids) {
            a.registry.register(with_ttl(id, millis(12_000 + 250 * step))).await.unwrap();
        }
        let fewest = a.fewest_available();
        world.sleep(millis(100)).await;
        world.partition(&["e"]);
        world.sleep(seconds(8)).await;
        assert_ne!(a.registry.monitor_of(&ids[0]).unwrap(), "e");
        a.beat(&ids);
        world.sleep(millis(3_500)).await;
        world.heal();
        world.sleep(seconds(8)).await;
        assert_eq!(fewest.get(), ids.len());
    });
}
