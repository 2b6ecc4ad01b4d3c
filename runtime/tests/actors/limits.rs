//! The limits on what one peer makes a node keep: each is reached, refused with its cause, counted, and free again afterwards.

use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use futures_util::FutureExt;
use synod::actor::Limits;
use synod::internal::wire::{Call, Described, Head, Manifest};
use synod::prelude::*;
use synod::wire::{Form, encode};
use tokio::time::sleep;

use crate::actors::hostile::{Raw, counted};
use crate::actors::test_actors::*;
use crate::actors::world::{World, linked, run};

/// A node with these limits and a clerk.
async fn node(world: &World, limits: Limits) -> (ActorSystem, ActorRef<Desk>) {
    let mut settings = world.settings("b", &[]);
    settings.limits = limits;
    let b = ActorSystem::start(settings).unwrap();
    let clerk = b.spawn("clerk", TestActor::default).await.unwrap().reference();
    (b, clerk)
}

fn reached(system: &ActorSystem, limit: &str) -> u64 {
    counted(system, &format!("synod_peer_limits_reached_total{{limit=\"{limit}\"}}"))
}

fn body<T: Serialize>(value: &T) -> Vec<u8> {
    let mut out = BytesMut::new();
    encode(value, Form::Compact, &mut out).unwrap();
    out.to_vec()
}

/// The number by which frames name an actor.
fn target(of: &ActorRef<Desk>) -> u64 {
    let (_, _, target): (String, u64, u64) = synod::wire::decode(&body(of), 100).unwrap();
    target
}

#[test]
fn asks_that_are_answered_later_are_bounded_for_each_peer() {
    run(async {
        let world = World::new();
        let (b, _) = node(&world, Limits { peer_asks_max: 10, ..Limits::default() }).await;
        let (a, c) = (world.node("a", &["b"]), world.node("c", &["b"]));
        linked(&b, 2).await;
        let there: ActorRef<Desk> = a.lookup("clerk").await.unwrap();
        let asks: Vec<_> = (0..25).map(|_| there.ask(Later { millis: 1_000 }).into_future()).collect();
        let from_another = async {
            sleep(Duration::from_millis(500)).await;
            let there: ActorRef<Desk> = c.lookup("clerk").await.unwrap();
            assert!(there.ask(Later { millis: 1 }).await.is_ok(), "another peer has a share of its own");
        };
        let (answers, ()) = tokio::join!(futures_util::future::join_all(asks), from_another);
        let full = AskError { cause: Cause::LinkFull, outcome: Outcome::NotExecuted };
        assert_eq!(answers.iter().filter(|answer| answer.is_ok()).count(), 10);
        assert_eq!(answers.iter().filter(|answer| **answer == Err(full)).count(), 15);
        assert_eq!(reached(&b, "asks"), 15);
        assert!(there.ask(Later { millis: 1 }).await.is_ok(), "there is room again");
    });
}

#[test]
fn watches_are_bounded_for_each_peer() {
    run(async {
        let world = World::new();
        let (b, clerk) = node(&world, Limits { peer_watches_max: 3, ..Limits::default() }).await;
        let (raw, _transport) = Raw::connect(&world, "b").await;
        let actor = body(&target(&clerk));
        for correlation in 1..=5 {
            raw.send_head(&Head::Watch(correlation), &actor);
        }
        sleep(Duration::from_millis(10)).await;
        let denied = |raw: &Raw| raw.answers().iter().filter(|it| !matches!(it, Head::Describe(_))).count();
        assert_eq!((denied(&raw), reached(&b, "watches")), (2, 2));
        // One that is taken back makes room, and so does one that was never entered.
        raw.send_head(&Head::Unwatch(1), &actor);
        raw.send_head(&Head::Unwatch(77), &actor);
        raw.send_head(&Head::Watch(6), &actor);
        raw.send_head(&Head::Watch(7), &actor);
        sleep(Duration::from_millis(10)).await;
        assert_eq!((denied(&raw), reached(&b, "watches")), (3, 3));
        assert!(b.stop(&clerk));
        sleep(Duration::from_millis(10)).await;
        assert_eq!(denied(&raw), 3, "the end waits until the peer has read its lanes");
        for head in raw.answers() {
            if let Head::Describe(correlation) = head {
                raw.send_head(&Head::Reply { correlation, stream: false }, &body(&()));
            }
        }
        sleep(Duration::from_millis(10)).await;
        assert_eq!(denied(&raw), 6, "the three that were entered are told of the end");
        let clerk = b.spawn("next", TestActor::default).await.unwrap().reference();
        raw.send_head(&Head::Watch(8), &body(&target(&clerk)));
        sleep(Duration::from_millis(10)).await;
        assert_eq!((denied(&raw), reached(&b, "watches")), (6, 3), "the told ones have made room");
    });
}

#[test]
fn a_watch_that_an_actor_has_no_room_for_is_counted_too() {
    run(async {
        let world = World::new();
        let (b, clerk) = node(&world, Limits::default()).await;
        let mut watchers: Vec<_> = (0..1 << 16).map(|_| Box::pin(b.watch(&clerk))).collect();
        for watcher in &mut watchers {
            assert!(watcher.now_or_never().is_none());
        }
        let (raw, _transport) = Raw::connect(&world, "b").await;
        raw.send_head(&Head::Watch(1), &body(&target(&clerk)));
        sleep(Duration::from_millis(10)).await;
        assert_eq!((raw.answers().len(), reached(&b, "watches")), (1, 1));
    });
}

