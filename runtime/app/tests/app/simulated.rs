//! Everything that a program can add runs on simulated nodes.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use synod::services::entities::{FeedBatch, Projection};
use synod::services::kv::{Call, Consistency, Put};
use synod::services::members::MemberState;
use synod::services::singletons::Schedule;
use synod::sim::SimCluster;
use synod_app::discovery::registry::Registry;
use synod_app::prelude::*;

use crate::greeter::Greeter;

const NODES: [&str; 3] = ["n1", "n2", "n3"];
const DEADLINE: Duration = Duration::from_secs(60);

#[derive(Deserialize)]
struct Settings {
    step: u64,
}

#[derive(Default, Serialize, Deserialize)]
struct Tally(u64);

#[entity("tally")]
impl Tally {
    fn apply(&mut self, step: u64) {
        self.0 += step;
    }

    pub(crate) fn raise(tally: &mut Live<Self>) {
        let step = tally.settings::<Settings>().step;
        tally.persist(step);
    }

    pub(crate) fn total(&self) -> u64 {
        self.0
    }
}

/// Keeps the event number of each tally in the cluster's map.
struct Numbers(Node);

impl Projection for Numbers {
    type Entity = Tally;

    async fn apply(&self, batch: FeedBatch<Tally>) -> Result<(), Box<dyn std::error::Error>> {
        for item in batch.items {
            let put = Put::new(format!("numbers/{}", item.id), item.number.to_string());
            self.0.cluster()?.map().put(put, Call::default()).await?;
        }
        Ok(())
    }
}

struct Echo;

#[actor("echo")]
impl Echo {
    pub(crate) fn echo(&mut self, n: u64) -> u64 {
        n
    }
}

async fn raise(node: &Node, id: &str) {
    node.entities_of::<Tally>().unwrap().get(id).raise().deadline(DEADLINE).await.unwrap();
}

fn app(hooks: Arc<AtomicU64>) -> App {
    App::new("parts")
        .settings::<Settings>()
        .entity::<Tally>()
        .entity_options(EntityOptions { shards: 2, ..EntityOptions::default() })
        .actor("local", || Echo)
        .projection("numbers", async |node| Ok(Numbers(node)))
        .singleton("single", |_, _| Echo)
        .singleton_task("task", async |node, _| {
            raise(&node, "task").await;
            std::future::pending().await
        })
        .schedule("job", Schedule::every(Duration::from_secs(2)), async |node, _| raise(&node, "job").await)
        .cache("pages", CacheOptions::default())
        .on_start(async move |node| {
            node.lookup::<EchoApi>("local").await?;
            Registry::of(&node).ok_or("the registry starts first")?;
            assert_eq!(node.service::<Greeter>().ok_or("features start first")?.word, "hi");
            hooks.fetch_add(
                synod_app::settings::<Settings>(&node).ok_or("no settings")?.step,
                Ordering::Relaxed,
            );
            Ok(())
        })
        .feature::<Greeter>()
}

#[test]
#[ignore = "slow"]
fn all_parts_start_and_start_again_after_a_kill() {
    let hooks = Arc::new(AtomicU64::new(0));
    let counted = hooks.clone();
    let start = move |boot| app(counted.clone()).start_simulated(boot, "step = 7\n[greeter]\nword = 'hi'");
    SimCluster::run(1, &NODES, start, async |cluster| {
        let node = cluster.node("n1").await;
        cluster.sleep(Duration::from_secs(10)).await;
        let tallies = node.entities_of::<Tally>().unwrap();
        assert_eq!(tallies.get("task").total().await, Ok(7), "one node runs the task");
        assert!(tallies.get("job").total().await.unwrap() >= 14);
        let single = EchoRef::from(node.lookup::<EchoApi>("single").await.unwrap());
        assert_eq!(single.echo(3).await, Ok(3));
        let pages = |node: &Node| node.cache::<u32, u32>("pages", CacheOptions::default()).unwrap();
        pages(&node).insert(1, 2).await.unwrap();
        assert_eq!(pages(&cluster.node("n3").await).get(&1).await.unwrap(), Some(2));

        cluster.restart("n2");
        raise(&cluster.node("n2").await, "other").await;
        assert_eq!(tallies.get("other").total().deadline(DEADLINE).await, Ok(7));
        cluster.sleep(Duration::from_secs(10)).await;
        let number = node.cluster().unwrap().map().get("numbers/other", Consistency::Linearizable).await;
        assert_eq!(number.unwrap().value.expect("it is projected").value, "1");
    });
    assert_eq!(hooks.load(Ordering::Relaxed), 4 * 7);
}

#[test]
fn a_program_hosts_a_pool_that_plain_nodes_reach() {
    let start = async |boot: synod::sim::Boot| {
        if boot.name() == "n1" {
            return App::new("plain").start_simulated(boot, "").await;
        }
        let options = EntityOptions { shards: 2, ..EntityOptions::default() };
        let app = App::new("tallies").settings::<Settings>().entity::<Tally>().entity_options(options);
        app.pool("tallies").start_simulated(boot, "step = 7\n[pool]\nfounders = ['n2', 'n3']").await
    };
    SimCluster::run(1, &NODES, start, async |cluster| {
        let host = cluster.node("n2").await;
        raise(&host, "one").await;
        assert_eq!(host.entities().unwrap().name(), "tallies");
        let tallies = cluster.node("n1").await.entities_of::<Tally>().unwrap();
        assert_eq!(tallies.get("one").total().deadline(DEADLINE).await, Ok(7));
    });
}

#[test]
#[ignore = "slow"]
fn a_leaving_node_stays_until_its_program_has_started() {
    let slow = async |node: Node| {
        if node.name().as_str() == "c" {
            actix_rt::time::sleep(Duration::from_secs(60)).await;
        }
        Ok(())
    };
    let start = move |boot| App::new("test").on_start(slow).start_simulated(boot, "");
    SimCluster::run(1, &["a", "b", "c"], start, async |cluster| {
        let members = cluster.node("a").await.cluster().unwrap();
        let state = || members.view().members.iter().find(|it| it.0.as_str() == "c").map(|it| it.1.state);
        cluster.sleep(Duration::from_secs(10)).await;
        let node = cluster.node("a").await;
        let overview = synod_app::dashboard::internal::page(&node, "overview", "", &|_| true).await.unwrap();
        let summary = overview["summary"].as_str().unwrap();
        assert!(summary.starts_with("On c: the program has not finished its start."), "{summary}");
        members.drain("c").await.unwrap();
        cluster.sleep(Duration::from_secs(30)).await;
        assert_eq!(state(), Some(MemberState::Leaving));
        cluster.sleep(Duration::from_secs(40)).await;
        assert_eq!(state(), Some(MemberState::Removed));
    });
}

#[test]
fn the_file_replaces_the_memory_budget_of_the_program() {
    let start = |boot| {
        let options = EntityOptions { shards: 1, ..EntityOptions::default() };
        let app = App::new("tallies").entity::<Tally>().entity_options(options);
        let file = "[entities]\nmemory_budget_bytes = 5000000";
        app.kinds(|kinds| kinds.with_memory_budget(1 << 20)).start_simulated(boot, file)
    };
    SimCluster::run(1, &["a"], start, async |cluster| {
        let node = cluster.node("a").await;
        cluster.sleep(Duration::from_secs(1)).await;
        assert!(node.metrics().render().contains("synod_entity_budget_bytes 5000000"));
    });
}
