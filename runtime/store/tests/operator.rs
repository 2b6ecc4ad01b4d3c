//! An operator who trusts the verdict and readiness blindly, while clients use the maps, the entities and a store of each level.
//!
//! No acknowledged write is lost, a lasting fault is reported within 30 s, and a healthy cluster needs no operator.
//! The operator of the runtime's own tests covers what no verdict allows: lost majorities, recoveries and restores.

mod actions;
mod clients;
mod fleet;
#[path = "../../tests/entities/ledger.rs"]
mod ledger;
mod machine;

use synod::protocols::raft::Role;
use synod::sim::for_each_seed;
use synod::storage::SimDisk;
use tokio::time::sleep;

use crate::operator::actions::{Action, operate};
use crate::operator::clients::Kind;
use crate::operator::fleet::{Fleet, Layout, Name, TIMEOUT};
use crate::world::seconds;

#[test]
fn no_seed_misleads_an_operator_who_trusts_the_verdict() {
    for_each_seed(2..3, |seed| {
        let layout = Layout::ALL[seed as usize % Layout::ALL.len()];
        println!("seed {seed}: {layout:?}");
        operate(seed, layout, |operator| {
            Box::pin(async move {
                let fleet = &operator.fleet;
                for _ in 0..4 {
                    operator
                        .act(fleet.pick(Action::ALL), fleet.pick(fleet.layout.nodes.iter().copied()))
                        .await;
                    match fleet.pick(0..4) {
                        0 => operator.check().await,
                        1 => operator.repair().await,
                        _ => {}
                    }
                }
                operator.check().await;
            })
        });
    });
}

#[test]
fn disks_that_are_replaced_at_readiness_lose_nothing() {
    operate(1, Layout::ONE_VOTER_AND_POOL, |operator| {
        Box::pin(async move { assert!(operator.act(Action::RollDisks, "b").await) })
    });
}

#[test]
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

/// The nodes that lead a map or host a shard.
async fn leaders(fleet: &Fleet) -> Vec<Name> {
    let mut leaders = Vec::new();
    for (name, member) in fleet.running() {
        let shards = member.node.entities().unwrap().shards().await;
        let mut leads = shards.iter().any(|shard| shard.host.as_deref() == Some(name));
        for kind in [Kind::Map, Kind::Group, Kind::Service] {
            let Some(map) = member.map(kind).await else { continue };
            leads |= map.status().await.unwrap().role == Role::Leader;
        }
        leaders.extend(leads.then_some(name));
    }
    leaders
}
