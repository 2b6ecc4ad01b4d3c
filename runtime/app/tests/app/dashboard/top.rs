//! Whether the report names the cause that a test has injected.

use std::time::Duration;

use futures_util::future::join_all;
use serde_json::Value;
use synod::sim::{SimCluster, spend};
use synod_app::SimClient;
use synod_app::prelude::*;
use tokio::time::sleep;

const NODES: [&str; 3] = ["n1", "n2", "n3"];
const SECOND: Duration = Duration::from_secs(1);

#[derive(Default, Serialize, Deserialize)]
struct Meter(u64);

#[entity("meter")]
impl Meter {
    fn apply(&mut self, ms: u64) {
        self.0 += ms;
    }

    pub(crate) fn work(meter: &mut Live<Self>, ms: u64) {
        spend(Duration::from_millis(ms));
        meter.persist(ms);
    }
}

async fn work(node: Data<Node>, path: Path<(String, u64)>) -> HttpResult<String> {
    node.entities_of::<Meter>()?.get(&path.0).work(path.1).await?;
    Ok(String::new())
}

fn run(test: impl AsyncFnOnce(&SimCluster, &Node)) {
    let start = |boot| {
        App::new("meters")
            .entity::<Meter>()
            .entity_options(EntityOptions { shards: 1, ..EntityOptions::default() })
            .get("/work/{id}/{ms}", work)
            .get("/outside", async || {
                sleep(SECOND).await;
                "done"
            })
            .start_simulated(boot, "")
    };
    SimCluster::run(1, &NODES, start, async |cluster: SimCluster| {
        let node = cluster.node("n1").await;
        sleep(10 * SECOND).await;
        test(&cluster, &node).await;
    });
}

/// Sends so many requests a second, and runs `check` after 12 seconds of that.
async fn under_load<T>(node: &Node, path: &str, rate: u32, check: impl Future<Output = T>) -> T {
    let client = SimClient::of(node);
    let send = async |number| {
        sleep(SECOND * number / rate).await;
        client.get(path).await
    };
    let checked = async {
        sleep(12 * SECOND).await;
        check.await
    };
    tokio::select! {
        biased;
        result = checked => result,
        _ = join_all((0..30 * rate).map(send)) => panic!("the check outlasts the load"),
    }
}

async fn page(node: &Node, name: &str) -> Value {
    synod_dashboard::internal::page(node, name, "", &|_| true).await.unwrap()
}

#[track_caller]
fn assert_says(page: &Value, words: &str) {
    assert!(page["summary"].as_str().unwrap().contains(words), "{page:#}");
}

#[test]
#[ignore = "medium"]
fn a_calm_cluster_shows_its_calls_and_only_an_operator_sees_their_names() {
    run(async |_, node| {
        let top = under_load(node, "/work/secret/5", 4, page(node, "top")).await;
        assert_says(&top, "No shard or node is slow. A call to an entity takes");
        assert_eq!(top["pools"][0]["handler_us"], 5_000);
        assert!(top["pools"][0]["commit_us"].is_u64(), "{top:#}");
        let stranger = synod_dashboard::internal::page(node, "top", "", &|_| false).await.unwrap();
        assert_eq!(stranger["pools"], top["pools"]);
        for (table, name) in [
            ("entities", "meter/secret"),
            ("methods", "meter"),
            ("routes", "GET /work/{id}/{ms}"),
            ("callers", "127.0.0.1"),
        ] {
            assert_eq!(top[table][0]["key"]["name"], name);
            assert!((3.5..4.5).contains(&top[table][0]["per_second"].as_f64().unwrap()), "{top:#}");
            assert!(!stranger.to_string().contains(name), "{stranger:#}");
        }
        let metrics = node.metrics().render();
        assert!(metrics.contains("route=\"GET /work/{id}/{ms}\"") && !metrics.contains("secret"));
    });
}

#[test]
#[ignore = "slow"]
fn an_overloaded_shard_is_named_with_its_entity_and_its_nodes_stay_ready() {
    run(async |cluster, node| {
        let check = async {
            let top = page(node, "top").await;
            let cause = "is overloaded: its hottest entity, meter/secret, takes 100 % of the handlers' time, most of it in meter.Work";
            assert_says(&top, cause);
            assert!(top["pools"][0]["wait_us"].as_u64() > Some(50_000), "{top:#}");
            assert!(top["pools"][0]["refused_per_second"].as_f64() > Some(100.0), "{top:#}");
            for name in NODES {
                let other = cluster.node(name).await;
                assert_says(&page(&other, "overview").await, cause);
                assert!(other.readiness().await.is_ok() && other.serving().await.is_ok());
            }
            for name in ["top", "overview"] {
                let stranger = synod_dashboard::internal::page(node, name, "", &|_| false).await.unwrap();
                assert!(!stranger.to_string().contains("secret"), "{stranger:#}");
            }
            let samples = page(node, "samples").await;
            let latencies = samples["series"]["entities"]["mean_us"].as_array().unwrap();
            assert!(latencies.last().unwrap().as_u64() > Some(50_000), "{latencies:?}");
        };
        under_load(node, "/work/secret/5", 400, check).await;
        sleep(15 * SECOND).await;
        assert!(!page(node, "overview").await.to_string().contains("secret"));
        assert_eq!(page(node, "top").await["entities"], json!([]));
    });
}

#[test]
#[ignore = "slow"]
fn a_slow_disk_link_or_processor_is_named_with_its_node() {
    for part in ["disk", "link", "processor"] {
        run(async |cluster, node| {
            let simulation = cluster.simulation();
            let names = simulation.names();
            match part {
                "disk" => simulation.disk_speed(&names[2]).set_sync_time(SECOND / 2),
                "link" => names[..2].iter().for_each(|it| simulation.distance(it, &names[2], SECOND / 10)),
                _ => simulation.delay_wakes(&names[2], SECOND / 10),
            }
            let top = under_load(node, "/work/one/1", 10, page(node, "top")).await;
            assert_says(&top, &format!("n3 has a slow {part}"));
        });
    }
}

#[test]
#[ignore = "slow"]
fn slow_disks_come_before_the_shard_that_they_hold_up() {
    run(async |cluster, node| {
        for name in cluster.simulation().names() {
            cluster.simulation().disk_speed(name).set_sync_time(SECOND / 4);
        }
        let top = under_load(node, "/work/one/5", 80, page(node, "top")).await;
        assert_says(&top, "n1, n2, n3 have a slow disk");
    });
}

#[test]
#[ignore = "slow"]
fn a_slow_method_or_route_is_named() {
    run(async |_, node| {
        for (path, cause) in [
            ("/work/one/80", "The method meter.Work takes 80 ms"),
            ("/outside", "The route GET /outside takes 1.0 s"),
        ] {
            assert_says(&under_load(node, path, 2, page(node, "top")).await, cause);
        }
    });
}
