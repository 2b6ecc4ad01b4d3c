//! Merges on slow and on nearly full disks, and those that free the space of removed rows.

use std::cell::Cell;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::join;
use synod::node::LogOptions;
use synod::prelude::*;

use super::shelf::{ShelfModel, Step, kinds, shelf};
use crate::entities::beyond_memory::has_problem;
use crate::entities::snapshot_disk::SnapshotTrouble;
use crate::entities::workflows::job::seconds;
use crate::entities::world::{NAMES, World, id_in, run_on};
use crate::sim_nodes::named;

const ROWS: &str = "synod_entity_row_bytes";
const MERGES: &str = "synod_entity_merges_total";
const DELAYED: &str = "synod_entity_delayed_writes_total";

/// Stores 100 KB in shard 0, which starts one merge. A few further changes start none.
async fn fill(world: &World) -> (String, ShelfModel) {
    world.restart(Some(kinds(160_000))).await;
    let (id, mut model) = (id_in("shelf", "large", 0), ShelfModel::default());
    model.send(world, &id, &[vec![Step::Put(0, 100, 1_000)]]).await;
    seconds(3).await;
    (id, model)
}

fn set_merge_speed(world: &World, bytes_per_second: u64) {
    world.simulation.disk_speed(&named("a")).set_for("snapshots", bytes_per_second);
}

fn set_free_bytes(world: &World, node: &str, bytes: u64) {
    *world.disk(node).free_bytes.lock() = Some(bytes);
}

/// Leaves a node no room for a merge. It warns, and takes writes until it needs one.
async fn use_up_room(world: &World, node: &str, id: &str, model: &mut ShelfModel) {
    set_free_bytes(world, node, 50_000);
    *world.disk(node).trouble.lock() = SnapshotTrouble::Full;
    seconds(2).await;
    assert!(has_problem(world, node, "will soon refuse").await);
    model.send(world, id, &[vec![Step::Put(100, 170, 1_000)]]).await;
}

#[test]
fn a_long_merge_runs_once_and_delays_no_writer_that_it_keeps_up_with() {
    run_on(&["a"], LogOptions::sim(), 1, async |world| {
        set_merge_speed(&world, 5_000);
        let (id, mut model) = fill(&world).await;
        model.send(&world, &id, &[vec![Step::Mark]]).await;
        seconds(75).await;
        assert_eq!((world.gauge("a", MERGES), world.gauge("a", DELAYED)), (1, 0));
        assert!(world.gauge("a", "synod_snapshot_bytes_total") < 150_000);
    });
}

#[test]
#[ignore = "slow"]
fn slow_merges_slow_a_writer_without_stopping_it_or_a_reader() {
    run_on(&["a"], LogOptions::sim(), 1, async |world| {
        set_merge_speed(&world, 200_000);
        let ((id, mut model), is_over) = (fill(&world).await, Cell::new(false));
        let writing = async {
            for key in 0..200 {
                let steps = vec![Step::Mark, Step::Put(key, key + 1, 8_000)];
                let answer = shelf(&world, &id).run(steps.clone()).deadline(Duration::from_secs(1)).await;
                assert_eq!(answer, model.run(&steps), "row {key}");
            }
            is_over.set(true);
        };
        let reading = async {
            let (other, mut was_reported) = (shelf(&world, &id_in("shelf", "other", 0)), false);
            while !is_over.get() {
                other.run(Vec::new()).deadline(Duration::from_millis(200)).await.unwrap();
                was_reported |= has_problem(&world, "a", "merges fall behind").await;
                seconds(1).await;
            }
            assert!(was_reported);
        };
        join(writing, reading).await;
        seconds(6).await;
        assert!(!has_problem(&world, "a", "merges fall behind").await);
        model.check(&world, &id).await;
    });
}

#[test]
fn removed_rows_free_their_space_without_a_further_write_unless_they_are_few() {
    for (step, is_merged) in
        [(Step::Clear, true), (Step::Delete, true), (Step::Remove(5, 95), true), (Step::Remove(0, 5), false)]
    {
        run_on(&["a"], LogOptions::sim(), 1, async |world| {
            let (id, mut model) = fill(&world).await;
            model.send(&world, &id, &[vec![step.clone()]]).await;
            seconds(12).await;
            assert_eq!(world.gauge("a", ROWS) < 100_000, is_merged, "{step:?}");
            assert_eq!(world.gauge("a", "synod_entity_dead_bytes") == 0, is_merged, "{step:?}");
            model.check(&world, &id).await;
        });
    }
}

#[test]
fn a_nearly_full_disk_takes_reads_and_deletes_and_then_writes_again() {
    run_on(&["a"], LogOptions::sim(), 1, async |world| {
        set_free_bytes(&world, "a", 1 << 30);
        let (id, mut model) = fill(&world).await;
        let start = async |run: &str| shelf(&world, &id).run_as_step(Vec::new()).run(run).await.is_ok();
        assert!(start("early").await);
        use_up_room(&world, "a", &id, &mut model).await;
        seconds(1).await;
        assert!(start("early").await, "a repeated start only reads");
        assert!(!start("late").await);
        let (large, node) = (shelf(&world, &id), world.node("writer"));
        let write = || large.run(vec![Step::Mark, Step::Put(0, 1, 1)]);
        assert_eq!(write().await, Err(AskError::not_executed(Cause::MailboxFull)));
        assert!(write().idempotent("key").await.is_err());
        assert!(node.transact((write(), write())).await.is_err());
        assert!(world.gauge("a", "synod_entity_refused_writes_total") >= 3);
        assert!(has_problem(&world, "a", "no room").await);
        model.check(&world, &id).await;
        *world.disk("a").trouble.lock() = SnapshotTrouble::None;
        model.send(&world, &id, &[vec![Step::Clear]]).await;
        seconds(3).await;
        assert_eq!(world.gauge("a", ROWS), 0);
        assert!(!has_problem(&world, "a", "no room").await);
        model.send(&world, &id, &[vec![Step::Put(0, 1, 1), Step::Get(0)]]).await;
    });
}

#[test]
fn a_host_with_a_nearly_full_disk_hands_over_and_refuses_nothing() {
    run_on(&NAMES, LogOptions::sim(), 1, async |world| {
        NAMES.iter().for_each(|name| set_free_bytes(&world, name, 1 << 30));
        let (id, mut model) = fill(&world).await;
        let host = world.entities().shards().await[0].host.clone().unwrap();
        use_up_room(&world, &host, &id, &mut model).await;
        for _ in 0..4 {
            seconds(1).await;
            model.send(&world, &id, &[vec![Step::Mark]]).await;
        }
        assert_ne!(world.entities().shards().await[0].host, Some(host));
    });
}

#[test]
fn the_read_back_and_the_check_of_a_snapshot_drop_its_cache() {
    run_on(&["a"], LogOptions::sim(), 1, async |world| {
        // The first merge is still under way, so there is no file to check.
        set_merge_speed(&world, 20_000);
        fill(&world).await;
        let drops = || world.disk("a").cache_drops.load(Ordering::Relaxed);
        assert_eq!(drops(), 1);
        seconds(20).await;
        assert!(drops() > 1);
    });
}
