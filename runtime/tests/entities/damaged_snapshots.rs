//! Damage in the snapshots of shards and in their indexes.

use std::path::{Path, PathBuf};

use futures_util::FutureExt;
use synod::node::{LogOptions, NodeOperations, RestoreOptions};
use synod::services::backup::ClusterBackupOptions;
use synod::services::entities::{ClusterEntities, WithoutReplica};

use crate::entities::backup::{back_up, contents};
use crate::entities::beyond_memory::{Model, has_problem, kinds};
use crate::entities::snapshot_disk::SnapshotTrouble;
use crate::entities::workflows::job::seconds;
use crate::entities::world::{NAMES, TIMEOUT, World, id_in, run_cluster, run_on};

/// Bytes in a record, in the head of a journal, and in the prologue of a file.
pub(super) const RECORD: &[u8] = b"1000 coins";
const HEAD: &[u8] = b"synoden1";
const PROLOGUE: &[u8] = b"synodsnp";

/// Stores [`RECORD`] in shard 0, beyond the bytes that a start reads, and lets the logs drop entries.
async fn fill(world: &World) -> Model {
    world.restart(Some(kinds(0))).await;
    let mut model = Model::default();
    for _ in 0..15 {
        model.fill(world, 20, 5).await;
    }
    model.edit(world, vec![(id_in("text", "rich", 0), vec![format!("{:>9000}", "1000 coins")])]).await;
    seconds(8).await;
    model
}

/// The files among a node's snapshots with this extension, and their bytes.
pub(super) fn files(world: &World, node: &str, extension: &str) -> Vec<(PathBuf, Vec<u8>)> {
    let (disk, folder) = (world.disk(node).inner.clone(), Path::new("snapshots"));
    let read = |name| {
        let path = folder.join(name);
        let file = disk.open(&path, false).unwrap();
        let mut bytes = vec![0; file.length().unwrap() as usize];
        file.read_at(0, &mut bytes).unwrap();
        (path, bytes)
    };
    disk.list(folder)
        .unwrap()
        .into_iter()
        .filter(|name| name.extension().is_some_and(|it| it == extension))
        .map(read)
        .collect()
}

fn write(world: &World, node: &str, path: &Path, at: usize, bytes: &[u8]) {
    let file = world.disk(node).inner.open(path, false).unwrap();
    file.write_at(at as u64, bytes)
        .and_then(|()| file.set_length((at + bytes.len()) as u64))
        .and_then(|()| file.sync())
        .unwrap();
}

/// Changes a byte in the file with [`RECORD`].
pub(super) fn damage(world: &World, node: &str, place: &[u8]) {
    let find = |bytes: &[u8], part: &[u8]| bytes.windows(part.len()).position(|it| it == part);
    let stored = [files(world, node, "snapshot"), files(world, node, "run")].concat();
    let (path, bytes) = stored.into_iter().find(|(_, it)| find(it, RECORD).is_some()).unwrap();
    let at = find(&bytes, place).unwrap();
    write(world, node, &path, at, &[b"9", &bytes[at + 1..]].concat());
}

/// Deletes the file with [`RECORD`].
fn delete(world: &World, node: &str) {
    let stored = [files(world, node, "snapshot"), files(world, node, "run")].concat();
    let (path, _) =
        stored.iter().find(|(_, bytes)| bytes.windows(RECORD.len()).any(|it| it == RECORD)).unwrap();
    let disk = world.disk(node).inner.clone();
    disk.remove(path).and_then(|()| disk.sync_directory(Path::new("snapshots"))).unwrap();
}

fn skipping_damage() -> ClusterBackupOptions {
    let mut options = ClusterBackupOptions::default();
    options.skip.insert("damaged".to_owned());
    options
}

async fn host(world: &World) -> String {
    world.entities().shards().await[0].host.clone().unwrap()
}

