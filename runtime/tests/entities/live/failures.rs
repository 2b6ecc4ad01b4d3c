//! Readers whose host is replaced, and hosts whose readers end.

use futures_util::future::join;
use synod::node::RestoreOptions;
use synod::prelude::*;
use synod::services::backup::ClusterBackupOptions;
use synod::services::entities::LiveReadError;
use tokio::time::sleep;

use crate::entities::backup::back_up;
use crate::entities::live::rooms::{SECOND, assert_silent, kinds, next, room, room_at, watches, with_rooms};
use crate::entities::world::{NAMES, TIMEOUT, World, id_in};
use crate::sim_nodes::named;

/// A room, its host, and another one.
async fn hosted_room(world: &World) -> (String, String, Node) {
    let host = world.entities().shards().await[0].host.clone().unwrap();
    let other = world.node(NAMES.iter().find(|name| **name != host).unwrap());
    (id_in("room", "one", 0), host, other)
}

/// The reader still reaches the host.
fn cut_from_peers(world: &World, host: &str) {
    for peer in NAMES.into_iter().filter(|name| *name != host) {
        world.simulation.cut_path(&named(host), &named(peer));
        world.simulation.cut_path(&named(peer), &named(host));
    }
}

#[test]
#[ignore = "slow"]
fn a_reader_leaves_a_host_that_is_killed_paused_drained_or_cut_off() {
    for fault in ["kill", "pause", "drain", "cut"] {
        with_rooms(1, async |world| {
            let (id, host, other) = hosted_room(&world).await;
            let mut read = room(&world, &id).head().live();
            next(&mut read).await;
            // Long enough for an idle group to sleep.
            sleep(15 * SECOND).await;
            match fault {
                "kill" => world.kill(&host),
                "pause" => world.simulation.pause(&named(&host)),
                "drain" => drop(world.entities().drain(&host).await.unwrap()),
                _ => cut_from_peers(&world, &host),
            }
            assert_silent(&mut read).await;
            room_at(&other, &id).post(7).deadline(TIMEOUT).await.unwrap();
            assert_eq!(next(&mut read).await, (1, 7), "{fault}");
        });
    }
}

#[test]
#[ignore = "medium"]
fn a_change_that_is_never_committed_is_never_seen() {
    with_rooms(1, async |world| {
        let (id, host, _) = hosted_room(&world).await;
        let room = room(&world, &id);
        room.post(1).await.unwrap();
        let mut read = room.head().live();
        assert_eq!(next(&mut read).await, (1, 1));
        cut_from_peers(&world, &host);
        room_at(&world.node(&host), &id).post(2).tell().await.unwrap();
        sleep(SECOND / 50).await;
        let killing = async {
            assert_silent(&mut read).await;
            world.kill(&host);
        };
        assert_eq!(join(next(&mut room.head().live()), killing).await.0, (1, 1));
        room.post(3).deadline(TIMEOUT).await.unwrap();
        assert_eq!(next(&mut read).await, (2, 3));
    });
}

#[test]
#[ignore = "slow"]
fn an_open_read_outlasts_hosts_without_its_method_and_a_new_one_fails() {
    with_rooms(1, async |world| {
        let room = room(&world, "one");
        let mut read = room.head().live();
        next(&mut read).await;
        let deploys = async {
            world.restart(Some(Kinds::default())).await;
            assert_eq!(room.head().live().next().await, Some(Err(LiveReadError::Unsupported)));
            world.restart(Some(kinds())).await;
            room.post(7).deadline(TIMEOUT).await.unwrap();
        };
        assert_eq!(join(next(&mut read), deploys).await.0, (1, 7));
    });
}

#[test]
#[ignore = "slow"]
fn a_host_forgets_a_silent_node_and_its_reads_go_on_when_it_returns() {
    with_rooms(1, async |world| {
        let mut read = room(&world, "one").head().live();
        next(&mut read).await;
        world.simulation.pause(&named("writer"));
        sleep(13 * SECOND).await;
        assert_eq!(watches(&world), 0);
        room_at(&world.node("a"), "one").post(7).await.unwrap();
        world.simulation.resume(&named("writer"));
        assert_eq!(next(&mut read).await, (1, 7));
        world.node("writer").shutdown(SECOND).await;
        assert_eq!(read.next().await, Some(Err(LiveReadError::Ask(AskError::not_executed(Cause::Stopped)))));
    });
}

#[test]
#[ignore = "slow"]
fn a_node_writes_and_reads_over_slow_links() {
    for delay in [SECOND / 3, 2 * SECOND] {
        with_rooms(1, async |world| {
            // A sudden change would break the links.
            for step in 1..=10 {
                for host in NAMES {
                    world.simulation.distance(&named(host), &named("writer"), delay * step / 10);
                }
                sleep(SECOND).await;
            }
            let room = room(&world, "one");
            let mut read = room.head().live();
            assert_eq!(next(&mut read).await, (0, 0));
            assert_eq!(world.gauge("writer", "synod_live_asks_total"), 1);
            assert_eq!(world.gauge("writer", "synod_live_retrying_questions"), 0);
            room.head().deadline(TIMEOUT).await.unwrap();
            room.post(7).deadline(3 * delay).await.expect("it takes one round trip");
            assert_eq!(next(&mut read).await, (1, 7));
        });
    }
}

#[test]
#[ignore = "medium"]
fn a_cursor_from_before_a_restore_is_refused() {
    with_rooms(1, async |world| {
        // The backup has the log of followed keys, so the revisions of both cursors are equal.
        room(&world, "one").post(6).deadline(TIMEOUT).await.unwrap();
        assert_eq!(next(&mut room(&world, "one").posts(None).follow()).await.rows, [(1, 6)]);
        let backup = back_up(&world.node("writer"), ClusterBackupOptions::default()).await.unwrap();
        let cursor_after = async |world: &World, post| {
            room(world, "one").post(post).deadline(TIMEOUT).await.unwrap();
            let mut read = room(world, "one").posts(None).follow();
            assert_eq!(next(&mut read).await.rows, [(1, 6), (2, post)]);
            read.cursor().to_string()
        };
        let lost = cursor_after(&world, 7).await;
        let world = world.restore(&NAMES, &NAMES, &backup, &RestoreOptions::default()).await;
        let present = cursor_after(&world, 8).await;
        let follow = |cursor: &str| room(&world, "one").posts(None).follow().after(cursor.parse().unwrap());
        assert_eq!(follow(&lost).next().await, Some(Err(LiveReadError::Restored)));
        assert_eq!(next(&mut follow(&present)).await.rows, []);
    });
}
