//! The verdict: its rules as tables of facts, and the facts of a simulated cluster under faults.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, pending, ready};
use serde_json::{Value, json};
use synod::Node;
use synod::internal::cluster::cluster_facts::ClusterFacts;
use synod::internal::judge;
use synod::node::{CopySet, LogOptions, NodeOperations, Problem, ProblemKind, Service};
use synod::services::entities::{EntityOptions, Kinds, NodeEntities};
use synod::services::groups::Groups;
use synod::services::kv::{Call, KvLimits, Put};
use synod::services::members::Cluster;
use synod::services::verdict::Absence::{Permanent, Temporary};
use synod::services::verdict::Verdict;
use synod::sim::{Boot, SimCluster, seeds};
use synod::transport::PeerName;
use tokio::time::{sleep, timeout};

use crate::entities::ledger::{Ledger, Ledgers};

const VOTERS: [&str; 3] = ["a", "b", "c"];
const HOSTS: [&str; 3] = ["x", "y", "z"];
const SECOND: Duration = Duration::from_secs(1);

type Members = SimCluster<(Node, Groups)>;

/// A store on `a`, `b` and `c` that needs two of them. `node` and `set` overwrite fields in the report of `c`.
fn judged(node: &Value, set: &Value) -> Verdict {
    let report = |name: &str, node: &Value, set: &Value| {
        let with = |mut usual: Value, other: &Value| {
            usual.as_object_mut().unwrap().extend(other.as_object().cloned().unwrap_or_default());
            usual
        };
        let usual =
            json!({ "name": "the store", "epoch": [1, 0], "quorums": [[VOTERS, 2]], "own": "current" });
        let facts = with(json!({ "sets": [with(usual, set)] }), node);
        with(json!({ "name": name, "version": "1", "clock_ms": [-5, 5], "facts": facts }), node)
    };
    let none = &Value::Null;
    let nodes = [report("a", none, none), report("b", none, none), report("c", node, set)];
    judge(&serde_json::from_value::<ClusterFacts>(json!({ "nodes": nodes })).unwrap())
}

/// The kinds, with `!` where an operator is needed, then the nodes that may stop now, and for good.
fn outline(verdict: &Verdict) -> String {
    let kind = |kind, is_urgent| format!("{kind:?}{}", if is_urgent { "!" } else { "" });
    let kinds: Vec<String> = verdict.findings.iter().map(|it| kind(it.kind, it.needs_operator)).collect();
    let free =
        |absence| String::from_iter(VOTERS.into_iter().filter(|it| verdict.may_stop(&[it], absence).is_ok()));
    format!("{}/{}/{}", kinds.join(" "), free(Temporary), free(Permanent))
}

#[test]
fn table_of_the_facts_of_a_node() {
    let problem = |kind: &str| json!({ "problems": [{ "service": "node", "text": "", "kind": kind }] });
    for (node, expected) in [
        (json!({}), "/abc/abc"),
        (json!({ "contact": "down", "sets": [] }), "NodeDown! CopyMissing!/c/"),
        (json!({ "contact": "no_answer", "sets": [] }), "NodeDown! CopyMissing!//"),
        (json!({ "contact": "unsupported", "sets": [] }), "NoFacts//"),
        (json!({ "sets": [] }), "CopyMissing!/c/c"),
        (problem("no_facts"), "NoFacts!//"),
        (problem("disk_hung"), "DiskHung! CopyMissing!/c/c"),
        (problem("disk_full"), "DiskFull! CopyMissing!/c/c"),
        (problem("certificate"), "Certificate!/abc/abc"),
        (problem("of a later version"), "Service!/abc/abc"),
        (json!({ "unreachable": ["a"] }), "Network!/ac/ac"),
        (json!({ "linked": ["a", "b"] }), "/abc/abc"),
        (json!({ "linked": ["b"] }), "Network/ac/ac"),
        (json!({ "linked": ["a", "b"], "broken_links": ["a"] }), "Network!/ac/ac"),
        (json!({ "broken_links": ["a", "b"], "is_fenced": true }), "Network! Network/c/c"),
        (json!({ "start_obstacle": "a bad file" }), "/ab/abc"),
        (json!({ "delays": { "sync_us": 1_000_000 } }), "/abc/abc"),
        (json!({ "delays": { "sync_us": 1_000_001 } }), "/c/c"),
        (json!({ "lasting_delays": { "disk": SECOND } }), "SlowNode/abc/abc"),
        (json!({ "lasting_delays": { "disk": 2 * SECOND } }), "SlowNode!/abc/abc"),
        (json!({ "lasting_delays": { "link": SECOND, "processor": Duration::MAX } }), "SlowNode/abc/abc"),
        (json!({ "delays": { "slow": "link" } }), "SlowNode/abc/abc"),
        (json!({ "delays": { "is_drained_of_leaders": true } }), "LeadersDrained/abc/abc"),
        (json!({ "version": "2" }), "MixedVersions/abc/abc"),
        (json!({ "clock_ms": [-1_300, -1_200] }), "ClockOffset!/abc/abc"),
        (json!({ "clock_ms": [0, 2_700] }), "/abc/abc"),
        (json!({ "clock_ms": [i64::MIN, i64::MIN] }), "ClockOffset!/abc/abc"),
    ] {
        assert_eq!(outline(&judged(&node, &Value::Null)), expected, "{node}");
    }
}

