//! Actors as instances, and active checks, for which an actor is the target that works in virtual time.

use futures_util::future::join_all;
use synod::prelude::*;
use synod_discovery::registry::Health::{Critical, Passing, Warning};
use synod_discovery::registry::{Check, CheckHealth, HealthCheck, Instance, RegistryError};

use super::setup::{Scripted, millis, run};
use crate::world::{NODES, seconds, until};

interface!(Other = "test.other" { CheckHealth });

#[test]
#[ignore = "slow"]
fn names_and_groups_are_instances() {
    run(1, &NODES, async |world| {
        let (a, d, e) = (world.node("a").await, world.node("d").await, world.node("e").await);
        let (at_a, at_d) = (Scripted::default(), Scripted::default());
        let (at_a, at_d) = (at_a.spawn(&a.node, "x").await, at_d.spawn(&d.node, "y").await);
        a.node.register("web", &at_a).await.unwrap();
        d.node.join_group("web", &at_d).await.unwrap();
        d.node.join_group("no/service", &at_d).await.unwrap();
        a.registry.register(Instance::new("web", "outside").at("localhost", 80)).await.unwrap();
        until("all three", millis(100), async || e.available("web") == 3).await;
        let list = e.registry.instances("web");
        let zones: Vec<_> = list.instances.iter().map(|instance| instance.zone.as_str()).collect();
        assert_eq!((zones, e.registry.services().len()), (vec!["zone-a", "zone-d", ""], 1));
        for (instance, actor) in list.instances.iter().zip([&at_a, &at_d]) {
            let found = instance.actor::<HealthCheck>().unwrap();
            assert!(found == *actor && instance.actor::<Other>().is_none());
            assert!(matches!(e.registry.deregister(&instance.id).await, Err(RegistryError::Invalid(_))));
        }
        assert!(a.node.system().stop(&at_a));
        until("the name is gone", millis(200), async || e.available("web") == 2).await;
        world.kill("d");
        until("the member is gone", seconds(10), async || e.available("web") == 1).await;
        assert!(e.registry.instances("web").index > list.index + 1);
    });
}

#[test]
#[ignore = "slow"]
fn a_registered_actor_is_checked_and_leaves_when_it_ends() {
    run(2, &NODES, async |world| {
        let (a, d) = (world.node("a").await, world.node("d").await);
        let actor = Scripted::default().spawn(&d.node, "x").await;
        let instance = Instance::new("web", "w").bound_to_actor(&actor).check(Check::actor("", seconds(1)));
        assert!(matches!(a.registry.register(instance.clone()).await, Err(RegistryError::Invalid(_))));
        d.registry.register(instance.clone()).await.unwrap();
        a.becomes("w", Some(Passing), millis(500)).await;
        let found = a.registry.instance("w").unwrap();
        assert_eq!((found.actor(), &*found.states[0].output), (Some(actor.clone()), "it is passing"));
        assert!(matches!(
            a.registry.heartbeat("service:w", Passing, "").await,
            Err(RegistryError::Invalid(_))
        ));

        world.partition(&["d"]);
        a.becomes("w", Some(Critical), seconds(10)).await;
        world.heal();
        a.becomes("w", Some(Passing), seconds(30)).await;
        world.sleep(seconds(5)).await;
        assert!(
            a.registry.instance("w").unwrap().actor() == Some(actor.clone()) && d.node.system().stop(&actor)
        );
        a.becomes("w", None, millis(500)).await;
        d.registry.register(instance).await.unwrap();
        d.becomes("w", None, millis(500)).await;
    });
}

#[test]
fn only_runs_in_a_row_change_the_health() {
    run(3, &["a"], async |world| {
        let (a, actor) = (world.node("a").await, Scripted::default());
        let steps = [
            (Critical, Passing),
            (Critical, Passing),
            (Passing, Passing),
            (Critical, Passing),
            (Critical, Passing),
            (Critical, Critical),
            (Passing, Critical),
            (Critical, Critical),
            (Passing, Critical),
            (Warning, Warning),
            (Passing, Passing),
        ];
        actor.0.lock().answers.extend(steps.map(|(answer, _)| answer));
        actor.spawn(&a.node, "target").await;
        let check = Check::actor("target", seconds(1)).thresholds(2, 3).initially(Passing);
        a.registry.register(Instance::new("web", "w").check(check)).await.unwrap();
        for (run, (_, expected)) in (1..).zip(steps) {
            until("the next run", seconds(2), async || actor.0.lock().asked == run).await;
            world.sleep(millis(300)).await;
            assert_eq!(a.health("w"), Some(expected), "run {run}");
        }
        actor.0.lock().delay = seconds(60);
        a.becomes("w", Some(Critical), seconds(11)).await;
        assert_eq!(a.registry.instance("w").unwrap().states[0].output, "no answer within 2s");
    });
}

