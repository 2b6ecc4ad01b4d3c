//! Turns that leave an entity's keys as they are.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::sleep;

use crate::entities::indexes::builds::{fill_one_shard, remaining};
use crate::entities::indexes::items::{
    Item, Unindexed, assert_equal_to_scan, items, kinds, offer, set, with_items,
};
use crate::entities::indexes::versions::with_one_host;
use crate::entities::world::NAMES;

#[test]
#[ignore = "medium"]
fn an_awake_entity_reads_its_stored_keys_again_only_if_they_change() {
    with_one_host(kinds::<Item>().with_memory_budget(16 << 10), async |world| {
        let reruns = || world.gauge("d", r#"synod_entity_reruns_total{pool="default"}"#);
        // The block with its list is larger than the budget, and the awake entity is smaller.
        let id = &fill_one_shard(&world, 600).await[300];
        let offers = items(&world).get(id).offers().await.unwrap();
        sleep(Duration::from_secs(5)).await;
        set(&world, id, &offers).await;
        let before = reruns();
        for _ in 0..10 {
            sleep(Duration::from_millis(500)).await;
            set(&world, id, &offers).await;
        }
        assert_eq!(reruns(), before);
        set(&world, id, &[offer("bob", 1)]).await;
        assert_eq!(reruns(), before + 1);
        // The rerun has made the entity anew, with the hash of these keys.
        set(&world, id, &offers).await;
        set(&world, id, &[offer("bob", 1)]).await;
        assert_eq!(assert_equal_to_scan(&world).await, 600);
    });
}

/// The build skips an entity that changes during its step.
#[test]
#[ignore = "medium"]
fn during_a_build_each_turn_writes_the_keys() {
    with_items(2, kinds::<Unindexed>(), async |world| {
        let ids = fill_one_shard(&world, 900).await;
        world.restart(Some(kinds::<Item>())).await;
        while NAMES.iter().all(|host| remaining(&world, host) == 0) {
            sleep(Duration::from_millis(1)).await;
        }
        let rewrite = async |(number, id): (u64, &String)| {
            sleep(Duration::from_millis(number % 31)).await;
            set(&world, id, &items(&world).get(id).offers().await.unwrap()).await;
        };
        join_all((0..).zip(&ids).map(rewrite)).await;
        assert_eq!(assert_equal_to_scan(&world).await, 900);
    });
}
