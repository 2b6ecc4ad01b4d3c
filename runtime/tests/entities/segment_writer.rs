//! The writer of a continuous backup under failures of nodes, links, clocks and its place.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use synod::Node;
use synod::internal::storage::SimDisk;
use synod::internal::{BackupFold, ContinuousBackup, NoPoint, ProgramMachines, RestorePoint, SEGMENT_FOLDER};
use synod::node::{RestoreOptions, Service};
use synod::protocols::sim::NetworkConfig;
use tokio::time::sleep;

use crate::entities::backup::contents;
use crate::entities::ledger::{Add, Count, Note};
use crate::entities::sim_place::{SimPlace, SimSchedule};
use crate::entities::stepped_clock::join_with_clock;
use crate::entities::world::{NAMES, SHARDS, TIMEOUT, World, id_in, run_cluster};
use crate::sim_nodes::named;

const SECOND: Duration = Duration::from_secs(1);
const SCHEDULE: SimSchedule =
    SimSchedule { log_interval: Duration::from_secs(2), base_interval: Duration::from_secs(86_400), keep: 2 };

/// Starts the backup on these nodes, and waits for its first point.
async fn start(world: &World, nodes: &[&str], schedule: SimSchedule) -> SimPlace {
    world.rest().await;
    let place = SimPlace::default();
    nodes.iter().for_each(|name| place.attach(&world.node(name), schedule));
    until(&|| place.index().point(None).is_ok()).await;
    place
}

pub(super) async fn until(holds: &dyn Fn() -> bool) {
    for _ in 0..400 {
        if holds() {
            return;
        }
        sleep(SECOND).await;
    }
    panic!("the condition does not come to hold");
}

/// Adds a note to one ledger of each shard.
pub(super) async fn write(world: &World, number: u32) {
    for shard in 0..SHARDS {
        let ledger = world.ledger("writer", &id_in("ledger", "notes", shard));
        ledger
            .ask(Add(Note { writer: 0, number }))
            .deadline(TIMEOUT)
            .await
            .expect("each shard has a majority");
    }
}

/// Writes, and waits until the place has that. Returns the time of its point.
async fn write_and_save(world: &World, place: &SimPlace, number: u32) -> u64 {
    write(world, number).await;
    sleep(3 * SECOND).await;
    until(&|| world.running().iter().filter_map(report).all(|it| it["unsaved_age_ms"] == 0)).await;
    place.index().point(None).unwrap().time_ms
}

pub(super) fn report(node: &Node) -> Option<serde_json::Value> {
    let continuous = node.service::<ContinuousBackup>()?;
    futures_util::FutureExt::now_or_never(continuous.status())?.map(|it| it.1)
}

/// The name of the node that writes the segments.
fn writer_of(world: &World) -> String {
    let writes = |node: &Node| report(node).is_some_and(|it| it["is_writer"] == true);
    world.running().into_iter().find(writes).expect("a node has the lock").name().to_string()
}

async fn problems(world: &World) -> Vec<String> {
    let mut texts = Vec::new();
    for continuous in world.running().iter().filter_map(|node| node.service::<ContinuousBackup>()) {
        texts.extend(continuous.problems().await.into_iter().map(|it| it.text));
    }
    texts
}

pub(super) fn fold(place: &SimPlace, point: &RestorePoint) -> Vec<u8> {
    let read = |name: &str| place.read(name).unwrap_or_else(|| panic!("{name} is listed"));
    let mut fold = BackupFold::new(Arc::new(SimDisk::default()), &[&ProgramMachines::default()]).unwrap();
    if point.is_continuous {
        fold.set_continuous();
    }
    for name in &point.segments {
        fold.add_segment(&mut &read(name)[..], Path::new(name)).unwrap();
    }
    for name in &point.later {
        fold.add_later(&mut &read(name)[..], Path::new(name)).unwrap();
    }
    let (base, mut file) = (read(&point.base), Vec::<u8>::new());
    fold.write((&mut &base[..], Path::new(&point.base)), &mut file, &mut |_| {}).unwrap();
    assert_eq!(point.missing_later, None);
    file
}

