//! Samples, kinds, breakers, settings and caches, and what a client with few rights sees of them.

use std::future::ready;

use futures_util::future::join_all;
use serde_json::{Value, json};
use synod::prelude::*;
use synod::services::entities::{FeedBatch, Projection};
use synod_discovery::calls::{BreakerState, Dependency, Failure, Policy};
use synod_discovery::config::{ConfigCentre, Document, WriteOptions};
use synod_discovery::registry::{Check, Instance, Registry};
use tokio::time::sleep;

use super::world::{Tally, each, events, page, page_for, run, seconds, until};

#[derive(Default, Deserialize)]
struct Prices {
    discount: u8,
}

/// A projection whose sink is gone.
struct Broken;

impl Projection for Broken {
    type Entity = Tally;

    async fn apply(&self, _: FeedBatch<Tally>) -> Result<(), Box<dyn std::error::Error>> {
        Err("no sink".into())
    }
}

/// The number of requests or errors in a series of the page `samples`.
fn sum(samples: &Value, series: &str, column: &str) -> u64 {
    let rates = samples["series"][series][column].as_array().unwrap().iter().filter_map(Value::as_f64);
    (rates.sum::<f64>() * samples["step_ms"].as_f64().unwrap() / 1000.0).round() as u64
}

async fn open_breaker(node: &Node, name: &str) -> Dependency {
    let dependency = Dependency::new(node, name, Policy::default()).unwrap();
    while dependency.explain().breaker == BreakerState::Closed {
        dependency.call(|_| ready(Err::<(), _>(Failure::unknown("reset")))).await.unwrap_err();
    }
    dependency
}

#[test]
#[ignore = "slow"]
fn the_messages_of_all_nodes_are_sampled_while_nobody_looks() {
    run(1, &["a", "b", "c"], async |cluster| {
        let node = cluster.node("a").await;
        let tallies = node.entities_of::<Tally>().unwrap();
        for id in 0..40_u64 {
            assert_eq!(tallies.get(id.to_string()).raise(id % 10).await.is_ok(), id % 10 > 0);
        }
        sleep(seconds(10)).await;
        for path in ["samples?seconds=60", "samples"] {
            let samples = page(&node, path).await;
            assert_eq!(["per_second", "errors_per_second"].map(|it| sum(&samples, "entities", it)), [40, 4]);
            assert!(samples["series"]["entities"]["per_second"][0].is_null(), "before the start");
        }
        let mut parts = Vec::new();
        for name in ["a", "b", "c"] {
            parts.push(sum(&page(&node, &format!("samples?node={name}")).await, "entities", "per_second"));
        }
        assert!(parts.iter().sum::<u64>() == 40 && !parts.contains(&40), "{parts:?}");

        let entities = page(&node, "entities").await;
        let kind = &entities["kinds"][0];
        assert_eq!(each(&entities["kinds"], "name"), ["tally"]);
        assert!(
            kind["total"] == 40 && kind["total_errors"] == 4 && kind["per_second"].as_f64() > Some(0.5),
            "{kind}"
        );
        assert_eq!(each(&entities["actors"], "node"), ["a", "b", "c"]);
        let stored = page(&node, "shards").await["hosts"].take();
        assert_eq!(
            stored.as_array().unwrap().iter().map(|it| it["entities"].as_u64().unwrap()).sum::<u64>(),
            36
        );
    });
}

#[test]
#[ignore = "slow"]
fn latencies_have_a_mean_and_a_percentile_and_leave_the_ring_after_a_quarter_of_an_hour() {
    run(2, &["bare"], async |cluster| {
        let node = cluster.node("bare").await;
        let durations = node.metrics().histogram("synod_app_request_seconds", "", &[0.001, 0.01, 0.1, 1.0]);
        for (count, time) in [(97, 0.001), (2, 0.05), (1, 0.803)] {
            (0..count).for_each(|_| durations.observe(time));
        }
        let measured = |samples: &Value, column: &str| -> Vec<u64> {
            samples["series"]["app"][column].as_array().unwrap().iter().filter_map(Value::as_u64).collect()
        };
        sleep(seconds(890)).await;
        let samples = page(&node, "samples").await;
        assert_eq!(
            (measured(&samples, "mean_us"), measured(&samples, "p99_us")),
            (vec![10_000], vec![100_000])
        );
        sleep(seconds(30)).await;
        let samples = page(&node, "samples").await;
        assert_eq!(measured(&samples, "mean_us"), [0; 0]);
        assert_eq!(samples["series"]["app"]["per_second"], json!(vec![0.0; 180]));
    });
}

