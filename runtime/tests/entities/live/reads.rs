//! What readers get while nothing fails, and what they cost.

use std::time::Duration;

use futures_util::future::{join, join_all};
use synod::prelude::*;
use synod::services::entities::{LiveRead, LiveReadError, RowPage};
use tokio::time::sleep;

use crate::entities::live::rooms::{SECOND, assert_silent, kinds, next, room, room_at, watches, with_rooms};
use crate::entities::world::{SHARDS, TIMEOUT, World, id_in};

fn asks(world: &World) -> u64 {
    world.gauge("writer", "synod_live_asks_total")
}

#[test]
#[ignore = "slow"]
fn each_kind_of_change_gives_an_answer_and_nothing_else_does() {
    with_rooms(1, async |world| {
        let (id, node) = (id_in("room", "one", 1), world.node("writer"));
        let one = room(&world, &id);
        let mut read = one.newest().live();
        assert_eq!(next(&mut read).await, None);
        one.post(1).await.unwrap();
        assert_eq!(next(&mut read).await, Some(1));
        one.edit(1, 2).await.unwrap();
        assert_eq!(next(&mut read).await, Some(2));
        one.post_later(3).await.unwrap();
        assert_eq!(next(&mut read).await, Some(3));
        one.post_by_step(4).run("run").await.unwrap();
        assert_eq!(next(&mut read).await, Some(4));
        one.post(5).idempotent("key").await.unwrap();
        assert_eq!(next(&mut read).await, Some(5));
        for (shard, post) in (0..3).zip(6..) {
            let other = room(&world, &id_in("room", "other", shard));
            node.transact((one.post(post), other.post(0))).await.unwrap();
            assert_eq!(next(&mut read).await, Some(post));
            node.transact((one.post(99), other.refuse())).await.unwrap_err();
            one.post(post).await.unwrap();
            assert_silent(&mut read).await;
        }
        sleep(2 * SECOND).await;
        assert_eq!(world.entities().shards().await[1].awake, 0);
        world.entities().erase("room", &id, TIMEOUT).await.unwrap();
        assert_eq!(next(&mut read).await, None);
    });
}

#[test]
#[ignore = "slow"]
fn a_change_at_any_moment_of_the_first_ask_arrives() {
    with_rooms(3, async |world| {
        for step in 0..60 {
            let room = room(&world, &step.to_string());
            let reading = async {
                sleep(Duration::from_micros(250 * step)).await;
                let mut read = room.head().live();
                while next(&mut read).await != (1, 7) {}
            };
            let writing = async {
                sleep(Duration::from_millis(5)).await;
                room.post(7).await.unwrap();
            };
            join(reading, writing).await;
        }
    });
}

#[test]
#[ignore = "medium"]
fn a_reader_that_joins_others_has_each_acknowledged_write() {
    with_rooms(1, async |world| {
        let room = room(&world, "one");
        let mut first = room.head().live();
        next(&mut first).await;
        for post in 1..20 {
            room.post(post).await.unwrap();
            assert_eq!(next(&mut room.head().live()).await, (post, post));
        }
        sleep(SECOND).await;
        assert_eq!(next(&mut room.head().live()).await, (19, 19));
    });
}

#[test]
#[ignore = "slow"]
fn ten_thousand_readers_share_one_ask_and_a_stalled_one_gets_the_latest_answer() {
    with_rooms(1, async |world| {
        let one = room(&world, "one");
        let mut reads = Vec::from_iter((0..10_000).map(|_| one.head().live()));
        let mut others = Vec::from_iter((0..100).map(|id| room(&world, &id.to_string()).head().live()));
        join_all(reads.iter_mut().chain(&mut others).map(next)).await;
        let (mut stalled, before) = (reads.pop().unwrap(), asks(&world));
        assert!(before <= 102, "{before}");
        sleep(15 * SECOND).await;
        for post in 1..=3 {
            one.post(post).await.unwrap();
            assert!(join_all(reads.iter_mut().map(next)).await.iter().all(|head| *head == (post, post)));
        }
        assert_eq!(next(&mut stalled).await, (3, 3));
        assert_eq!((asks(&world) - before, watches(&world)), (3, 101));
        assert_eq!(world.node("writer").statuses().await["live_reads"]["readers"], 10_100);
        drop((reads, others, stalled));
        sleep(2 * SECOND).await;
        assert_eq!((watches(&world), world.gauge("writer", "synod_live_bytes")), (0, 0));
    });
}

#[test]
#[ignore = "slow"]
fn each_update_is_filtered_and_a_withdrawn_right_ends_the_read() {
    with_rooms(1, async |world| {
        let room = room(&world, "one");
        let (mut al, mut bob) = (room.posts_for("al").live(), room.posts_for("bob").follow());
        assert_eq!((next(&mut al).await, next(&mut bob).await), (Ok(vec![]), Ok(vec![])));
        room.post(3).await.unwrap();
        assert_eq!(next(&mut bob).await, Ok(vec![3]));
        assert_silent(&mut al).await;
        let cursor = bob.cursor();
        world.node("writer").transact((room.ban("bob"), room.post(6))).await.unwrap();
        assert_eq!((next(&mut al).await, next(&mut bob).await), (Ok(vec![6]), Err("banned".to_owned())));
        assert_eq!(bob.cursor(), cursor);
        assert_eq!(tokio::time::timeout(SECOND, bob.next()).await, Ok(None));
    });
}