#[test]
#[ignore = "slow"]
fn damage_is_reported_never_served_and_repaired_from_a_replica() {
    run_cluster(&NAMES, 1, async |world| {
        let (mut model, damaged) = (fill(&world).await, host(&world).await);
        let absent = NAMES.into_iter().find(|name| *name != damaged).unwrap();
        world.kill(absent);
        seconds(15).await;
        damage(&world, &damaged, RECORD);
        // The background check or this read finds it, and the other replica answers.
        model.edit(&world, vec![(id_in("text", "rich", 0), Vec::new())]).await;
        let verdict = format!("{:?}", world.node(&damaged).verdict().await);
        assert!(verdict.contains("shard 0: its snapshot is damaged"), "{verdict}");
        assert_eq!(world.gauge(&damaged, "synod_snapshot_corruptions_total"), 1);
        for _ in 0..25 {
            seconds(1).await;
            assert_ne!(host(&world).await, damaged);
        }
        assert!(has_problem(&world, &damaged, "another copy is intact").await);
        assert!(world.entities().plan(&[], &[]).await.unwrap().moves.is_empty(), "one other copy is too few");
        world.start(absent).await;
        assert_eq!(world.rest().await, 2, "the replica has left and come back");
        assert!(world.node(&damaged).failed().now_or_never().is_none());
        assert!(!has_problem(&world, &damaged, "is damaged").await);
        assert_eq!(files(&world, &damaged, "damaged-1").len(), 1);
        let report = world.entities().purge_disks(None, TIMEOUT).await.unwrap();
        assert!(report.failed.len() == 1 && report.failed[0].contains(".damaged-1"), "{report:?}");
        model.check(&world).await;
    });
}

#[test]
#[ignore = "slow"]
fn a_start_with_damage_keeps_the_log_and_replaces_one_replica() {
    for place in [RECORD, HEAD, PROLOGUE] {
        run_cluster(&NAMES, 1, async |world| {
            let mut model = fill(&world).await;
            damage(&world, "a", place);
            world.restart(None).await;
            world.restart(None).await;
            seconds(10).await;
            assert_eq!(world.rest().await, 2);
            assert!(!world.disk("a").inner.list(Path::new("")).unwrap().contains(&"log.damaged-1".into()));
            assert_eq!(files(&world, "a", "damaged-1").len(), 1);
            world.kill("b");
            model.check(&world).await;
        });
    }
}

#[test]
#[ignore = "slow"]
fn two_damaged_replicas_are_repaired_and_three_all_stay() {
    run_cluster(&NAMES, 1, async |world| {
        let mut model = fill(&world).await;
        world.entities().shards().await[0].nodes[..2].iter().for_each(|node| damage(&world, node, RECORD));
        seconds(20).await;
        assert_eq!(world.rest().await, 4);
        model.check(&world).await;
        NAMES.iter().for_each(|node| damage(&world, node, RECORD));
        seconds(22).await;
        assert_eq!(world.entities().shards().await[0].moves, 4);
        assert!(has_problem(&world, "a", "no other node reports an intact copy").await);
    });
}

#[test]
fn the_only_copy_is_rewritten_if_memory_has_the_damaged_part() {
    run_on(&["a"], LogOptions::sim(), 1, async |world| {
        let mut model = fill(&world).await;
        damage(&world, "a", PROLOGUE);
        seconds(6).await;
        assert_eq!(world.gauge("a", "synod_snapshot_corruptions_total"), 1);
        world.restart(None).await;
        model.check(&world).await;
    });
}

#[test]
fn a_file_that_is_deleted_under_a_running_node_is_written_anew() {
    run_on(&["a"], LogOptions::sim(), 1, async |world| {
        let mut model = fill(&world).await;
        delete(&world, "a");
        seconds(12).await;
        assert_eq!(world.gauge("a", "synod_snapshot_corruptions_total"), 1);
        world.restart(None).await;
        model.check(&world).await;
    });
}

#[test]
#[ignore = "slow"]
fn the_advice_for_two_replicas_that_cannot_start_leads_to_a_shard_that_serves() {
    run_cluster(&NAMES, 1, async |world| {
        let mut model = fill(&world).await;
        ["b", "c"].into_iter().for_each(|node| delete(&world, node));
        world.restart(None).await;
        seconds(10).await;
        let (node, advice) = (world.node("a"), "keep b, c running and run `synod recover --shards`.");
        let verdict = format!("{:?}", node.verdict().await);
        assert!(verdict.contains(advice) && files(&world, "b", "damaged-1").is_empty(), "{verdict}");
        let lost = node.cluster().unwrap().recover_shards(&[], WithoutReplica::Wait).await.unwrap();
        assert_eq!((lost.len(), lost[0].node.as_deref(), lost[0].damaged.len()), (1, Some("a"), 2));
        seconds(10).await;
        world.rest().await;
        world.kill("a");
        model.check(&world).await;
    });
}

