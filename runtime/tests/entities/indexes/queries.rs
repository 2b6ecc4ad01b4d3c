//! What a query finds, what it refuses, and what it waits for.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::{join, join_all};
use synod::error::Cause;
use synod::node::RestoreOptions;
use synod::prelude::*;
use synod::services::backup::ClusterBackupOptions;
use synod::services::entities::{IndexError, TestEntity};
use tokio::time::sleep;

use crate::entities::backup::back_up;
use crate::entities::indexes::items::{
    Item, ItemByCount, ItemByOwner, assert_equal_to_scan, fill, items, kinds, offer, pages, set, with_items,
};
use crate::entities::indexes::versions::with_one_host;
use crate::entities::world::{NAMES, SHARDS, TIMEOUT, id_in, run_cluster, run_sharded};
use crate::sim_nodes::named;

#[test]
#[ignore = "slow"]
fn values_prefixes_and_ranges_come_sorted_in_pages_also_from_sleeping_entities_on_the_disk() {
    with_items(2, kinds::<Item>(), async |world| {
        let mut all = Vec::new();
        for (number, owner) in ["", "an", "ann", "ann\0", "ann", "anne", "ann", "bo"].into_iter().enumerate()
        {
            let (id, offers) =
                (format!("\0/{number}"), [i64::MIN, -256, -1, 0, 255].map(|it| offer(owner, it)));
            set(&world, &id, &offers).await;
            all.extend(offers.map(|offer| (offer, id.clone())));
        }
        all.sort();
        sleep(Duration::from_secs(5)).await;
        let index = || items(&world).index(ItemByOwner);
        let ann = || index().prefix("ann");
        let those = |keep: fn(&str, i64) -> bool| {
            Vec::from_iter(all.iter().filter(|(key, _)| keep(&key.0, key.1)).cloned())
        };
        for (query, mut expected) in [
            (index().equal(offer("ann", -1)), those(|owner, price| (owner, price) == ("ann", -1))),
            (index().first_element().equal("ann"), those(|owner, _| owner == "ann")),
            (index().first_element().starts_with("ann"), those(|owner, _| owner.starts_with("ann"))),
            (index().first_element().range(..="ann"), those(|owner, _| owner <= "ann")),
            (index().range(offer("ann", 0)..), those(|owner, price| (owner, price) >= ("ann", 0))),
            (ann().range(-256..0), those(|owner, price| owner == "ann" && (-256..0).contains(&price))),
            (
                ann().range((Bound::Excluded(-1), Bound::Unbounded)),
                those(|owner, price| owner == "ann" && price >= 0),
            ),
            (ann().equal(7), Vec::new()),
        ] {
            assert_eq!(pages(query.clone().limit(2)).await.unwrap(), expected);
            expected.reverse();
            assert_eq!(pages(query.descending().limit(3)).await.unwrap(), expected);
        }
        assert_eq!(ann().after_entry(offer("ann", 255), "\0/3").await.unwrap().entries.len(), 2);
        assert_eq!(ann().after_entry(offer("", 0), "").await, ann().await);
        assert!(world.entities().shards().await.iter().all(|shard| shard.awake == 0));
        assert!(matches!(index().limit(0).await, Err(IndexError::Invalid(_))));
        assert!(matches!(index().prefix("x".repeat(2_000)).await, Err(IndexError::Invalid(_))));
    });
}

#[test]
#[ignore = "medium"]
fn only_stored_entities_have_entries_also_after_a_restore() {
    with_items(2, kinds::<Item>(), async |world| {
        fill(&world, (0..20).map(|it| (it, it.to_string()))).await;
        sleep(Duration::from_secs(5)).await;
        let items = items(&world);
        items.get("never written").offers().await.unwrap();
        items.get("1").remove().await.unwrap();
        world.entities().erase("item", "2", TIMEOUT).await.unwrap();
        set(&world, "3", &[]).await;
        let failed = items.get("4").set(vec![offer("panic", 0)]).await;
        assert_eq!(failed, Err(AskError::not_executed(Cause::Panicked)));
        assert_eq!(assert_equal_to_scan(&world).await, 18);
        let file = back_up(&world.node("writer"), ClusterBackupOptions::default()).await.unwrap();
        let world = world.restore(&NAMES, &NAMES, &file, &RestoreOptions::default()).await;
        world.rest().await;
        set(&world, "1", &[offer("ann", 1)]).await;
        set(&world, "5", &[offer("ann", 5)]).await;
        assert_eq!(assert_equal_to_scan(&world).await, 19);
    });
}

