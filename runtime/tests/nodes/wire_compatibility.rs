//! The messages of the protocols as an earlier version wrote them. Each is kept as bytes, is still understood, and still has all
//! that the earlier version looks for.
//!
//! `SYNOD_UPDATE=1` adds what is missing, and changes nothing that is there: those programs are running.

use std::collections::BTreeMap;
use std::fmt::{self, Debug, Write};
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use serde::de::{DeserializeOwned, Deserializer, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Serialize};
use synod::protocols::log::{Body, Entry, Position, SessionTag, SnapshotMeta};
use synod::protocols::raft::{AppendResult, Epoch, Message, Voice};
use synod::protocols::{ClientId, LogIndex, LogTime, NodeId, StoreId, Term, delivery, liveness};
use synod::wire::{Form, decode, encode};

/// What a word says, without its values.
#[derive(Debug, PartialEq)]
enum Frame {
    Leaf,
    List(Vec<Frame>),
    Fields(BTreeMap<String, Frame>),
}

impl Frame {
    /// Whether whoever looks for what stands in the other one finds it here.
    fn has_all_of(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Fields(here), Self::Fields(there)) => {
                there.iter().all(|(name, field)| here.get(name).is_some_and(|here| here.has_all_of(field)))
            }
            (Self::List(here), Self::List(there)) => {
                here.len() == there.len()
                    && here.iter().zip(there).all(|(here, there)| here.has_all_of(there))
            }
            (here, there) => here == there,
        }
    }
}

impl<'de> Deserialize<'de> for Frame {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Any;

        impl<'de> Visitor<'de> for Any {
            type Value = Frame;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("anything")
            }

            fn visit_bool<E>(self, _: bool) -> Result<Frame, E> {
                Ok(Frame::Leaf)
            }

            fn visit_u64<E>(self, _: u64) -> Result<Frame, E> {
                Ok(Frame::Leaf)
            }

            fn visit_str<E>(self, _: &str) -> Result<Frame, E> {
                Ok(Frame::Leaf)
            }

            fn visit_bytes<E>(self, _: &[u8]) -> Result<Frame, E> {
                Ok(Frame::Leaf)
            }

            fn visit_unit<E>(self) -> Result<Frame, E> {
                Ok(Frame::Leaf)
            }

            fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Frame, A::Error> {
                let mut items = Vec::new();
                while let Some(item) = seq.next_element()? {
                    items.push(item);
                }
                Ok(Frame::List(items))
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Frame, A::Error> {
                let mut fields = BTreeMap::new();
                while let Some(name) = map.next_key()? {
                    fields.insert(name, map.next_value()?);
                }
                Ok(Frame::Fields(fields))
            }
        }

        deserializer.deserialize_any(Any)
    }
}

const TERM: Term = Term(7);
const EPOCH: Epoch = Epoch(3);
const LAST: Position = Position { term: Term(6), index: LogIndex(9) };

fn voice() -> Voice {
    Voice { store: StoreId(12), witness: true, renewed: true }
}

fn entries() -> Vec<Entry> {
    let session = Some(SessionTag { client: ClientId(5), sequence: 6 });
    let bodies = [
        Body::Noop,
        Body::Command { session, payload: Bytes::from_static(b"a command") },
        Body::Command { session: None, payload: Bytes::new() },
        Body::Configuration(Bytes::from_static(b"members")),
        Body::Withheld,
    ];
    let entry = |(index, body)| Entry { term: TERM, index: LogIndex(index), time: LogTime(1_000), body };
    (10..).zip(bodies).map(entry).collect()
}

/// The word after each one, so that there is no word without one here. Those that say several things come several times. What is added to one
/// has the value that it has for who has never heard of it.
fn next(word: &Message) -> Option<Message> {
    let (term, epoch, voice, last) = (TERM, EPOCH, voice(), LAST);
    let meta =
        SnapshotMeta { index: LogIndex(9), term, time: LogTime(5), configuration: Bytes::from_static(b"m") };
    let reply = |result| Message::AppendReply { term, epoch, result, voice };
    Some(match word {
        Message::PreVote { .. } => Message::PreVoteReply { term, proposed: Term(8), granted: true, voice },
        Message::PreVoteReply { .. } => Message::Dismissed { index: LogIndex(9) },
        Message::Dismissed { .. } => Message::Vote { term, last, transfer: true, voice },
        Message::Vote { .. } => Message::VoteReply { term, granted: true, voice },
        Message::VoteReply { .. } => {
            Message::Append { term, epoch, previous: last, commit: LogIndex(8), entries: entries().into() }
        }
        Message::Append { .. } => reply(AppendResult::Matched(LogIndex(9))),
        Message::AppendReply { result, .. } => match result {
            AppendResult::Matched(_) => reply(AppendResult::Conflict { rejected: LogIndex(9), hint: last }),
            AppendResult::Conflict { .. } => reply(AppendResult::NoSpace(LogIndex(9))),
            AppendResult::NoSpace(_) => reply(AppendResult::Stale),
            AppendResult::Stale => {
                Message::Heartbeat { term, epoch, round: 4, commit: LogIndex(8), probe: Some(last) }
            }
        },
        Message::Heartbeat { .. } => {
            let promise = Duration::from_millis(300);
            Message::HeartbeatReply { term, epoch, round: 4, voice, rejoin: true, promise, full: true }
        }
        Message::HeartbeatReply { .. } => Message::Sleep { term, epoch, lull: 2, last },
        Message::Sleep { .. } => {
            Message::SleepReply { term, epoch, lull: 2, asleep: true, voice, rejoin: true }
        }
        Message::SleepReply { .. } => Message::Snapshot { leader: NodeId(4), term, epoch },
        Message::Snapshot { .. } => {
            Message::Lend { term, epoch, to: NodeId(4), attempt: 2, least: LogIndex(5) }
        }
        Message::Lend { .. } => {
            Message::Lent { term, epoch, to: NodeId(4), attempt: 2, delivered: Some(LogIndex(5)) }
        }
        Message::Lent { .. } => Message::Anchor { term, epoch, meta },
        Message::Anchor { .. } => Message::Ahead { term, proposed: Term(8), last, gives: true },
        Message::Ahead { .. } => Message::Pull { term, after: last },
        Message::Pull { .. } => Message::PullReply { term, previous: last, last, entries: entries().into() },
        Message::PullReply { .. } => Message::Canvass { term, voice },
        Message::Canvass { .. } => Message::CanvassReply { term, priority: 3, voice },
        Message::CanvassReply { .. } => Message::Claim { term, priority: 3 },
        Message::Claim { .. } => Message::TimeoutNow { term, last },
        Message::TimeoutNow { .. } => return None,
    })
}

