//! Registering, deregistering and maintenance, what callers see of them, and what is refused.

use std::sync::Arc;

use futures_util::future::join_all;
use serde_json::json;
use synod::error::Outcome;
use synod::services::kv::{Call, Consistency, Operation, Txn};
use synod_discovery::registry::{Check, Health, Instance, RegistryError};

use super::setup::{millis, run, with_ttl};
use crate::world::{NODES, VOTERS, seconds, until};

#[test]
fn a_change_is_visible_at_its_node_at_once_and_at_all_within_100_ms() {
    run(1, &NODES, async |world| {
        let hosts = join_all(NODES.map(|name| world.node(name))).await;
        let mut followers: Vec<_> = hosts.iter().map(|host| host.registry.follow("web")).collect();
        let mut catalog = hosts[4].registry.follow_catalog();
        hosts[0].registry.register(Instance::new("web", "stays")).await.unwrap();
        world.sleep(millis(100)).await;
        let (stays, mut index) = (hosts[4].registry.instance("stays").unwrap(), 1);
        for host in &hosts {
            for count in [2, 1] {
                let before = catalog.present();
                if count == 2 {
                    let instance =
                        Instance::new("web", "new").at("::1", 80).tag("v2").weight(3).meta("k", "v");
                    host.registry.register(instance.clone()).await.unwrap();
                    assert_eq!(host.registry.instance("new").unwrap().instance, instance);
                } else {
                    assert!(host.registry.deregister("new").await.unwrap());
                }
                let list = host.registry.instances("web");
                assert!(list.instances.len() == count && list.index > index, "{list:?}");
                index = list.index;
                world.sleep(millis(100)).await;
                for follower in &mut followers {
                    let seen = follower.take_change().expect("it has arrived");
                    assert_eq!((seen.instances.len(), seen.index), (count, index));
                    assert!(follower.take_change().is_none());
                }
                assert!(catalog.changed().await > before);
            }
        }
        assert!(Arc::ptr_eq(&stays, &followers[4].present().instances[0]));
        assert!(!hosts[4].registry.deregister("new").await.unwrap());
    });
}

#[test]
fn the_index_of_a_service_grows_when_its_last_instance_leaves() {
    run(2, &["a"], async |world| {
        let registry = world.node("a").await.registry;
        let mut index = registry.instances("web").index;
        for _ in 0..2 {
            registry.register(Instance::new("web", "only")).await.unwrap();
            let full = registry.instances("web").index;
            registry.deregister("only").await.unwrap();
            let empty = registry.instances("web").index;
            assert!(index < full && full < empty && registry.services().is_empty());
            index = empty;
        }
    });
}

#[test]
fn a_restart_gives_no_old_index_to_a_shorter_list() {
    run(8, &["a"], async |world| {
        let registry = world.node("a").await.registry;
        for (service, id) in [("web", "goes"), ("web", "stays"), ("mail", "only")] {
            registry.register(Instance::new(service, id)).await.unwrap();
        }
        let held = ["web", "mail"].map(|service| (service, registry.instances(service).index));
        for id in ["goes", "only"] {
            registry.deregister(id).await.unwrap();
        }
        world.restart("a");
        let registry = world.node("a").await.registry;
        let _follower = registry.follow("mail");
        registry.synced().await;
        assert!(held.iter().all(|(service, index)| registry.instances(service).index > *index));
    });
}

#[test]
fn ids_are_not_taken_from_another_service() {
    run(3, &["a"], async |world| {
        let registry = world.node("a").await.registry;
        registry.register(with_ttl("one", seconds(60))).await.unwrap();
        let same_check = Instance::new("mail", "two").check(Check::ttl(seconds(5)).id("one"));
        for instance in [Instance::new("mail", "one"), same_check] {
            assert!(matches!(registry.register(instance).await, Err(RegistryError::Conflict(_))));
        }
        let mail = registry.restricted_to("mail");
        assert!(matches!(mail.register(Instance::new("web", "two")).await, Err(RegistryError::Invalid(_))));
        assert_eq!(mail.deregister("one").await, Ok(false));
        assert_eq!(mail.set_maintenance("one", Some("")).await, Err(RegistryError::NoInstance("one".into())));
        assert_eq!(
            mail.heartbeat("one", Health::Critical, "").await,
            Err(RegistryError::NoCheck("one".into()))
        );
        let lists = registry.services();
        assert_eq!((lists.len(), lists[0].available().count()), (1, 1));
    });
}

