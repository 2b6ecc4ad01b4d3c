//! Decodes values whose references belong to a node, and whose byte fields may be parts of the frame that brought them.

use std::panic::{AssertUnwindSafe, catch_unwind};

use serde::de::DeserializeOwned;

use super::codec::decode_frugally;
use super::codec_error::DecodeError;
use crate::frame_row::SharedSlice;
use crate::scope::{AnyNode, DecodeGuard};

/// Smaller frames are copied: a slice would keep the whole batch in memory, and counting references costs as much.
const SLICE_BYTES_MIN: usize = 1024;

/// Decodes values whose references belong to one node.
pub struct Decoder {
    node: Option<AnyNode>,
}

impl Decoder {
    pub fn new(node: AnyNode) -> Self {
        Self { node: Some(node) }
    }

    /// Decodes one value; references in it are bound, and its byte fields may be slices of what `body` is a part of.
    pub fn decode<'a, T: DeserializeOwned>(
        &mut self,
        body: impl Into<SharedSlice<'a>>,
        limit: usize,
    ) -> Result<T, DecodeError> {
        let body = body.into();
        let frame = (body.bytes.len() >= SLICE_BYTES_MIN).then(|| body.whole.clone());
        let _guard = DecodeGuard::enter(&mut self.node, frame);
        decode_frugally(body.bytes, limit)
    }

    /// The same for whoever handles many messages: a `Deserialize` that panics is the fault of this one, as if it had refused.
    pub fn decode_guarded<'a, T: DeserializeOwned>(
        &mut self,
        body: impl Into<SharedSlice<'a>>,
        limit: usize,
    ) -> Result<T, DecodeError> {
        // What is set around a decode is restored by a guard.
        catch_unwind(AssertUnwindSafe(|| self.decode(body, limit))).unwrap_or(Err(DecodeError::Panicked))
    }

    /// The same as [`Decoder::decode`] for a body that is no part of a frame: its byte fields are copies.
    pub fn decode_copied<T: DeserializeOwned>(
        &mut self,
        body: &[u8],
        limit: usize,
    ) -> Result<T, DecodeError> {
        let _guard = DecodeGuard::enter(&mut self.node, None);
        decode_frugally(body, limit)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::encoding::codec::decode;

    #[test]
    fn byte_fields_of_a_large_frame_are_slices_of_it() {
        #[derive(serde::Deserialize)]
        struct Message(#[serde(with = "crate::slice")] Bytes);
        let frame = Bytes::from([&[0xC5, 0x10, 0x00][..], &[7; 4096]].concat());
        let mut nobody = None;
        let inside = {
            let _guard = DecodeGuard::enter(&mut nobody, Some(frame.clone()));
            decode::<Message>(&frame, 1 << 20).unwrap().0
        };
        assert_eq!(inside.as_ptr(), frame[3..].as_ptr());
        let outside = decode::<Message>(&frame, 1 << 20).unwrap().0;
        assert_eq!(outside, inside);
        assert_ne!(outside.as_ptr(), inside.as_ptr(), "without the frame it is a copy");
    }

    /// An array of `count` elements that are all encoded alike, decoded with a limit of 128 KiB.
    fn alike<T: DeserializeOwned>(count: u32, element: &[u8]) -> Result<Vec<T>, DecodeError> {
        let bytes = [&[0xDD][..], &count.to_be_bytes(), &element.repeat(count as usize)].concat();
        Decoder { node: None }.decode(&Bytes::from(bytes), 128 << 10)
    }

    #[test]
    fn no_value_takes_many_times_the_memory_of_the_largest_message() {
        #[derive(Default, serde::Deserialize)]
        #[serde(default)]
        struct Idle {
            _times: [u64; 32],
        }
        #[derive(serde::Deserialize)]
        enum Word {
            Nothing,
            Much(#[expect(dead_code, reason = "only its size counts")] [u64; 12]),
        }
        const MANY: u32 = 100_000;
        assert!(alike::<String>(MANY, b"\xA0").is_err());
        assert!(alike::<Idle>(MANY, b"\x80").is_err());
        assert!(alike::<Box<Idle>>(MANY, b"\x80").is_err());
        assert!(alike::<Word>(MANY, b"\x00").is_err());
        assert_eq!(alike::<Word>(8_300, b"\xA7Nothing").map(|words| words.len()), Ok(8_300));
        // Short ones are not counted.
        assert_eq!(alike::<Idle>(8_300, b"\x80").map(|idle| idle.len()), Ok(8_300));
        // Numbers take a byte each at least, and a message may be full of them.
        assert_eq!(alike(MANY, b"\x07"), Ok(vec![7_u8; MANY as usize]));
        assert_eq!(alike(MANY, b"\xC3"), Ok(vec![true; MANY as usize]));
        assert_eq!(alike(MANY, b"\x07"), Ok(vec![7_u32; MANY as usize]));
        assert_eq!(alike(MANY, b"\x07"), Ok(vec![7_u64; MANY as usize]));
        assert_eq!(alike(MANY, b"\xC0"), Ok(vec![None::<u32>; MANY as usize]));
        assert_eq!(alike(MANY / 4, b"\xA2de"), Ok(vec!["de".to_owned(); MANY as usize / 4]));
    }
}
