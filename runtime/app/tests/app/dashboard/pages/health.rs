//! The verdict, the groups, the shards and their events, while nodes fail.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use futures_util::future::{BoxFuture, join_all};
use serde_json::{Value, json};
use synod::node::{Problem, Service};
use synod::services::entities::NodeEntities;
use synod::services::kv::{Call, Put};
use tokio::time::sleep;

use super::world::{PAGES, SHARDS, each, events, now_ms, page, page_for, run, seconds, until};

/// A program's own service. It has a problem while it has a backlog, and takes two seconds to report a status.
#[derive(Default)]
struct Tickets {
    backlog: AtomicU64,
}

impl Service for Tickets {
    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let backlog = Some(self.backlog.load(Ordering::Relaxed)).filter(|backlog| *backlog > 0);
        let problem = backlog.map(|it| Problem::new("tickets", format!("{it} tickets wait: open a counter")));
        Box::pin(async { problem.into_iter().collect() })
    }

    fn status(&self) -> BoxFuture<'_, Option<(&'static str, Value)>> {
        Box::pin(async {
            sleep(seconds(2)).await;
            Some(("tickets", json!({ "name": "<script>" })))
        })
    }
}

/// A service with more status and more problems than the dashboard takes.
struct Verbose;

impl Service for Verbose {
    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let problem = |number| Problem::new("verbose", format!("n{number} {}", "ä".repeat(5_000)));
        Box::pin(async move { (0..500).map(problem).collect() })
    }

    fn status(&self) -> BoxFuture<'_, Option<(&'static str, Value)>> {
        Box::pin(async { Some(("verbose", json!("x".repeat(2 << 20)))) })
    }
}

