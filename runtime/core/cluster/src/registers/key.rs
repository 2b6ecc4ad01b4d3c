//! The rules for the keys of registers.

use bytes::Bytes;

use crate::registers::error::{RegisterCause, RegisterError};

/// The register that is read to see whether a store answers.
pub(super) const PROBE_KEY: &str = "synod-probe";
/// Maximum size of a key in bytes.
const KEY_LIMIT: usize = 1_024;

/// Stands before and after a namespace. It is a control character, so no key of a user has it.
const SEPARATOR: u8 = 0x1f;

/// The stored form of a key that a user gives: 1 to 1,024 bytes without control characters.
pub(super) fn checked(prefix: &[u8], key: &str) -> Result<Bytes, RegisterError> {
    check(key.as_bytes())?;
    Ok([prefix, key.as_bytes()].concat().into())
}

/// The bytes before all keys of a namespace.
pub(super) fn prefix_of(namespace: &str) -> Result<Bytes, RegisterError> {
    check(namespace.as_bytes())?;
    Ok([&[SEPARATOR][..], namespace.as_bytes(), &[SEPARATOR][..]].concat().into())
}

/// The prefix of a namespace, and the least text above all its stored keys.
pub(super) fn bounds_of(namespace: &str) -> (String, String) {
    let (separator, next) = (char::from(SEPARATOR), char::from(SEPARATOR + 1));
    (format!("{separator}{namespace}{separator}"), format!("{separator}{namespace}{next}"))
}

/// Checks a key from another member, which may have a namespace.
pub(super) fn check_stored(key: &[u8]) -> Result<(), RegisterError> {
    match key.strip_prefix(&[SEPARATOR]) {
        Some(rest) => rest.splitn(2, |byte| *byte == SEPARATOR).try_for_each(check),
        None => check(key),
    }
}

/// Checks a key without a namespace.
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
