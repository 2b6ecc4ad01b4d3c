//! Byte fields without a copy: `#[serde(with = "synod::wire::slice")]` on a field of type `Bytes`.
//!
//! A large frame that arrives is one piece of memory; such a field becomes a slice of it. Anywhere else, and in small frames,
//! the bytes are copied. A large message is sent without a copy of such a field. What is written is the same as without.
//! Write the whole path: a type whose field names another one travels as a named map.

use std::fmt;

use bytes::Bytes;
use serde::de::{Error, SeqAccess, Unexpected, Visitor};
use serde::{Deserializer, Serializer};

use super::encoding::gather::FIELD_BYTES_MIN;
use crate::scope::{DecodeGuard, DecodeRefusals, slice_of_frame};

/// Writes the bytes.
///
/// # Errors
/// Those of the serializer.
pub fn serialize<S: Serializer>(bytes: &Bytes, serializer: S) -> Result<S::Ok, S::Error> {
    if bytes.len() < FIELD_BYTES_MIN {
        return serializer.serialize_bytes(bytes);
    }
    // For `slice_of_field`, which the writer may call.
    let mut nobody = None;
    let _guard = DecodeGuard::enter(&mut nobody, Some(bytes.clone()));
    serializer.serialize_bytes(bytes)
}

/// Reads the bytes, as a slice of the frame where there is one.
///
/// # Errors
/// Those of the deserializer.
pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Bytes, D::Error> {
    struct Slice;
    impl<'de> Visitor<'de> for Slice {
        type Value = Bytes;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("bytes")
        }

        fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<Bytes, E> {
            Ok(slice_of_frame(bytes).unwrap_or_else(|| Bytes::copy_from_slice(bytes)))
        }

        fn visit_byte_buf<E: Error>(self, bytes: Vec<u8>) -> Result<Bytes, E> {
            Ok(Bytes::from(bytes))
        }

        // The form in a request of JSON.
        fn visit_seq<A: SeqAccess<'de>>(self, mut numbers: A) -> Result<Bytes, A::Error> {
            if DecodeRefusals::current().json_forms {
                return Err(Error::invalid_type(Unexpected::Seq, &self));
            }
            let mut bytes = Vec::<u8>::new();
            while let Some(byte) = numbers.next_element()? {
                bytes.push(byte);
            }
            Ok(bytes.into())
        }
    }
    deserializer.deserialize_bytes(Slice)
}

/// The part of the large byte field under way that is `bytes`, without a copy; `None` when they are small, or not of it.
pub fn slice_of_field(bytes: &[u8]) -> Option<Bytes> {
    if bytes.len() < FIELD_BYTES_MIN { None } else { slice_of_frame(bytes) }
}
