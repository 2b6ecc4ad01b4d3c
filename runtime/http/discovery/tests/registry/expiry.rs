//! Heartbeats, times to live, deregistration and flapping, in a cluster without faults.

use synod_discovery::registry::{Check, Health, Instance, RegistryError};

use super::setup::{millis, run};
use crate::world::{NODES, seconds, until};

/// consul#22121: gigabytes of traffic a day without a change.
#[test]
#[ignore = "slow"]
fn heartbeats_write_nothing_while_the_health_stays() {
    run(1, &NODES, async |world| {
        let (a, e) = (world.node("a").await, world.node("e").await);
        // The members record their parts of a backup first.
        world.sleep(seconds(3)).await;
        let ids = e.fleet(20, seconds(3)).await;
        world.sleep(millis(500)).await;
        let map = a.node.cluster().unwrap().map().clone();
        let before = map.status().await.unwrap().commit;
        e.beat(&ids);
        world.sleep(seconds(20)).await;
        assert_eq!((map.status().await.unwrap().commit, a.available("web")), (before, 20));
        assert!(e.metric(r#"synod_registry_heartbeats_total{to="memory"}"#) >= Some(300));
    });
}

/// eureka#1073: with few instances, or when most are silent, nothing expired.
#[test]
#[ignore = "slow"]
fn silent_instances_expire_on_time_however_few_or_many_they_are() {
    for count in [1, 100] {
        run(2, &NODES, async |world| {
            let d = world.node("d").await;
            d.fleet(count, seconds(5)).await;
            world.sleep(millis(4_500)).await;
            assert_eq!(d.available("web"), count);
            until("all expire", seconds(1), async || d.available("web") == 0).await;
            assert_eq!(d.registry.instance("web-0").unwrap().states[0].output, "no heartbeat for 5s");
            d.registry.heartbeat("web-0", Health::Passing, "").await.unwrap();
            assert_eq!(d.available("web"), 1);
            assert!(d.becomes("web-0", Some(Health::Critical), millis(5_500)).await > millis(4_900));
        });
    }
}

#[test]
#[ignore = "slow"]
fn a_new_output_alone_is_written_every_five_minutes() {
    run(3, &["a"], async |world| {
        let a = world.node("a").await;
        a.fleet(1, seconds(60)).await;
        let mut outputs = Vec::new();
        for number in 0..13 {
            a.registry.heartbeat("web-0", Health::Passing, &number.to_string()).await.unwrap();
            outputs.push(a.registry.instance("web-0").unwrap().states[0].output.clone());
            world.sleep(seconds(31)).await;
        }
        outputs.dedup();
        assert_eq!(outputs, ["0", "10"]);
    });
}

#[test]
fn an_instance_is_deregistered_after_its_time_in_critical() {
    run(4, &["a"], async |world| {
        let a = world.node("a").await;
        let instance = Instance::new("web", "w").check(Check::ttl(seconds(2)).deregister_after(seconds(10)));
        a.registry.register(instance.clone()).await.unwrap();
        // Registering again, and a good heartbeat, each start that time again.
        world.sleep(seconds(9)).await;
        a.registry.register(instance).await.unwrap();
        world.sleep(seconds(9)).await;
        assert_eq!(a.health("w"), Some(Health::Critical));
        a.registry.heartbeat("service:w", Health::Passing, "").await.unwrap();
        world.sleep(seconds(11)).await;
        a.registry.heartbeat("service:w", Health::Critical, "still bad").await.unwrap();
        a.becomes("w", None, millis(1_500)).await;
        let late = a.registry.heartbeat("service:w", Health::Passing, "").await;
        assert_eq!(late, Err(RegistryError::NoCheck("service:w".into())));
        assert_eq!(a.metric("synod_registry_removals_total"), Some(1));
    });
}

/// consul#2890: no detection of flapping.
#[test]
#[ignore = "slow"]
fn an_instance_that_flaps_is_held_until_it_was_well_for_30_s() {
    run(5, &["a"], async |world| {
        let a = world.node("a").await;
        let ids = a.fleet(1, seconds(200)).await;
        let flap = async |pause| {
            for health in [Health::Critical, Health::Passing] {
                world.sleep(pause).await;
                a.registry.heartbeat(&ids[0], health, "").await.unwrap();
            }
            a.available("web")
        };
        for _ in 0..5 {
            assert_eq!(flap(seconds(160)).await, 1, "rare failures are no flapping");
        }
        world.sleep(seconds(190)).await;
        a.registry.heartbeat(&ids[0], Health::Passing, "").await.unwrap();
        world.sleep(seconds(190)).await;
        for expected in [1, 1, 1, 0, 0, 0] {
            assert_eq!(flap(seconds(2)).await, expected);
        }
        assert!(a.registry.instance(&ids[0]).unwrap().is_flapping);
        assert!(a.becomes(&ids[0], Some(Health::Passing), seconds(31)).await > seconds(29));
    });
}
