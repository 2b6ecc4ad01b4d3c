//! The frames of the protocol `topics`.
//!
//! The first byte says which it is; numbers are little-endian.

use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use serde::{Deserialize, Serialize};
use synod_actors::links::Spoken;
use synod_wire::address::ProtocolId;
use synod_wire::{Form, decode, encode, traced};

use crate::topics::interest::{Change, TopicNumber, Version};

/// The protocol's name on the wire.
const PROTOCOL: &str = "topics";

const NOTICE: u8 = 1;
const PUBLICATION: u8 = 2;
const AGAIN: u8 = 3;
const RECEIPT: u8 = 4;
const LOST: u8 = 5;
const VALUE: u8 = 6;

/// The longest notice that is read.
const NOTICE_BYTES_MAX: usize = 1 << 20;

/// What changed in what a node has subscribers for, between two versions of it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notice {
    /// What the receiver is taken to know; nothing, when this is the whole.
    pub base: Version,
    /// What it knows afterwards.
    pub version: Version,
    pub changes: Vec<Change>,
}

/// A frame between nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TopicFrame {
    /// What the sender has subscribers for has changed. Owed: [`TopicFrame::Again`] if the base is not what is known.
    Notice(Notice),
    /// Something was published under the topic to which the receiver gave this number.
    Publication(TopicNumber, Bytes),
    /// A notice did not follow what is known: tell the whole.
    Again,
    /// The sender has applied the receiver's notices up to the one with this topic, and has sent its values for those topics.
    /// For at least this time, it has published nothing to them without sending it. Release 0.4.0 omits the time, which reads as zero.
    Receipt(TopicNumber, Duration),
    /// The sender has dropped publications to this topic of the receiver.
    Lost(TopicNumber),
    /// The sender's value for this topic of the receiver. An empty one removes it.
    Value(TopicNumber, Bytes),
}

impl TopicFrame {
    /// The protocol as this program knows it.
    pub fn spoken() -> Spoken {
        Spoken { name: PROTOCOL, shape: traced::<Notice>() }
    }

    /// The protocol's number.
    pub fn protocol() -> ProtocolId {
        ProtocolId::of(PROTOCOL)
    }

    /// Reads a frame; `None` when it is none.
    pub fn read(mut frame: Bytes) -> Option<Self> {
        match frame.try_get_u8().ok()? {
            NOTICE => decode(&frame, NOTICE_BYTES_MAX).ok().map(Self::Notice),
            PUBLICATION => Some(Self::Publication(read_number(&mut frame)?, frame)),
            AGAIN if frame.is_empty() => Some(Self::Again),
            RECEIPT => {
                let upto = read_number(&mut frame)?;
                Some(Self::Receipt(upto, Duration::from_nanos(frame.try_get_u64_le().unwrap_or(0))))
            }
            LOST => Some(Self::Lost(read_number(&mut frame)?)),
            VALUE => Some(Self::Value(read_number(&mut frame)?, frame)),
            _ => None,
        }
    }

    /// Writes a frame, in the form that the receiver reads.
    pub fn write(&self, form: Form, out: &mut BytesMut) {
        match self {
            Self::Notice(notice) => {
                out.put_u8(NOTICE);
                encode(notice, form, out).expect("a derived Serialize of plain data does not refuse");
            }
            Self::Publication(number, payload) => write_numbered(PUBLICATION, *number, payload, out),
            Self::Again => out.put_u8(AGAIN),
            Self::Receipt(number, quiet) => {
                let nanos = u64::try_from(quiet.as_nanos()).unwrap_or(u64::MAX);
                write_numbered(RECEIPT, *number, &nanos.to_le_bytes(), out);
            }
            Self::Lost(number) => write_numbered(LOST, *number, &[], out),
            Self::Value(number, value) => write_numbered(VALUE, *number, value, out),
        }
    }
}

fn read_number(frame: &mut Bytes) -> Option<TopicNumber> {
    frame.try_get_u64_le().ok().map(TopicNumber)
}

fn write_numbered(kind: u8, number: TopicNumber, payload: &[u8], out: &mut BytesMut) {
    out.put_u8(kind);
    out.put_u64_le(number.0);
    out.extend_from_slice(payload);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_is_read_as_it_was_written_and_nothing_else_is_one() {
        let change = Change { topic: "prices".into(), number: Some(TopicNumber(7)) };
        let notice = Notice { base: Version(1), version: Version(3), changes: vec![change] };
        let publication = TopicFrame::Publication(TopicNumber(7), Bytes::from_static(b"words"));
        // What an earlier version says and looks for.
        let kept: [&[u8]; 6] = [
            b"\x01\x83\xA4base\x01\xA7version\x03\xA7changes\x91\x82\xA5topic\xA6prices\xA6number\x07",
            b"\x02\x07\0\0\0\0\0\0\0words",
            b"\x03",
            b"\x04\x07\0\0\0\0\0\0\0\x09\0\0\0\0\0\0\0",
            b"\x05\x07\0\0\0\0\0\0\0",
            b"\x06\x07\0\0\0\0\0\0\0value",
        ];
        let frames = [
            TopicFrame::Notice(notice),
            publication.clone(),
            TopicFrame::Again,
            TopicFrame::Receipt(TopicNumber(7), Duration::from_nanos(9)),
            TopicFrame::Lost(TopicNumber(7)),
            TopicFrame::Value(TopicNumber(7), Bytes::from_static(b"value")),
        ];
        for (word, kept) in frames.into_iter().zip(kept) {
            let mut out = BytesMut::new();
            word.write(Form::Named, &mut out);
            assert_eq!(out, kept);
            assert_eq!(TopicFrame::read(out.freeze()), Some(word));
        }
        let without_time = TopicFrame::read(Bytes::from_static(b"\x04\x07\0\0\0\0\0\0\0"));
        assert_eq!(without_time, Some(TopicFrame::Receipt(TopicNumber(7), Duration::ZERO)));
        let mut out = BytesMut::new();
        publication.write(Form::Compact, &mut out);
        assert_eq!(&out[..], b"\x02\x07\0\0\0\0\0\0\0words", "golden");
        for frame in [&b""[..], b"\x00", b"\x01", b"\x01\xc1", b"\x02\x07", b"\x03\x00", b"\x04", b"\x07"] {
            assert_eq!(TopicFrame::read(Bytes::copy_from_slice(frame)), None, "{frame:?}");
        }
    }
}
