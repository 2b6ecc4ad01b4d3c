//! The rules for the keys of registers.

use bytes::Bytes;

use crate::services::registers::error::{RegisterCause, RegisterError};

/// Maximum size of a key in bytes.
const KEY_LIMIT: usize = 1_024;

/// The key that a user gives: 1 to 1,024 bytes without control characters.
pub(super) fn checked(key: &str) -> Result<Bytes, RegisterError> {
    check(key.as_bytes())?;
    Ok(Bytes::copy_from_slice(key.as_bytes()))
}

/// The same for one that came from another node.
pub(super) fn check(key: &[u8]) -> Result<(), RegisterError> {
    let bad = if key.is_empty() {
        "it is empty".to_owned()
    } else if key.len() > KEY_LIMIT {
        format!("{} bytes exceed the limit of {KEY_LIMIT}", key.len())
    } else if std::str::from_utf8(key).is_ok_and(|key| !key.chars().any(char::is_control)) {
        return Ok(());
    } else {
        "it holds a control character".to_owned()
    };
    Err(RegisterError::not_executed(RegisterCause::BadKey(bad)))
}