#[test]
fn table_of_several_slow_disks() {
    let set = json!({ "name": "the store", "quorums": [[VOTERS, 2]], "own": "current" });
    for (syncs_ms, expected) in [
        ([1, 1_100, 8_000], "/c/c"),
        ([1, 1_100, 4_400], "/abc/abc"),
        ([1_100, 1_100, 8_000], "/c/c"),
        ([8_000, 8_000, 8_000], "/abc/abc"),
    ] {
        let report = |(name, sync_ms): (&str, u64)| {
            let facts = json!({ "sets": [set], "delays": { "sync_us": sync_ms * 1_000 } });
            json!({ "name": name, "facts": facts })
        };
        let nodes: Vec<Value> = VOTERS.into_iter().zip(syncs_ms).map(report).collect();
        let facts: ClusterFacts = serde_json::from_value(json!({ "nodes": nodes })).unwrap();
        assert_eq!(outline(&judge(&facts)), expected, "{syncs_ms:?}");
    }
}

#[test]
fn table_of_the_facts_of_a_copy() {
    for (set, expected) in [
        (json!({ "own": "behind" }), "CopyBehind/c/c"),
        (json!({ "own": "leaderless" }), "CopyBehind/c/c"),
        (json!({ "own": "lost" }), "CopyLost!/c/c"),
        (json!({ "own": "reverted" }), "CopyLost!/c/c"),
        (json!({ "own": "full" }), "DiskFull! CopyMissing!/c/c"),
        (json!({ "own": "of a later version" }), "CopyMissing!/c/c"),
        (json!({ "has_last_copy": true }), "/abc/ab"),
        (json!({ "witnesses": ["b", "c"] }), "/bc/bc"),
        (json!({ "others": { "a": "reverted" } }), "CopyLost!/a/a"),
        (json!({ "others": { "a": "lost", "b": "lost" } }), "NoQuorum!//"),
        (json!({ "others": { "a": "leaderless", "b": "behind", "c": "leaderless" } }), "NoLeader!//"),
        (json!({ "epoch": [0, 9], "quorums": [[["c"], 1]], "others": { "a": "lost" } }), "/abc/abc"),
        (json!({ "epoch": [2, 0], "quorums": [[["c"], 1]] }), "/ab/ab"),
        (json!({ "epoch": [2, 0], "quorums": [] }), "/abc/abc"),
        (json!({ "quorums": [[["b", "c", "gone"], 2]] }), "CopyMissing!/a/a"),
    ] {
        assert_eq!(outline(&judged(&Value::Null, &set)), expected, "{set}");
    }
}

#[test]
fn a_shard_without_its_only_copy_needs_a_backup() {
    let set = json!({ "name": "shard 0", "pool": "default", "quorums": [[["a"], 1]], "own": "lost" });
    let facts = json!({ "nodes": [{ "name": "a", "facts": { "sets": [set] } }] });
    let text = text(&judge(&serde_json::from_value::<ClusterFacts>(facts).unwrap()));
    assert!(text.contains("restore a backup") && !text.contains("recover --shards"), "{text}");
}

