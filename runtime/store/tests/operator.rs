//! An operator who trusts the verdict and readiness blindly, while clients use every durable service and a store of each level.
//!
//! No acknowledged write is lost, a lasting fault is reported within 30 s, and a healthy cluster needs no operator.
//! The operator of the runtime's own tests covers what no verdict allows: lost majorities, recoveries and restores.

mod actions;
mod clients;
mod fleet;
#[path = "../../tests/entities/ledger.rs"]
mod ledger;
mod machine;
mod rollouts;
mod services;

use std::panic::catch_unwind;

use synod::internal::cluster::members::SlowCause;
use synod::internal::storage::SimDisk;
use synod::node::NodeOperations;
use synod::protocols::raft::Role;
use synod::services::entities::ClusterEntities;
use synod::services::kv::{Call, Consistency, Put};
use synod::services::queues::{ReceiverOptions, SenderOptions};
use synod::services::verdict::Absence;
use synod::sim::seeds;
use synod_testkit::poll_every;
use tokio::time::sleep;

use crate::operator::actions::{Action, Operator, operate};
use crate::operator::clients::Kind;
use crate::operator::fleet::{Fleet, Layout, Name, TIMEOUT};
use crate::world::{FOUR, THREE, peer, seconds, until, until_up};

#[test]
#[ignore = "slow"]
fn no_seed_misleads_an_operator_who_trusts_the_verdict() {
    let failed = Vec::from_iter(seeds(2..3).filter(|seed| catch_unwind(|| act_at_random(*seed)).is_err()));
    assert!(failed.is_empty(), "the seeds {failed:?} failed: SYNOD_SEEDS={} repeats the first", failed[0]);
}

#[test]
fn a_node_keeps_its_disk_until_its_queue_is_delivered() {
    crate::world::run(1, &THREE, async |cluster| {
        let (a, b) = (cluster.node("a").await, cluster.node("b").await);
        let may_stop = async |absence| b.verdict().await.may_stop(&["a"], absence);
        a.reliable_sender("notes", SenderOptions::jobs().in_memory()).await.unwrap().send(1).await.unwrap();
        until("a may go", async || may_stop(Absence::Permanent).await.is_ok()).await;
        a.reliable_sender("mails", SenderOptions::jobs()).await.unwrap().send(1).await.unwrap();
        let refusal = Err(vec!["a may hold the last copy of writes to the queue mails".to_owned()]);
        assert_eq!(may_stop(Absence::Permanent).await, refusal);
        cluster.restart("a");
        cluster.node("a").await;
        until("a may restart", async || may_stop(Absence::Temporary).await.is_ok()).await;
        assert_eq!(may_stop(Absence::Permanent).await, refusal);
        let mut inbox = b.reliable_receiver::<u32>("mails", ReceiverOptions::one_at_a_time()).await.unwrap();
        inbox.next().await.unwrap().confirm();
        until("a may go again", async || may_stop(Absence::Permanent).await.is_ok()).await;
    });
}

#[test]
#[ignore = "slow"]
fn disks_that_are_replaced_at_readiness_lose_nothing() {
    operate(1, Layout::ONE_VOTER_AND_POOL, |operator| {
        Box::pin(async move { assert!(operator.act(Action::RollDisks, "b").await) })
    });
}

#[test]
#[ignore = "slow"]
fn a_voter_on_a_new_disk_is_not_ready_before_it_has_its_vote() {
    operate(1, Layout::THREE, |operator| {
        Box::pin(async move {
            assert!(operator.act(Action::Wipe, "b").await);
            sleep(seconds(6)).await;
            // Its vote in the other group is still missing.
            operator.replace(Kind::Map, "b").await;
            sleep(seconds(15)).await;
            let readiness = operator.fleet.running()["b"].node.readiness().await;
            assert!(format!("{readiness:?}").contains("has no vote yet"), "{readiness:?}");
        })
    });
}

#[test]
#[ignore = "slow"]
fn the_registers_keep_a_voter_whose_disk_is_being_replaced() {
    operate(1, Layout::THREE, |operator| {
        Box::pin(async move {
            let fleet = &operator.fleet;
            assert!(operator.act(Action::Wipe, "b").await);
            sleep(seconds(6)).await;
            fleet.kill("b");
            operator.replace(Kind::Map, "b").await;
            sleep(seconds(6)).await;
            let member = &fleet.running()["a"];
            assert_eq!(member.cluster.known_status().voters.len(), 2);
            assert_eq!(member.node.default_registers().status().await.unwrap().members, THREE);
            fleet.start("b");
        })
    });
}

