//! Programs that add, change and remove an index.

use std::time::Duration;

use futures_util::future::{join, join_all};
use synod::services::entities::{IndexError, Kinds, NodeEntities};
use tokio::time::sleep;

use crate::entities::erasure::{SECRET, purge, traces};
use crate::entities::indexes::items::{
    Edited, EditedByCount, Item, ItemByCount, ItemByOwner, Negated, Unindexed, assert_equal_to_scan, built,
    fill, items, kinds, offer, pages, set, with_items,
};
use crate::entities::world::{NAMES, SHARDS, TIMEOUT, World, id_in};

/// Fills shard 0, and gives the ids in the order in which a build reads them.
pub(super) async fn fill_one_shard(world: &World, count: i64) -> Vec<String> {
    fill(world, (0..count).map(|it| (it, id_in("item", &it.to_string(), 0)))).await;
    world.entities().ids("item", None, 1_000, TIMEOUT).await.unwrap().ids
}

pub(super) fn remaining(world: &World, host: &str) -> u64 {
    world.gauge(host, r#"synod_index_remaining_entities{kind="item",index="by_owner"}"#)
}

#[test]
#[ignore = "medium"]
fn a_build_takes_in_the_writes_and_deletions_that_happen_meanwhile() {
    with_items(2, kinds::<Unindexed>(), async |world| {
        let ids = fill_one_shard(&world, 900).await;
        assert!(matches!(items(&world).index(ItemByOwner).await, Err(IndexError::NoIndex(_))));
        world.restart(Some(kinds::<Item>())).await;
        while NAMES.iter().all(|host| remaining(&world, host) == 0) {
            sleep(Duration::from_millis(1)).await;
        }
        let host = NAMES.iter().find(|host| remaining(&world, host) > 0).unwrap();
        let (node, items) = (world.node(host), world.node(host).entities_of::<Item>().unwrap());
        assert!(node.problems().await.iter().any(|it| it.text.contains("by_owner of item is being built")));
        let change = async |(number, id): (u64, &String)| {
            sleep(Duration::from_millis(number % 61)).await;
            match number % 4 {
                0 => items.get(id).remove().await.unwrap(),
                1 => items.get(id).set(vec![offer("ann", 1), offer("bo", 2)]).await.unwrap(),
                2 => {
                    let [own, other] =
                        [id, &id_in("item", id, 3)].map(|id| items.get(id).set(vec![offer("cy", 3)]));
                    node.transact((own, other)).deadline(TIMEOUT).await.unwrap();
                }
                _ => {}
            }
        };
        join_all((0..).zip(&ids).map(change)).await;
        assert_eq!(assert_equal_to_scan(&world).await, 900);
    });
}

#[test]
#[ignore = "slow"]
fn a_build_resumes_after_a_failover_and_still_names_an_entity_without_keys() {
    with_items(0, kinds::<Unindexed>(), async |world| {
        let ids = fill_one_shard(&world, 900).await;
        set(&world, &ids[0], &[offer("panic", 0)]).await;
        world.restart(Some(kinds::<Item>())).await;
        let host = loop {
            match NAMES.into_iter().find(|host| (1..500).contains(&remaining(&world, host))) {
                Some(host) => break host,
                None => sleep(Duration::from_millis(1)).await,
            }
        };
        world.kill(host);
        let left = || NAMES.iter().filter(|it| **it != host).map(|it| remaining(&world, it)).sum::<u64>();
        while left() == 0 {
            sleep(Duration::from_millis(1)).await;
        }
        assert!(left() < 900);
        assert_eq!(built(items(&world).index(ItemByOwner).allow_partial()).await.len(), 899);
        let whole = items(&world).index(ItemByOwner).await;
        assert!(matches!(whole, Err(IndexError::Incomplete { id: Some(id), .. }) if id == ids[0]));
        sleep(Duration::from_secs(2)).await;
        let host = world.entities().shards().await[0].host.clone().unwrap();
        assert!(world.node(&host).problems().await.iter().any(|it| it.text.contains(&ids[0])));
        world.entities().erase("item", &ids[0], TIMEOUT).await.unwrap();
        assert_eq!((assert_equal_to_scan(&world).await, left()), (899, 0));
    });
}

#[test]
#[ignore = "slow"]
fn other_keys_under_the_same_version_are_built_anew() {
    with_items(0, kinds::<Item>(), async |world| {
        let (ids, items) = (fill_one_shard(&world, 900).await, items(&world));
        set(&world, &ids[899], &[offer("ann", 1), offer("bo", 2)]).await;
        world.restart(Some(kinds::<Edited>())).await;
        let is_none = |state| {
            let series = format!(r#"synod_index_backfills{{kind="item",index="by_count",state="{state}"}}"#);
            NAMES.iter().all(|host| world.gauge(host, &series) == 0)
        };
        while is_none("building") {
            assert!(is_none("checking"), "queries read the old keys during a check");
            sleep(Duration::from_millis(1)).await;
        }
        let edited = world.node("writer").entities_of::<Edited>().unwrap();
        assert_eq!(built(edited.index(EditedByCount).range(2..)).await, [(3, ids[899].clone())]);
        world.restart(Some(kinds::<Negated>())).await;
        assert_eq!(
            built(items.index(ItemByOwner).prefix("ann")).await,
            [(offer("ann", -1), ids[899].clone())]
        );
        assert_eq!(items.index(ItemByCount).await, Err(IndexError::MixedVersions));
        world.restart(Some(kinds::<Item>())).await;
        assert_eq!(assert_equal_to_scan(&world).await, 900);
        world.kill("a");
        world.deploy(kinds::<Edited>());
        world.start("a").await;
        world.rest().await;
        assert_eq!(items.index(ItemByCount).await, Err(IndexError::MixedVersions));
        assert_eq!(pages(items.index(ItemByOwner).prefix("bo")).await.unwrap().len(), 1);
    });
}

#[test]
#[ignore = "slow"]
fn a_new_program_compares_the_keys_of_all_entities() {
    with_items(0, kinds::<Item>(), async |world| {
        fill(&world, (0..300).map(|it| (0, id_in("item", &it.to_string(), 0)))).await;
        let last = world.entities().ids("item", None, 1_000, TIMEOUT).await.unwrap().ids.pop().unwrap();
        set(&world, &last, &[offer("ann", 1)]).await;
        world.restart(Some(kinds::<Negated>())).await;
        world.rest().await;
        assert_eq!(
            pages(items(&world).index(ItemByOwner).prefix("ann")).await,
            Ok(vec![(offer("ann", -1), last)])
        );
    });
}

/// Restarts all hosts with these kinds while transactions are at each of their stages. Gives the ids that they write.
async fn deploy_during_transactions(world: &World, kinds: Kinds, owner: &str) -> Vec<String> {
    let (node, items) = (world.node("writer"), items(world));
    let transact = async |number: u64| {
        sleep(Duration::from_millis(number * 2)).await;
        let ids = Vec::from_iter((0..SHARDS).map(|shard| id_in("item", &number.to_string(), shard)));
        let sets = Vec::from_iter(ids.iter().map(|id| items.get(id).set(vec![offer(owner, 1)])));
        node.transact(sets).deadline(TIMEOUT).await.unwrap();
        ids
    };
    let deploy = async {
        sleep(Duration::from_millis(40)).await;
        world.restart(Some(kinds)).await;
    };
    join(join_all((0..20).map(transact)), deploy).await.0.concat()
}

#[test]
#[ignore = "slow"]
fn transactions_of_the_program_before_enter_a_new_or_changed_index_and_leave_a_removed_one() {
    with_items(0, kinds::<Unindexed>(), async |world| {
        let ids = deploy_during_transactions(&world, kinds::<Item>(), "ann").await;
        assert_eq!(assert_equal_to_scan(&world).await, ids.len());
        deploy_during_transactions(&world, kinds::<Negated>(), "bo").await;
        world.rest().await;
        assert_eq!(built(items(&world).index(ItemByOwner).equal(offer("bo", -1))).await.len(), ids.len());
        for id in deploy_during_transactions(&world, kinds::<Unindexed>(), SECRET).await {
            world.entities().erase("item", &id, TIMEOUT).await.unwrap();
        }
        purge(&world).await;
        assert_eq!(traces(&world), [""; 0]);
    });
}

#[test]
#[ignore = "slow"]
fn an_erasure_leaves_no_key_and_writes_during_a_roll_back_are_found() {
    with_items(2, kinds::<Item>(), async |world| {
        fill(&world, (0..20).map(|it| (it, it.to_string()))).await;
        for program in [kinds::<Item>(), kinds::<Unindexed>()] {
            set(&world, "secret", &[offer(SECRET, 0)]).await;
            world.restart(Some(program)).await;
            world.rest().await;
            assert!(!traces(&world).is_empty());
            world.entities().erase("item", "secret", TIMEOUT).await.unwrap();
            purge(&world).await;
            assert_eq!(traces(&world), [""; 0]);
        }
        items(&world).get("1").remove().await.unwrap();
        set(&world, "2", &[offer("ann", 2)]).await;
        set(&world, "new", &[offer("ann", 3)]).await;
        world.restart(Some(kinds::<Item>())).await;
        assert_eq!(assert_equal_to_scan(&world).await, 20);
    });
}
