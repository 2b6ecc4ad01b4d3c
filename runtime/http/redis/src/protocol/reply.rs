//! Answers of the Redis protocol, written as the client's version of it has them.

use std::borrow::Cow;

use bytes::{Bytes, BytesMut};

/// Maximum [size](Reply::size) of the reply to a command or transaction.
pub(crate) const REPLY_BYTES_MAX: usize = 64 << 20;
/// What each part of a reply counts beside its bytes: the memory that it takes.
pub(crate) const PART_BYTES: usize = 48;

/// A channel's name, and what is published to it.
pub(crate) type Message = (String, Bytes);

/// Which version of the protocol a client speaks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Version {
    /// RESP2, with which every connection begins.
    #[default]
    Two,
    /// RESP3, which a client asks for by `HELLO 3`.
    Three,
}

/// One answer.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Reply {
    /// A short word such as `OK`.
    Word(&'static str),
    /// The same, made by a script.
    #[cfg_attr(not(feature = "scripts"), expect(dead_code, reason = "only scripts make one"))]
    Status(String),
    /// What went wrong. It begins with a code in capitals.
    Error(Cow<'static, str>),
    /// A number.
    Integer(i64),
    /// Bytes.
    Bulk(Bytes),
    /// Text for people.
    Text(String),
    /// No value.
    Null,
    /// No list, as of a transaction that did not take place.
    NullArray,
    /// A list.
    Array(Vec<Reply>),
    /// Names and values. A flat list in RESP2.
    Map(Vec<(Reply, Reply)>),
    /// What the client did not ask for at this moment. A list in RESP2.
    Push(Vec<Reply>),
    /// Messages to publish now that the writes beside them are committed. Then the reply follows, or else the number of receivers.
    Publishing(Vec<Message>, Option<Box<Reply>>),
}

impl Reply {
    pub(crate) const OK: Self = Self::Word("OK");

    /// An answer of text.
    pub(crate) fn bulk(text: impl Into<Bytes>) -> Self {
        Self::Bulk(text.into())
    }

    /// 1 for yes, 0 for no.
    pub(crate) fn flag(is_so: bool) -> Self {
        Self::Integer(i64::from(is_so))
    }

    /// How many there are.
    pub(crate) fn count(count: usize) -> Self {
        Self::Integer(i64::try_from(count).unwrap_or(i64::MAX))
    }

    /// A value, if there is one.
    pub(crate) fn maybe(value: Option<Bytes>) -> Self {
        value.map_or(Self::Null, Self::Bulk)
    }

    /// Its bytes, and [`PART_BYTES`] for each part.
    pub(crate) fn size(&self) -> usize {
        PART_BYTES
            + match self {
                Self::Word(_) | Self::Integer(_) | Self::Null | Self::NullArray => 0,
                Self::Error(text) => text.len(),
                Self::Status(text) | Self::Text(text) => text.len(),
                Self::Bulk(bytes) => bytes.len(),
                Self::Array(items) | Self::Push(items) => items.iter().map(Self::size).sum(),
                Self::Map(pairs) => pairs.iter().map(|(name, value)| name.size() + value.size()).sum(),
                Self::Publishing(messages, reply) => {
                    let bytes = |(name, message): &Message| PART_BYTES + name.len() + message.len();
                    messages.iter().map(bytes).sum::<usize>() + reply.as_deref().map_or(0, Self::size)
                }
            }
    }

    /// Writes the answer behind what stands in `out`.
    pub(crate) fn write(&self, version: Version, out: &mut BytesMut) {
        for item in self.write_head(version, out) {
            item.write(version, out);
        }
    }

    /// Writes all but the items of a list, and returns those.
    pub(crate) fn write_head(&self, version: Version, out: &mut BytesMut) -> &[Self] {
        match (self, version) {
            (Self::Word(word), _) => line(out, b'+', word.as_bytes()),
            (Self::Status(text), _) => line(out, b'+', &one_line(text)),
            (Self::Error(text), _) => line(out, b'-', &one_line(text)),
            (Self::Integer(number), _) => length(out, b':', *number),
            (Self::Bulk(bytes), _) => bulk(out, b'$', b"", bytes),
            (Self::Text(text), Version::Two) => bulk(out, b'$', b"", text.as_bytes()),
            (Self::Text(text), Version::Three) => bulk(out, b'=', b"txt:", text.as_bytes()),
            (Self::Null, Version::Two) => out.extend_from_slice(b"$-1\r\n"),
            (Self::NullArray, Version::Two) => out.extend_from_slice(b"*-1\r\n"),
            (Self::Null | Self::NullArray, Version::Three) => out.extend_from_slice(b"_\r\n"),
            (Self::Array(items) | Self::Push(items), _) => {
                let is_push = matches!(self, Self::Push(_)) && version == Version::Three;
                length(out, if is_push { b'>' } else { b'*' }, items.len() as i64);
                return items;
            }
            (Self::Map(pairs), _) => {
                match version {
                    Version::Two => length(out, b'*', 2 * pairs.len() as i64),
                    Version::Three => length(out, b'%', pairs.len() as i64),
                }
                for (name, value) in pairs {
                    name.write(version, out);
                    value.write(version, out);
                }
            }
            (Self::Publishing(..), _) => line(out, b'-', b"ERR the message was not published"),
        }
        &[]
    }
}

/// Writes a value that is only borrowed.
pub(crate) fn write_bulk(value: &[u8], out: &mut BytesMut) {
    bulk(out, b'$', b"", value);
}

/// One line, whatever a client has put into a name that is repeated here.
fn one_line(text: &str) -> Vec<u8> {
    text.bytes().map(|byte| if byte.is_ascii_control() { b' ' } else { byte }).collect()
}

fn bulk(out: &mut BytesMut, mark: u8, format: &[u8], bytes: &[u8]) {
    length(out, mark, (format.len() + bytes.len()) as i64);
    out.extend_from_slice(format);
    out.extend_from_slice(bytes);
    out.extend_from_slice(b"\r\n");
}

fn line(out: &mut BytesMut, mark: u8, text: &[u8]) {
    out.extend_from_slice(&[mark]);
    out.extend_from_slice(text);
    out.extend_from_slice(b"\r\n");
}

fn length(out: &mut BytesMut, mark: u8, number: i64) {
    let (mut digits, mut at, mut rest) = ([0; 20], 20, number.unsigned_abs());
    loop {
        at -= 1;
        digits[at] = b'0' + (rest % 10) as u8;
        rest /= 10;
        if rest == 0 {
            break;
        }
    }
    if number < 0 {
        at -= 1;
        digits[at] = b'-';
    }
    line(out, mark, &digits[at..]);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_version_has_its_own_forms() {
        let pair = vec![(Reply::bulk("a"), Reply::Integer(i64::MIN))];
        for (reply, two, three) in [
            (Reply::OK, "+OK\r\n", "+OK\r\n"),
            (Reply::Error("ERR a\r\nb".into()), "-ERR a  b\r\n", "-ERR a  b\r\n"),
            (Reply::Null, "$-1\r\n", "_\r\n"),
            (Reply::NullArray, "*-1\r\n", "_\r\n"),
            (Reply::Text("a".into()), "$1\r\na\r\n", "=5\r\ntxt:a\r\n"),
            (Reply::Push(vec![Reply::Integer(0)]), "*1\r\n:0\r\n", ">1\r\n:0\r\n"),
            (
                Reply::Map(pair),
                "*2\r\n$1\r\na\r\n:-9223372036854775808\r\n",
                "%1\r\n$1\r\na\r\n:-9223372036854775808\r\n",
            ),
        ] {
            for (version, wanted) in [(Version::Two, two), (Version::Three, three)] {
                let mut out = BytesMut::new();
                reply.write(version, &mut out);
                assert_eq!(out, wanted, "{reply:?}");
            }
        }
    }
}
