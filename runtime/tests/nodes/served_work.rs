//! The facts about links and failed calls, and `/servingz`, in simulated clusters.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join4;
use synod::Node;
use synod::internal::replace_member;
use synod::internal::telemetry::FailureShare;
use synod::node::{LogOptions, NodeOperations, RaftConfig, Service};
use synod::services::entities::{EntityOptions, NodeEntities};
use synod::services::kv::{Call, Put};
use synod::services::members::Cluster;
use synod::services::verdict::Absence::Temporary;
use synod::sim::{Boot, SimCluster, simulate};
use tokio::time::sleep;

use crate::counter::Counter;
use crate::operator::program::{Ping, Pings, Purse, declare};
use crate::sim_nodes::named;

const VOTERS: [&str; 3] = ["a", "b", "c"];
const SECOND: Duration = Duration::from_secs(1);

/// With `x`, that node alone hosts the only shard. `y` has neither a shard nor a vote.
async fn member(boot: Boot) -> Result<Node, Box<dyn Error>> {
    let raft = RaftConfig { heartbeat: SECOND / 4, election_timeout: SECOND, ..RaftConfig::default() };
    let node = boot.builder().log(LogOptions::sim()).raft(raft).start().await?;
    let options = EntityOptions { shards: 1, ..EntityOptions::default() };
    if boot.name() == "x" {
        Cluster::join(&node).await?;
        node.host_entities(["x"], declare(&node)?, options).await?;
    } else if boot.name() == "y" {
        Cluster::join(&node).await?;
        node.reach_entities(["x"], &options)?;
    } else {
        Cluster::found(&node, VOTERS).await?;
        if boot.names().len() > VOTERS.len() {
            node.reach_entities(["x"], &options)?;
        }
    }
    Ok(node)
}

async fn status(node: &Node) -> String {
    node.verdict().await.findings.iter().map(|it| format!("{it}\n")).collect()
}

#[test]
fn the_share_of_failures_decides_in_any_order() {
    // Each phase has its seconds, and the successes and failures in each of them.
    for (phases, expected) in [
        (&[(10, 12, 108), (1, 12, 0)][..], Some("most")),
        (&[(10, 94, 6), (1, 94, 0)], Some("over")),
        (&[(40, 96, 4)], None),
        (&[(3, 0, 100)], None),
        (&[(10, 0, 100), (1, 1, 0)], None),
        (&[(10, 50, 50), (6, 1, 0)], None),
        (&[(10, 0, 100), (30, 0, 0)], None),
        (&[(1, 0, 50), (7, 50, 0)].repeat(3), Some("over")),
    ] {
        simulate(1, &["a"], async |_| {
            let share = FailureShare::default();
            for &(seconds, successes, failures) in phases {
                for _ in 0..seconds {
                    (0..successes).for_each(|_| share.succeeded());
                    (0..failures).for_each(|_| share.failed(&"a timeout"));
                    sleep(SECOND).await;
                }
            }
            assert_eq!(share.complaint(&"calls").as_ref().map(|it| &it[..4]), expected, "{phases:?}");
        });
    }
}

#[test]
fn a_broken_link_keeps_the_leader_from_stopping_and_one_end_from_serving() {
    SimCluster::run(1, &VOTERS, member, async |cluster| {
        sleep(6 * SECOND).await;
        let leader = cluster.node("a").await.cluster().unwrap().known_status().leader.unwrap();
        let (node, ends) =
            (cluster.node(leader.as_str()).await, VOTERS.into_iter().filter(|it| *it != leader.as_str()));
        let ends: Vec<_> = ends.collect();
        assert_eq!(node.verdict().await.may_stop(&[leader.as_str()], Temporary), Ok(()));
        cluster.simulation().cut_path(&named(ends[0]), &named(ends[1]));
        sleep(4 * SECOND).await;
        assert!(node.verdict().await.may_stop(&[leader.as_str()], Temporary).is_err());
        sleep(16 * SECOND).await;
        let mut closed = Vec::new();
        for name in VOTERS {
            let node = cluster.node(name).await;
            let status = status(&node).await;
            assert!(
                status.starts_with(&format!("The link between {} is broken", ends.join(" and "))),
                "{status}"
            );
            assert!(!status.contains("connected at this moment"), "{status}");
            closed.extend(node.serving().await.is_err().then_some(name));
        }
        assert!(closed.len() == 1 && ends.contains(&closed[0]), "{closed:?}");
        assert_eq!(node.verdict().await.spare, Some(0));
        node.metrics().refresh().await;
        assert!(
            node.metrics().render().contains(&format!("synod_cluster_fenced{{member=\"{}\"}} 1", closed[0]))
        );
    });
}

#[test]
#[ignore = "medium"]
fn failed_calls_are_named_and_a_dead_pool_closes_no_node() {
    SimCluster::run(1, &["a", "b", "c", "x"], member, async |cluster| {
        let node = cluster.node("a").await;
        sleep(8 * SECOND).await;
        node.serving().await.unwrap();
        cluster.kill("x");
        sleep(12 * SECOND).await;
        node.serving().await.expect("the shard is dead for all nodes");
        cluster.partition(&["a"]);
        let (purse, map) =
            (node.entities_of::<Purse>().unwrap().get("1"), node.cluster().unwrap().map().clone());
        for _ in 0..5 {
            let _failed = join4(
                purse.book(1).into_future(),
                node.transact(purse.book(1)).into_future(),
                node.named::<Pings>("ponger").ask(Ping).into_future(),
                map.put(Put::new("key", "value"), Call::default()),
            )
            .await;
        }
        sleep(SECOND).await;
        let status = status(&node).await;
        for work in ["to entities", "transactions", "named actors", "state machines"] {
            assert!(status.contains(&format!("{work} fail")), "{status}");
        }
    });
}

