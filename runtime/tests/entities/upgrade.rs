//! When a cluster begins to write the formats of this version.

use std::cell::Cell;
use std::error::Error;
use std::path::Path;
use std::time::Duration;

use futures_util::future::try_join_all;
use synod::Node;
use synod::node::NodeBuilder;
use synod::services::entities::{EntityCall, EntityOptions, Kinds, NodeEntities};
use synod::services::members::{Cluster, UpgradeError};
use synod::services::queues::SenderOptions;
use synod::sim::{Boot, SimCluster};

use crate::entities::backup::back_up;
use crate::entities::ledger::{Add, Count, Ledger, Ledgers, Note};
use crate::entities::world::{NAMES, TIMEOUT};
use crate::recorded;
use crate::sim_nodes::named;

const SETTLING: Duration = Duration::from_secs(5);

thread_local! {
    /// The node that imitates release 0.4.0 at its next start.
    static OLD: Cell<&'static str> = const { Cell::new("") };
}

/// Hosts of ledgers. Without founders they have no cluster.
fn run(seed: u64, founders: &'static [&str], old: &'static str, test: impl AsyncFnOnce(SimCluster)) {
    OLD.set(old);
    SimCluster::run(seed, &NAMES, move |boot| start(boot, founders), test);
}

async fn start(boot: Boot, founders: &[&str]) -> Result<Node, Box<dyn Error>> {
    let builder = boot.builder();
    let builder = if OLD.get() == boot.name() { builder.announce_no_level_5() } else { builder };
    host(builder, founders).await
}

async fn host(builder: NodeBuilder, founders: &[&str]) -> Result<Node, Box<dyn Error>> {
    let node = builder.start().await?;
    if founders.contains(&node.name().as_str()) {
        Cluster::found(&node, founders).await?;
    } else if !founders.is_empty() {
        Cluster::join(&node).await?;
    }
    let options = EntityOptions { shards: 1, ..EntityOptions::default() };
    node.host_entities(NAMES, Kinds::default().with::<Ledger, Ledgers>("ledger"), options).await?;
    Ok(node)
}

async fn finished(cluster: &SimCluster) -> Vec<&'static str> {
    let mut names = Vec::new();
    for name in NAMES {
        names.extend(cluster.node(name).await.fixes_awaiting_upgrade().is_empty().then_some(name));
    }
    names
}

#[test]
#[ignore = "slow"]
fn new_nodes_begin_finished_before_a_shard_has_a_host() {
    for (seed, founders) in (0..).zip([&NAMES[..], &["a"], &[]]) {
        run(seed, founders, "", async |cluster| {
            let entities = cluster.node("a").await.entities().unwrap();
            let host = loop {
                match entities.shards().await.remove(0).host {
                    Some(host) => break host.to_string(),
                    None => cluster.sleep(Duration::from_millis(5)).await,
                }
            };
            assert!(cluster.node(&host).await.fixes_awaiting_upgrade().is_empty(), "seed {seed}");
            cluster.sleep(SETTLING).await;
            NAMES.iter().for_each(|name| cluster.restart(name));
            assert_eq!(finished(&cluster).await, NAMES, "seed {seed}");
        });
    }
}

/// The recordings of ledgers, each with the founders of its cluster.
const OLD_LEDGERS: [(&str, &[&str]); 2] = [("ledgers-of-a-cluster", &NAMES), ("ledgers-of-fixed-hosts", &[])];

#[test]
fn an_older_directory_is_refused_with_the_command_that_opens_it() {
    for (recording, founders) in OLD_LEDGERS {
        let start = move |boot: Boot| async move {
            recorded::install(&boot, recording);
            Ok::<_, String>(host(boot.builder(), founders).await.err().map(|error| error.to_string()))
        };
        SimCluster::run(1, &NAMES, start, async |cluster| {
            // A refused start must not count as a migration.
            for _ in 0..2 {
                let refusal = cluster.node("a").await.expect("the node is refused");
                assert!(refusal.contains("`migrate --config FILE --all-stopped`"), "{refusal}");
                cluster.restart("a");
            }
        });
    }
}

/// Release 0.4.0 would spread the level in that file to a cluster whose upgrade is not finished.
#[test]
fn a_new_directory_has_no_level_until_its_node_has_learned_one() {
    let start = async |boot: Boot| {
        let node = boot.builder().start().await?;
        node.reliable_sender::<u8>("jobs", SenderOptions::jobs()).await?.send(1).await?;
        Ok::<_, Box<dyn Error>>(node)
    };
    SimCluster::run(1, &["a"], start, async |cluster| {
        let files = cluster.node("a").await.env().disk.as_ref().unwrap().list(Path::new("")).unwrap();
        assert!(!files.contains(&"stopped".into()), "{files:?}");
        cluster.restart("a");
        Cluster::found(&cluster.node("a").await, ["a"]).await.expect("its data needs no migration");
    });
}

#[test]
fn a_node_without_a_cluster_and_entities_needs_no_migration() {
    let start = async |boot: Boot| {
        recorded::install(&boot, "ledgers-of-fixed-hosts");
        boot.builder().start().await
    };
    SimCluster::run(1, &NAMES, start, async |cluster| {
        cluster.sleep(SETTLING).await;
        assert_eq!(cluster.node("a").await.system().members(), [named("b"), named("c")]);
    });
}

