//! Generates valid, nearly valid and random frames from a seed, as a faulty member could send them.
//!
//! Whoever says it has a certificate of the cluster's authority, and is in no group: no lie of a voter is among it.

use bytes::{Bytes, BytesMut};
use synod_cluster::driver::put_message;
use synod_cluster::node::PAIRS;
use synod_cluster::topics::interest::{Change, TopicNumber, Version};
use synod_cluster::topics::{Notice, TopicFrame};
use synod_protocols::delivery::{self, Delivery};
use synod_protocols::liveness::{self, Liveness};
use synod_protocols::log::Position;
use synod_protocols::prng::Prng;
use synod_protocols::raft::{Message, Raft};
use synod_protocols::{LogIndex, Protocol, Term};
use synod_wire::address::{MachineId, ProtocolId};
use synod_wire::error::{AskError, Cause};
use synod_wire::{Call, Form, Grant, Head, Load, encode};

/// The body of a frame, of which `target` is an actor that there is.
#[must_use]
pub fn noise(prng: &mut Prng, target: u64) -> BytesMut {
    let mut out = BytesMut::new();
    head(prng, target).write(&mut out);
    match prng.below(4) {
        0 => head(prng, target).write(&mut out),
        1 => say(&number(prng, target), &mut out),
        2 => say(&("somebody", "some.interface"), &mut out),
        _ => (0..prng.below(40)).for_each(|_| out.extend_from_slice(&[prng.next_u64() as u8])),
    }
    if prng.chance(0.3) {
        let at = prng.below(out.len() as u64) as usize;
        out[at] ^= 1 << prng.below(8);
    }
    if prng.chance(0.1) {
        out.truncate(prng.below(out.len() as u64 + 1) as usize);
    }
    out
}

/// A frame of the protocols by which nodes keep queues, topics and watch over each other: readable, and about streams, places and versions
/// that may be or not.
#[must_use]
pub fn gossip(prng: &mut Prng, queue: &str) -> BytesMut {
    let mut out = BytesMut::new();
    let machine = |name: &str, of: &str| (ProtocolId::of(name), MachineId::of(name, of));
    match prng.below(8) {
        0 => {
            let (protocol, machine) = machine(Liveness::NAME, PAIRS);
            Head::Protocol(protocol.0).write(&mut out);
            let beat = liveness::Message::Beat { wanted: prng.chance(0.5) };
            put_message::<Liveness>(machine, &beat, Form::Named, &mut out).expect("plain data");
        }
        1 | 2 => {
            Head::Protocol(TopicFrame::protocol().0).write(&mut out);
            topic(prng).write(Form::Named, &mut out);
        }
        _ => {
            let (protocol, machine) = machine(Delivery::NAME, queue);
            Head::Protocol(protocol.0).write(&mut out);
            put_message::<Delivery>(machine, &parcel(prng), Form::Named, &mut out).expect("plain data");
        }
    }
    out
}

/// What nodes say about topics.
fn topic(prng: &mut Prng) -> TopicFrame {
    match prng.below(6) {
        0 => TopicFrame::Again,
        1 => TopicFrame::Publication(TopicNumber(number(prng, 1)), Bytes::from_static(&[0xA1, 0x61])),
        2 => TopicFrame::Receipt(TopicNumber(number(prng, 1)), std::time::Duration::ZERO),
        3 => TopicFrame::Lost(TopicNumber(number(prng, 1))),
        4 => TopicFrame::Value(TopicNumber(number(prng, 1)), Bytes::from_static(b"value")),
        _ => {
            let change = |prng: &mut Prng| Change {
                topic: format!("topic {}", prng.next_u64()),
                number: prng.chance(0.8).then(|| TopicNumber(number(prng, 1))),
            };
            let changes = (0..prng.below(50)).map(|_| change(prng)).collect();
            let (base, version) = (Version(number(prng, 0)), Version(number(prng, 9)));
            TopicFrame::Notice(Notice { base, version, changes })
        }
    }
}

