//! Health by membership, and which members monitor.

use synod::Node;
use synod::services::kv::{Consistency, Range};
use synod_discovery::registry::{Health, Instance};

use super::setup::{Host, millis, run, settle};
use crate::world::{self, NODES, VOTERS, seconds, until};

/// consul#1790: the checks of a dead agent kept passing. nacos#12707: callers got a dead instance for 15 to 30 s.
#[test]
#[ignore = "slow"]
fn the_instance_of_a_dead_member_is_critical_soon_and_its_rows_go() {
    run(1, &NODES, async |world| {
        let (a, d) = (world.node("a").await, world.node("d").await);
        d.registry.register(Instance::new("web", "w").bound_to_process()).await.unwrap();
        let instance = a.registry.find("w").await.unwrap();
        assert_eq!(
            (instance.health, instance.member(), &*instance.zone),
            (Health::Passing, Some("d"), "zone-d")
        );
        world.kill("d");
        a.becomes("w", Some(Health::Critical), seconds(7)).await;
        assert!(a.registry.instance("w").unwrap().is_member_gone);
        a.node.cluster().unwrap().remove("d").await.unwrap();
        assert!(a.becomes("w", None, seconds(61)).await > seconds(55));
        let range = Range { prefix: "synod/names/synod-services/".to_owned(), after: None, limit: 9 };
        let rows =
            a.node.cluster().unwrap().map().range(range, Consistency::Linearizable).await.unwrap().value;
        let keys: Vec<_> = rows.iter().map(|row| row.key.rsplit('/').next().unwrap()).collect();
        assert_eq!(keys, ["a", "b", "c", "e"]);
    });
}

#[test]
#[ignore = "slow"]
fn a_restarted_process_leaves_no_passing_instance_behind() {
    run(2, &NODES, async |world| {
        let (a, bound) = (world.node("a").await, |id| Instance::new("web", id).bound_to_process());
        for id in ["old", "kept"] {
            world.node("d").await.registry.register(bound(id)).await.unwrap();
        }
        world.restart("d");
        world.node("d").await.registry.register(bound("kept")).await.unwrap();
        a.becomes("old", Some(Health::Critical), seconds(3)).await;
        a.becomes("old", None, seconds(65)).await;
        world.sleep(seconds(5)).await;
        assert_eq!(a.health("kept"), Some(Health::Passing));
    });
}

#[test]
#[ignore = "slow"]
fn a_process_that_was_cut_off_gets_its_instances_back() {
    run(3, &NODES, async |world| {
        let (a, d) = (world.node("a").await, world.node("d").await);
        for id in ["plain", "held", "moved"] {
            d.registry.register(Instance::new("web", id).bound_to_process()).await.unwrap();
        }
        d.registry.set_maintenance("held", Some("test")).await.unwrap();
        for (time, expected) in [(20, Some(Health::Critical)), (80, None)] {
            world.partition(&["d"]);
            world.sleep(seconds(time)).await;
            assert_eq!((a.health("plain"), d.health("plain")), (expected, Some(Health::Passing)));
            a.registry.register(Instance::new("web", "moved").bound_to_process()).await.unwrap();
            world.heal();
            a.becomes("plain", Some(Health::Passing), seconds(30)).await;
            settle(&world, &NODES).await;
            assert_eq!(a.registry.instance("held").unwrap().maintenance.is_some(), expected.is_some());
            assert_eq!(a.registry.instance("moved").unwrap().member(), Some("a"));
        }
    });
}

#[test]
fn a_node_that_shuts_down_deregisters_and_hands_its_checks_over() {
    run(4, &VOTERS, async |world| {
        let (a, c) = (world.node("a").await, world.node("c").await);
        c.registry.register(Instance::new("shop", "bound").bound_to_process()).await.unwrap();
        let ids = c.fleet(9, seconds(60)).await;
        c.node.shutdown(seconds(5)).await;
        world.sleep(millis(100)).await;
        assert_eq!((a.health("bound"), a.available("web")), (None, 9));
        assert!(ids.iter().all(|id| a.registry.monitor_of(id).unwrap() != "c"));
    });
}

#[test]
#[ignore = "slow"]
fn a_member_that_does_not_run_the_registry_gets_no_work() {
    let start = async |node: Node| match node.name().as_str() {
        "d" | "e" => Host::start(node).await.map(Some),
        _ => Ok(None),
    };
    world::run(5, &NODES, start, async |world| {
        let (d, e) = (world.node("d").await.unwrap(), world.node("e").await.unwrap());
        until("both monitor", seconds(30), async || d.status().await["monitors"] == 2).await;
        let ids = d.fleet(20, seconds(8)).await;
        assert!(ids.iter().all(|id| ["d", "e"].contains(&&*d.registry.monitor_of(id).unwrap())));
        until("the other node sees them", seconds(4), async || e.available("web") == 20).await;
        until("all expire", seconds(15), async || e.available("web") == 0).await;
    });
}

fn at_one_address(service: &str) -> Instance {
    Instance::new(service, service).at("10.0.0.1", 80).bound_to_process()
}

#[test]
fn a_reused_address_displaces_the_instance_of_a_dead_process_but_not_of_a_running_one() {
    run(1, &NODES, async |world| {
        let (a, b, d) = (world.node("a").await, world.node("b").await, world.node("d").await);
        d.registry.register(at_one_address("stock")).await.unwrap();
        a.becomes("stock", Some(Health::Passing), seconds(1)).await;
        world.kill("d");
        a.registry.register(at_one_address("payment")).await.unwrap();
        assert_eq!(a.available("stock"), 0);
        b.becomes("payment", Some(Health::Passing), seconds(1)).await;
        b.registry.register(at_one_address("mail")).await.unwrap();
        world.sleep(seconds(1)).await;
        assert_eq!((b.available("payment"), b.available("mail")), (1, 1));
    });
}

#[test]
#[ignore = "slow"]
fn a_dead_service_stays_a_problem_until_it_runs_again() {
    run(1, &NODES, async |world| {
        let a = world.node("a").await;
        let is_reported =
            async || a.node.problems().await.iter().any(|it| it.text.contains("no instance is"));
        world.node("d").await.registry.register(at_one_address("stock")).await.unwrap();
        world.kill("d");
        world.sleep(seconds(80)).await;
        assert!(a.health("stock") == Some(Health::Critical) && is_reported().await);
        a.registry.register(Instance::new("stock", "next")).await.unwrap();
        assert!(!is_reported().await);
        a.becomes("stock", None, seconds(61)).await;
    });
}

#[test]
#[ignore = "slow"]
fn saved_instances_serve_after_a_restart_until_a_majority_answers() {
    for name in ["a", "d"] {
        run(1, &["a", "b", "c", "d"], async |world| {
            let b = world.node("b").await;
            world.node(name).await.registry.keep_on_disk().await;
            b.registry.register(at_one_address("stock")).await.unwrap();
            world.sleep(seconds(3)).await;
            world.partition(&[name]);
            world.restart(name);
            let gateway = world.node(name).await;
            gateway.registry.keep_on_disk().await;
            let follower = gateway.registry.follow("stock");
            world.sleep(seconds(5)).await;
            assert!(gateway.registry.has_lists() && !gateway.registry.is_synced());
            assert_eq!(follower.present().available().count(), 1);
            b.registry.deregister("stock").await.unwrap();
            world.heal();
            until("the saved list ends", seconds(30), async || follower.present().instances.is_empty()).await;
        });
    }
}
