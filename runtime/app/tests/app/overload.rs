//! Which loads the port of a program refuses. The cluster is slow because two of its nodes are paused most of the time.

use std::cell::Cell;
use std::time::Duration;

use actix_rt::time::{Instant, sleep};
use futures_util::future::{join, join_all};
use synod::sim::SimCluster;
use synod_app::SimClient;
use synod_app::prelude::*;

const NODES: [&str; 3] = ["n1", "n2", "n3"];
const SECOND: Duration = Duration::from_secs(1);
const TALLIES: u32 = 6;

#[derive(Default, Serialize, Deserialize)]
struct Tally(u32);

#[entity("tally")]
impl Tally {
    fn apply(&mut self, n: u32) {
        self.0 += n;
    }

    pub(crate) fn add(tally: &mut Live<Self>, n: u32) -> u32 {
        tally.persist(n);
        tally.0
    }
}

/// Adds 1 in four calls.
async fn add(node: Data<Node>, id: Path<String>) -> HttpResult<String> {
    for n in [1, 0, 0, 0] {
        node.entities_of::<Tally>()?.get(&*id).add(n).deadline(60 * SECOND).await?;
    }
    Ok(String::new())
}

fn app() -> App {
    App::new("tallies")
        .entity::<Tally>()
        .entity_options(EntityOptions { shards: 3, ..EntityOptions::default() })
        .get("/add/{id}", add)
        .get("/health/{id}", async || "well")
        .get("/poll/{id}", async || {
            sleep(10 * SECOND).await;
            "nothing new"
        })
}

/// The clients of the first node.
struct Clients {
    client: SimClient,
    served: Cell<u32>,
    refused: Cell<u32>,
    last_refusal_took: Cell<Duration>,
}

impl Clients {
    /// Returns whether the request was served.
    async fn call(&self, route: &str, number: u32) -> bool {
        let start = Instant::now();
        let answer = self.client.get(&format!("/{route}/{}", number % TALLIES)).await.unwrap();
        if answer.status() == 200 {
            self.served.update(|it| it + u32::from(route == "add"));
            return true;
        }
        assert_eq!((answer.status(), answer.header("retry-after")), (503, Some("1")), "{}", answer.text());
        assert!(answer.text().contains("not_executed"));
        self.refused.update(|it| it + 1);
        self.last_refusal_took.set(start.elapsed());
        false
    }

    /// Spreads requests over a time, without waiting for answers. Returns whether all were served.
    async fn offer(&self, route: &str, count: u32, time: Duration) -> bool {
        let send = async |number| {
            sleep(time * (number * 100 / count) / 100).await;
            self.call(route, number).await
        };
        !join_all((0..count).map(send)).await.contains(&false)
    }
}

fn run(app: fn() -> App, distance: Duration, test: impl AsyncFnOnce(&SimCluster, &Clients)) {
    SimCluster::run(
        1,
        &NODES,
        move |boot| app().start_simulated(boot, ""),
        async |cluster: SimCluster| {
            let (simulation, names) = (cluster.simulation(), cluster.simulation().names());
            for (one, other) in [(0, 1), (0, 2), (1, 2)] {
                simulation.distance(&names[one], &names[other], distance);
            }
            let node = cluster.node("n1").await;
            sleep(5 * SECOND).await;
            let (served, refused, last_refusal_took) = Default::default();
            let clients = Clients { client: SimClient::of(&node), served, refused, last_refusal_took };
            assert!(clients.offer("add", TALLIES, 5 * SECOND).await);
            test(&cluster, &clients).await;
            let mut executed = 0;
            for id in 0..TALLIES {
                executed +=
                    node.entities_of::<Tally>().unwrap().get(id.to_string()).add(0_u32).await.unwrap();
            }
            assert_eq!(executed, clients.served.get());
            let counted = format!("synod_overload_refusals_total {}\n", clients.refused.get());
            assert!(node.metrics().render().contains(&counted));
        },
    );
}

async fn slowly<T>(cluster: &SimCluster, load: impl Future<Output = T>) -> T {
    let mut load = std::pin::pin!(load);
    loop {
        for name in &NODES[1..] {
            cluster.pause(name);
        }
        let ended = actix_rt::time::timeout(SECOND / 7, &mut load).await;
        for name in &NODES[1..] {
            cluster.resume(name);
        }
        if let Ok(result) = ended {
            return result;
        }
        sleep(SECOND / 1000).await;
    }
}

#[test]
#[ignore = "slow"]
fn lasting_overload_is_refused_without_effect_and_spares_other_routes() {
    run(app, Duration::ZERO, async |cluster, clients| {
        let load = join(clients.offer("add", 9_000, 6 * SECOND), clients.offer("health", 50, 6 * SECOND));
        assert_eq!(slowly(cluster, load).await, (false, true));
        assert!(clients.last_refusal_took.get() < SECOND / 4);
        assert!(clients.served.get() > 1_000);
        sleep(5 * SECOND).await;
        assert!(slowly(cluster, clients.offer("add", 1_000, Duration::ZERO)).await, "the overload has ended");
    });
}

#[test]
#[ignore = "slow"]
fn a_program_can_turn_shedding_off() {
    run(
        || app().without_load_shedding(),
        Duration::ZERO,
        async |cluster, clients| {
            assert!(slowly(cluster, clients.offer("poll", 5_000, 5 * SECOND)).await);
        },
    );
}

#[test]
#[ignore = "slow"]
fn a_burst_is_served_by_a_slow_cluster() {
    run(app, Duration::ZERO, async |cluster, clients| {
        let load = join(clients.offer("add", 4_000, SECOND), clients.offer("add", 200, 10 * SECOND));
        assert_eq!(slowly(cluster, load).await, (true, true));
    });
}

#[test]
#[ignore = "slow"]
fn long_polls_are_served_also_by_distant_nodes() {
    run(app, SECOND / 25, async |_, clients| {
        assert!(clients.offer("poll", 6_000, 6 * SECOND).await);
    });
}

#[test]
#[ignore = "slow"]
fn during_a_failover_requests_wait_and_none_is_refused() {
    run(app, Duration::ZERO, async |cluster, clients| {
        cluster.pause("n2");
        cluster.kill("n3");
        let back = async {
            sleep(5 * SECOND).await;
            let metrics = cluster.node("n1").await.metrics().render();
            let waiting = metrics.lines().find_map(|it| it.strip_prefix("synod_overload_waiting_requests "));
            assert!(waiting.unwrap().parse::<u32>().unwrap() > 1_000, "{waiting:?}");
            cluster.resume("n2");
        };
        assert!(join(clients.offer("add", 4_000, 7 * SECOND), back).await.0);
    });
}

#[test]
#[ignore = "slow"]
fn a_cluster_that_is_closed_for_writes_says_when_to_retry() {
    run(app, Duration::ZERO, async |cluster, clients| {
        let members = cluster.node("n1").await.cluster().unwrap();
        members.close_for_writes().await.unwrap();
        let answer = clients.client.get("/add/0").await.unwrap();
        assert_eq!((answer.status(), answer.header("retry-after")), (503, Some("1")), "{}", answer.text());
        assert_eq!(clients.client.get("/health/0").await.unwrap().header("retry-after"), None);
        members.open_for_writes().await.unwrap();
    });
}
