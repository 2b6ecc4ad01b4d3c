//! From every state, a dead member can be removed and a living one comes up. A node without the map's data gives no wrong answer.

use std::sync::Arc;
use std::time::Duration;

use synod::Node;
use synod::env::{Clock, Env};
use synod::protocols::Timestamp;
use synod::protocols::sim::NetworkConfig;
use synod::services::kv::{Call, Consistency, Put};
use synod::services::members::{Cluster, DepartureError, MemberState};
use synod::sim::{Simulation, simulate};
use tokio::time::sleep;

use crate::nodes::cluster::{bare, found, join, sees};

const NAMES: [&str; 4] = ["a", "b", "c", "d"];

/// So many founders, and so many nodes in all. The first map has the key `k`.
async fn start(simulation: &Simulation, founders: usize, all: usize) -> Vec<(Node, Cluster)> {
    let (names, mut members) = (&simulation.names()[..all], Vec::new());
    for name in &names[..founders] {
        members.push(found(simulation, &names[..founders], name, simulation.boot(name)).await);
    }
    for name in &names[founders..] {
        members.push(join(simulation, name, &names[0], simulation.boot(name)).await);
    }
    for (_, cluster) in &members {
        sees(cluster, names, MemberState::Up).await;
    }
    members[0].1.map().put(Put::new("k", "v"), Call::default()).await.unwrap();
    sleep(Duration::from_secs(1)).await;
    members
}

/// Whether a read finds the key, if it succeeds.
async fn finds(cluster: &Cluster, consistency: Consistency) -> Option<bool> {
    Some(cluster.map().get("k", consistency).await.ok()?.value.is_some())
}

#[test]
fn a_member_that_dies_while_it_is_joining_is_taken_down() {
    simulate(1, &NAMES, |simulation| async move {
        let (members, last) = (start(&simulation, 3, 4).await, &simulation.names()[3..]);
        simulation.partition(last);
        sees(&members[0].1, last, MemberState::Down).await;
        simulation.weather(NetworkConfig::calm());
        sees(&members[0].1, last, MemberState::Joining).await;
        assert!(simulation.kill(&last[0]));
        sees(&members[0].1, last, MemberState::Down).await;
    });
}

#[test]
fn the_dead_one_of_two_members_can_be_removed() {
    simulate(2, &NAMES, |simulation| async move {
        let members = start(&simulation, 1, 2).await;
        assert!(matches!(members[0].1.remove("b").await, Err(DepartureError::Running(_))));
        assert!(simulation.kill(&simulation.names()[1]));
        sleep(Duration::from_secs(10)).await;
        assert_eq!(members[0].1.remove("b").await.unwrap().state, MemberState::Removed);
    });
}

#[test]
fn a_drain_is_refused_while_the_others_need_a_dead_voter_and_can_be_called_off() {
    simulate(3, &NAMES, |simulation| async move {
        let (members, names) = (start(&simulation, 3, 3).await, simulation.names());
        let cluster = &members[0].1;
        assert!(simulation.kill(&names[2]));
        // It is not down yet, so this drain begins and waits.
        assert_eq!(cluster.drain("b").await.unwrap().state, MemberState::Leaving);
        sees(cluster, &names[2..3], MemberState::Down).await;
        assert_eq!(cluster.cancel_drain("b").await.unwrap().state, MemberState::Up);
        assert_eq!(cluster.drain("b").await, Err(DepartureError::Down(names[2].clone())));
        cluster.remove("c").await.unwrap();
        sleep(Duration::from_secs(10)).await;
        assert_eq!(cluster.status().await.voters, names[..2].iter().cloned().collect());
        cluster.drain("b").await.unwrap();
        sees(cluster, &names[1..3], MemberState::Removed).await;
    });
}