#[test]
fn what_a_peer_says_of_interfaces_is_bounded_in_bytes() {
    run(async {
        let world = World::new();
        let (b, clerk) = node(&world, Limits::default()).await;
        let (raw, _transport) = Raw::connect(&world, "b").await;
        let manifest = |number: u16| Manifest {
            interface: format!("made-up-{number}"),
            number,
            messages: vec![Described { id: "x".repeat(200_000), fingerprint: 1, compact: true }],
            window: None,
        };
        // 200 KB each, 4 MiB in all; the same one again takes no more room.
        for number in 0..100 {
            raw.send_head(&Head::Announce, &body(&manifest(number)));
            raw.send_head(&Head::Announce, &body(&manifest(0)));
            sleep(Duration::from_millis(2)).await;
        }
        assert_eq!(reached(&b, "interfaces"), 80);
        assert_eq!(clerk.ask(Noted).await, Ok(vec![]));
    });
}

#[test]
fn a_large_message_that_comes_no_further_is_given_up() {
    run(async {
        let world = World::new();
        let patience = Duration::from_secs(3);
        let (b, clerk) = node(&world, Limits { bulk_patience: patience, ..Limits::default() }).await;
        let (raw, _transport) = Raw::connect(&world, "b").await;
        let mut inner = BytesMut::new();
        Head::Tell(Call { message: 2, target: target(&clerk), ..Call::default() }).write(&mut inner);
        raw.send_head(&Head::Parcel { number: 1, size: 1_000_000 }, &inner);
        let mut header = BytesMut::new();
        Head::Parcel { number: 1, size: 1_000_000 }.write(&mut header);
        header.extend_from_slice(&inner);
        let mut stream = raw.link().open_bulk(header.freeze()).await.unwrap();
        // As long as something comes now and then, it may take its time.
        for _ in 0..3 {
            stream.write(Bytes::from_static(b"x")).await.unwrap();
            sleep(Duration::from_secs(2)).await;
        }
        assert_eq!((raw.answers().len(), reached(&b, "bulk")), (0, 0));
        sleep(patience).await;
        let refused = Some(AskError::not_executed(Cause::Timeout));
        assert_eq!(raw.answers(), [Head::Settled { number: 1, refused }]);
        assert_eq!(reached(&b, "bulk"), 1);
        // What was sent behind it does not wait for it.
        raw.send_head(&Head::Tell(Call { message: 2, target: target(&clerk), ..Call::default() }), b"\x05");
        sleep(Duration::from_millis(10)).await;
        assert_eq!(clerk.ask(Noted).await, Ok(vec![5]));
    });
}

/// Memory is taken for what a message claims: one that brings less would keep the rest for as long as it waits.
#[test]
fn a_large_message_that_is_not_as_long_as_it_claims_is_refused() {
    run(async {
        let world = World::new();
        let (b, clerk) = node(&world, Limits::default()).await;
        let (raw, _transport) = Raw::connect(&world, "b").await;
        let mut inner = BytesMut::new();
        Head::Tell(Call { message: 2, target: target(&clerk), ..Call::default() }).write(&mut inner);
        for (number, size, content) in [(1, 64 << 20, &b"\x05"[..]), (2, 1, b"\xCC\x06"), (3, 1, b"\x07")] {
            let mut header = BytesMut::new();
            Head::Parcel { number, size }.write(&mut header);
            raw.send_head(&Head::Parcel { number, size }, &inner);
            header.extend_from_slice(&inner);
            let mut stream = raw.link().open_bulk(header.freeze()).await.unwrap();
            stream.write(Bytes::from_static(content)).await.unwrap();
            // It is not read to its end when it brings too much.
            drop(stream.finish().await);
            sleep(Duration::from_millis(10)).await;
        }
        let refused = |number| Head::Settled { number, refused: Some(AskError::not_executed(Cause::Decode)) };
        assert_eq!(raw.answers(), [refused(1), refused(2), Head::Settled { number: 3, refused: None }]);
        assert_eq!(clerk.ask(Noted).await, Ok(vec![7]));
        assert_eq!(counted(&b, "synod_frames_malformed_total{fault=\"bulk\"}"), 2);
    });
}

/// Answers wait only for a peer that does not read: here it is out of reach for a while, and its link goes on afterwards.
#[test]
fn answers_that_a_peer_does_not_read_are_bounded_in_bytes() {
    run(async {
        let (weather, network) = crate::actors::broken_links::held_network();
        let world = World { network, letters: Arc::default() };
        let limits = Limits { peer_answer_bytes_max: 2 << 20, ..Limits::default() };
        let (b, _) = node(&world, limits).await;
        let a = world.node("a", &["b"]);
        linked(&b, 1).await;
        let there: ActorRef<Desk> = a.lookup("clerk").await.unwrap();
        let answers: Vec<_> = {
            let mut asks = vec![];
            let block = there.ask(Block { millis: 100 }).into_future();
            let bytes: Bytes = vec![7; 900_000].into();
            for _ in 0..20 {
                asks.push(
                    there.ask(Echo { bytes: bytes.clone() }).deadline(Duration::from_secs(60)).into_future(),
                );
            }
            let cut = async {
                sleep(Duration::from_millis(50)).await;
                weather.cut(true);
                sleep(Duration::from_millis(500)).await;
                weather.cut(false);
            };
            let asked = futures_util::future::join_all(asks);
            let (_, _, answers) = tokio::join!(block, cut, asked);
            answers
        };
        let spent = AskError { cause: Cause::LinkFull, outcome: Outcome::Unknown };
        let refused = answers.iter().filter(|answer| **answer == Err(spent)).count() as u64;
        assert!(refused > 0 && answers.iter().filter(|answer| answer.is_ok()).count() as u64 == 20 - refused);
        assert_eq!(reached(&b, "answers"), refused);
        assert_eq!(there.ask(Noted).await, Ok(vec![]), "the link goes on");
    });
}
