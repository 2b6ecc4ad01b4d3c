//! Votes and replicas return to their numbers, in whatever order nodes go and come.

use synod::internal::replace_member;
use synod::services::entities::NodeEntities;
use tokio::time::sleep;

use crate::repair::site::{DELAY, FIVE, FOUNDERS, Name, Site, THIN};
use crate::sim_nodes::named;

async fn remove(site: &Site, name: Name) {
    site.kill(name);
    let cluster = site.member("a").await.cluster;
    site.until("it is removed", async || cluster.remove(name).await.ok()).await;
}

async fn reports(site: &Site, shortages: usize) {
    site.until("the shortages are reported", async || {
        (site.shortages().await.len() == shortages).then_some(())
    })
    .await;
}

async fn replace(site: &Site, old: Name, new: Name) {
    let node = site.member("a").await.node;
    site.until("it is replaced", async || replace_member(&node, old, new).await.ok().filter(Vec::is_empty))
        .await;
}

#[test]
#[ignore = "medium"]
fn a_node_that_comes_after_a_removal_gets_the_votes() {
    async fn test(site: &Site) {
        remove(site, "c").await;
        // Two maps and two pools.
        reports(site, 4).await;
        site.start("d");
        site.rests_on(&["a", "b", "d"]).await;
        reports(site, 0).await;
    }
    Site::run(1, &FOUNDERS, |site| Box::pin(test(site)));
}

#[test]
#[ignore = "slow"]
fn a_drain_is_no_problem_and_its_votes_return_after_a_restart() {
    async fn test(site: &Site) {
        site.start(THIN);
        let cluster = site.member("c").await.cluster;
        cluster.drain("c").await.unwrap();
        cluster.left().await;
        site.kill("c");
        ["a", "b"].into_iter().for_each(|name| site.start(name));
        sleep(DELAY).await;
        assert_eq!(site.shortages().await, [].into());
        site.start("d");
        site.rests_on(&["a", "b", "d"]).await;
    }
    Site::run(2, &FOUNDERS, |site| Box::pin(test(site)));
}

#[test]
#[ignore = "slow"]
fn an_operator_accepts_fewer_copies() {
    async fn test(site: &Site) {
        remove(site, "c").await;
        reports(site, 4).await;
        let member = site.member("a").await;
        member.cluster.accept_fewer_voters().await.unwrap();
        member.node.entities().unwrap().drain("c").await.unwrap();
        reports(site, 1).await;
        site.start("d");
        sleep(DELAY).await;
        assert_eq!(site.voters().await.unwrap(), [["a", "b"]; 2]);
    }
    Site::run(3, &FOUNDERS, |site| Box::pin(test(site)));
}

#[test]
#[ignore = "slow"]
fn one_call_replaces_a_running_node_a_dead_one_and_a_disk() {
    async fn test(site: &Site) {
        let member = site.member("a").await;
        site.start(THIN);
        for obstacle in ["is not up", "does not host"] {
            assert!(replace_member(&member.node, "b", THIN).await.unwrap()[0].contains(obstacle));
            sleep(DELAY / 2).await;
        }
        assert!(replace_member(&member.node, "b", "c").await.unwrap()[0].contains("votes already"));
        // Self-repair would choose e, which is in the zone of b.
        replace(site, "b", "d").await;
        assert_eq!(site.voters().await.unwrap(), [["a", "c", "d"]; 2]);
        ["b", "c"].into_iter().for_each(|name| site.kill(name));
        member.cluster.suspend_repair().await.unwrap();
        replace(site, "c", "e").await;
        assert_eq!(replace_member(&member.node, "c", "e").await, Ok(vec![]));
        site.kill("d");
        site.simulation.replace_disk(&named("d"));
        site.start("d");
        replace(site, "d", "d").await;
        site.kill("a");
        site.serves("e").await;
    }
    Site::run(4, &FIVE, |site| Box::pin(test(site)));
}

#[test]
#[ignore = "slow"]
fn a_full_disk_gives_up_its_shards_and_gets_no_copy_until_it_has_room() {
    async fn test(site: &Site) {
        let disk = site.start_on_own_disk("d");
        site.rests_on(&FIVE[..4]).await;
        disk.set_capacity(Some(0));
        site.start("e");
        site.rests_on(&["a", "b", "c", "e"]).await;
        site.kill("a");
        site.rests_on(&["b", "c", "e"]).await;
        disk.set_capacity(None);
        site.rests_on(&FIVE[1..]).await;
        site.serves("d").await;
    }
    Site::run(5, &FOUNDERS, |site| Box::pin(test(site)));
}

#[test]
#[ignore = "slow"]
fn a_voter_that_stays_fenced_is_replaced() {
    async fn test(site: &Site) {
        ["a", "d"].into_iter().for_each(|peer| site.simulation.cut_path(&named("c"), &named(peer)));
        site.rests_on(&["a", "b", "d", "e"]).await;
        site.kill("b");
        site.serves("a").await;
    }
    Site::run(6, &FIVE, |site| Box::pin(test(site)));
}