#[test]
fn a_program_that_would_misread_comes_first_and_needs_no_backup() {
    let set = json!({ "name": "shard 0", "pool": "default", "quorums": [[["a"], 1]], "own": "lost" });
    let problem = json!({ "service": "shards", "text": "this program would misread stored data" });
    let facts = json!({ "nodes": [{ "name": "a", "facts": { "sets": [set], "problems": [problem] } }] });
    let verdict = judge(&serde_json::from_value::<ClusterFacts>(facts).unwrap());
    let text = text(&verdict);
    assert!(verdict.findings[0].what.contains("would misread"), "{text}");
    assert!(text.contains("run a program on a that reads") && !text.contains("restore a backup"), "{text}");
}

#[test]
fn table_of_silent_members_that_others_reach() {
    let set = json!({ "name": "the store", "quorums": [[VOTERS, 2]], "own": "current", "recovery_advice": "Recover." });
    for (linked, broken, is_down, expected, is_lossy) in [
        (&["a"][..], &[][..], false, "NoQuorum! NodeDown! NodeDown!//", true),
        (&["a", "b"], &[], false, "NoQuorum! NodeDown! NodeDown!//", false),
        (&["a", "b"], &["b"], false, "Network! NoQuorum! NodeDown!//", false),
        (&["a", "b", "c"], &["b"], false, "Network! NoQuorum! NodeDown!//", false),
        (&["a", "b", "c"], &["b", "c"], false, "Network!//", false),
        (&["a", "b", "c"], &[], true, "Network!//", false),
    ] {
        let contact = if is_down { "down" } else { "no_answer" };
        let nodes = json!([
            { "name": "a", "facts": { "sets": [set], "linked": ["x"], "broken_links": broken } },
            { "name": "b", "contact": contact, "is_listed_down": is_down },
            { "name": "c", "contact": contact, "is_listed_down": is_down },
            { "name": "x", "facts": { "linked": linked } },
        ]);
        let verdict = judge(&serde_json::from_value::<ClusterFacts>(json!({ "nodes": nodes })).unwrap());
        assert_eq!(
            (&*outline(&verdict), text(&verdict).contains("Recover.")),
            (expected, is_lossy),
            "{nodes}"
        );
    }
}

/// The voters have the first map, a group and registers. The hosts have a pool of which the voters know nothing.
async fn member(boot: Boot) -> Result<(Node, Groups), Box<dyn Error>> {
    let node = boot.builder().log(LogOptions::sim()).start().await?;
    let votes = VOTERS.contains(&boot.name());
    let cluster = if votes { Cluster::found(&node, VOTERS).await? } else { Cluster::join(&node).await? };
    let groups = Groups::start(&node, cluster.map().clone(), [], KvLimits::default());
    if votes {
        cluster.entrust(&node.registers("seats", VOTERS).await?);
    } else {
        let options = EntityOptions { shards: 2, ..EntityOptions::default() };
        node.host_pool("stock", HOSTS, Kinds::default().with::<Ledger, Ledgers>("ledger"), options).await?;
    }
    Ok((node, groups))
}

/// Runs `test` with the node `a`, once all is well.
fn run(names: &[&str], test: impl AsyncFnOnce(&Members, &Node)) {
    SimCluster::run(seeds(1..2).start, names, member, async |cluster| {
        let (node, groups) = cluster.node("a").await;
        sleep(5 * SECOND).await;
        groups.add("orders", None, 20 * SECOND).await.unwrap();
        until_well(&node).await;
        test(&cluster, &node).await;
    });
}

fn text(verdict: &Verdict) -> String {
    verdict.findings.iter().map(|it| format!("{it}\n")).collect()
}

async fn until(node: &Node, holds: &dyn Fn(&Verdict) -> bool) -> Verdict {
    for _ in 0..40 {
        let verdict = node.verdict().await;
        if holds(&verdict) {
            return verdict;
        }
        sleep(SECOND).await;
    }
    panic!("the verdict stays:\n{}", text(&node.verdict().await));
}