#[test]
#[ignore = "slow"]
fn entries_follow_their_shards_to_new_hosts_and_empty_disks() {
    run_cluster(&["d"], 4, async |world| {
        world.rest().await;
        world.restart(Some(kinds::<Item>())).await;
        fill(&world, (0..20).map(|it| (it, it.to_string()))).await;
        world.start("b").await;
        world.start("c").await;
        world.rest().await;
        world.erase_disk("d");
        world.start("d").await;
        world.rest().await;
        assert_eq!(assert_equal_to_scan(&world).await, 20);
    });
}

#[test]
#[ignore = "medium"]
fn a_client_queries_only_an_open_kind_and_nobody_gets_a_page_without_all_shards() {
    with_items(0, kinds::<Item>(), async |world| {
        set(&world, "one", &[]).await;
        let query = world.client(SHARDS).await.entities_of::<Item>().unwrap().index(ItemByCount);
        assert_eq!(pages(query.clone()).await, Err(IndexError::Denied));
        world.restart(Some(kinds::<Item>().open_to_clients("item"))).await;
        assert_eq!(pages(query.clone()).await, Ok(vec![(0, "one".to_owned())]));
        world.kill("b");
        world.kill("c");
        assert!(matches!(query.await, Err(IndexError::Unavailable(_))));
    });
}

#[test]
#[ignore = "slow"]
fn a_query_sees_all_of_an_acknowledged_transaction_and_nothing_of_an_aborted_one() {
    with_items(0, kinds::<Item>(), async |world| {
        let (node, items) = (world.node("writer"), items(&world));
        let ids = Vec::from_iter((0..SHARDS).map(|shard| id_in("item", "id", shard)));
        let sets = |price| Vec::from_iter(ids.iter().map(|id| items.get(id).set(vec![offer("ann", price)])));
        for price in 0..20 {
            node.transact((sets(-1), items.get(&ids[3]).refuse())).await.unwrap_err();
            node.transact((sets(-2), sets(price))).await.unwrap();
            let found = pages(items.index(ItemByOwner)).await.unwrap();
            assert_eq!(Vec::from_iter(found.iter().map(|(key, _)| key.1)), [price; SHARDS as usize]);
        }
    });
}

#[test]
#[ignore = "medium"]
fn a_host_that_has_lost_its_shard_does_not_answer() {
    with_items(0, kinds::<Item>(), async |world| {
        let (query, id) = (items(&world).index(ItemByCount), id_in("item", "id", 0));
        assert_eq!(pages(query.clone()).await, Ok(Vec::new()));
        let host = world.entities().shards().await[0].host.clone().unwrap();
        let others = Vec::from_iter(NAMES.into_iter().filter(|it| *it != host));
        world.simulation.pause(&named(&host));
        for other in &others {
            world.simulation.cut_path(&named(other), &named(&host));
        }
        let beside = world.node(others[0]).entities_of::<Item>().unwrap();
        beside.get(&id).set(Vec::new()).deadline(TIMEOUT).await.unwrap();
        let resume = async {
            sleep(Duration::from_millis(20)).await;
            world.simulation.resume(&named(&host));
        };
        assert_eq!(join(pages(query), resume).await.0, Ok(vec![(0, id)]));
    });
}