#[test]
fn paused_workflows_and_the_lag_of_a_projection_are_shown() {
    run(3, &["a", "thin"], async |cluster| {
        let (host, node) = (cluster.node("a").await, cluster.node("thin").await);
        host.projection("report", "tally", Broken).unwrap();
        host.entities_of::<Tally>().unwrap().get("one").stall().start("first").await.unwrap();
        sleep(seconds(20)).await;
        let entities = until(&node, "entities", 5, |it| it["pools"][0]["paused"] == 1).await;
        let projection = &entities["projections"][0];
        assert!(projection["lag_ms"].as_u64() >= Some(15_000), "{projection}");
        assert!(projection["error"].as_str().unwrap().ends_with("no sink"), "{projection}");
        assert!(each(&page(&node, "overview").await["findings"], "service").contains(&"workflows"));

        assert_eq!(page_for(&node, "entities", &["entities/tally/"]).await["hidden"], 0);
        let stranger = page_for(&node, "entities", &["entities/tally/one"]).await;
        assert!(stranger["hidden"] == 2 && !stranger.to_string().contains("tally"), "{stranger}");
    });
}

#[test]
fn breakers_and_settings_are_shown_by_node_to_clients_that_may_read_them() {
    run(4, &["bare", "thin"], async |cluster| {
        let (node, other) = (cluster.node("bare").await, cluster.node("thin").await);
        let (centre, strict) =
            (ConfigCentre::start(&node).await.unwrap(), ConfigCentre::start(&other).await.unwrap());
        let _prices = centre.subscribe::<Prices>("prices").await.unwrap();
        let check = |prices: &Prices| if prices.discount > 50 { Err("too much".to_owned()) } else { Ok(()) };
        let _checked = strict.subscribe_with("prices", Prices::default(), check).await.unwrap();
        for text in ["discount = 5", "discount = 90"] {
            let document = Document::from_bytes(None, text.as_bytes()).unwrap();
            centre.put("prices", document, WriteOptions::new()).await.unwrap();
            sleep(seconds(3)).await;
        }
        let bank = open_breaker(&other, "bank").await;
        sleep(seconds(2)).await;

        let traffic = page(&node, "traffic").await;
        assert_eq!(
            (&traffic["calls"][0]["name"], &traffic["calls"][0]["open_on"]),
            (&json!("bank"), &json!(["thin"]))
        );
        let on = |version, node| json!({ "version": version, "nodes": [node] });
        let prices = json!({ "name": "prices", "versions": [on(2, "bare"), on(1, "thin")], "refused": [on(2, "thin")] });
        assert_eq!(traffic["settings"], json!([prices]));
        let settings = page(&node, "events?kind=setting").await["events"].take();
        assert!(each(&settings, "text").contains(&"the program refuses version 2 of prices"), "{settings:#}");
        assert_eq!(settings[2]["text"], "version 1 of prices is in force");
        assert_eq!((&settings[2]["seen_by"], &settings[3]), (&json!(["bare", "thin"]), &Value::Null));

        for (right, shown, hidden) in
            [("services/bank", "bank", "prices"), ("config/prices", "prices", "bank")]
        {
            let mut seen = page_for(&node, "traffic", &[right]).await.to_string();
            for kind in ["breaker", "setting"] {
                seen += &page_for(&node, &format!("events?kind={kind}"), &[right]).await.to_string();
            }
            assert!(seen.contains(shown) && !seen.contains(hidden), "{seen}");
        }

        while bank.explain().breaker != BreakerState::Closed {
            let _refused_while_open = bank.call(|_| ready(Ok::<(), Failure<&str>>(()))).await;
            sleep(seconds(1)).await;
        }
        sleep(seconds(2)).await;
        let wanted = ["opened", "closed"].map(|what| format!("the circuit breaker for bank has {what}"));
        assert_eq!(events(&node, "breaker").await, wanted);
    });
}