async fn until_well(node: &Node) -> Verdict {
    until(node, &|it| it.findings.is_empty() && it.spare == Some(1)).await
}

async fn until_it_says(node: &Node, words: &str) -> Verdict {
    until(node, &|it| text(it).contains(words)).await
}

async fn metrics(node: &Node) -> String {
    sleep(SECOND).await;
    node.metrics().refresh().await;
    node.metrics().render()
}

#[test]
#[ignore = "slow"]
fn a_pool_is_judged_by_its_placement_until_all_its_hosts_are_dead() {
    run(&[VOTERS, HOSTS].concat(), async |cluster, node| {
        assert_eq!(node.verdict().await.may_stop(&["a", "x"], Permanent), Ok(()));
        cluster.kill("x");
        let verdict = until_it_says(node, "`synod nodes replace x NEW`").await;
        assert!(text(&verdict).contains("2 shards of the pool stock have no working copy on x"));
        assert_eq!((verdict.spare_voters, verdict.spare_shards), (Some(1), Some(0)));
        assert!(verdict.may_stop(&["y"], Temporary).is_err());
        let metrics = metrics(node).await;
        assert!(metrics.contains("synod_shards_under_replicated{pool=\"stock\"} 2"), "{metrics}");
        assert!(metrics.contains("synod_cluster_problems{kind=\"node_down\",service=\"cluster\"} 1"));

        cluster.kill("y");
        cluster.kill("z");
        let verdict = until_it_says(node, "z is down").await;
        let text = text(&verdict);
        assert!(
            text.contains("`synod recover --shards --lost x,y,z`") && !text.contains("replace"),
            "{text}"
        );
        assert!(!text.contains("remove"), "{text}");
        assert!(verdict.may_stop(&["a"], Temporary).is_ok() && verdict.may_stop(&["a"], Permanent).is_err());
        HOSTS.into_iter().for_each(|name| cluster.restart(name));
        until_well(node).await;

        cluster.lose_disk("x");
        cluster.restart("x");
        until_well(node).await;
        for name in ["y", "z"] {
            cluster.lose_disk(name);
            cluster.restart(name);
        }
        sleep(15 * SECOND).await;
        until_it_says(node, "have no majority. Check that the right volume and program are on y, z.").await;
    });
}

#[test]
fn a_lost_disk_is_named_with_the_command_for_each_group() {
    run(&VOTERS, async |cluster, node| {
        cluster.lose_disk("c");
        until_it_says(node, "The register store seats has no working copy on c").await;
        cluster.restart("c");
        let expected = ["synod nodes replace c c"; 2];
        let verdict = until(node, &|it| it.findings.iter().flat_map(|it| &it.command).eq(expected)).await;
        assert!(outline(&verdict).ends_with("/c/c"), "{}", text(&verdict));
    });
}

#[test]
fn writes_are_no_problem_until_a_follower_lags() {
    run(&VOTERS, async |cluster, node| {
        let members = node.cluster().unwrap();
        let map = members.map().clone();
        members.spawn_task(async move {
            loop {
                let _unanswered = map.put(Put::new("key", "value"), Call::default()).await;
                sleep(SECOND / 50).await;
            }
        });
        for _ in 0..20 {
            assert_eq!(outline(&node.verdict().await), "/abc/abc");
        }
        let leader = members.known_status().leader.unwrap();
        let followers: Vec<_> = VOTERS.into_iter().filter(|it| *it != leader.as_str()).collect();
        cluster.simulation().distance(&leader, &PeerName::new(followers[0]).unwrap(), SECOND / 3);
        sleep(5 * SECOND).await;
        let verdict = cluster.node(followers[1]).await.0.verdict().await;
        assert!(
            text(&verdict).contains("The first map has a copy that is catching up"),
            "{}",
            text(&verdict)
        );
        assert!(verdict.may_stop(&[followers[1]], Temporary).is_err());
    });
}