/// Replaces the cluster by one point, in which each ledger has to have so many notes.
async fn check(world: &World, place: &SimPlace, at_ms: Option<u64>, notes: u32) {
    let file = fold(place, &place.index().point(at_ms).unwrap());
    world.simulation.weather(NetworkConfig::calm());
    let restored = world.restore(&["e"], &["e"], &file, &RestoreOptions::default()).await;
    for shard in 0..SHARDS {
        let ledger = restored.ledger("writer", &id_in("ledger", "notes", shard));
        assert_eq!(ledger.ask(Count).deadline(TIMEOUT).await.unwrap(), notes, "shard {shard} at {at_ms:?}");
    }
}

#[test]
#[ignore = "slow"]
fn each_time_restores_what_was_written_before_it_and_an_idle_hour_stores_nothing() {
    run_cluster(&NAMES, 1, |world| async move {
        let place = start(&world, &NAMES, SCHEDULE).await;
        let first = write_and_save(&world, &place, 0).await;
        let (puts, requests) = (place.puts(), place.requests());
        sleep(3600 * SECOND).await;
        let requests = place.requests() - requests;
        assert!(requests <= 5 * 60, "{requests} requests in an idle hour");
        assert_eq!((place.puts(), problems(&world).await), (puts, Vec::new()));
        write_and_save(&world, &place, 1).await;
        let spans = place.index().spans();
        assert_eq!((spans.len(), place.index().outages()), (1, Vec::new()), "{spans:?}");
        for (at_ms, notes) in [(spans[0].from_ms, 0), (first, 1), (first + 1_800_000, 1), (spans[0].to_ms, 2)]
        {
            check(&world, &place, Some(at_ms), notes).await;
        }
    });
}

#[test]
#[ignore = "slow"]
fn the_chain_outlives_a_crash_a_partition_after_a_restart_and_a_deposed_writer() {
    for seed in 0..3 {
        run_cluster(&NAMES, seed, |world| async move {
            let place = start(&world, &NAMES, SCHEDULE).await;
            let crashed = writer_of(&world);
            write(&world, 0).await;
            world.kill(&crashed);
            write_and_save(&world, &place, 1).await;
            world.start(&crashed).await;
            place.attach(&world.node(&crashed), SCHEDULE);
            world.rest().await;

            world.simulation.partition(&[named(&writer_of(&world))]);
            write(&world, 2).await;
            sleep(30 * SECOND).await;
            world.simulation.weather(NetworkConfig::calm());
            write_and_save(&world, &place, 3).await;
            world.rest().await;

            // Its requests are slow, so that the pause may come between a cut and its segment.
            place.set_failures(seed, 1);
            write(&world, 4).await;
            sleep(SECOND).await;
            let deposed = named(&writer_of(&world));
            world.simulation.pause(&deposed);
            write(&world, 5).await;
            sleep(30 * SECOND).await;
            world.simulation.resume(&deposed);
            place.set_failures(seed, 0);
            write_and_save(&world, &place, 6).await;
            assert_eq!(place.index().spans().len(), 1, "seed {seed}: {:?}", place.index().spans());
            check(&world, &place, None, 7).await;
        });
    }
}

#[test]
#[ignore = "slow"]
fn a_writer_that_does_not_reach_one_host_gives_way() {
    run_cluster(&NAMES, 3, |world| async move {
        world.start("d").await;
        let place = start(&world, &["d"], SCHEDULE).await;
        place.attach(&world.node("b"), SCHEDULE);
        for (from, to) in [("d", "a"), ("a", "d")] {
            world.simulation.cut_path(&named(from), &named(to));
        }
        write(&world, 0).await;
        sleep(90 * SECOND).await;
        check(&world, &place, None, 1).await;
    });
}

