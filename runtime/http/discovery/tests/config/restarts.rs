//! The file on each node's disk: restarts without a majority, and lost or damaged files.

use std::path::Path;
use std::sync::atomic::Ordering;
use std::time::Duration;

use synod::internal::storage::{read_page, write_page};
use synod_discovery::config::{ReleaseRule, WriteOptions};
use tokio::time::{Instant, sleep};

use super::program::{ALL, NAME, SECOND, Shop, VOTERS, discount, discounts, run};

const FILE: &str = "config.prices.saved";

fn saved(shop: &Shop) -> Vec<u8> {
    read_page(&**shop.node.env().disk.as_ref().unwrap(), Path::new(FILE), 1 << 20).unwrap().unwrap()
}

#[test]
#[ignore = "slow"]
fn a_node_starts_with_its_last_good_version_without_a_majority() {
    run(1, &ALL, async |shops, _| {
        let shop = shops.node("a").await;
        shop.put(1).await;
        shop.put(101).await;
        let west = WriteOptions::new().only(ReleaseRule::new().zone("west"));
        shop.centre.put(NAME, discount(3), west).await.unwrap();
        sleep(SECOND).await;
        ALL.iter().for_each(|name| shops.kill(name));
        let begun = Instant::now();
        ["a", "joiner"].iter().for_each(|name| shops.restart(name));
        let (a, joiner) = (shops.node("a").await, shops.node("joiner").await);
        assert!(begun.elapsed() < SECOND);
        assert_eq!((a.prices.get().discount, joiner.prices.get().discount), (1, 3));
        assert!(
            a.problems().await.contains("refuses version 2")
                && a.has_metric("synod_config_refused_version", 2)
        );

        ["b", "c", "diskless"].iter().for_each(|name| shops.restart(name));
        sleep(10 * SECOND).await;
        assert_eq!(discounts(&shops, &ALL).await, [1, 1, 1, 3, 3]);
        a.centre.complete(NAME, None).await.unwrap();
        assert_eq!(discounts(&shops, &ALL).await, [3; 5]);
    });
}

#[test]
fn a_version_is_on_the_disk_before_the_program_sees_it_and_is_reported_after_that() {
    run(2, &VOTERS, async |shops, _| {
        let (writer, reader) = (shops.node("a").await, shops.node("c").await);
        sleep(SECOND).await;
        let kill = async {
            let mut prices = reader.prices.clone();
            while prices.version().is_none() {
                assert!(reader.has_metric("synod_config_version", 0));
                let _unchanged = tokio::time::timeout(Duration::from_millis(1), prices.changed()).await;
            }
            shops.kill("c");
        };
        let put = writer.centre.put(NAME, discount(4), WriteOptions::new());
        let _may_be_unknown = futures_util::future::join(put, kill).await;
        shops.partition(&["c"]);
        shops.restart("c");
        assert_eq!(discounts(&shops, &["c"]).await, [4]);
    });
}

#[test]
fn a_version_that_cannot_be_saved_is_applied_and_saved_later() {
    run(6, &VOTERS, async |shops, _| {
        let shop = shops.node("c").await;
        shop.is_disk_full.store(true, Ordering::Relaxed);
        shop.put(4).await;
        assert_eq!(discounts(&shops, &["c"]).await, [4]);
        assert!(shop.problems().await.starts_with("cannot save the document prices"));
        shop.is_disk_full.store(false, Ordering::Relaxed);
        sleep(3 * SECOND).await;
        assert_eq!(shop.problems().await, "");
        shops.partition(&["c"]);
        shops.restart("c");
        assert_eq!(discounts(&shops, &["c"]).await, [4]);
    });
}

#[test]
#[ignore = "slow"]
fn a_node_on_a_new_disk_finds_the_last_good_version_in_the_history() {
    run(3, &ALL, async |shops, _| {
        let shop = shops.node("a").await;
        for percent in [1, 2, 101, 102] {
            shop.put(percent).await;
        }
        for name in ["c", "joiner", "diskless"] {
            shops.lose_disk(name);
            shops.restart(name);
            sleep(15 * SECOND).await;
            let new = shops.node(name).await;
            assert!(
                new.problems().await.contains("refuses version 4 of prices and uses version 2"),
                "{name}"
            );
        }
        assert_eq!(discounts(&shops, &ALL).await, [2; 5]);
    });
}

#[test]
fn a_damaged_or_foreign_file_is_ignored_and_the_node_is_not_ready_without_the_document() {
    let mut of_another_cluster = Vec::new();
    run(4, &VOTERS, async |shops, _| {
        sleep(5 * SECOND).await;
        shops.node("a").await.put(9).await;
        sleep(SECOND).await;
        of_another_cluster = saved(&shops.node("c").await);
    });
    run(5, &VOTERS, async |shops, _| {
        sleep(5 * SECOND).await;
        shops.node("a").await.put(1).await;
        sleep(SECOND).await;
        let of_another_node = saved(&shops.node("a").await);
        for page in [Some(of_another_cluster), Some(of_another_node), Some(b"other".to_vec()), None] {
            let disk = shops.node("c").await.node.env().disk.clone().unwrap();
            if let Some(page) = page {
                write_page(&*disk, Path::new(FILE), &page).unwrap();
            } else {
                let file = disk.open(Path::new(FILE), false).unwrap();
                file.write_at(20, b"damage").and_then(|()| file.sync()).unwrap();
            }
            shops.partition(&["c"]);
            shops.restart("c");
            let shop = shops.node("c").await;
            assert_eq!(shop.prices.version(), None);
            assert!(shop.problems().await.contains("prices is not loaded yet"));
            shops.heal();
            sleep(10 * SECOND).await;
            assert_eq!((shop.prices.version(), shop.node.readiness().await), (Some(1), Ok(())));
        }
    });
}