#[test]
fn a_node_whose_network_flaps_stays_closed_between_the_breaks() {
    SimCluster::run(1, &VOTERS, member, async |cluster| {
        sleep(5 * SECOND).await;
        for serves in [true, false] {
            cluster.partition(&["c"]);
            sleep(12 * SECOND).await;
            cluster.heal();
            sleep(13 * SECOND).await;
            assert_eq!(cluster.node("c").await.serving().await.is_ok(), serves);
            assert!(cluster.node("a").await.serving().await.is_ok());
        }
    });
}

#[test]
fn short_one_way_breaks_of_all_its_links_close_a_node() {
    SimCluster::run(1, &VOTERS, member, async |cluster| {
        sleep(5 * SECOND).await;
        for _ in 0..4 {
            cluster.simulation().cut_path(&named("a"), &named("b"));
            cluster.simulation().cut_path(&named("b"), &named("c"));
            sleep(4 * SECOND).await;
            cluster.heal();
            sleep(2 * SECOND).await;
        }
        for name in VOTERS {
            assert_eq!(cluster.node(name).await.serving().await.is_ok(), name != "b", "{name}");
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_node_whose_links_return_for_a_second_is_fenced() {
    SimCluster::run(1, &VOTERS, member, async |cluster| {
        sleep(5 * SECOND).await;
        for _ in 0..7 {
            cluster.simulation().cut_path(&named("a"), &named("b"));
            cluster.simulation().cut_path(&named("b"), &named("c"));
            sleep(4 * SECOND).await;
            cluster.heal();
            sleep(SECOND).await;
        }
        assert_eq!(cluster.node("a").await.cluster().unwrap().fenced(), [named("b")]);
    });
}

#[test]
#[ignore = "slow"]
fn a_firewall_between_two_members_fences_one_only_once_it_stops_a_call() {
    SimCluster::run(1, &["a", "b", "c", "x", "y"], member, async |cluster| {
        cluster.simulation().cut_path(&named("x"), &named("y"));
        cluster.simulation().cut_path(&named("y"), &named("x"));
        sleep(20 * SECOND).await;
        let voter = cluster.node("a").await.cluster().unwrap();
        assert!(voter.fenced().is_empty());
        let purse = cluster.node("y").await.entities_of::<Purse>().unwrap().get("1");
        assert!(purse.book(1).await.is_err());
        sleep(10 * SECOND).await;
        assert_eq!(voter.fenced().len(), 1);
    });
}

#[test]
#[ignore = "slow"]
fn a_shard_behind_a_broken_link_closes_the_other_end_until_the_link_is_stable() {
    SimCluster::run(1, &["a", "b", "c", "x"], member, async |cluster| {
        sleep(8 * SECOND).await;
        cluster.simulation().cut_path(&named("a"), &named("x"));
        sleep(16 * SECOND).await;
        cluster.heal();
        let problems = cluster.node("a").await.problems().await;
        assert!(!problems.iter().any(|it| it.text.contains("most of their nodes")), "{problems:?}");
        for (seconds, serves) in [(8, false), (30, true)] {
            sleep(seconds * SECOND).await;
            let status = status(&cluster.node("b").await).await;
            assert!(serves || status.contains("connected at this moment"), "{status}");
            assert_eq!(cluster.node("a").await.serving().await.is_ok(), serves);
            assert!(cluster.node("b").await.serving().await.is_ok());
        }
    });
}

#[test]
fn founders_without_links_get_advice_on_the_network_and_none_on_recovery() {
    SimCluster::run(1, &VOTERS, member, async |cluster| {
        cluster.partition(&["a"]);
        sleep(3 * SECOND).await;
        for name in ["a", "b"] {
            let status = status(&cluster.node(name).await).await;
            let first = status.lines().next().unwrap();
            assert!(
                first.contains("UDP") && first.contains("MTU") && !status.contains("recover"),
                "{status}"
            );
        }
    });
}

#[test]
fn a_dead_node_is_not_replaced_while_it_has_a_copy_that_only_the_program_moves() {
    async fn with_service(boot: Boot) -> Result<Node, Box<dyn Error>> {
        let node = member(boot).await?;
        let _counter = node.replicated("counter", VOTERS, Counter::default()).await?;
        Ok(node)
    }
    SimCluster::run(1, &VOTERS, with_service, async |cluster| {
        sleep(5 * SECOND).await;
        cluster.kill("c");
        sleep(20 * SECOND).await;
        let left = replace_member(&cluster.node("a").await, "c", "b").await.unwrap().concat();
        assert!(left.contains("the service counter") && left.contains("`synod nodes remove c`"), "{left}");
        let (node, lack) = (cluster.node("a").await, "the service counter has 2 of 3 votes");
        node.cluster().unwrap().remove("c").await.unwrap();
        sleep(4 * SECOND).await;
        assert!(status(&node).await.contains(lack), "{}", status(&node).await);
        node.cluster().unwrap().accept_fewer_voters().await.unwrap();
        sleep(3 * SECOND).await;
        assert!(!status(&node).await.contains("service counter"), "{}", status(&node).await);
    });
}

struct RefusedFile;

impl Service for RefusedFile {
    fn start_obstacle(&self) -> Option<String> {
        Some("a file is damaged".to_owned())
    }
}

#[test]
fn a_node_that_would_not_start_may_not_restart() {
    SimCluster::run(1, &VOTERS, member, async |cluster| {
        cluster.node("c").await.add_service(Arc::new(RefusedFile));
        sleep(6 * SECOND).await;
        let reasons = cluster.node("a").await.verdict().await.may_stop(&["c"], Temporary).unwrap_err();
        assert_eq!(reasons, ["c would not start again: a file is damaged"]);
    });
}