#[test]
#[ignore = "slow"]
fn a_bucket_that_is_down_for_an_hour_is_reported_and_leaves_no_hole() {
    run_cluster(&NAMES, 4, |world| async move {
        let place = start(&world, &NAMES, SCHEDULE).await;
        write_and_save(&world, &place, 0).await;
        place.set_down(true);
        for number in 1..120 {
            write(&world, number).await;
            sleep(30 * SECOND).await;
            if number == 40 {
                world.node("a").metrics().refresh().await;
                assert!(world.gauge("a", "synod_backup_unsaved_age_seconds") >= 39 * 30);
                world.restart(None).await;
                NAMES.iter().for_each(|name| place.attach(&world.node(name), SCHEDULE));
            }
        }
        let found = problems(&world).await;
        assert!(found.len() == 3 && found.iter().any(|it| it.ends_with("the bucket is down")), "{found:?}");
        place.set_down(false);
        write_and_save(&world, &place, 120).await;
        assert_eq!((place.index().spans().len(), problems(&world).await), (1, Vec::new()));
        assert_eq!(place.index().outages().len(), 1);
        check(&world, &place, None, 121).await;
    });
}

#[test]
#[ignore = "slow"]
fn a_node_forgets_its_failure_once_another_one_saves() {
    run_cluster(&NAMES, 10, |world| async move {
        let place = start(&world, &NAMES, SCHEDULE).await;
        place.set_down(true);
        write(&world, 0).await;
        sleep(30 * SECOND).await;
        assert_eq!(problems(&world).await.len(), 3);
        place.set_down(false);
        sleep(10 * SECOND).await;
        assert_eq!(problems(&world).await, Vec::<String>::new());
    });
}

#[test]
#[ignore = "slow"]
fn each_listed_point_folds_while_bases_are_replaced_and_requests_fail() {
    for seed in 0..3 {
        run_cluster(&NAMES, seed, |world| async move {
            let schedule = SimSchedule { base_interval: 15 * SECOND, keep: 1, ..SCHEDULE };
            let place = start(&world, &NAMES, schedule).await;
            let first = place.names(SEGMENT_FOLDER);
            place.set_failures(seed, 5);
            for number in 0..100 {
                write(&world, number).await;
                sleep(SECOND).await;
                if number % 10 == 0 {
                    let index = place.index();
                    let times = index.spans().into_iter().flat_map(|it| (it.from_ms..it.to_ms).step_by(3000));
                    for at_ms in times.map(Some).chain([None]) {
                        assert!(!contents(&fold(&place, &index.point(at_ms).unwrap())).parts.is_empty());
                    }
                }
            }
            place.set_failures(seed, 0);
            write_and_save(&world, &place, 100).await;
            assert!(place.names(SEGMENT_FOLDER).iter().all(|it| !first.contains(it)), "seed {seed}");
            check(&world, &place, None, 101).await;
        });
    }
}

#[test]
#[ignore = "slow"]
fn a_new_base_follows_when_somebody_deletes_the_base_a_segment_or_all() {
    run_cluster(&NAMES, 5, |world| async move {
        let place = start(&world, &NAMES, SCHEDULE).await;
        for number in 0..3 {
            write_and_save(&world, &place, 2 * number).await;
            write_and_save(&world, &place, 2 * number + 1).await;
            let segments = place.names(SEGMENT_FOLDER).into_iter().map(|it| format!("{SEGMENT_FOLDER}{it}"));
            let deleted = match number {
                0 => vec![place.index().point(None).unwrap().base],
                1 => vec![place.index().point(None).unwrap().segments.remove(0)],
                _ => segments.chain(place.names("")).collect(),
            };
            deleted.iter().for_each(|name| place.delete(name));
            assert!(place.index().point(None).is_err());
            sleep(60 * SECOND).await;
            assert!(place.index().point(None).is_ok(), "an idle cluster notices it within a minute");
        }
        check(&world, &place, None, 6).await;
    });
}