#[test]
fn registering_again_keeps_health_and_maintenance() {
    run(4, &["a"], async |world| {
        let host = world.node("a").await;
        let (registry, instance) = (&host.registry, Instance::new("web", "w").check(Check::ttl(seconds(60))));
        registry.register(instance.clone()).await.unwrap();
        assert_eq!(host.health("w"), Some(Health::Critical));
        registry.heartbeat("service:w", Health::Warning, "disk\nis full\x1b").await.unwrap();
        let index = registry.instance("w").unwrap().index;
        registry.register(instance.clone()).await.unwrap();
        assert_eq!(registry.instance("w").unwrap().index, index, "an equal instance is not written");

        registry.set_maintenance("w", Some(&"é".repeat(900))).await.unwrap();
        registry.register(instance.tag("v2")).await.unwrap();
        let held = registry.instance_by_check("service:w").unwrap();
        assert_eq!((held.health, held.maintenance.as_ref().map(String::len)), (Health::Critical, Some(512)));
        assert_eq!((held.states[0].output.as_str(), held.tags.len()), ("disk is full", 1));
        registry.set_maintenance("w", None).await.unwrap();
        assert_eq!((host.health("w"), host.available("web")), (Some(Health::Warning), 1));
        assert_eq!(host.metric(r#"synod_registry_instances{service="web",health="warning"}"#), Some(1));
        assert_eq!(host.metric(r#"synod_registry_instances{service="web",health="critical"}"#), Some(0));
    });
}

#[test]
fn bad_instances_are_refused_with_the_field_and_the_cause() {
    let web = || Instance::new("web", "w");
    let (second, long) = (seconds(1), "x".repeat(1_000));
    let http = |url| web().check(Check::http(url, second));
    for (instance, text) in [
        (Instance::new("", "w"), "service: write 1 to 128"),
        (Instance::new("a/b", "w"), "service: write"),
        (Instance::new("web", ".."), "id is empty"),
        (Instance::new("web", "a/b"), "contains `/`"),
        (Instance::new("web", &long), "id has 1000 bytes, and the maximum is 256"),
        (web().at("http://host", 80), "address: write a host name"),
        (web().at("127.0.0.1.5", 80), "address: write a host name"),
        (web().at("0.0.0.0", 80), "address: callers cannot reach 0.0.0.0"),
        (web().weight(0), "weight is 0, and must be from 1 to 65535"),
        (web().tag("a\r\nb"), "a tag contains a control character"),
        ((0..65).fold(web(), |it, _| it.tag("t")), "the number of tags is 65"),
        ((0..9).fold(web(), |it, key| it.meta(key.to_string(), &long)), "the maximum is 8192"),
        ((0..9).fold(web(), |it, _| it.check(Check::ttl(second))), "the number of checks is 9"),
        ((0..2).fold(web(), |it, _| it.check(Check::ttl(second).id("c"))), "check 2: an earlier check"),
        (web().check(Check::ttl(millis(99))), "check 1: time to live is 99ms, and must be from 100ms"),
        (web().check(Check::ttl(std::time::Duration::MAX)), "time to live is"),
        (web().check(Check::ttl(second).deregister_after(millis(1))), "before deregistration is 1ms"),
        (web().check(Check::tcp("localhost", second)), "HOST:PORT"),
        (web().check(Check::tcp("localhost:1", second).thresholds(0, 1)), "successes is 0"),
        (web().check(Check::actor("", second)), "the instance is no actor"),
        (web().check(Check::grpc("http://localhost:1", second)), "HOST:PORT[/SERVICE]"),
        (http("localhost:80"), "http://HOST"),
        (http("http://localhost:99999/"), "http://HOST"),
        (http("http://ada:secret@localhost/"), "user or password"),
    ] {
        let error = instance.validate().unwrap_err();
        assert!(error.to_string().contains(text) && error.outcome() == Outcome::NotExecuted, "{error}");
    }
    for url in ["http://localhost", "http://[::1]:8080/health?deep=1"] {
        assert_eq!((http(url).validate(), http(url).has_active_checks()), (Ok(()), true));
    }
    assert!(!web().check(Check::ttl(second)).has_active_checks());
}

#[test]
fn json_has_defaults_and_cannot_bind_an_instance() {
    let check = json!({"kind": {"tcp": "localhost:1"}, "interval_ms": 5000});
    let json = json!({"service": "web", "id": "w", "checks": [check], "binding": "Process"});
    let expected = Instance::new("web", "w").check(Check::tcp("localhost:1", seconds(5)));
    assert_eq!(serde_json::from_value::<Instance>(json).unwrap(), expected);
}

/// consul#1188: an instance could not be deregistered without its agent, or came back.
#[test]
#[ignore = "slow"]
fn any_node_deregisters_an_instance_for_good() {
    run(5, &VOTERS, async |world| {
        let (a, b) = (world.node("a").await, world.node("b").await);
        a.registry.register(Instance::new("web", "at-a").bound_to_process()).await.unwrap();
        world
            .node("c")
            .await
            .registry
            .register(Instance::new("web", "at-c").bound_to_process())
            .await
            .unwrap();
        world.kill("c");
        world.sleep(seconds(3)).await;
        for id in ["at-a", "at-c"] {
            assert_eq!(b.registry.deregister(id).await, Ok(true));
        }
        world.sleep(seconds(30)).await;
        assert!(a.registry.services().is_empty());
    });
}

#[test]
fn an_unreadable_row_is_a_problem_until_it_is_deregistered() {
    run(6, &["a"], async |world| {
        let host = world.node("a").await;
        let rows = host.node.rows::<Vec<u32>>("synod-services").unwrap();
        rows.update("instances/later", |_| Some(vec![1, 2])).await.unwrap();
        host.registry.register(Instance::new("web", "w")).await.unwrap();
        assert!(format!("{:?}", host.node.problems().await).contains("instances/later"));
        assert!(host.node.readiness().await.is_ok() && host.available("web") == 1);
        assert_eq!(host.registry.deregister("later").await, Ok(true));
        until("no problem", seconds(1), async || host.node.problems().await.is_empty()).await;
    });
}

/// consul#7307: more than 1,024 services.
#[test]
#[ignore = "slow"]
fn it_holds_20_000_instances_of_2_000_services_and_refuses_more() {
    run(7, &["a"], async |world| {
        let host = world.node("a").await;
        host.registry.register(Instance::new("s-0000", "i-00000")).await.unwrap();
        // Copies of the first row take less time than registrations.
        let (map, prefix) =
            (host.node.cluster().unwrap().map().clone(), "synod/names/synod-services/instances");
        let first = map.get(&format!("{prefix}/i-00000"), Consistency::Linearizable).await.unwrap();
        let first = first.value.unwrap().value;
        let at = |text: &[u8]| first.windows(text.len()).position(|it| it == text).unwrap();
        let (service_at, id_at) = (at(b"s-0000"), at(b"i-00000"));
        let copy = |number: usize| {
            let (id, mut value) = (format!("i-{number:05}"), first.to_vec());
            value[id_at..][..7].copy_from_slice(id.as_bytes());
            value[service_at..][..6].copy_from_slice(format!("s-{:04}", number / 10).as_bytes());
            Operation::Put { key: format!("{prefix}/{id}"), value: value.into(), lease: None }
        };
        for from in (0..20_000).step_by(1_000) {
            let then = (from..from + 1_000).map(copy).collect();
            map.txn(Txn { compare: Vec::new(), then, otherwise: Vec::new() }, Call::default()).await.unwrap();
        }
        host.becomes("i-19999", Some(Health::Passing), seconds(5)).await;
        assert_eq!((host.registry.services().len(), host.available("s-1999")), (2_000, 10));
        assert_eq!(host.metric(r#"synod_registry_instances{service="",health="passing"}"#), Some(15_000));
        assert_eq!(host.registry.register(Instance::new("web", "w")).await, Err(RegistryError::Full(20_000)));

        let untouched = host.registry.instances("s-0001");
        host.registry.register(Instance::new("s-0000", "i-00001").tag("changed")).await.unwrap();
        assert!(Arc::ptr_eq(&untouched, &host.registry.instances("s-0001")));
        host.registry.deregister("i-00001").await.unwrap();
        host.registry.register(Instance::new("web", "w")).await.unwrap();
    });
}

#[test]
fn a_process_gets_its_id_from_an_unbound_instance_of_another_service() {
    run(3, &["a"], async |world| {
        let registry = world.node("a").await.registry;
        registry.register(Instance::new("mail", "shop@a")).await.unwrap();
        registry.set_maintenance("shop@a", Some("taken")).await.unwrap();
        registry.register(Instance::new("shop", "shop@a").bound_to_process()).await.unwrap();
        let available = |service| registry.instances(service).available().count();
        assert_eq!(
            (available("shop"), registry.services().iter().any(|it| it.service == "mail")),
            (1, false)
        );
        for other in [Instance::new("mail", "shop@a"), Instance::new("mail", "shop@a").bound_to_process()] {
            assert!(matches!(registry.register(other).await, Err(RegistryError::Conflict(_))));
        }
    });
}