#[test]
#[ignore = "slow"]
fn only_a_result_ends_a_read() {
    with_rooms(1, async |world| {
        let room = room(&world, "one");
        let (mut bans, mut posts) = (room.bans().live(), room.posts_if_open().follow());
        for user in ["Err", ""] {
            room.ban(user).await.unwrap();
            assert!(next(&mut bans).await.contains_key(user));
            assert_eq!(next(&mut posts).await.is_some(), user.is_empty());
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_follower_resumes_at_another_node_page_by_page() {
    // With this seed, rows come from the disk.
    with_rooms(2, async |world| {
        let room = room(&world, "one");
        let mut read = room.posts(None).follow();
        assert_eq!(next(&mut read).await.rows, []);
        room.post(1).await.unwrap();
        assert_eq!(next(&mut read).await.rows, [(1, 1)]);
        assert_silent(&mut read).await;
        let cursor = read.cursor();
        drop(read);
        for post in 2..=8 {
            room.post(post).await.unwrap();
        }
        world.restart(None).await;
        let mut read = room_at(&world.node("b"), "one").posts(None).follow().after(cursor.clone());
        for page in [2..5, 5..8, 8..9] {
            assert_eq!(next(&mut read).await.rows, Vec::from_iter(page.map(|it| (it, it))));
        }
        let selected = room.posts(None).await.unwrap().next;
        assert_eq!(next(&mut room.posts(selected).follow().after(cursor)).await.rows[0], (4, 4));
    });
}

#[test]
#[ignore = "slow"]
fn a_follower_begins_with_the_last_rows_and_then_misses_none() {
    async fn numbers_up_to(last: u64, read: &mut LiveRead<RowPage<u64, u64>>) -> Vec<u64> {
        let mut numbers = Vec::new();
        while numbers.last() != Some(&last) {
            numbers.extend(next(read).await.rows.into_iter().map(|(number, _)| number));
        }
        numbers
    }
    // With this seed, rows come from the disk.
    with_rooms(2, async |world| {
        let room = room(&world, "one");
        let tail = |rows| room.posts(None).follow().tail(rows);
        let mut early = tail(2);
        assert_eq!(next(&mut early).await.rows, []);
        let start = early.cursor();
        for post in 1..=8 {
            room.post(post).await.unwrap();
        }
        world.restart(None).await;
        let selected = room.posts(None).deadline(TIMEOUT).await.unwrap().next;
        let mut reads = [
            (1, early),
            (1, tail(2).after(start.clone())),
            (1, room.posts(None).follow().after(start).tail(2)),
            (8, tail(1)),
            (4, tail(5)),
            (1, tail(8)),
            (1, tail(usize::MAX)),
            (4, room.posts(selected).follow().tail(7)),
        ];
        for (first, read) in &mut reads {
            assert_eq!(numbers_up_to(8, read).await, Vec::from_iter(*first..=8));
        }
        let mut only_new = tail(0);
        assert_eq!(next(&mut only_new).await.rows, []);
        let mut resumed = tail(0).after(only_new.cursor());
        for post in 9..=12 {
            room.post(post).await.unwrap();
        }
        for read in reads.iter_mut().map(|(_, read)| read).chain([&mut only_new, &mut resumed]) {
            assert_eq!(numbers_up_to(12, read).await, [9, 10, 11, 12]);
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_read_that_cannot_be_live_is_refused_without_effect() {
    async fn error<T: synod::actor::RemoteValue>(mut read: LiveRead<T>) -> LiveReadError {
        let error = read.next().await.unwrap().err().unwrap();
        assert!(read.next().await.is_none());
        error
    }
    with_rooms(1, async |world| {
        let (room, failed) = (room(&world, "one"), |cause| LiveReadError::Ask(AskError::not_executed(cause)));
        assert_eq!(error(room.post(1).live()).await, LiveReadError::NotReadOnly);
        assert_eq!(error(room.edit(1, 1).live()).await, LiveReadError::NotReadOnly);
        assert_eq!(error(room.post_later(1).live()).await, LiveReadError::NotReadOnly);
        assert_eq!(error(room.unpaged().follow()).await, LiveReadError::NotFollowable);
        assert_eq!(error(room.newest().follow()).await, LiveReadError::NotFollowable);
        assert_eq!(error(room.posts_for("x".repeat(16 << 10)).live()).await, failed(Cause::TooLarge));
        for _ in 0..2 {
            assert_eq!((room.head().await, room.newest().await), (Ok((0, 0)), Ok(None)));
            sleep(2 * SECOND).await;
        }
        let outside = room_at(&world.client(SHARDS).await, "one");
        assert_eq!(error(outside.head().live()).await, failed(Cause::Denied));
        world.restart(Some(kinds().open_to_clients("room"))).await;
        let mut read = outside.head().live();
        next(&mut read).await;
        room.post(1).deadline(TIMEOUT).await.unwrap();
        assert_eq!(next(&mut read).await, (1, 1));
    });
}

#[test]
#[ignore = "slow"]
fn a_node_refuses_reads_beyond_its_memory() {
    with_rooms(1, async |world| {
        let (room, mut reads) = (room(&world, "one"), Vec::new());
        let refusal = loop {
            let mut read = room.padding((1 << 20) + reads.len()).live();
            match read.next().await.unwrap() {
                Ok(_) if reads.len() < 200 => reads.push(read),
                result => break result.err(),
            }
        };
        assert_eq!((refusal, reads.len()), (Some(LiveReadError::Overloaded), 170));
        reads.clear();
        sleep(SECOND).await;
        assert_eq!(next(&mut room.padding(1 << 20).live()).await.len(), 1 << 20);
    });
}
