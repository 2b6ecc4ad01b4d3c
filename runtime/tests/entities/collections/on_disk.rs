//! Rows that exceed memory: reads from the disk, moves, backups, damage and erasure.

use std::sync::atomic::Ordering;

use serde_json::json;
use synod::node::{LogOptions, RestoreOptions};
use synod::prelude::*;
use synod::services::backup::ClusterBackupOptions;
use synod::services::entities::WithoutReplica;
use tokio::time::sleep;

use crate::entities::backup::back_up;
use crate::entities::beyond_memory::{MEMORY, has_problem};
use crate::entities::collections::shelf::{ShelfModel, Step, kinds, shelf};
use crate::entities::damaged_snapshots::{RECORD, damage, files};
use crate::entities::erasure::{SECRET, traces};
use crate::entities::workflows::job::seconds;
use crate::entities::world::{NAMES, TIMEOUT, World, id_in, run_cluster, run_on};

const ROW_BYTES: &str = "synod_entity_row_bytes";
pub(super) const RERUNS: &str = "synod_entity_reruns_total{pool=\"default\"}";

/// Stores rows of 4,000 bytes, and lets them leave memory.
pub(super) async fn fill(world: &World, id: &str, rows: i32) -> ShelfModel {
    let mut model = ShelfModel::default();
    for from in (0..rows).step_by(10) {
        model.send(world, id, &[vec![Step::Put(from, from + 10, 4_000)]]).await;
    }
    seconds(3).await;
    model
}

pub(super) fn alone(test: impl AsyncFnOnce(World)) {
    run_on(&["a"], LogOptions::sim(), 1, async |world| {
        world.restart(Some(kinds(0))).await;
        test(world).await;
    });
}

#[test]
#[ignore = "slow"]
fn rows_of_ten_times_the_budget_survive_a_lost_disk_a_recovery_and_a_restore() {
    const BUDGET: u64 = 64 << 10;
    run_cluster(&["b", "c", "d"], 1, async |world| {
        world.restart(Some(kinds(BUDGET as usize))).await;
        let mut model = fill(&world, "one", 200).await;
        let mut check = async |world: &World, node: &str| {
            model.check(world, "one").await;
            seconds(2).await;
            let (memory, rows) = (world.gauge(node, MEMORY), world.gauge(node, ROW_BYTES));
            assert!(memory <= BUDGET && rows >= 10 * BUDGET, "{node}: {memory} and {rows} bytes");
            // These are only in the log.
            model.send(world, "one", &[vec![Step::Mark, Step::Remove(5, 9), Step::Put(7, 12, 1)]]).await;
        };
        world.erase_disk("b");
        world.start("b").await;
        seconds(20).await;
        world.rest().await;
        check(&world, "b").await;
        seconds(1).await;
        ["c", "d"].iter().for_each(|name| world.kill(name));
        sleep(TIMEOUT).await;
        world
            .node("writer")
            .cluster()
            .unwrap()
            .recover_shards(&["c", "d"], WithoutReplica::Wait)
            .await
            .unwrap();
        check(&world, "b").await;
        let backup = back_up(&world.node("writer"), ClusterBackupOptions::default()).await.unwrap();
        check(&world.restore(&["e"], &["e"], &backup, &RestoreOptions::default()).await, "e").await;
    });
}

#[test]
fn a_start_a_wake_and_a_write_read_no_rows_and_a_page_takes_one_read() {
    alone(async |world| {
        let mut model = fill(&world, "one", 200).await;
        world.restart(Some(kinds(1 << 20))).await;
        let read = world.disk("a").bytes_read.load(Ordering::Relaxed);
        assert!(read < 40_000, "{read} of 800,000 bytes");
        model
            .send(
                &world,
                "one",
                &[vec![Step::Put(70, 72, 1), Step::Remove(9, 10)], vec![Step::Get(70), Step::Get(9)]],
            )
            .await;
        assert_eq!(world.gauge("a", RERUNS), 0);
        for _ in 0..2 {
            assert_eq!(shelf(&world, "one").page().await.unwrap().rows.len(), 66);
            assert_eq!(world.gauge("a", RERUNS), 1);
        }
    });
}

#[test]
fn a_queue_is_consumed_from_both_ends_and_the_middle_across_merges() {
    alone(async |world| {
        let (id, other) = (id_in("shelf", "one", 0), id_in("shelf", "other", 0));
        let mut model = fill(&world, &id, 200).await;
        world.restart(Some(kinds(1 << 20))).await;
        for at in (0..90).step_by(6) {
            let removals = [at, 60 + at / 2, 194 - at].map(|key| Step::Remove(key, key + 6));
            let reads = vec![Step::Up(0, 200, 2), Step::Down(0, 200, 2), Step::Up(59, 200, 3)];
            for steps in [removals.to_vec(), reads] {
                model.send(&world, &id, &[steps]).await;
            }
        }
        assert!(world.gauge("a", ROW_BYTES) > 800_000, "nothing is merged yet");
        fill(&world, &other, 150).await;
        assert!(world.gauge("a", ROW_BYTES) < 800_000);
        model.check(&world, &id).await;
    });
}