#[test]
fn a_clock_that_ran_ahead_is_named_by_its_own_node_too() {
    run(&VOTERS, async |cluster, node| {
        cluster.drift("a", 300_000);
        sleep(10 * SECOND).await;
        cluster.drift("a", 0);
        until_it_says(node, "The clock of a is 3.0 s ahead of the others").await;
        assert!(metrics(node).await.contains("synod_clock_offset_seconds{member=\"a\"} "));
    });
}

struct OpenRequest;

impl Service for OpenRequest {
    fn stop_serving(&self) -> BoxFuture<'_, ()> {
        Box::pin(pending())
    }
}

#[test]
fn a_node_that_is_shutting_down_is_no_spare() {
    run(&VOTERS, async |cluster, node| {
        let stopping = cluster.node("c").await.0;
        stopping.add_service(Arc::new(OpenRequest));
        assert!(timeout(SECOND, stopping.shutdown(SECOND)).await.is_err());
        assert!(node.verdict().await.may_stop(&["b"], Temporary).is_err());
    });
}

struct Stuck;

impl Service for Stuck {
    fn facts(&self) -> BoxFuture<'_, Vec<CopySet>> {
        Box::pin(pending())
    }

    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        Box::pin(ready((0..500).map(|number| Problem::new("stuck", number.to_string())).collect()))
    }
}

#[test]
#[ignore = "medium"]
fn a_move_that_begins_while_a_member_is_late_needs_its_target() {
    run(&["a", "b", "c", "w", "x", "y", "z"], async |cluster, node| {
        let host = cluster.node("z").await.0;
        let pool = host.entities().unwrap();
        pool.drain("w").await.unwrap();
        sleep(8 * SECOND).await;
        cluster.node("x").await.0.add_service(Arc::new(Stuck));
        assert_eq!(node.verdict().await.may_stop(&["w"], Permanent), Ok(()));

        let begin_move = async {
            pool.undrain("w").await.unwrap();
            pool.drain("y").await.unwrap();
        };
        // Only the host follows the placement.
        let (of_voter, of_host, ()) = tokio::join!(node.verdict(), host.verdict(), begin_move);
        for (verdict, absence) in [(of_voter, Temporary), (of_host, Permanent)] {
            let reasons = verdict.may_stop(&["w"], absence).unwrap_err();
            assert!(reasons[0].contains("would have no quorum after a move"), "{reasons:?}");
        }
    });
}

#[test]
fn table_of_moves_to_a_node_that_is_to_stop() {
    let facts = json!({ "sets": [{ "name": "the shard", "quorums": [[VOTERS, 2]], "own": "current" }] });
    for (planned, silent, absent, may_stop) in [
        (["a", "b", "c"], &["a"][..], &["x"][..], true),
        (["a", "b", "x"], &["a"], &["x"], false),
        (["b", "c", "x"], &["a"], &["x"], true),
        (["a", "b", "x"], &["a", "x"], &["x"], true),
        (["a", "b", "x"], &["a", "b"], &["x"], true),
        (["a", "b", "x"], &[], &["x"], true),
        (["a", "b", "x"], &[], &["a", "x"], false),
        (["a", "x", "y"], &[], &["x"], true),
    ] {
        let nodes = ["a", "b", "c", "x", "y"].map(|name| match name {
            _ if silent.contains(&name) => json!({ "name": name, "contact": "down" }),
            "x" | "y" => json!({ "name": name }),
            _ => json!({ "name": name, "facts": facts }),
        });
        let all = json!({ "nodes": nodes, "planned": [{ "name": "the shard", "quorums": [[planned, 2]] }] });
        let answer = judge(&serde_json::from_value::<ClusterFacts>(all).unwrap()).may_stop(absent, Temporary);
        assert_eq!(answer.is_ok(), may_stop, "{planned:?} {silent:?} {absent:?}");
    }
}

#[test]
fn late_facts_are_unknown_however_many_problems_come_with_them() {
    run(&VOTERS, async |cluster, node| {
        cluster.node("c").await.0.add_service(Arc::new(Stuck));
        let verdict = node.verdict().await;
        assert_eq!((verdict.findings[0].kind, verdict.findings.len()), (ProblemKind::NoFacts, 65));
        assert!(outline(&verdict).ends_with("//"));
    });
}