#[test]
#[ignore = "slow"]
fn a_store_of_registers_goes_on_without_a_dead_member_and_keeps_its_other_ones() {
    simulate(4, &["a", "b", "c", "d", "e"], |simulation| async move {
        let (members, names, mut stores) = (start(&simulation, 3, 5).await, simulation.names(), Vec::new());
        for (node, _) in &members {
            stores.push(node.registers("seats", ["a", "b", "c"]).await.unwrap());
        }
        stores[4].put("k", "v").await.unwrap();
        // e is idle, and does not learn of this.
        stores[0].set_members(["a", "c", "d"]).await.unwrap();
        assert!(simulation.kill(&names[2]));
        sees(&members[0].1, &names[2..3], MemberState::Down).await;
        members[0].1.remove("c").await.unwrap();
        sleep(Duration::from_secs(10)).await;
        for store in [&stores[0], &stores[4]] {
            let status = store.status().await.unwrap();
            assert!(status.members == ["a", "d"] && !status.is_changing, "{status:?}");
            assert_eq!(store.get("k").await.unwrap().value, Some("v".into()));
        }
    });
}

struct AdvancedClock(Arc<dyn Clock>);

impl Clock for AdvancedClock {
    fn now(&self) -> Timestamp {
        self.0.now()
    }

    fn wall(&self) -> Duration {
        self.0.wall() + Duration::from_secs(3600)
    }
}

#[test]
fn a_node_on_a_new_disk_comes_up_although_the_clock_of_its_last_process_was_ahead() {
    simulate(4, &NAMES, |simulation| async move {
        let (members, names) = (start(&simulation, 3, 3).await, simulation.names());
        let env = simulation.boot(&names[3]);
        let _ahead = join(
            &simulation,
            &names[3],
            &names[0],
            Env { clock: Arc::new(AdvancedClock(env.clock.clone())), ..env },
        )
        .await;
        sees(&members[0].1, names, MemberState::Up).await;
        assert!(simulation.kill(&names[3]) && simulation.replace_disk(&names[3]));
        sees(&members[0].1, &names[3..], MemberState::Down).await;
        let (node, cluster) = join(&simulation, &names[3], &names[0], simulation.boot(&names[3])).await;
        sees(&cluster, names, MemberState::Up).await;
        assert_eq!(node.readiness().await, Ok(()));
    });
}

#[test]
#[ignore = "slow"]
fn a_node_without_a_vote_finds_members_that_have_all_moved() {
    const MOVED: u16 = 7500;
    simulate(5, &NAMES, |simulation| async move {
        let (_before, names) = (start(&simulation, 3, 4).await, simulation.names());
        assert!(names.iter().all(|name| simulation.kill(name)));
        let mut members = Vec::new();
        for (name, seeds) in names.iter().zip([&names[1..3], &names[2..3], &[], &names[..1]]) {
            let builder = bare(name, simulation.boot(name)).bind(([0, 0, 0, 0], MOVED).into());
            let node = builder
                .join(seeds.iter().map(|seed| simulation.endpoint(seed, MOVED)))
                .start()
                .await
                .unwrap();
            let is_founder = *name != names[3];
            let cluster = if is_founder {
                Cluster::found(&node, &NAMES[..3]).await
            } else {
                Cluster::join(&node).await
            };
            members.push((node, cluster.unwrap()));
        }
        sleep(Duration::from_secs(20)).await;
        assert_eq!(members[3].0.system().members(), names[..3]);
        assert_eq!(finds(&members[3].1, Consistency::Linearizable).await, Some(true));
    });
}

#[test]
fn a_node_without_the_data_asks_the_leader_or_fails() {
    simulate(6, &NAMES, |simulation| async move {
        let (members, names) = (start(&simulation, 3, 4).await, simulation.names());
        for consistency in [Consistency::Stale, Consistency::Follower] {
            assert_eq!(finds(&members[3].1, consistency).await, Some(true), "{consistency:?}");
        }
        assert!(names[1..3].iter().all(|name| simulation.kill(name)));
        sleep(Duration::from_secs(10)).await;
        assert_eq!(finds(&members[0].1, Consistency::Stale).await, Some(true), "a voter that kept running");
        assert_eq!(members[3].1.status().await.leader, None);
        assert!(simulation.kill(&names[0]));
        let (_node, cluster) = found(&simulation, &names[..3], &names[0], simulation.boot(&names[0])).await;
        assert_eq!(finds(&cluster, Consistency::Stale).await, None, "it has not applied its log");
    });
}
