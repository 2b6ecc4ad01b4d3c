//! Hosts whose shards write sorted runs: their costs, slow merges, purges, moves, damage and upgrades.

use std::ops::Range;
use std::time::Duration;

use synod::node::{LogOptions, RestoreOptions};
use synod::services::backup::ClusterBackupOptions;
use tokio::time::sleep;

use crate::entities::backup::back_up;
use crate::entities::beyond_memory::{Model, has_problem, kinds};
use crate::entities::damaged_snapshots::{RECORD, damage, files};
use crate::entities::erasure::{SECRET, traces};
use crate::entities::workflows::job::seconds;
use crate::entities::world::{NAMES, TIMEOUT, World, id_in, run_cluster, run_on};
use crate::sim_nodes::named;

const RUNS: &str = "synod_entity_runs";
const MERGES: &str = "synod_entity_run_merges_total";
/// A host without memory flushes within this time.
const FLUSH_INTERVAL: Duration = Duration::from_millis(300);
const TEXT_BYTES: usize = 8_000;

async fn begin(world: &World) -> Model {
    // A cluster that restarts before it has its format level would wait for `upgrade finish`.
    seconds(3).await;
    world.restart(Some(kinds(0).with_runs_at_any_size())).await;
    Model::default()
}

fn id(number: u32) -> String {
    id_in("text", &number.to_string(), 0)
}

/// Each text gets a flush of its own. An empty one is deleted.
async fn write(world: &World, model: &mut Model, numbers: Range<u32>, text: &str) {
    let text = if text.is_empty() { String::new() } else { format!("{text:^TEXT_BYTES$}") };
    for number in numbers {
        model.edit(world, vec![(id(number), vec![text.clone()])]).await;
        sleep(FLUSH_INTERVAL).await;
    }
}

#[test]
fn a_stored_byte_is_written_under_five_times_and_deletes_free_it_by_themselves() {
    run_on(&["a"], LogOptions::sim(), 1, async |world| {
        let mut model = begin(&world).await;
        write(&world, &mut model, 0..40, "x").await;
        // Whole snapshots would take 21 times.
        let written =
            world.gauge("a", "synod_snapshot_bytes_total") + world.gauge("a", "synod_log_bytes_total");
        assert!(written < 5 * 40 * TEXT_BYTES as u64, "{written} bytes");
        assert!(world.gauge("a", MERGES) >= 5 && world.gauge("a", RUNS) <= 14);
        write(&world, &mut model, 0..38, "").await;
        seconds(13).await;
        // Less than 64 KiB is worth no merge.
        assert!(world.gauge("a", "synod_entity_table_bytes") < 90_000);
        model.check(&world).await;
    });
}

#[test]
#[ignore = "medium"]
fn flushes_pass_a_slow_merge_until_runs_are_too_many_and_a_purge_clears_all() {
    run_cluster(&["a"], 1, async |world| {
        let (mut model, speed) = (begin(&world).await, world.simulation.disk_speed(&named("a")));
        ["merges", "small-merges"].into_iter().for_each(|worker| speed.set_for(worker, 8_000));
        write(&world, &mut Model::default(), 0..1, SECRET).await;
        write(&world, &mut model, 1..15, "x").await;
        assert!(world.gauge("a", RUNS) >= 14 && world.gauge("a", MERGES) == 0);
        write(&world, &mut model, 15..34, "x").await;
        assert!(has_problem(&world, "a", "merges fall behind in 1 of").await);
        assert!(world.gauge("a", "synod_entity_unmerged_bytes") > 0);

        // The merge that has begun stays slow.
        speed.set(0);
        world.entities().erase("text", &id(0), TIMEOUT).await.unwrap();
        assert_eq!(world.entities().purge_disks(None, 10 * TIMEOUT).await.unwrap().purged, ["a"]);
        assert_eq!(traces(&world), [""; 0]);
        assert!(!has_problem(&world, "a", "merges fall behind in").await);
        model.check(&world).await;
    });
}

#[test]
fn a_purge_merges_runs_that_are_too_few_for_the_background() {
    run_cluster(&["a"], 1, async |world| {
        write(&world, &mut begin(&world).await, 0..1, SECRET).await;
        world.entities().erase("text", &id(0), TIMEOUT).await.unwrap();
        assert_eq!(world.entities().purge_disks(None, TIMEOUT).await.unwrap().purged, ["a"]);
        assert_eq!(traces(&world), [""; 0]);
    });
}

#[test]
fn the_room_for_merges_is_known_right_after_a_restart() {
    run_on(&["a"], LogOptions::sim(), 1, async |world| {
        *world.disk("a").free_bytes.lock() = Some(1 << 40);
        write(&world, &mut begin(&world).await, 0..2, "x").await;
        world.restart(None).await;
        seconds(1).await;
        assert!(world.gauge("a", "synod_entity_merge_room_bytes") > TEXT_BYTES as u64);
    });
}

#[test]
fn writes_stay_refused_without_room_for_a_merge_although_flushes_fit() {
    run_on(&["a"], LogOptions::sim(), 1, async |world| {
        *world.disk("a").free_bytes.lock() = Some(1 << 30);
        let mut model = begin(&world).await;
        write(&world, &mut model, 0..8, "x").await;
        *world.disk("a").free_bytes.lock() = Some(40_000);
        seconds(2).await;
        write(&world, &mut model, 8..9, "x").await;
        seconds(2).await;
        assert!(has_problem(&world, "a", "takes only deletes").await);
        write(&world, &mut model, 0..8, "").await;
        seconds(4).await;
        write(&world, &mut model, 0..1, "x").await;
    });
}

#[test]
#[ignore = "slow"]
fn a_damaged_run_is_repaired_from_the_runs_of_a_replica_and_a_backup_has_them_all() {
    run_cluster(&NAMES, 1, async |world| {
        let mut model = begin(&world).await;
        write(&world, &mut model, 0..12, "x").await;
        write(&world, &mut model, 12..13, &String::from_utf8_lossy(RECORD)).await;
        seconds(3).await;
        damage(&world, "a", RECORD);
        seconds(30).await;
        assert_eq!(world.rest().await, 2, "the replica has left and come back");
        assert!(files(&world, "a", "damaged-1").len() > 1 && !files(&world, "b", "run").is_empty());
        let backup = back_up(&world.node("writer"), ClusterBackupOptions::default()).await.unwrap();
        world.kill("b");
        model.check(&world).await;
        model.check(&world.restore(&["e"], &["e"], &backup, &RestoreOptions::default()).await).await;
    });
}