#[test]
#[ignore = "slow"]
fn the_first_register_is_named_by_the_status_and_by_a_fold_although_no_log_has_grown() {
    run_cluster(&NAMES, 12, |world| async move {
        let mut stores = Vec::new();
        for name in NAMES {
            stores.push(world.node(name).registers("flags", NAMES).await.unwrap());
        }
        sleep(5 * SECOND).await;
        let place = start(&world, &NAMES, SCHEDULE).await;
        let stale = || contents(&fold(&place, &place.index().point(None).unwrap())).stale;
        sleep(30 * SECOND).await;
        assert_eq!(stale(), [""; 0]);
        stores[0].put("key", "value").await.unwrap();
        sleep(SCHEDULE.log_interval * 2).await;
        let status = report(&world.node(&writer_of(&world))).unwrap();
        assert_eq!(status["uncovered"], serde_json::json!(["registers/flags"]));
        assert_eq!(stale(), ["registers/flags"]);

        place.delete(&place.index().point(None).unwrap().base);
        until(&|| place.index().point(None).is_ok()).await;
        assert_eq!(place.index().point(None).unwrap().segments, [""; 0]);
        assert_eq!(stale(), ["registers/flags"]);
    });
}

#[test]
#[ignore = "slow"]
fn a_hole_is_counted_and_ends_with_a_base_and_a_restored_cluster_gets_its_own() {
    run_cluster(&NAMES, 9, |world| async move {
        let place = start(&world, &NAMES, SCHEDULE).await;
        let before = write_and_save(&world, &place, 0).await;
        // Without the setting, the pins expire, and the replicas drop their logs.
        world.restart(None).await;
        for number in 1..300 {
            write(&world, number).await;
            sleep(SECOND).await;
        }
        place.attach(&world.node("a"), SCHEDULE);
        until(&|| place.index().spans().len() == 2).await;
        assert_eq!(world.gauge("a", "synod_backup_holes_total"), 1);
        assert!(matches!(place.index().point(Some(before + 100_000)), Err(NoPoint::Hole { .. })));
        check(&world, &place, None, 300).await;

        check(&world, &place, Some(before), 1).await;
        place.attach(&world.node("e"), SCHEDULE);
        until(&|| place.index().spans().len() == 3).await;
        write_and_save(&world, &place, 1).await;
        check(&world, &place, None, 2).await;
    });
}

#[test]
#[ignore = "slow"]
fn each_of_two_folders_restores_alone_although_one_was_down() {
    run_cluster(&NAMES, 6, |world| async move {
        let (shared, own) =
            (start(&world, &["a", "b"], SCHEDULE).await, start(&world, &["c"], SCHEDULE).await);
        own.set_down(true);
        for number in 0..100 {
            write(&world, number).await;
            sleep(SECOND).await;
        }
        assert_eq!(problems(&world).await.len(), 1);
        own.set_down(false);
        write_and_save(&world, &own, 100).await;
        for place in [shared, own] {
            assert_eq!(place.index().spans().len(), 1);
            check(&world, &place, None, 101).await;
        }
    });
}

#[test]
#[ignore = "slow"]
fn segments_go_on_after_the_clock_was_set_back() {
    run_cluster(&NAMES, 7, |world| async move {
        let clock = join_with_clock(&world, "d").await;
        let place = start(&world, &["d"], SCHEDULE).await;
        let before = write_and_save(&world, &place, 0).await;
        clock.set_offset(-3600);
        assert!(write_and_save(&world, &place, 1).await < before);
        check(&world, &place, Some(before), 1).await;
        check(&world, &place, None, 2).await;
    });
}

#[test]
#[ignore = "slow"]
fn a_writer_that_shuts_down_stores_a_last_segment() {
    run_cluster(&NAMES, 8, |world| async move {
        let place = start(&world, &["a"], SimSchedule { log_interval: 600 * SECOND, ..SCHEDULE }).await;
        write(&world, 0).await;
        world.node("a").shutdown(5 * SECOND).await;
        check(&world, &place, None, 1).await;
    });
}

#[test]
#[ignore = "slow"]
fn nodes_that_stop_together_wait_for_the_last_segment() {
    run_cluster(&NAMES, 11, |world| async move {
        let place = start(&world, &NAMES, SimSchedule { log_interval: 600 * SECOND, ..SCHEDULE }).await;
        write(&world, 0).await;
        let nodes = NAMES.map(|name| world.node(name));
        nodes.iter().for_each(Node::announce_shutdown);
        futures_util::future::join_all(nodes.iter().map(|node| node.shutdown(5 * SECOND))).await;
        check(&world, &place, None, 1).await;
    });
}
