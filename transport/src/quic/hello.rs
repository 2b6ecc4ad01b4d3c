//! The first bytes of a link, on the control stream of each direction: who speaks which version, as which incarnation.
//!
//! The dialer speaks first, the acceptor answers, the dialer goes: `Hello`, `Hello` and link id, link id. The one with the smaller
//! name is the arbiter: it alone decides whether a new connection becomes the link, so that two that dial each other keep the
//! same one, and it names the connection by a number. Everything has a fixed bound, whatever the peer claims. The first word on either
//! control stream after that is which session the end holds, and what it has received of it (`crate::session`).

use quinn::{ReadExactError, RecvStream};

use crate::config::Config;
use crate::contract::TransportError;

/// The latest version of the link protocol that this crate speaks. Two ends speak the latest that both know, so that nodes can be upgraded
/// one by one.
pub(crate) const VERSION: u16 = 6;
/// The earliest one.
const OLDEST: u16 = 6;

const MAGIC: [u8; 6] = *b"synod\n";
/// Magic, version, length of the rest.
const HEAD: usize = MAGIC.len() + 2 + 2;
/// The fields of this version, the last of which is the earliest one that the peer speaks.
const BODY: usize = 8 + 4 + 8 + 8 + 2;
/// Later versions may say more; this much is skipped.
const BODY_MAX: usize = 1024;
/// Maximum length of the receiver's greeting, which follows those fields after its own length.
const GREETING_MAX: usize = 900;

/// What each end says about itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Hello {
    /// Which process start this is.
    pub(crate) incarnation: u64,
    /// The largest frame body it takes, in bytes.
    pub(crate) frame_max: u32,
    /// The latest link between the two that it knows to be over: the arbiter's incarnation and the link's id.
    pub(crate) over: (u64, u64),
    /// The latest version of the link protocol that it speaks; read, the latest that both speak.
    pub(crate) version: u16,
}

/// Why there is no hello.
#[derive(Debug)]
pub(crate) enum HelloError {
    /// The connection ended first.
    Stream(ReadExactError),
    /// What came is none.
    Refused(TransportError),
}

impl Hello {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(HEAD + BODY);
        bytes.extend_from_slice(&MAGIC);
        bytes.extend_from_slice(&self.version.to_le_bytes());
        bytes.extend_from_slice(&(BODY as u16).to_le_bytes());
        bytes.extend_from_slice(&self.incarnation.to_le_bytes());
        bytes.extend_from_slice(&self.frame_max.to_le_bytes());
        bytes.extend_from_slice(&self.over.0.to_le_bytes());
        bytes.extend_from_slice(&self.over.1.to_le_bytes());
        bytes.extend_from_slice(&OLDEST.to_le_bytes());
        bytes
    }

    /// The hello with a greeting.
    pub(crate) fn encode_with(&self, greeting: &[u8]) -> Vec<u8> {
        let mut bytes = self.encode();
        if (1..=GREETING_MAX).contains(&greeting.len()) {
            let body = (BODY + 2 + greeting.len()) as u16;
            bytes[HEAD - 2..HEAD].copy_from_slice(&body.to_le_bytes());
            bytes.extend_from_slice(&(greeting.len() as u16).to_le_bytes());
            bytes.extend_from_slice(greeting);
        }
        bytes
    }

    /// Reads a hello and its greeting; the version is looked at before anything that depends on it.
    pub(crate) async fn read(stream: &mut RecvStream) -> Result<(Self, Vec<u8>), HelloError> {
        let mut head = [0; HEAD];
        stream.read_exact(&mut head).await.map_err(HelloError::Stream)?;
        let (version, length) = Self::check(&head).map_err(HelloError::Refused)?;
        let mut body = [0; BODY_MAX];
        stream.read_exact(&mut body[..length]).await.map_err(HelloError::Stream)?;
        let hello = Self::decode(version, &body).map_err(HelloError::Refused)?;
        Ok((hello, greeting(&body[BODY..length]).to_vec()))
    }

    /// Reads a hello and tells how long it is; `None` when it is not whole.
    pub(crate) fn parse(bytes: &[u8]) -> Result<Option<(Self, usize)>, TransportError> {
        let Some((head, rest)) = bytes.split_first_chunk() else { return Ok(None) };
        let (version, length) = Self::check(head)?;
        let Some(found) = rest.get(..length) else { return Ok(None) };
        let mut body = [0; BODY_MAX];
        body[..length].copy_from_slice(found);
        Ok(Some((Self::decode(version, &body)?, HEAD + length)))
    }

    /// The latest version that the peer speaks, and the length of the body.
    fn check(head: &[u8; HEAD]) -> Result<(u16, usize), TransportError> {
        let malformed = |text: String| Err(TransportError::Handshake(text));
        if head[..MAGIC.len()] != MAGIC {
            return malformed("it does not begin as a hello does".to_owned());
        }
        let number = |at: usize| u16::from_le_bytes([head[at], head[at + 1]]);
        let version = number(MAGIC.len());
        if version < OLDEST {
            return Err(TransportError::Version { found: version, supported: VERSION });
        }
        let length = usize::from(number(MAGIC.len() + 2));
        if !(BODY..=BODY_MAX).contains(&length) {
            return malformed(format!("a hello of {length} bytes"));
        }
        Ok((version, length))
    }

    fn decode(version: u16, body: &[u8; BODY_MAX]) -> Result<Self, TransportError> {
        if u16::from_le_bytes([body[28], body[29]]) > VERSION {
            return Err(TransportError::Version { found: version, supported: VERSION });
        }
        let long = |at: usize| {
            let mut bytes = [0; 8];
            bytes.copy_from_slice(&body[at..at + 8]);
            u64::from_le_bytes(bytes)
        };
        let frame_max = u32::from_le_bytes([body[8], body[9], body[10], body[11]]);
        let least = Config::FRAME_BYTES_MIN;
        if (frame_max as usize) < least {
            let text =
                format!("the peer takes frames of {frame_max} bytes at most, where everybody takes {least}");
            return Err(TransportError::Handshake(text));
        }
        let over = (long(12), long(20));
        Ok(Self { incarnation: long(0), frame_max, over, version: version.min(VERSION) })
    }
}

