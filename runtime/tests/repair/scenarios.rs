//! Clusters that lose hosts. a and d share a zone, b and e another one, and c has its own.

use std::time::Duration;

use synod::node::NodeOperations;
use synod::protocols::prng::Prng;
use synod::protocols::sim::NetworkConfig;
use synod::services::entities::NodeEntities;
use synod::sim::for_each_seed;
use tokio::time::sleep;

use crate::repair::site::{DELAY, FIVE, FOUNDERS, Name, Site, THIN};
use crate::sim_nodes::{PORT, named};

#[test]
#[ignore = "slow"]
fn no_seed_needs_an_operator() {
    for_each_seed(8..9, |seed| Site::run(seed, &FIVE, |site| Box::pin(lose_two_hosts(site))));
}

/// Two hosts die or are cut off, and others restart around each repair. Both return, perhaps without their disks.
async fn lose_two_hosts(site: &Site) {
    let (mut rng, mut living, mut lost) = (Prng::fork(site.simulation.seed(), 58), FIVE.to_vec(), Vec::new());
    for _ in 0..2 {
        let name = living.remove(rng.below(4) as usize);
        let is_cut_off = rng.below(3) == 0;
        lost.push((name, is_cut_off));
        if is_cut_off {
            site.simulation.partition(&[named(name)])
        } else {
            site.kill(name)
        }
        sleep(rng.duration(DELAY + Duration::from_secs(4), 2 * DELAY + Duration::from_secs(2))).await;
        match rng.below(4) {
            0 => living.iter().for_each(|name| site.start(name)),
            1 => {}
            _ => site.start(rng.pick(&living).unwrap()),
        }
        site.serves(rng.pick(&living).unwrap()).await;
        site.rests_on(&living).await;
    }
    site.simulation.weather(NetworkConfig::calm());
    for (name, is_cut_off) in lost {
        if !is_cut_off {
            if rng.below(2) == 0 {
                site.simulation.replace_disk(&named(name));
            }
            site.start(name);
        }
        site.serves(name).await;
    }
    // Each zone gets its vote back.
    let is_spread = |voters: &Vec<Name>| {
        [&["a", "d"][..], &["b", "e"], &["c"]].iter().all(|zone| zone.iter().any(|it| voters.contains(it)))
    };
    site.until("the votes are spread", async || site.voters().await.filter(|it| it.iter().all(is_spread)))
        .await;
    site.rests_on(&FIVE).await;
    let node = site.member(living[0]).await.node;
    site.until("the verdict is clean", async || node.verdict().await.findings.is_empty().then_some(())).await;
    site.kill(living[0]);
    site.serves(living[1]).await;
}

#[test]
#[ignore = "slow"]
fn the_last_founder_finds_the_cluster_from_a_new_address() {
    async fn test(site: &Site) {
        site.kill("a");
        sleep(DELAY).await;
        assert_eq!(site.voters().await.unwrap(), [FOUNDERS; 2], "nothing moves before the delay");
        site.rests_on(&FIVE[1..]).await;
        assert_eq!(site.voters().await.unwrap(), [["b", "c", "d"]; 2]);
        site.kill("b");
        site.rests_on(&FIVE[2..]).await;
        site.start_at("c", PORT + 1);
        site.serves("c").await;
        site.start("d");
        site.serves("d").await;
    }
    Site::run(1, &FIVE, |site| Box::pin(test(site)));
}

#[test]
#[ignore = "slow"]
fn a_suspension_outlasts_restarts_and_then_a_whole_zone_is_replaced() {
    async fn test(site: &Site) {
        site.member("e").await.cluster.suspend_repair().await.unwrap();
        FIVE.into_iter().for_each(|name| site.kill(name));
        ["b", "c", "e"].into_iter().for_each(|name| site.start(name));
        sleep(3 * DELAY).await;
        let member = site.member("e").await;
        assert_eq!(member.node.statuses().await["repair"]["suspended"], true);
        assert_eq!(site.voters().await.unwrap(), [FOUNDERS; 2]);
        assert_eq!(member.node.entities().unwrap().plan(&[], &[]).await.unwrap().waiting_for.len(), 2);
        member.cluster.resume_repair().await.unwrap();
        site.rests_on(&["b", "c", "e"]).await;
        assert!(member.node.metrics().render().contains("synod_repair_overdue_members 2"));
        site.kill("b");
        site.serves("c").await;
    }
    Site::run(2, &FIVE, |site| Box::pin(test(site)));
}

#[test]
#[ignore = "slow"]
fn without_a_spare_the_host_keeps_its_places_and_refills_an_empty_disk() {
    async fn test(site: &Site) {
        site.start(THIN);
        site.kill("c");
        let reported = async |count| (site.shortages().await.len() == count).then_some(());
        site.until("both maps and both pools lack a spare", async || reported(4).await).await;
        assert_eq!(site.voters().await.unwrap(), [FOUNDERS; 2]);
        site.simulation.replace_disk(&named("c"));
        site.start("c");
        site.serves("c").await;
        site.until("the problems end", async || reported(0).await).await;
        sleep(DELAY / 2).await;
        site.rests_on(&FOUNDERS).await;
        site.kill("a");
        site.serves("c").await;
    }
    Site::run(3, &FOUNDERS, |site| Box::pin(test(site)));
}