/// As above.
fn next_of_queues(word: &delivery::Message) -> Option<delivery::Message> {
    use delivery::{ChannelId, ConsumerId, Message, Position, Sequence, StreamId};
    let (stream, consumer, channel) = (StreamId(1 << 40), ConsumerId(1 << 41), ChannelId(1 << 42));
    Some(match word {
        Message::Offer => Message::Ready { consumer, messages: 100, bytes: 1 << 20, free: 3 },
        Message::Ready { .. } => Message::Deliver {
            stream,
            consumer,
            channel,
            position: Position(4),
            sequence: Sequence(5),
            payload: Bytes::from_static(b"a job"),
            attempts: 2,
            stays: true,
            settled: Some(Position(3)),
        },
        Message::Deliver { .. } => Message::Probe { stream, consumer, channel, free: 3, settled: None },
        Message::Probe { .. } => Message::State {
            channel,
            received: Position(9),
            confirmed: Position(3),
            beyond: vec![(5, 6), (8, 8)],
            upto: Position(100),
            missing: true,
            back: vec![(4, 2)],
            waiting: 7,
            free: 3,
        },
        Message::State { .. } => Message::Gone { channel },
        Message::Gone { .. } => Message::Leave { consumer },
        Message::Leave { .. } => Message::Closed { channel },
        Message::Closed { .. } => return None,
    })
}

/// As above.
fn next_of_pairs(word: &liveness::Message) -> Option<liveness::Message> {
    match word {
        liveness::Message::Beat { wanted: false } => Some(liveness::Message::Beat { wanted: true }),
        liveness::Message::Beat { wanted: true } => None,
    }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut hex, byte| {
        write!(hex, "{byte:02x}").expect("a string takes everything");
        hex
    })
}

fn unhex(hex: &str) -> Vec<u8> {
    let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).expect("two digits");
    (0..hex.len()).step_by(2).map(byte).collect()
}

/// Compares what a protocol says with what is kept of it.
#[expect(clippy::disallowed_methods, reason = "a test is told by its environment")]
fn check<T: Serialize + DeserializeOwned + PartialEq + Debug>(
    protocol: &str,
    first: T,
    next: impl Fn(&T) -> Option<T>,
) {
    let file = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join(format!("nodes/words/{protocol}.txt"));
    let mut kept = fs::read_to_string(&file).unwrap_or_default();
    for (number, word) in std::iter::successors(Some(first), next).enumerate() {
        let mut out = BytesMut::new();
        encode(&word, Form::Named, &mut out).expect("plain data can be encoded");
        let name = format!("{word:?}").split([' ', '{']).next().expect("a name").to_owned();
        let Some(line) = kept.lines().nth(number).map(str::to_owned) else {
            assert!(std::env::var_os("SYNOD_UPDATE").is_some(), "{protocol}: {word:?} is not kept");
            writeln!(kept, "{name} {}", hex(&out)).expect("a string takes everything");
            continue;
        };
        let (known, bytes) = line.split_once(' ').expect("a name and bytes");
        assert_eq!(known, name, "{protocol}, line {}: what is new stands at the end", number + 1);
        let bytes = unhex(bytes);
        assert_eq!(decode::<T>(&bytes, usize::MAX).expect("it was understood before"), word);
        let [ours, theirs] =
            [&out[..], &bytes].map(|bytes| decode::<Frame>(bytes, usize::MAX).expect("plain data"));
        assert!(ours.has_all_of(&theirs), "{protocol}: an earlier version looks for more in {word:?}");
    }
    fs::write(file, kept).expect("writable");
}

#[test]
fn what_earlier_versions_say_is_understood_and_what_they_look_for_is_there() {
    check("raft", Message::PreVote { proposed: Term(8), last: LAST, voice: voice() }, next);
    check("delivery", delivery::Message::Offer, next_of_queues);
    check("liveness", liveness::Message::Beat { wanted: false }, next_of_pairs);
}
