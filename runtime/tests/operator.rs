//! A cluster whose operator loses, forgets and swaps disks, while clients use its map, a group, its registers and its entities.
//!
//! No read may miss an acknowledged write, and some node reports a problem exactly while something is wrong.

mod fleet;

use std::time::Duration;

use synod::protocols::prng::Prng;
use synod::sim::simulate;
use tokio::time::{sleep, timeout};

use crate::operator::fleet::{Disk, File, Fleet, Kind, NAMES, TIMEOUT};
use crate::seeds::seeds_or;

#[derive(Clone, Copy, Debug)]
enum Mishap {
    RestartAll,
    LoseDisk,
    /// Two voters of the first map start without their volumes.
    TwoVotersEmpty,
    /// The same while the third one is down.
    TwoVotersEmptyAlone,
    /// Two of the three nodes of the group and the shards start without their volumes. The first map works.
    TwoHostsEmpty,
    SwapDisks,
}

const MISHAPS: [Mishap; 6] = [
    Mishap::RestartAll,
    Mishap::LoseDisk,
    Mishap::TwoVotersEmpty,
    Mishap::TwoVotersEmptyAlone,
    Mishap::TwoHostsEmpty,
    Mishap::SwapDisks,
];

#[test]
fn no_seed_loses_a_write_or_hides_a_problem() {
    for seed in seeds_or(0..2) {
        simulate(seed, &NAMES, |simulation| async move {
            let (fleet, mut rng) = (Fleet::founded(simulation).await, Prng::fork(seed, 7));
            let mut mishaps = MISHAPS.to_vec();
            while !mishaps.is_empty() {
                let mishap = mishaps.swap_remove(rng.between(0, mishaps.len() as u64 - 1) as usize);
                println!("seed {seed}: {mishap:?}");
                suffer(&fleet, mishap, rng.between(0, 29) as usize).await;
                fleet.is_well().await;
            }
        });
    }
}

/// Lets a mishap happen to the nodes that `choice` picks, and mends it as the manual says.
async fn suffer(fleet: &Fleet, mishap: Mishap, choice: usize) {
    let three = |first: usize| [0, 1, 2].map(|offset| NAMES[first + (choice + offset) % 3]);
    match mishap {
        Mishap::RestartAll => fleet.restart(&NAMES, Disk::Own).await,
        Mishap::LoseDisk => {
            let name = NAMES[choice % NAMES.len()];
            fleet.restart(&[name], Disk::Lost).await;
            fleet.replace(name).await;
        }
        Mishap::TwoVotersEmpty | Mishap::TwoVotersEmptyAlone => {
            let [one, other, third] = three(0);
            if matches!(mishap, Mishap::TwoVotersEmptyAlone) {
                // The others would tell them of the cluster.
                [third, "d", "e"].into_iter().for_each(|name| fleet.kill(name));
            }
            fleet.restart(&[one, other], Disk::Unmounted).await;
            fleet.refuses(&[Kind::Map, Kind::Registers], "cluster").await;
            fleet.restart(&NAMES, Disk::Own).await;
        }
        Mishap::TwoHostsEmpty => {
            fleet.restart(&["d", "e"], Disk::Unmounted).await;
            fleet.refuses(&[Kind::Group], "groups").await;
            fleet.refuses(&[Kind::Entities], "shards").await;
            fleet.restart(&["d", "e"], Disk::Own).await;
        }
        Mishap::SwapDisks => {
            let [one, other, _] = three(choice % 2 * 2);
            [one, other].into_iter().for_each(|name| fleet.kill(name));
            let refusal =
                fleet.start(one, File::Usual, Disk::Of(other)).await.expect_err("a wrong directory");
            assert!(refusal.contains(&format!("belongs to {other}, and this node is {one}")), "{refusal}");
            fleet.restart(&[one, other], Disk::Own).await;
        }
    }
}

#[test]
fn founders_wait_for_each_other_unless_a_setting_says_otherwise() {
    simulate(1, &NAMES, |simulation| async move {
        let fleet = Fleet::new(simulation);
        fleet.restart(&["a", "b"], Disk::Own).await;
        fleet.refuses(&[Kind::Map, Kind::Registers], "cluster").await;
        let problem = fleet.node("a").readiness().await.expect_err("it is not founded");
        assert!(problem.text.contains("and c did not"), "{problem}");
        for name in ["a", "b"] {
            fleet.start(name, File::Majority, Disk::Own).await.unwrap();
        }
        fleet.eventually("a majority founds", async || fleet.write("a", Kind::Map).await).await;
        fleet.restart(&["c"], Disk::Own).await;
        fleet.eventually("the third one follows", async || fleet.read("c", Kind::Map).await).await;
        sleep(Duration::from_secs(1)).await;
        assert!(fleet.identity("a").is_some() && fleet.identity("a") == fleet.identity("c"));
    });
}

#[test]
fn a_lone_founder_that_lost_its_disk_never_continues_a_second_log() {
    for seed in 0..3 {
        simulate(seed, &NAMES, |simulation| async move {
            let fleet = Fleet::grown(simulation).await;
            let identity = fleet.identity("b");
            // Long enough for the others to dial rarely, so that it founds first.
            fleet.kill("a");
            sleep(Duration::from_secs(10)).await;
            fleet.start("a", File::Alone, Disk::Lost).await.unwrap();
            assert_ne!(fleet.identity("a"), identity, "it knows no address, and founds");
            let failure = timeout(TIMEOUT, fleet.node("a").failed()).await.expect("it stops").to_string();
            assert!(failure.contains(identity.as_ref().unwrap()) && failure.contains("join ="), "{failure}");
            assert!(!fleet.write("a", Kind::Map).await, "it serves nothing");
            let refusal = fleet.start("a", File::Alone, Disk::Own).await.expect_err("it stays stopped");
            assert!(refusal.contains("delete its file `stopped`"), "{refusal}");

            // With an address it asks first, whatever its file says about founders.
            fleet.start("a", File::AloneWithAddress, Disk::Lost).await.unwrap();
            fleet.replace("a").await;
            assert_eq!(fleet.identity("a"), identity);
            fleet.kill("b");
            fleet.eventually("its vote counts", async || fleet.read("a", Kind::Map).await).await;
        });
    }
}