#[test]
fn many_breakers_displace_only_their_own_kind_and_the_quiet_rows() {
    run(5, &["bare"], async |cluster| {
        let node = cluster.node("bare").await;
        let members = events(&node, "member").await;
        let mut kept = Vec::new();
        for number in 0..210 {
            kept.push(Dependency::new(&node, &format!("a-quiet-{number}"), Policy::default()).unwrap());
            kept.push(open_breaker(&node, &format!("broken-{number}")).await);
        }
        sleep(seconds(2)).await;
        assert_eq!(events(&node, "breaker").await.len(), 200);
        assert!(!members.is_empty() && events(&node, "member").await == members);
        let traffic = page(&node, "traffic").await;
        let names = each(&traffic["calls"], "name");
        assert!(names.len() == 200 && names.iter().all(|name| name.starts_with("broken")), "{names:?}");
        assert_eq!(traffic["omitted"], 220);
    });
}

#[test]
fn a_cache_has_a_hit_ratio_and_any_name_stays_whole() {
    run(6, &["bare"], async |cluster| {
        let node = cluster.node("bare").await;
        let cache = node.cache::<u32, u32>("pages", CacheOptions::default()).unwrap();
        cache.ready().await.unwrap();
        cache.insert(1, 1).await.unwrap();
        for key in [1, 1, 1, 2] {
            cache.get(&key).await.unwrap();
        }
        let name = "<b> \"x\",kind=\"key\\\n} 7";
        let records = node.metrics().gauges("synod_store_records", "");
        records.get_or_create(&vec![("store", name.to_owned()), ("kind", "hint".to_owned())]).set(3);
        sleep(seconds(2)).await;
        let stores = page(&node, "stores").await;
        assert_eq!(
            (&stores["caches"][0]["name"], &stores["caches"][0]["hit_ratio"]),
            (&json!("pages"), &json!(0.75))
        );
        let store = &stores["stores"][0];
        assert!(store["name"] == name && store["hints"] == 3 && store["keys"] == 0, "{store}");
        assert_eq!(page_for(&node, "stores", &["stores/other/"]).await["stores"], json!([]));

        sleep(seconds(65)).await;
        let idle = page(&node, "stores").await["caches"][0].take();
        assert!(
            idle["per_second"] == 0.0 && idle["hit_ratio"].is_null() && idle["total_hit_ratio"] == 0.75,
            "{idle}"
        );
    });
}

#[test]
fn viewers_share_one_survey() {
    run(7, &["bare", "thin"], async |cluster| {
        let node = cluster.node("bare").await;
        let uptime = async || page(&node, "overview").await["nodes"][1]["uptime_ms"].as_u64().unwrap();
        let later = async |millis| {
            sleep(seconds(1) * millis / 1000).await;
            uptime().await
        };
        sleep(seconds(2)).await;
        let seen = join_all([0, 0, 200, 400, 700].map(later)).await;
        assert!(seen[..4].iter().all(|it| *it == seen[0]) && seen[4] > seen[0], "{seen:?}");
    });
}

#[test]
fn a_service_without_a_healthy_instance_is_a_finding() {
    run(8, &["bare"], async |cluster| {
        let node = cluster.node("bare").await;
        let registry = Registry::start(&node).await.unwrap();
        registry.register(Instance::new("stock", "dead").check(Check::ttl(seconds(600)))).await.unwrap();
        let overview = until(&node, "overview", 20, |it| it["verdict"] == "warning").await;
        assert_eq!(each(&overview["findings"], "service"), ["registry"]);
        registry.register(Instance::new("stock", "alive")).await.unwrap();
        until(&node, "overview", 3, |it| it["verdict"] == "ok").await;
    });
}