#[test]
#[ignore = "slow"]
fn a_page_costs_one_request_for_each_host_and_few_blocks_of_each_shard_at_any_size() {
    run_sharded(12, 2, async |world| {
        sleep(Duration::from_secs(3)).await;
        world.restart(Some(kinds::<Item>())).await;
        let read = || NAMES.iter().map(|it| world.disk(it).bytes_read.load(Ordering::Relaxed)).sum::<u64>();
        let costs = || (world.gauge("writer", "synod_link_frames_sent_total"), read());
        for numbers in [0..12, 12..120] {
            let offers = |number: i64| Vec::from_iter((0..250).map(|it| offer("ann", it * 1_000 + number)));
            join_all(numbers.map(async |it| set(&world, &it.to_string(), &offers(it)).await)).await;
            // The search for dead bytes has ended by then.
            sleep(Duration::from_secs(13)).await;
            items(&world).index(ItemByCount).await.unwrap();
            let before = costs();
            let page =
                items(&world).index(ItemByOwner).prefix("ann").range(100_000..).limit(50).await.unwrap();
            let (frames, bytes) = (costs().0 - before.0, costs().1 - before.1);
            println!("{frames} frames, {bytes} bytes from the disk");
            assert!(page.entries.len() == 50 && frames <= 3 && (1..12 * (12 << 10)).contains(&bytes));
        }
    });
}

#[test]
fn a_count_covers_all_pages_and_goes_on_in_a_large_shard() {
    with_one_host(kinds::<Item>(), async |world| {
        let offers = Vec::from_iter((0..250).map(|price| offer("ann", price)));
        for number in 0..18_u32 {
            set(&world, &id_in("item", &number.to_string(), number / 17), &offers).await;
        }
        let index = || items(&world).index(ItemByOwner).limit(1);
        assert_eq!(index().count().await.unwrap().entries, 4_500);
        assert_eq!(index().descending().count().await.unwrap().entries, 4_500);
        assert_eq!(index().prefix("ann").range(5..7).count().await.unwrap().entries, 36);
        assert_eq!(index().prefix("bo").count().await.unwrap().entries, 0);
    });
}

#[test]
fn a_loaded_page_has_the_answers_in_order_and_names_an_entity_that_fails() {
    with_one_host(kinds::<Item>(), async |world| {
        fill(&world, (0..4).map(|it| (it, it.to_string()))).await;
        world.entities().quarantine("item", "2").await.unwrap();
        world.rest().await;
        let items = items(&world);
        let query = items.index(ItemByOwner).descending().limit(3);
        let error = query.clone().load(&items, |it| it.offers()).await.unwrap_err();
        assert!(matches!(&error, IndexError::Incomplete { id: Some(id), .. } if id == "2"), "{error}");
        let page = query.allow_partial().load(&items, |it| it.offers()).await.unwrap();
        assert_eq!(Vec::from_iter(page.entries.iter().map(|it| it.answer[0].1)), [3, 1]);
        assert!(page.failed == ["2"] && page.is_partial && page.next.is_some());
    });
}

#[entity("post")]
trait Post {
    fn tag(post: &mut Live<Self>, tags: BTreeSet<String>);

    fn leave(post: &mut Live<Self>);

    #[index(version = 3)]
    fn by_tag(&self) -> BTreeSet<String>;
}

#[derive(Default, Serialize, Deserialize)]
struct Tagged(BTreeSet<String>);

#[entity]
impl Post for Tagged {
    fn apply(&mut self, tags: BTreeSet<String>) {
        self.0 = tags;
    }

    fn tag(post: &mut Live<Self>, tags: BTreeSet<String>) {
        post.persist(tags);
    }

    fn leave(post: &mut Live<Self>) {
        post.erase_entity();
    }

    #[index]
    fn by_tag(&self) -> BTreeSet<String> {
        self.0.clone()
    }
}

#[test]
fn the_test_kit_has_the_keys_and_the_limits_of_a_host() {
    let mut post = TestEntity::<Tagged>::new("one");
    let tags = |count, width| BTreeSet::from_iter((0..count).map(|it: u32| format!("{it:width$}")));
    for (count, width) in [(256, 3), (1, 1_022), (2, 1)] {
        post.call(|it| it.tag(tags(count, width))).unwrap();
    }
    for (count, width) in [(257, 3), (1, 1_023), (17, 1_000)] {
        assert_eq!(post.call(|it| it.tag(tags(count, width))), Err(AskError::not_executed(Cause::TooLarge)));
    }
    assert_eq!(post.index_keys(PostByTag), ["0", "1"]);
    post.call(|it| it.leave()).unwrap();
    assert!(post.index_keys(PostByTag).is_empty());
}