#[test]
#[ignore = "slow"]
fn a_restarted_node_is_not_ready_while_it_copies_the_registers() {
    operate(1, Layout::THREE, |operator| {
        Box::pin(async move {
            let fleet = &operator.fleet;
            fleet.kill("b");
            fleet.machines["b"].put_keys_back(&Vec::new());
            fleet.start("b");
            sleep(seconds(2)).await;
            let node = &fleet.running()["b"].node;
            let is_copying = async || node.default_registers().status().await.unwrap().is_changing;
            poll_every(seconds(1) / 500, seconds(20), "the copy begins", is_copying).await;
            assert_eq!(node.readiness().await.unwrap_err().service, "registers");
        })
    });
}

#[test]
#[ignore = "slow"]
fn stale_reads_go_on_at_a_voter_that_missed_its_removal() {
    crate::world::run(1, &FOUR, async |nodes| {
        until_up(&nodes.node("a").await, 4).await;
        let cluster = async |name| nodes.node(name).await.cluster().unwrap();
        let (a, c) = (cluster("a").await, cluster("c").await);
        [&a, &cluster("b").await].iter().for_each(|it| it.set_repair_delay(seconds(1)));
        nodes.partition(&["c"]);
        until("the vote has moved", async || !a.known_status().voters.contains(&peer("c"))).await;
        a.map().put(Put::new("later", "x"), Call::default()).await.unwrap();
        nodes.heal();
        let has_row =
            async || c.map().get("later", Consistency::Stale).await.is_ok_and(|it| it.value.is_some());
        until("c reads the later row", has_row).await;
    });
}

#[test]
#[ignore = "slow"]
fn without_a_quorum_only_a_node_with_its_data_becomes_ready() {
    operate(1, Layout::ONE_VOTER_AND_POOL, |operator| {
        Box::pin(async move {
            let fleet = &operator.fleet;
            ["b", "c"].into_iter().for_each(|name| fleet.kill(name));
            let volume = fleet.restart_on("d", SimDisk::default());
            fleet.start("c");
            sleep(seconds(5)).await;
            assert!(!fleet.is_ready("c").await);
            fleet.until("c stops waiting", TIMEOUT, async || fleet.is_ready("c").await).await;
            sleep(seconds(3)).await;
            assert!(!fleet.is_ready("d").await && fleet.verdict().await.needs_operator());
            fleet.restart_on("d", volume);
            fleet.start("b");
        })
    });
}

#[test]
#[ignore = "slow"]
fn a_node_whose_disk_hangs_is_not_ready_and_hands_over() {
    operate(1, Layout::THREE, |operator| {
        Box::pin(async move {
            let fleet = &operator.fleet;
            let name = leaders(fleet).await[0];
            assert!(operator.act(Action::HangDisk, name).await && !fleet.is_ready(name).await);
            fleet.until("it leads nothing", seconds(5), async || !leaders(fleet).await.contains(&name)).await;
            assert!(!operator.act(Action::Stop, if name == "a" { "b" } else { "a" }).await);
        })
    });
}

fn act_at_random(seed: u64) {
    let layout = Layout::ALL[seed as usize % Layout::ALL.len()];
    println!("seed {seed}: {layout:?}");
    operate(seed, layout, |operator| {
        Box::pin(async move {
            let fleet = &operator.fleet;
            for _ in 0..4 {
                operator.act(fleet.pick(Action::ALL), fleet.pick(fleet.layout.nodes.iter().copied())).await;
                match fleet.pick(0..4) {
                    0 => operator.check().await,
                    1 => operator.repair().await,
                    _ => {}
                }
            }
            operator.check().await;
            operator.repair().await;
            Box::pin(act_beside_a_slow_node(operator)).await;
        })
    });
}

/// The node stops leading. Then the operator stops any node for which the verdict gives leave, and the rest has to serve.
async fn act_beside_a_slow_node(operator: &Operator) {
    let fleet = &operator.fleet;
    let cause = *fleet.pick(SlowCause::ALL);
    let slow = fleet.pick(leaders(fleet).await);
    if operator.act(Action::SlowDown(cause), slow).await {
        let has_handed_over = async || !leaders(fleet).await.contains(&slow);
        fleet.until("the slow node leads nothing", seconds(20), has_handed_over).await;
        operator.act(Action::Stop, fleet.pick(fleet.layout.nodes.iter().copied())).await;
        operator.check().await;
    }
}

/// The nodes that lead a map or host a shard.
async fn leaders(fleet: &Fleet) -> Vec<Name> {
    let mut leaders = Vec::new();
    for (name, member) in fleet.running() {
        let shards = member.cluster.pools().unwrap().of_kind("ledger").await.unwrap().shards().await;
        let mut leads = shards.iter().any(|shard| shard.host.as_deref() == Some(name));
        for kind in [Kind::Map, Kind::Group, Kind::Service] {
            let Some(map) = member.map(kind).await else { continue };
            leads |= map.status().await.is_ok_and(|it| it.role == Role::Leader);
        }
        leaders.extend(leads.then_some(name));
    }
    leaders
}
