//! A member that says whatever comes to it, for long: honest members are served meanwhile, and what it says is counted.

use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use synod::prelude::*;
use synod::protocols::prng::Prng;
use synod::sim::{LinkHolder, noise};
use synod::transport::memory::{MemoryTransport, Process};
use synod::transport::{Config, Lane, Peer, Role, Transport};
use synod::wire::{Form, decode, encode};
use tokio::time::sleep;

use crate::actors::hostile::counted;
use crate::actors::test_actors::*;
use crate::actors::world::{World, address, linked, name, run};

async fn connect(world: &World, to: &str) -> (Arc<LinkHolder>, Arc<MemoryTransport>) {
    let mad = Arc::new(LinkHolder::default());
    let peer = Peer { name: name("mad"), role: Role::Member, incarnation: 1 };
    let config = Config::lan("127.0.0.1:0".parse().expect("an address"));
    let process = Process { peer, cluster: "test".into(), seed: 1, config };
    let transport = MemoryTransport::start(&world.network, process, mad.clone(), |task| {
        actix_rt::spawn(task);
    });
    let transport = transport.expect("it starts");
    transport.connect(address(to));
    (mad, transport)
}

/// Gives how many frames were sent.
async fn rage(seed: u64) -> (u64, u64) {
    let mut prng = Prng::new(seed);
    let world = World::new();
    let b = world.node("b", &[]);
    let clerk: ActorRef<Desk> = b.spawn("clerk", TestActor::default).await.unwrap().reference();
    let mut bytes = BytesMut::new();
    encode(&clerk, Form::Compact, &mut bytes).unwrap();
    let (_, _, target): (String, u64, u64) = decode(&bytes, 100).unwrap();
    let a = world.node("a", &["b"]);
    linked(&a, 1).await;
    let there: ActorRef<Desk> = a.lookup("clerk").await.unwrap();
    let (mad, _transport) = connect(&world, "b").await;
    let mut sent = 0;
    for round in 0..60 {
        for _ in 0..50 {
            // A link that was ended comes back by itself.
            let Some(link) = mad.links().pop() else { continue };
            let frame = noise(&mut prng, target);
            let lane = Lane::from_number(prng.below(6) as u8).expect("a lane");
            sent += u64::from(link.send(lane, &mut |out| out.extend_from_slice(&frame)).is_ok());
            if prng.chance(0.02)
                && let Ok(mut stream) = link.open_bulk(frame.freeze()).await
            {
                let _ = stream.write(Bytes::from_static(b"noise")).await;
            }
        }
        sleep(Duration::from_millis(5)).await;
        assert!(there.ask(Noted).await.is_ok(), "seed {seed}, round {round}");
    }
    (sent, counted(&b, "synod_frames_malformed_total") + counted(&b, "synod_messages_refused_total"))
}

#[test]
fn whatever_a_member_sends_for_long_the_others_are_served() {
    let (mut sent, mut counted) = (0, 0);
    for seed in 0..12 {
        run(async {
            let (more, found) = rage(seed).await;
            sent += more;
            counted += found;
        });
    }
    println!("{sent} frames of noise, {counted} of them counted as malformed or refused");
    assert!(sent > 10_000 && counted > 3_000, "{sent} sent, {counted} counted");
}