#[test]
#[ignore = "slow"]
fn each_check_is_run_by_one_node_and_moves_when_that_dies() {
    run(4, &NODES, async |world| {
        let a = world.node("a").await;
        let actors: Vec<_> = (0..20).map(|_| Scripted::default()).collect();
        for (number, actor) in actors.iter().enumerate() {
            let name = format!("target-{number}");
            actor.spawn(&a.node, &name).await;
            a.registry
                .register(Instance::new("web", &name).check(Check::actor(&name, seconds(1))))
                .await
                .unwrap();
        }
        for running in [&NODES[..], &NODES[..4]] {
            world.sleep(seconds(12)).await;
            actors.iter().for_each(|actor| actor.0.lock().asked = 0);
            world.sleep(seconds(10)).await;
            assert!(actors.iter().all(|actor| (9..=11).contains(&actor.0.lock().asked)));
            let status =
                async |name: &&str| world.node(name).await.status().await["monitored"].as_u64().unwrap();
            let counts = join_all(running.iter().map(status)).await;
            assert!(counts.iter().sum::<u64>() == 20 && !counts.contains(&0), "{counts:?}");
            assert_eq!(a.available("web"), 20);
            world.kill("e");
        }
        a.registry.deregister("target-0").await.unwrap();
        world.sleep(millis(100)).await;
        let asked = actors[0].0.lock().asked;
        world.sleep(seconds(3)).await;
        assert_eq!(actors[0].0.lock().asked, asked);
    });
}

#[test]
fn a_node_runs_128_checks_at_once() {
    run(5, &["a"], async |world| {
        let (a, actor) = (world.node("a").await, Scripted::default());
        actor.0.lock().delay = seconds(5);
        actor.spawn(&a.node, "target").await;
        let check = Check::actor("target", seconds(60)).timeout(seconds(6));
        let register =
            |number| a.registry.register(Instance::new("web", format!("{number}")).check(check.clone()));
        assert!(join_all((0..200).map(register)).await.iter().all(Result::is_ok));
        world.sleep(seconds(3)).await;
        assert_eq!(actor.0.lock().asked, 128);
        // The time in the queue does not count towards the timeout.
        until("all pass", seconds(9), async || a.available("web") == 200).await;
    });
}

#[test]
fn an_instance_that_registers_again_and_again_still_reaches_its_threshold() {
    run(6, &["a"], async |world| {
        let a = world.node("a").await;
        Scripted::default().spawn(&a.node, "target").await;
        let instance = Instance::new("web", "w").check(Check::actor("target", seconds(10)).thresholds(3, 2));
        for _ in 0..6 {
            a.registry.register(instance.clone()).await.unwrap();
            world.sleep(seconds(5)).await;
        }
        assert_eq!(a.health("w"), Some(Passing));
    });
}

#[test]
fn a_run_that_failed_during_a_stall_is_repeated_and_removes_nothing() {
    run(7, &["a"], async |world| {
        let (a, actor) = (world.node("a").await, Scripted::default());
        actor.0.lock().delay = seconds(60);
        actor.spawn(&a.node, "target").await;
        let check = Check::actor("target", seconds(600)).timeout(millis(500)).deregister_after(seconds(1));
        a.registry.register(Instance::new("web", "w").check(check)).await.unwrap();
        until("the first run", seconds(1), async || actor.0.lock().asked == 1).await;
        world.pause("a");
        actor.0.lock().delay = seconds(0);
        world.sleep(seconds(5)).await;
        world.resume("a");
        a.becomes("w", Some(Passing), seconds(11)).await;
    });
}
