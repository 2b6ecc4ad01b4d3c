//! Bundles that no lane would send in this order, written by a client of its own.

use bytes::{BufMut, BytesMut};
use synod::internal::wire::address::stable_hash;
use synod::prelude::*;
use synod::protocols::shard::shard_of;
use synod::wire::{Form, encode};

use crate::entities::ledger::{Add, Count, Note};
use crate::entities::world::{NAMES, SHARDS, TIMEOUT, World, run_cluster};

const NAME: &[u8] = b"ledger/one";

#[derive(Message, Serialize, Deserialize, Wire)]
#[rtype(result = "Delivered")]
#[wire(id = "synod.entities.DeliverForClient")]
struct Deliver {
    sender: u64,
    first: u64,
    #[serde(with = "synod::wire::slice")]
    calls: Bytes,
}

#[derive(Debug, PartialEq, Serialize, Deserialize, Wire)]
enum Delivered {
    Here {
        #[serde(with = "synod::wire::slice")]
        answers: Bytes,
    },
}

interface!(Region = "synod.entities.clients" { Deliver });

/// Sends letter 1 with these marks to the present host. Gives that host and its answer.
async fn deliver(world: &World, marks: u8) -> (String, Delivered) {
    let (mut body, mut calls, shard) = (BytesMut::new(), BytesMut::new(), shard_of(NAME, SHARDS));
    encode(&Add(Note { writer: 0, number: 0 }), Form::Named, &mut body).unwrap();
    calls.put_u64(1);
    calls.put_u8(marks);
    calls.put_u16(NAME.len() as u16);
    calls.put_slice(NAME);
    calls.put_u32(stable_hash(b"test.ledger.Add") as u32);
    calls.put_u32(body.len() as u32);
    calls.put_slice(&body);
    world.rest().await;
    let host = world.entities().shards().await.remove(shard as usize).host.unwrap();
    let region = world.node("app").wait_for::<Region>(&format!("entities/{host}/{shard}"), TIMEOUT).await;
    (host, region.unwrap().ask(Deliver { sender: 7, first: 1, calls: calls.freeze() }).await.unwrap())
}

#[test]
fn the_first_copy_of_a_letter_has_no_effect_when_it_arrives_last_and_at_another_owner() {
    run_cluster(&NAMES, 1, |world| async move {
        world.client(SHARDS).await;
        let (host, answer) = deliver(&world, 1).await;
        world.entities().drain(&host).await.unwrap();
        assert_eq!(deliver(&world, 0).await.1, answer);
        assert_eq!(world.ledger("writer", "one").ask(Count).await, Ok(1));
    });
}
