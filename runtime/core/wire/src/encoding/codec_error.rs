//! The errors of encoding and decoding.

use rmp_serde::decode::Error::{LengthMismatch, TypeMismatch};
use serde::de::Error as _;

use crate::encoding::value_error::Error;

/// Why bytes are not a value of the type asked for. Nothing was taken from them.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum DecodeError {
    /// There are more bytes than the reader accepts.
    #[error("{size} bytes exceed the limit of {limit}")]
    TooLong {
        /// The size, in bytes.
        size: usize,
        /// The limit, in bytes.
        limit: usize,
    },
    /// The parts of the value take more memory than the reader gives it.
    #[error("its value would take more than {limit} bytes")]
    TooLarge {
        /// The limit, in bytes.
        limit: usize,
    },
    /// Arrays and maps are nested too deeply.
    #[error("nested deeper than {limit} levels")]
    TooDeep {
        /// The limit, in levels.
        limit: usize,
    },
    /// A length claims more than there is.
    #[error("a length claims more bytes than there are")]
    Truncated,
    /// A byte that MessagePack does not use.
    #[error("not MessagePack")]
    Malformed,
    /// Bytes follow the value.
    #[error("{excess} bytes follow the value")]
    Trailing {
        /// How many.
        excess: usize,
    },
    /// The bytes are well formed and of another type; the text names the difference.
    #[error("{0}")]
    Mismatch(String),
    /// The type's own `Deserialize` panicked.
    #[error("its `Deserialize` panicked")]
    Panicked,
}

/// Why a value cannot be written: its `Serialize` refused. Nothing was appended.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the value cannot be encoded: {0}")]
pub struct EncodeError(pub String);

/// Why a value was not written within a bound. Nothing was appended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unwritten {
    /// It takes more bytes.
    TooLarge,
    /// Its `Serialize` refused.
    Refused(EncodeError),
}

#[cold]
pub(crate) fn wrong_marker(marker: u8) -> Error {
    Error::custom(TypeMismatch(marker.into()))
}

#[cold]
pub(crate) fn wrong_length(length: u32) -> Error {
    Error::custom(LengthMismatch(length))
}

#[cold]
pub(crate) fn over_budget() -> Error {
    Error::custom("its value takes too much memory")
}