/// The greeting at the start of what follows a hello's fields. Empty if there is no whole one.
fn greeting(rest: &[u8]) -> &[u8] {
    let Some((length, rest)) = rest.split_first_chunk() else { return &[] };
    rest.get(..usize::from(u16::from_le_bytes(*length))).unwrap_or_default()
}

/// Reads the number that the arbiter gave the link.
pub(crate) async fn read_link_id(stream: &mut RecvStream) -> Result<u64, HelloError> {
    let mut bytes = [0; 8];
    stream.read_exact(&mut bytes).await.map_err(HelloError::Stream)?;
    Ok(u64::from_le_bytes(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    const HELLO: Hello = Hello { incarnation: 7, frame_max: u32::MAX, over: (u64::MAX, 3), version: VERSION };

    fn read(bytes: &[u8]) -> Result<Hello, TransportError> {
        let (hello, taken) = Hello::parse(bytes)?.expect("it is whole");
        assert_eq!(taken, bytes.len());
        Ok(hello)
    }

    #[test]
    fn reads_back_and_skips_what_later_versions_add() {
        assert_eq!(read(&HELLO.encode()), Ok(HELLO));
        let mut longer = HELLO.encode();
        longer[MAGIC.len() + 2] += 3;
        longer.extend_from_slice(&[1, 2, 3]);
        assert_eq!(read(&longer), Ok(HELLO));
    }

    #[test]
    fn a_greeting_follows_the_fields_and_is_read_whole_or_not_at_all() {
        let bytes = HELLO.encode_with(&[7; GREETING_MAX]);
        assert_eq!(read(&bytes), Ok(HELLO));
        assert_eq!(greeting(&bytes[HEAD + BODY..]), [7; GREETING_MAX]);
        assert!(greeting(&bytes[HEAD + BODY..bytes.len() - 1]).is_empty());
        assert_eq!(HELLO.encode_with(&[]), HELLO.encode());
        assert_eq!(HELLO.encode_with(&[7; GREETING_MAX + 1]), HELLO.encode());
    }

    #[test]
    fn refuses_other_magic_versions_and_lengths() {
        for (at, byte) in [(0, b'S'), (MAGIC.len() + 2, 1), (MAGIC.len() + 3, 0xFF)] {
            let mut bytes = HELLO.encode();
            bytes[at] = byte;
            assert!(matches!(read(&bytes), Err(TransportError::Handshake(_))), "byte {at}");
        }
        let mut bytes = HELLO.encode();
        bytes[MAGIC.len()] = 1;
        assert_eq!(read(&bytes), Err(TransportError::Version { found: 1, supported: VERSION }));
    }

    #[test]
    fn a_later_version_is_welcome_if_it_speaks_this_one_too() {
        let later = |oldest: u16| {
            let mut bytes = HELLO.encode();
            bytes[MAGIC.len()] += 2;
            let end = bytes.len();
            bytes[end - 2..].copy_from_slice(&oldest.to_le_bytes());
            read(&bytes)
        };
        assert_eq!(later(VERSION), Ok(HELLO));
        let refused = TransportError::Version { found: VERSION + 2, supported: VERSION };
        assert_eq!(later(VERSION + 1), Err(refused));
    }
}