#[test]
fn cleared_and_deleted_rows_never_return_and_leave_the_old_format() {
    alone(async |world| {
        let has_new_magic =
            || files(&world, "a", "snapshot").iter().any(|(_, it)| it.windows(8).any(|it| it == b"synoden2"));
        for removal in [Step::Clear, Step::Delete] {
            let mut model = fill(&world, "one", 20).await;
            assert!(has_new_magic());
            // Nothing is merged, so the rows stay in the file.
            world.restart(Some(kinds(1 << 20))).await;
            let same_turn = vec![Step::Put(2, 3, 1), removal, Step::Get(1), Step::Get(2)];
            model.send(&world, "one", &[same_turn, vec![Step::Get(1), Step::Put(3, 4, 1)]]).await;
            for budget in [1 << 20, 0, 0] {
                world.restart(Some(kinds(budget))).await;
                model.check(&world, "one").await;
                seconds(2).await;
            }
            model.send(&world, "one", &[vec![Step::Remove(3, 4)]]).await;
            seconds(2).await;
            assert!(!has_new_magic());
        }
    });
}

#[test]
fn a_damaged_block_fails_the_read_and_never_shortens_it() {
    alone(async |world| {
        let id = id_in("shelf", "one", 0);
        let mut model = fill(&world, &id, 40).await;
        shelf(&world, &id).store(20, String::from_utf8_lossy(RECORD)).await.unwrap();
        seconds(3).await;
        damage(&world, "a", RECORD);
        let page = shelf(&world, &id).page().await.map(|page| page.rows.len());
        assert_eq!(page.map_err(|error| error.cause), Err(Cause::Timeout));
        assert!(has_problem(&world, "a", "its snapshot is damaged").await);
        model.send(&world, &id, &[vec![Step::Get(1)]]).await;
    });
}

#[test]
#[ignore = "medium"]
fn an_entity_with_only_rows_is_listed_shown_and_erased() {
    run_cluster(&NAMES, 1, async |world| {
        world.restart(Some(kinds(0))).await;
        let (entities, gone) = (world.entities(), id_in("shelf", "gone", 0));
        let kept = id_in("shelf", &gone, 0);
        let mut model = fill(&world, &kept, 20).await;
        shelf(&world, &gone).store(-7, SECRET).await.unwrap();
        seconds(2).await;
        assert_eq!(entities.ids("shelf", None, 10, TIMEOUT).await.unwrap().ids.len(), 2);
        let report = json!(entities.inspect("shelf", &gone, TIMEOUT).await.unwrap());
        let shown = json!([{"name": "item", "count": 1, "more": false, "rows": [[-7, [0, SECRET]]]}]);
        assert_eq!((&report["stored"], &report["collections"]), (&json!(true), &shown));
        assert!(traces(&world).contains(&"a/snapshots".to_owned()));

        entities.erase("shelf", &gone, TIMEOUT).await.unwrap();
        assert_eq!(shelf(&world, &gone).page().await.unwrap().rows, []);
        assert_eq!(entities.purge_disks(None, TIMEOUT).await.unwrap().purged, NAMES);
        assert_eq!(traces(&world), [""; 0]);
        model.check(&world, &kept).await;
    });
}

/// They have over 1 GiB, which the simulated disk keeps in memory.
#[test]
#[ignore = "long: takes a minute"]
fn an_entity_has_a_million_rows() {
    let bytes = 1_100;
    let mut log = LogOptions::sim();
    log.segment_bytes = 17 << 20;
    run_on(&["a"], log, 1, async |world| {
        world.restart(Some(kinds(256 << 20))).await;
        let mut model = ShelfModel::default();
        for from in (0..1_000_000).step_by(2_000) {
            model.send(&world, "one", &[vec![Step::Mark, Step::Put(from, from + 2_000, bytes)]]).await;
        }
        world.restart(Some(kinds(0))).await;
        model.send(&world, "one", &[vec![Step::Mark]]).await;
        seconds(60).await;
        let (memory, stored) = (world.gauge("a", MEMORY), world.gauge("a", ROW_BYTES));
        println!("{stored} bytes on the disk, {memory} in memory");
        assert!(stored > 1_000_000 * u64::from(bytes) && memory < stored / 20);
        let reads = vec![Step::Down(0, i32::MAX, 50), Step::Get(123_456), Step::Up(654_321, i32::MAX, 5_000)];
        model.send(&world, "one", &[reads.clone(), vec![Step::Delete], reads]).await;
        seconds(5).await;
        assert_eq!(world.gauge("a", ROW_BYTES), 0);
    });
}
