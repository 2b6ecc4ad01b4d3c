//! Entities and rows that have left memory, while the system has their blocks.

use futures_util::future::join_all;
use synod::prelude::*;

use crate::entities::collections::on_disk::{RERUNS, alone, fill};
use crate::entities::collections::shelf::{Step, kinds, shelf};
use crate::entities::snapshot_disk::PageCache;
use crate::entities::workflows::job::seconds;
use crate::entities::world::{World, id_in};

const DISK_WAITS: &str = "synod_entity_disk_waits_total{pool=\"default\"}";

async fn restart_with(world: &World, page_cache: PageCache) {
    world.restart(Some(kinds(1 << 20))).await;
    *world.disk("a").page_cache.lock() = page_cache;
}

#[test]
fn messages_and_transactions_wait_only_for_blocks_that_the_system_lacks() {
    alone(async |world| {
        let ids = Vec::from_iter((0..12).map(|it| id_in("shelf", &it.to_string(), 0)));
        for id in &ids {
            fill(&world, id, 10).await;
        }
        seconds(3).await;
        for (page_cache, waits) in
            [(PageCache::Empty, true), (PageCache::Half, true), (PageCache::Full, false)]
        {
            restart_with(&world, page_cache).await;
            let (plain, joint) = ids.split_at(6);
            let mut pages =
                join_all(plain.iter().map(async |id| shelf(&world, id).page().await.unwrap())).await;
            let messages = Vec::from_iter(joint.iter().map(|id| shelf(&world, id).run(vec![Step::Get(3)])));
            assert_eq!(world.node("a").transact(messages).await.map(|it| it.len()), Ok(6));
            for id in joint {
                pages.push(shelf(&world, id).page().await.unwrap());
            }
            assert!(pages.iter().all(|it| it.rows.len() == 10));
            assert_eq!([DISK_WAITS, RERUNS].map(|it| world.gauge("a", it) > 0), [waits; 2]);
        }
    });
}

#[test]
fn a_turn_reads_only_a_few_blocks_itself() {
    alone(async |world| {
        let mut model = fill(&world, "one", 400).await;
        restart_with(&world, PageCache::Full).await;
        model.send(&world, "one", &[Vec::from_iter((0..200).step_by(4).map(Step::Get))]).await;
        assert_eq!(world.gauge("a", RERUNS), 0);
        restart_with(&world, PageCache::Full).await;
        model.send(&world, "one", &[Vec::from_iter((0..400).step_by(4).map(Step::Get))]).await;
        assert_eq!(world.gauge("a", RERUNS), 1);
    });
}