#[test]
#[ignore = "medium"]
fn a_migrated_log_is_replayed_with_both_forms_of_rounds_and_its_keys_expire() {
    for (recording, founders) in OLD_LEDGERS {
        let migrations_left = Cell::new(NAMES.len());
        let start = move |boot: Boot| {
            let is_first_start = migrations_left.replace(migrations_left.get().saturating_sub(1)) > 0;
            host(if is_first_start { recorded::migrated(&boot, recording) } else { boot.builder() }, founders)
        };
        SimCluster::run(recorded::SEED, &NAMES, start, async |cluster| {
            let ledger = async || cluster.node("a").await.entity::<Ledgers>("ledger", "one").unwrap();
            let note = |number| Add(Note { writer: 0, number });
            assert_eq!(ledger().await.ask(Count).deadline(TIMEOUT).await, Ok(46));
            let first = ledger().await;
            try_join_all((46..90).map(|number| first.ask(note(number)).deadline(TIMEOUT))).await.unwrap();
            NAMES.iter().for_each(|name| cluster.restart(name));
            assert_eq!(ledger().await.ask(Count).deadline(TIMEOUT).await, Ok(90));
            assert_eq!(finished(&cluster).await, [""; 0]);

            assert_eq!(ledger().await.invoke(note(45)).idempotent("key").await, Ok(46));
            cluster.skip(Duration::from_hours(25)).await;
            assert_eq!(ledger().await.invoke(note(45)).idempotent("key").await, Ok(91));
        });
    }
}

#[test]
#[ignore = "slow"]
fn an_upgrade_is_finished_by_the_operator_once_all_members_are_new() {
    for founders in [&["b", "c"][..], &[]] {
        run(1, founders, "c", async |cluster| {
            let finish = async |name| cluster.node(name).await.finish_upgrade().await;
            cluster.sleep(SETTLING).await;
            assert_eq!(finish("a").await, Err(UpgradeError::Outdated(named("c"))));
            OLD.set("");
            cluster.restart("c");
            cluster.kill("a");
            cluster.sleep(4 * SETTLING).await;
            assert_eq!(finish("b").await, Err(UpgradeError::Unreachable(named("a"))));
            cluster.restart("a");
            cluster.sleep(SETTLING).await;
            assert_eq!(finished(&cluster).await, [""; 0]);
            for name in if founders.is_empty() { NAMES } else { ["a"; 3] } {
                finish(name).await.unwrap();
            }
            assert_eq!(finished(&cluster).await, NAMES);

            cluster.lose_disk("a");
            NAMES.iter().for_each(|name| cluster.restart(name));
            cluster.sleep(SETTLING).await;
            assert_eq!(finished(&cluster).await, NAMES);
        });
    }
}

#[test]
fn a_finished_cluster_refuses_an_old_node() {
    run(2, &NAMES, "", async |cluster| {
        cluster.sleep(SETTLING).await;
        OLD.set("c");
        cluster.lose_disk("c");
        cluster.restart("c");
        cluster.sleep(3 * SETTLING).await;
        let node = cluster.node("a").await;
        assert_eq!(node.system().members(), [named("b")]);
        let problems = node.problems().await;
        assert!(
            problems.iter().any(|it| it.text.contains("c runs a version of synod that is too old")),
            "{problems:?}"
        );
    });
}

/// Version 0.1.1 did not record which shards have had a leader, so these may have data elsewhere.
#[test]
#[ignore = "slow"]
fn shards_without_a_first_leader_hold_a_rollout_until_the_finish() {
    async fn start_migrated(boot: Boot) -> Result<Node, Box<dyn Error>> {
        let node = recorded::migrated(&boot, "cluster-without-shards").start().await?;
        Cluster::found(&node, &NAMES).await?;
        Ok(node)
    }
    SimCluster::run(recorded::SEED, &NAMES, start_migrated, async |cluster| {
        cluster.sleep(SETTLING).await;
        ["a", "c"].iter().for_each(|name| cluster.restart(name));
        let (host, caller) = (cluster.node("a").await, cluster.node("c").await);
        let options = EntityOptions { shards: 1, ..EntityOptions::default() };
        caller.reach_entities(["a", "b"], &options).unwrap();
        host.host_entities(["a", "b"], Kinds::default().with::<Ledger, Ledgers>("ledger"), options)
            .await
            .unwrap();
        cluster.sleep(2 * TIMEOUT).await;
        for node in [&host, &caller] {
            assert_eq!(node.readiness().await.unwrap_err().service, "shards", "{}", node.name());
        }
        host.finish_upgrade().await.unwrap();
        cluster.sleep(SETTLING).await;
        assert_eq!([host.readiness().await, caller.readiness().await], [Ok(()), Ok(())]);
    });
}

#[test]
fn a_restored_cluster_has_the_level_of_its_backup() {
    run(3, &["c"], "c", async |cluster| {
        cluster.node("a").await;
        OLD.set("");
        cluster.restart("c");
        cluster.sleep(SETTLING).await;
        let node = cluster.node("c").await;
        let before = back_up(&node, Default::default()).await.unwrap();
        node.finish_upgrade().await.unwrap();
        let after = back_up(&node, Default::default()).await.unwrap();
        for (backup, expected) in [(before, &[][..]), (after, &NAMES)] {
            NAMES.iter().for_each(|name| cluster.lose_disk(name));
            let env = cluster.simulation().boot(&named("c"));
            synod::sim::restore(&env, (&named("c"), &[named("c")]), &backup, &Default::default())
                .await
                .unwrap();
            NAMES.iter().for_each(|name| cluster.restart(name));
            cluster.sleep(SETTLING / 2).await;
            assert_eq!(finished(&cluster).await, expected);
        }
    });
}
