//! Percent-encoded text of paths and queries, decoded strictly: half an escape or bytes that are no UTF-8 are refused.

use std::borrow::Cow;

use actix_web::HttpRequest;
use percent_encoding::percent_decode_str;
use synod::internal::cluster::kv::{GROUP_KEYS, KEY_LIMIT, system_prefix};
use synod::services::kv::BadKey;

use crate::fault::Fault;
use crate::request::group_path;

/// The route of single keys, and what each of their paths begins with.
pub(crate) const KEYS: &str = "/kv/{key:.*}";
const KEY_PREFIX: &str = "/kv/";

/// The key that a request's path spells. It may contain slashes.
pub(crate) fn of(request: &HttpRequest) -> Result<String, Fault> {
    // Not the router's own match, which has decoded some escapes and not others.
    from_path(group_path::within(request).strip_prefix(KEY_PREFIX).unwrap_or_default())
}

/// The key of a register, which follows its store in a request's path.
pub(crate) fn of_register(request: &HttpRequest) -> Result<String, Fault> {
    from_path(group_path::below(request.uri().path()).strip_prefix('/').unwrap_or_default())
}

/// The same for a write.
pub(crate) fn to_write(request: &HttpRequest) -> Result<String, Fault> {
    let key = of(request)?;
    check_writable(&key)?;
    Ok(key)
}

/// Checks that a request does not write what the nodes themselves keep in the first map; nor in a group's, whose backup may become the first map
/// of another cluster.
pub fn check_writable(key: &str) -> Result<(), Fault> {
    let words = match system_prefix(key) {
        None => return Ok(()),
        Some(GROUP_KEYS) => {
            format!("keys that begin with {GROUP_KEYS} are the list of groups: change it by /groups")
        }
        Some(prefix) => format!("keys that begin with {prefix} are the system's own: only nodes write them"),
    };
    Err(Fault::Forbidden(words))
}

fn from_path(encoded: &str) -> Result<String, Fault> {
    // Three times the limit is the longest spelling of a key; nothing longer is decoded.
    if encoded.len() > 3 * KEY_LIMIT {
        return Err(malformed_key(&BadKey::TooLong { size: encoded.len() }));
    }
    let key = text(encoded).map_err(|reason| Fault::Malformed(format!("bad key: {reason}")))?;
    check(&key)?;
    Ok(key)
}

/// Checks the rules of keys.
pub fn check(key: &str) -> Result<(), Fault> {
    if key.is_empty() {
        return Err(malformed_key(&BadKey::Empty));
    }
    check_prefix(key)
}

/// Checks the rules of what keys may begin with: those of keys, and it may be empty.
pub(crate) fn check_prefix(prefix: &str) -> Result<(), Fault> {
    if prefix.len() > KEY_LIMIT {
        return Err(malformed_key(&BadKey::TooLong { size: prefix.len() }));
    }
    if prefix.chars().any(char::is_control) {
        return Err(malformed_key(&BadKey::ControlCharacter));
    }
    Ok(())
}

/// A parameter of the path. It has no control character, and a `/` only if its pattern is `{name:…}`: a right's key would shift otherwise.
pub(crate) fn parameter(request: &HttpRequest, name: &str) -> Result<String, Fault> {
    let found = request.match_info().get(name).ok_or("the path has no such parameter");
    let spans_segments = || request.match_pattern().is_some_and(|it| it.contains(&format!("{{{name}:")));
    // The router has decoded all escapes but those of `%`, `/` and `+`, and has replaced what is not UTF-8.
    let checked = text(request.uri().path()).and(found).and_then(text).and_then(|value| match value {
        _ if value.contains(char::is_control) => Err("it has a control character"),
        _ if value.contains('/') && !spans_segments() => Err("it has a /"),
        _ => Ok(value),
    });
    checked.map_err(|reason| Fault::Malformed(format!("bad {name}: {reason}")))
}

/// The UTF-8 text that is spelt.
pub(crate) fn text(encoded: &str) -> Result<String, &'static str> {
    String::from_utf8(bytes(encoded)?.into_owned()).map_err(|_| "it is not UTF-8")
}

/// The bytes that are spelt.
pub(crate) fn bytes(encoded: &str) -> Result<Cow<'_, [u8]>, &'static str> {
    let raw = encoded.as_bytes();
    let escape = |at: usize| raw.get(at + 1..at + 3).is_some_and(|hex| hex.iter().all(u8::is_ascii_hexdigit));
    let whole = raw.iter().enumerate().filter(|&(_, &byte)| byte == b'%').all(|(at, _)| escape(at));
    if whole {
        Ok(percent_decode_str(encoded).into())
    } else {
        Err("a % is not followed by two hexadecimal digits")
    }
}

fn malformed_key(rule: &BadKey) -> Fault {
    Fault::Malformed(format!("bad key: {rule}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_decoded_once() {
        assert_eq!(from_path("a/b%2Fc%20%C3%A4+%2541").unwrap(), "a/b/c ä+%41");
    }

    #[test]
    fn bad_keys_are_refused() {
        let long = "x".repeat(KEY_LIMIT + 1);
        for bad in ["", "%", "%4", "%zz", "%ff", "a%00b", "a%0Ab", &long] {
            assert!(from_path(bad).is_err(), "{bad:?}");
        }
        assert!(from_path(&"%C3%A4".repeat(KEY_LIMIT / 2)).is_ok());
    }
}