#[test]
#[ignore = "slow"]
fn a_backup_that_skips_damage_lists_a_record_or_a_shard_and_restores_the_rest() {
    for (place, loss) in [(RECORD, "shard 0: a block of records"), (PROLOGUE, "shard 0: all of it")] {
        run_cluster(&["a"], 1, async |world| {
            // One checksum covers a page, so the neighbours of a small record share its fate.
            let large = |number| (id_in("text", &format!("large {number}"), 0), vec!["x".repeat(5_000)]);
            fill(&world).await.edit(&world, (0..8).map(large).collect()).await;
            seconds(3).await;
            let whole = back_up(&world.node("a"), skipping_damage()).await.unwrap();
            assert!(contents(&whole).lost.is_empty() && contents(&whole).left_out.is_empty());
            damage(&world, "a", place);
            world.restart(None).await;
            seconds(5).await;
            let refusal = back_up(&world.node("a"), ClusterBackupOptions::default()).await.unwrap_err();
            assert!(refusal.to_string().contains("give --skip damaged"), "{refusal}");
            let backup = back_up(&world.node("a"), skipping_damage()).await.unwrap();
            let (found, mut options) = (contents(&backup), RestoreOptions::default());
            assert!(
                found.lost.iter().any(|it| it.starts_with(loss)) && found.left_out == ["damaged"],
                "{found:?}"
            );
            assert!(options.check_loss(&found).is_err());
            options.accepts_loss = true;
            let restored = world.restore(&["e"], &["e"], &backup, &options).await;
            seconds(5).await;
            let counts = Vec::from_iter(restored.entities().shards().await.iter().map(|it| it.entities));
            assert!(
                counts[1..].iter().sum::<u64>() > 0 && (counts[0] > 0) == (place == RECORD),
                "{counts:?}"
            );
        });
    }
}

#[test]
#[ignore = "slow"]
fn a_shard_whose_only_replica_cannot_start_begins_empty_if_the_operator_says_so() {
    run_cluster(&["a"], 1, async |world| {
        fill(&world).await;
        damage(&world, "a", PROLOGUE);
        world.restart(None).await;
        seconds(5).await;
        let cluster = world.node("a").cluster().unwrap();
        cluster.recover_shards(&[], WithoutReplica::Wait).await.unwrap();
        seconds(5).await;
        assert!(files(&world, "a", "damaged-1").is_empty());
        cluster.recover_shards(&[], WithoutReplica::BeginEmpty).await.unwrap();
        seconds(5).await;
        assert!(host(&world).await == "a" && !files(&world, "a", "damaged-1").is_empty());
    });
}

#[test]
fn an_index_that_is_outdated_damaged_or_empty_is_made_anew() {
    run_on(&["a"], LogOptions::sim(), 1, async |world| {
        let (mut model, outdated) = (fill(&world).await, files(&world, "a", "index"));
        model.fill(&world, 40, 5).await;
        seconds(2).await;
        let present = files(&world, "a", "index");
        write(&world, "a", &outdated[0].0, 0, &outdated[0].1);
        write(&world, "a", &present[1].0, present[1].1.len() - 1, &[present[1].1.last().unwrap() ^ 1]);
        write(&world, "a", &present[2].0, 0, &[]);
        world.restart(None).await;
        assert!(files(&world, "a", "index") == present);
        model.check(&world).await;
    });
}

#[test]
#[ignore = "slow"]
fn a_purge_reports_the_index_that_a_moved_shard_left_behind() {
    run_cluster(&NAMES, 1, async |world| {
        fill(&world).await;
        NAMES.iter().for_each(|name| *world.disk(name).trouble.lock() = SnapshotTrouble::KeepsIndexes);
        world.start("d").await;
        assert!(world.rest().await > 0);
        let report = format!("{:?}", world.entities().purge_disks(None, TIMEOUT).await.unwrap());
        assert!(report.contains("an old index of shard"), "{report}");
        world.restart(None).await;
        world.rest().await;
        assert_eq!(world.entities().purge_disks(None, TIMEOUT).await.unwrap().purged.len(), 4);
        for name in NAMES {
            // The first map may have a snapshot too, which needs no index.
            let mut snapshots = files(&world, name, "snapshot");
            snapshots.retain(|(_, bytes)| bytes.windows(HEAD.len()).any(|it| it == HEAD));
            assert!(!snapshots.is_empty());
            assert_eq!(files(&world, name, "index").len(), snapshots.len());
        }
    });
}
