//! The reply to a request, on its way from the link to the caller.
//!
//! A short body travels by value: what the link's thread and the asker's would both count references to, they would wait for.

use std::ops::Deref;

use bytes::Bytes;
use synod_wire::error::AskError;

/// The answer's body, or why there is none.
pub(crate) type ReplyResult = Result<ReplyBody, AskError>;

/// Longer ones stay where they came.
const SHORT: usize = 119;

/// The body of an answer.
#[derive(Clone, Debug)]
pub(crate) enum ReplyBody {
    /// So many of these bytes.
    Short(u8, [u8; SHORT]),
    /// A part of what came with it.
    Whole(Bytes),
}

impl ReplyBody {
    /// The body that these bytes are.
    pub(crate) fn of(bytes: Bytes) -> Self {
        if bytes.len() > SHORT {
            return Self::Whole(bytes);
        }
        let mut short = [0; SHORT];
        short[..bytes.len()].copy_from_slice(&bytes);
        Self::Short(bytes.len() as u8, short)
    }

    /// The bytes, for somebody who keeps them.
    pub(crate) fn into_bytes(self) -> Bytes {
        match self {
            Self::Short(length, bytes) => Bytes::copy_from_slice(&bytes[..usize::from(length)]),
            Self::Whole(bytes) => bytes,
        }
    }
}

impl Deref for ReplyBody {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            Self::Short(length, bytes) => &bytes[..usize::from(*length)],
            Self::Whole(bytes) => bytes,
        }
    }
}

impl PartialEq for ReplyBody {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl Eq for ReplyBody {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_body_of_any_length_is_what_it_was() {
        for length in [0, 1, SHORT, SHORT + 1, 5_000] {
            let bytes: Bytes = (0..length).map(|at| at as u8).collect::<Vec<_>>().into();
            let body = ReplyBody::of(bytes.clone());
            assert_eq!(body[..], bytes[..]);
            assert_eq!(body.into_bytes(), bytes);
        }
        assert_ne!(ReplyBody::of(Bytes::from_static(b"ab")), ReplyBody::of(Bytes::from_static(b"a")));
    }
}