#[test]
#[ignore = "slow"]
fn every_member_shows_the_whole_cluster() {
    run(1, &["a", "b", "c", "thin"], async |cluster| {
        for name in ["a", "thin"] {
            let node = cluster.node(name).await;
            let overview = until(&node, "overview", 10, |it| it["spare_shards"] == 1).await;
            assert_eq!(
                overview["summary"],
                "All 4 nodes are well. Keys and entities survive the failure of one node."
            );
            assert_eq!((&overview["verdict"], &overview["silent"]), (&json!("ok"), &json!([])));
            let consensus = page(&node, "consensus").await;
            let first = &consensus["groups"][0];
            assert_eq!((&first["name"], &first["leader"]), (&json!("kv"), &overview["leader"]));
            assert_eq!(each(&first["members"], "node"), ["a", "b", "c"]);
            assert_eq!((&consensus["total"], &consensus["leaderless"]), (&json!(SHARDS + 1), &json!(0)));
            let (shards, truth) = (page(&node, "shards").await, cluster.node("a").await.entities().unwrap());
            let hosts: Vec<String> = truth.shards().await.into_iter().map(|it| it.host.unwrap()).collect();
            assert_eq!(each(&shards["shards"], "host"), hosts);
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_killed_node_is_shown_with_its_time_until_it_is_back() {
    run(2, &["a", "b", "c"], async |cluster| {
        let leader = page(&cluster.node("a").await, "overview").await["leader"].as_str().unwrap().to_owned();
        let node = cluster.node(if leader == "a" { "b" } else { "a" }).await;
        let killed_ms = now_ms(&node);
        cluster.kill(&leader);
        until(&node, "overview", 2, |it| each(&it["silent"], "node") == [&leader]).await;
        sleep(seconds(20)).await;
        let overview = page(&node, "overview").await;
        assert_eq!(overview["summary"], format!("{leader} is down. No further node may fail."));
        let finding = &overview["findings"][0];
        assert!(
            (killed_ms..killed_ms + 18_000).contains(&finding["since_ms"].as_u64().unwrap()),
            "{finding}"
        );
        assert!(finding["advice"].as_str().unwrap().contains(&format!("synod nodes replace {leader}")));

        node.cluster().unwrap().map().put(Put::new("key", "value"), Call::default()).await.unwrap();
        let first = page(&node, "consensus").await["groups"][0].take();
        let dead = first["members"].as_array().unwrap().iter().find(|it| it["node"] == leader).unwrap();
        assert!(dead["answers"] == false && dead["lag"].is_null(), "the new leader cannot know it: {dead}");

        cluster.restart(&leader);
        let back = cluster.node(&leader).await;
        until(&back, "overview", 60, |it| it["verdict"] == "ok" && each(&it["nodes"], "state") == ["up"; 3])
            .await;
        sleep(seconds(3)).await;
        let mut own = events(&back, "member").await;
        own.retain(|text| text.starts_with(&leader) && !text.ends_with("is joining"));
        let wanted = ["is up", "does not answer probes", "is down", "has started again", "is up"];
        assert_eq!(own, wanted.map(|what| format!("{leader} {what}")));
        let election =
            format!("{} leads the first map in term {}", first["leader"].as_str().unwrap(), first["term"]);
        assert_eq!(events(&back, "election").await.iter().filter(|it| **it == election).count(), 1);
    });
}

#[test]
#[ignore = "slow"]
fn a_killed_follower_lags_and_a_second_loss_has_its_own_time_and_advice() {
    run(4, &["a", "b", "c"], async |cluster| {
        let leader = page(&cluster.node("a").await, "overview").await["leader"].as_str().unwrap().to_owned();
        let followers: Vec<_> = ["a", "b", "c"].into_iter().filter(|it| *it != leader).collect();
        let node = cluster.node(&leader).await;
        cluster.kill(followers[0]);
        sleep(seconds(30)).await;
        node.cluster().unwrap().map().put(Put::new("key", "value"), Call::default()).await.unwrap();
        let first = page(&node, "consensus").await["groups"][0].take();
        let dead = first["members"].as_array().unwrap().iter().find(|it| it["answers"] == false).unwrap();
        assert!(dead["lag"].as_u64() > Some(0) && dead["lag"] == first["lag"], "{first}");

        let second_ms = now_ms(&node);
        cluster.pause(followers[1]);
        for _ in 0..10 {
            let overview = page(&node, "overview").await;
            let findings = overview["findings"].as_array().unwrap();
            for lost in findings.iter().filter(|it| it["what"].as_str().unwrap().contains("no majority")) {
                assert!(lost["since_ms"].as_u64().is_none_or(|it| it + 2_000 >= second_ms), "{lost}");
            }
            sleep(seconds(1)).await;
        }
        let findings = page(&node, "overview").await["findings"].to_string();
        assert!(findings.contains("no majority") && !findings.contains("nodes replace"), "{findings}");
        assert!(!findings.contains("nodes remove"), "{findings}");
        let first = page(&node, "consensus").await["groups"][0].take();
        assert_eq!(first["leader"], Value::Null);
        assert_eq!(each(&first["members"], "node"), ["a", "b", "c"]);
    });
}

#[test]
#[ignore = "slow"]
fn the_first_line_names_a_broken_link() {
    run(1, &["a", "b", "c"], async |cluster| {
        cluster.simulation().cut_path(cluster.node("b").await.name(), cluster.node("c").await.name());
        sleep(seconds(20)).await;
        let overview = page(&cluster.node("a").await, "overview").await;
        assert_eq!(overview["summary"], "The link between b and c is broken. No further node may fail.");
    });
}

#[test]
#[ignore = "slow"]
fn shards_whose_hosts_are_all_dead_have_no_leader() {
    run(1, &["a", "b", "c", "thin"], async |cluster| {
        let node = cluster.node("thin").await;
        until(&node, "consensus", 10, |it| it["total"] == SHARDS + 1).await;
        ["a", "b", "c"].into_iter().for_each(|name| cluster.kill(name));
        until(&node, "consensus", 10, |it| it["leaderless"] == SHARDS).await;
    });
}

#[test]
fn one_seed_gives_the_same_pages() {
    let story = || {
        run(9, &["bare", "thin"], async |cluster| {
            let node = cluster.node("bare").await;
            join_all(PAGES.map(|name| page(&node, name))).await
        })
    };
    assert_eq!(story(), story());
}

#[test]
#[ignore = "slow"]
fn a_node_without_a_majority_answers_every_page_also_after_its_restart() {
    run(3, &["a", "b", "c"], async |cluster| {
        let node = cluster.node("a").await;
        let cut_ms = now_ms(&node);
        cluster.kill("b");
        cluster.pause("c");
        sleep(seconds(15)).await;
        let overview = page(&node, "overview").await;
        assert_eq!(overview["summary"], "This node reaches no majority of the voters.");
        assert_eq!((&overview["verdict"], &overview["spare"]), (&json!("critical"), &Value::Null));
        assert_eq!(each(&overview["nodes"], "answer"), ["ok", "no_answer", "no_answer"]);
        let findings = &overview["findings"];
        assert!(findings[0]["advice"].as_str().unwrap().starts_with("Start b, c,"), "{findings:#}");
        assert!(
            (cut_ms..cut_ms + 10_000).contains(&findings[0]["since_ms"].as_u64().unwrap()),
            "{findings:#}"
        );
        assert_eq!(findings[1]["what"], format!("{SHARDS} shards have no majority"));
        assert_eq!(page(&node, "shards").await["without_host"], SHARDS);
        assert_eq!(page(&node, "consensus").await["leaderless"], SHARDS + 1);
        assert!(events(&node, "election").await.contains(&"a knows no leader of the first map".to_owned()));

        cluster.restart("a");
        let node = cluster.node("a").await;
        for name in PAGES {
            assert_eq!(each(&page(&node, name).await["silent"], "node"), ["b", "c"], "{name}");
        }
        assert_eq!(page(&node, "overview").await["verdict"], "critical");
    });
}

#[test]
fn pools_that_cannot_be_read_are_unknown() {
    run(4, &["bare", "thin"], async |cluster| {
        assert_eq!(page(&cluster.node("bare").await, "entities").await["pools"], json!([]));
        cluster.kill("bare");
        assert_eq!(page(&cluster.node("thin").await, "entities").await["pools"], Value::Null);
    });
}

#[test]
#[ignore = "slow"]
fn the_weakest_shard_limits_the_nodes_that_may_fail() {
    run(4, &["a", "b", "c", "d", "e"], async |cluster| {
        let overview = page(&cluster.node("a").await, "overview").await;
        assert_eq!(["spare_voters", "spare_shards", "spare"].map(|field| overview[field].clone()), [2, 1, 1]);
    });
}

#[test]
fn a_node_without_the_dashboard_is_not_taken_for_dead() {
    run(5, &["bare", "old"], async |cluster| {
        let overview = page(&cluster.node("bare").await, "overview").await;
        assert_eq!(overview["silent"], json!([{ "node": "old", "reason": "no_dashboard" }]));
        assert_eq!(overview["verdict"], "ok", "its facts need no dashboard");
        let top = page(&cluster.node("bare").await, "top").await;
        assert_eq!(top["summary"], "No cause was found, but old sent no figures.");
        assert_eq!(top["nodes"][1]["state"], "no figures: earlier release, or starting");
    });
}

#[test]
#[ignore = "slow"]
fn the_moves_of_a_drain_are_events_and_a_restart_adds_none() {
    run(6, &["a", "b", "c", "x"], async |cluster| {
        let node = cluster.node("a").await;
        let balanced = node.entities().unwrap();
        while !balanced.plan(&[], &[]).await.unwrap().moves.is_empty() {
            sleep(seconds(1)).await;
        }
        sleep(seconds(3)).await;
        // A restart loses what only that node saw, such as the start of a short move while the shards were balanced.
        cluster.restart("c");
        sleep(seconds(8)).await;
        let kept = page(&node, "shards").await["hosts"][1]["keeps"].as_u64().unwrap();
        let before = events(&node, "move").await.len();
        // The moves cannot end without their new replica.
        cluster.pause("x");
        node.entities().unwrap().drain("b").await.unwrap();
        let moving = until(&node, "shards", 5, |it| it["moves"] != json!([])).await;
        assert_eq!(
            (&moving["moves"][0]["from"], &moving["hosts"][1]["drained"]),
            (&json!(["b"]), &json!(true))
        );
        cluster.resume("x");
        until(&node, "shards", 120, |it| it["hosts"][1]["keeps"] == 0).await;
        sleep(seconds(5)).await;
        let moves = events(&node, "move").await;
        let ended = moves[before..].iter().filter(|text| text.contains("has moved")).count();
        assert!(kept > 0 && ended as u64 == kept, "{kept}: {moves:#?}");
        assert!(moves.iter().any(|text| text.ends_with("begins to move from b to x (drain)")), "{moves:#?}");
        cluster.restart("c");
        sleep(seconds(8)).await;
        assert_eq!(events(&node, "move").await, moves);
    });
}

#[test]
fn a_programs_service_shows_its_problem_since_it_began_and_its_slow_status() {
    run(7, &["bare", "thin"], async |cluster| {
        let (node, other, tickets) =
            (cluster.node("bare").await, cluster.node("thin").await, Arc::<Tickets>::default());
        other.add_service(tickets.clone());
        let begun_ms = now_ms(&other);
        for backlog in 1..=3 {
            tickets.backlog.store(backlog, Ordering::Relaxed);
            sleep(seconds(10)).await;
        }
        let overview = page(&node, "overview").await;
        assert_eq!(overview["summary"], "On thin: 3 tickets wait. No further node may fail.");
        let finding = &overview["findings"][0];
        assert_eq!(
            (&finding["what"], &finding["nodes"]),
            (&json!("3 tickets wait: open a counter"), &json!(["thin"]))
        );
        assert!((begun_ms..begun_ms + 6_000).contains(&finding["since_ms"].as_u64().unwrap()), "{finding}");

        for name in ["overview", "events"] {
            let limited = page_for(&node, name, &["other/"]).await.to_string();
            assert!(!limited.contains("tickets wait"), "{limited}");
        }

        assert_eq!(page(&node, "statuses").await["silent"], json!([]), "a slow service silences no node");
        let statuses = until(&node, "statuses?node=thin", 5, |it| !it["services"]["tickets"].is_null()).await;
        assert_eq!(statuses["services"]["tickets"], json!({ "thin": { "name": "<script>" } }));
        assert_eq!(page(&node, "statuses").await["own"], json!(["tickets"]));

        tickets.backlog.store(0, Ordering::Relaxed);
        until(&node, "overview", 2, |it| it["verdict"] == "ok").await;
        let mut problems = events(&node, "problem").await;
        problems.retain(|text| text.contains("tickets"));
        assert_eq!(problems, ["1 tickets wait: open a counter", "resolved: 3 tickets wait: open a counter"]);
    });
}

#[test]
fn a_verbose_service_is_cut_to_the_limits() {
    run(8, &["bare"], async |cluster| {
        let node = cluster.node("bare").await;
        node.add_service(Arc::new(Verbose));
        sleep(seconds(1)).await;
        let overview = page(&node, "overview").await;
        let texts = each(&overview["findings"], "what");
        assert!(texts.len() == 64 && texts.iter().all(|text| text.len() <= 1_000 && text.ends_with("ä…")));
        let status = page(&node, "statuses").await["services"]["verbose"]["bare"].take();
        assert!(status.as_str().unwrap().starts_with("this status has 2097154 bytes"), "{status}");
    });
}
