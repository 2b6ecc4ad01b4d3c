//! Clusters with broken links, and with faults that only look like them.

use std::time::Duration;

use futures_util::future::join;
use synod::protocols::prng::Prng;
use synod::protocols::sim::NetworkConfig;
use synod::services::members::DepartureError;
use synod::sim::for_each_seed;
use tokio::time::sleep;

use crate::repair::site::{FIVE, FOUNDERS};
use crate::repair::traffic::{SECOND, Traffic};
use crate::sim_nodes::{PORT, named};

/// After this time, the unfenced nodes serve.
const BOUND: Duration = Duration::from_secs(20);

#[test]
#[ignore = "slow"]
fn the_other_end_of_the_leaders_link_gives_up_its_duties() {
    async fn test(traffic: &Traffic) {
        let [leader, end, third] = traffic.voters().await;
        traffic.cut(leader, end);
        sleep(BOUND).await;
        assert_eq!(traffic.fenced(), [end]);
        assert_eq!(traffic.cluster(end).broken_links(), [named(leader)]);
        assert_eq!(traffic.voters().await[0], third);
        assert_eq!(traffic.cluster(third).drain(third).await, Err(DepartureError::Down(named(end))));
        traffic.serves().await;
    }
    Traffic::run(1, &FOUNDERS, |traffic| Box::pin(test(traffic)));
}

#[test]
#[ignore = "slow"]
fn no_seed_fails_requests_beside_a_node_that_reaches_only_some() {
    async fn test(traffic: &Traffic) {
        let (mut rng, mut peers) = (Prng::fork(traffic.simulation.seed(), 77), FIVE.to_vec());
        let node = peers.remove(rng.below(5) as usize);
        for _ in 0..rng.between(1, 3) {
            let peer = peers.remove(rng.below(peers.len() as u64) as usize);
            match rng.below(3) {
                0 => traffic.simulation.cut_path(&named(node), &named(peer)),
                1 => traffic.simulation.cut_path(&named(peer), &named(node)),
                _ => traffic.cut(node, peer),
            }
        }
        traffic.load(BOUND).await;
        let fenced = traffic.fenced();
        assert!(
            fenced == [node] || fenced.len() == 1 && peers.len() == 3,
            "{node} reaches {peers:?}: {fenced:?}"
        );
        traffic.serves().await;
        traffic.simulation.weather(NetworkConfig::calm());
        sleep(2 * BOUND).await;
        traffic.keeps(&[], SECOND).await;
        traffic.serves().await;
    }
    for_each_seed(0..2, |seed| Traffic::run(seed, &FIVE, |traffic| Box::pin(test(traffic))));
}

#[test]
#[ignore = "slow"]
fn a_node_that_reaches_no_voter_and_a_leader_that_reaches_only_voters_are_fenced() {
    async fn test(traffic: &Traffic) {
        for (node, peers) in [(traffic.voters().await[0], &FIVE[3..]), ("e", &FOUNDERS)] {
            peers.iter().for_each(|peer| traffic.cut(node, peer));
            traffic.load(BOUND).await;
            assert_eq!(traffic.fenced(), [node]);
            traffic.serves().await;
            traffic.simulation.weather(NetworkConfig::calm());
            sleep(2 * BOUND).await;
        }
    }
    Traffic::run(2, &FIVE, |traffic| Box::pin(test(traffic)));
}

#[test]
#[ignore = "slow"]
fn a_flapping_link_keeps_one_fence_until_its_other_end_dies() {
    async fn test(traffic: &Traffic) {
        let flap = async {
            for _ in 0..7 {
                traffic.cut("b", "c");
                sleep(5 * SECOND).await;
                traffic.simulation.weather(NetworkConfig::calm());
                sleep(4 * SECOND).await;
            }
        };
        let check = async {
            traffic.load(BOUND).await;
            let [fenced] = traffic.fenced()[..] else { panic!("{:?} are fenced", traffic.fenced()) };
            for _ in 0..6 {
                join(traffic.serves(), traffic.keeps(&[fenced], 7 * SECOND)).await;
            }
            fenced
        };
        let ((), fenced) = join(flap, check).await;
        traffic.simulation.kill(&named(if fenced == "b" { "c" } else { "b" }));
        sleep(15 * SECOND).await;
        assert!(!traffic.cluster(fenced).is_fenced());
    }
    Traffic::run(3, &FOUNDERS, |traffic| Box::pin(test(traffic)));
}

#[test]
#[ignore = "slow"]
fn no_seed_fences_for_crashes_pauses_or_whole_partitions() {
    async fn test(traffic: &Traffic) {
        let (mut rng, simulation) = (Prng::fork(traffic.simulation.seed(), 78), &traffic.simulation);
        let name = *rng.pick(&FIVE).unwrap();
        for fault in [1, 0, 0, 2, 2] {
            match fault {
                0 => simulation.pause(&named(name)),
                1 => simulation.partition(&[named(name)]),
                _ => assert!(simulation.kill(&named(name))),
            }
            traffic.keeps(&[], rng.duration(3 * SECOND, 9 * SECOND)).await;
            match fault {
                0 => simulation.resume(&named(name)),
                1 => simulation.weather(NetworkConfig::calm()),
                _ => traffic.start(name, |builder| builder),
            }
            traffic.keeps(&[], 6 * SECOND).await;
        }
    }
    for_each_seed(0..1, |seed| Traffic::run(seed, &FIVE, |traffic| Box::pin(test(traffic))));
}

#[test]
#[ignore = "slow"]
fn two_nodes_that_move_announce_their_new_addresses() {
    async fn test(traffic: &Traffic) {
        for name in ["d", "e"] {
            traffic.start(name, |builder| builder.bind(([0, 0, 0, 0], PORT + 1).into()));
            sleep(6 * SECOND).await;
            let listed = traffic.cluster("a").view().members[&named(name)].endpoint.clone();
            assert_eq!(listed, traffic.simulation.endpoint(&named(name), PORT + 1));
        }
        assert!(traffic.node("d").system().members().contains(&named("e")));
    }
    Traffic::run(5, &FIVE, |traffic| Box::pin(test(traffic)));
}
