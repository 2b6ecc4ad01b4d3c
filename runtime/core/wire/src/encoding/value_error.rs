//! The deserializer's error, which also tells what a type expected in place of a probe.
//!
//! Inside `flatten`, `tag` and `untagged`, serde reads from its own buffer, and may drop errors. But it still creates them here.

use std::fmt::Display;

use serde::de::{Expected, Unexpected};

use crate::scope::replace_expectations;

/// Replaces a value. Few types accept a float.
pub(crate) const VALUE_PROBE: f64 = -7_305_918.264_173;
/// Replaces a key. A struct refuses a float there.
pub(crate) const KEY_PROBE: u64 = 0xF3A9_61C7_5D0B_8E24;
/// Replaces a text that seems to be bytes.
pub(crate) const BYTES_PROBE: &[u8] = b"\xFF\xA9\x61\xC7";

#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Error(Box<str>);

impl serde::de::Error for Error {
    #[cold]
    fn custom<T: Display>(message: T) -> Self {
        Self(message.to_string().into_boxed_str())
    }

    #[cold]
    fn invalid_type(found: Unexpected<'_>, expected: &dyn Expected) -> Self {
        if matches!(
            found,
            Unexpected::Float(VALUE_PROBE) | Unexpected::Unsigned(KEY_PROBE) | Unexpected::Bytes(BYTES_PROBE)
        ) && let Some(mut expectations) = replace_expectations(None)
        {
            expectations.push(expected.to_string());
            replace_expectations(Some(expectations));
        }
        Self::custom(format_args!("invalid type: {found}, expected {expected}"))
    }
}

/// What each visitor that has refused a probe expected, such as `a string`. `read` must not panic.
pub(crate) fn expectations_during(read: impl FnOnce()) -> Vec<String> {
    replace_expectations(Some(Vec::new()));
    read();
    replace_expectations(None).unwrap_or_default()
}