/// What the ends of a queue say.
fn parcel(prng: &mut Prng) -> delivery::Message {
    use delivery::{ChannelId, ConsumerId, Message, Position, Sequence, StreamId};
    let (consumer, channel) = (ConsumerId(number(prng, 1)), ChannelId(number(prng, 1)));
    let stream = StreamId(number(prng, 1));
    match prng.below(8) {
        0 => Message::Offer,
        1 => Message::Ready { consumer, messages: u32::MAX, bytes: u32::MAX, free: number(prng, 1) as u32 },
        2 | 3 => Message::Deliver {
            stream,
            consumer,
            channel,
            position: Position(number(prng, 1)),
            sequence: Sequence(number(prng, 1)),
            payload: Bytes::from(vec![0x61; prng.below(5_000) as usize]),
            attempts: prng.next_u64() as u32,
            stays: prng.chance(0.5),
            settled: prng.chance(0.3).then(|| Position(number(prng, 1))),
        },
        4 => {
            let settled = prng.chance(0.5).then(|| Position(number(prng, 1)));
            Message::Probe { stream, consumer, channel, free: u32::MAX, settled }
        }
        5 => Message::State {
            channel,
            received: Position(number(prng, 1)),
            confirmed: Position(number(prng, 1)),
            beyond: (0..prng.below(100)).map(|_| (number(prng, 3), number(prng, 9))).collect(),
            upto: Position(number(prng, 100)),
            missing: prng.chance(0.5),
            back: (0..prng.below(100)).map(|_| (number(prng, 3), prng.next_u64() as u32)).collect(),
            waiting: u32::MAX,
            free: u32::MAX,
        },
        6 => Message::Gone { channel },
        _ if prng.chance(0.5) => Message::Leave { consumer },
        _ => Message::Closed { channel },
    }
}

/// A frame that the machine of a group can read, from one who is not of the group: about terms that nobody can have come to, or an answer to
/// nobody's question.
#[must_use]
pub fn unreachable_term(prng: &mut Prng, group: &str) -> BytesMut {
    let term = Term(u64::MAX - prng.below(3));
    let last = Position { term, index: LogIndex(number(prng, 5)) };
    let message = match prng.below(3) {
        0 => Message::TimeoutNow { term, last },
        1 => Message::Pull { term, after: last },
        _ => Message::Dismissed { index: LogIndex(number(prng, 5)) },
    };
    let mut out = BytesMut::new();
    Head::Protocol(ProtocolId::of(Raft::NAME).0).write(&mut out);
    let machine = MachineId::of(Raft::NAME, group);
    put_message::<Raft>(machine, &message, Form::Named, &mut out).expect("plain data can be encoded");
    out
}

fn say(value: &impl serde::Serialize, out: &mut BytesMut) {
    encode(value, Form::Compact, out).expect("numbers and words can be encoded");
}

/// A number from what there is, or at an edge.
fn number(prng: &mut Prng, real: u64) -> u64 {
    match prng.below(6) {
        0 => u64::MAX,
        1 => prng.next_u64(),
        2 => prng.below(5),
        _ => real,
    }
}

fn head(prng: &mut Prng, target: u64) -> Head {
    let target = number(prng, target);
    let (correlation, message) = (number(prng, 1), number(prng, 2) as u32);
    let deadline_ms = prng.chance(0.3).then_some(number(prng, 50) as u32);
    let call = Call { message, target, named: prng.chance(0.2), deadline_ms, ..Call::default() };
    let load = |prng: &mut Prng| Load { messages: number(prng, 3) as u32, blocks: number(prng, 3) as u32 };
    let error = AskError::unknown(Cause::LinkLost);
    match prng.below(17) {
        0 | 1 => Head::Tell(call),
        2 | 3 => Head::Ask(correlation, call),
        4 => Head::Reply { correlation, stream: false },
        5 => Head::Failure { correlation, error },
        6 => Head::Returned { message, target, error },
        7 => Head::Lookup(correlation),
        8 => Head::Watch(correlation),
        9 => Head::Unwatch(correlation),
        10 => Head::Describe(correlation),
        11 => Head::Announce,
        12 => Head::Protocol(correlation),
        13 => Head::Parcel { number: correlation, size: number(prng, 100) },
        14 => Head::Cancel { correlation, target },
        15 => Head::Settled { number: correlation, refused: prng.chance(0.5).then_some(error) },
        _ => {
            let grants = [Grant::Same, Grant::Window(load(prng)), Grant::Initial, Grant::Gone];
            Head::Credit { target, spent: load(prng), grant: *prng.pick(&grants).expect("there are some") }
        }
    }
}
