//! [`Principal`]: the verified identity of a caller, and its form in a message.
//!
//! Three rules keep clients from choosing one. A kind that takes it is closed to them. No JSON decodes as one.
//! Nor do bytes that a client may have written: see [`DecodeRefusals`].

use std::fmt;
use std::io::{Cursor, Write};

use bytes::{Buf, Bytes};
use ring::digest::{Context, SHA256};
use serde::de::{Error, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use synod_actors::actor::CallRules;
use synod_wire::scope::DecodeRefusals;
use synod_wire::{Schema, Wire, decode, encode_body, entries, is_map, text};

/// The name that `#[entity]` gives the field. No parameter can have it.
const FIELD: &str = "@caller";
const NIL: u8 = 0xC0;
const MAP_32: u8 = 0xDF;

/// The user or client whose token was verified. A method or workflow of an entity takes it as `#[caller] caller: Principal`.
///
/// It has no `Deserialize`, so it cannot be part of a request, a signal or a state. Store its [`id`](Principal::id).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Principal {
    issuer: String,
    subject: String,
}

/// The field of a parameter with `#[caller]`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CallerField(pub Principal);

struct CallerVisitor;

/// Lets a program build a message with a caller, as a named reminder needs.
impl From<Principal> for CallerField {
    fn from(caller: Principal) -> Self {
        Self(caller)
    }
}

impl Principal {
    /// For tests, and for code that acts for a user. It verifies nothing.
    #[must_use]
    pub fn new(issuer: impl Into<String>, subject: impl Into<String>) -> Self {
        Self { issuer: issuer.into(), subject: subject.into() }
    }

    /// 32 hexadecimal digits that identify it among the users of all issuers. They never change, and are `{caller}` in a route.
    #[must_use]
    pub fn id(&self) -> String {
        caller_id(self.id_words())
    }

    /// These rules, with this caller for the histories of entities.
    #[doc(hidden)]
    #[must_use]
    pub fn named_in(&self, rules: CallRules) -> CallRules {
        CallRules { caller: Some(self.id_words()), ..rules }
    }

    /// The JWT's `iss`, `synod:token` for a client of a token file, or `synod:trial` for the trial sign-in.
    #[must_use]
    pub fn issuer(&self) -> &str {
        &self.issuer
    }

    /// The JWT's `sub`, or the client's name. Another issuer may give it to another user, so compare [ids](Principal::id).
    #[must_use]
    pub fn subject(&self) -> &str {
        &self.subject
    }

    /// An encoded message with this caller. `None` unless the message is a map or nil.
    #[doc(hidden)]
    #[must_use]
    pub fn added_to(&self, message: &[u8]) -> Option<Bytes> {
        if !is_map(message) && message != [NIL] {
            return None;
        }
        let (name, value) = (encode_body(&FIELD), encode_body(&CallerField(self.clone())));
        let others = || entries(message).filter(|(key, _)| text(key) != Some(FIELD));
        let mut map = vec![MAP_32];
        map.extend(u32::try_from(others().count() + 1).ok()?.to_be_bytes());
        for part in others().flat_map(<[_; 2]>::from).chain([&name[..], &value[..]]) {
            map.extend_from_slice(part);
        }
        Some(map.into())
    }

    /// The caller in an encoded message whose method takes one.
    pub(crate) fn in_message(message: &[u8]) -> Option<Self> {
        let (_, value) = entries(message).find(|(key, _)| is_map(message) && text(key) == Some(FIELD))?;
        Self::unpacked(&decode::<Bytes>(value, usize::MAX).ok()?)
    }

    /// The first half of the SHA-256 of the packed form, without an allocation.
    fn id_words(&self) -> [u32; 4] {
        let (mut context, mut length) = (Context::new(&SHA256), Cursor::new([0_u8; 21]));
        write!(length, "{}:", self.issuer.len()).expect("a length has at most 20 digits");
        context.update(&length.get_ref()[..length.position() as usize]);
        context.update(self.issuer.as_bytes());
        context.update(self.subject.as_bytes());
        let hash = context.finish();
        let mut rest: &[u8] = hash.as_ref();
        std::array::from_fn(|_| rest.get_u32())
    }

    /// It is stored, so it never changes.
    fn packed(&self) -> String {
        format!("{}:{}{}", self.issuer.len(), self.issuer, self.subject)
    }

    fn unpacked(bytes: &[u8]) -> Option<Self> {
        let (length, both) = str::from_utf8(bytes).ok()?.split_once(':')?;
        both.split_at_checked(length.parse().ok()?).map(|(issuer, subject)| Self::new(issuer, subject))
    }
}

/// The text of [`Principal::id`].
pub(crate) fn caller_id(words: [u32; 4]) -> String {
    format!("{:032x}", words.iter().fold(0_u128, |id, word| (id << 32) | u128::from(*word)))
}

impl Wire for CallerField {
    fn describe(schema: &mut Schema) {
        schema.caller();
    }
}

impl Serialize for CallerField {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.0.packed().as_bytes())
    }
}

impl<'de> Deserialize<'de> for CallerField {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // Asked for bytes, a format of text would give those of a string.
        deserializer.deserialize_any(CallerVisitor).map(Self)
    }
}

impl Visitor<'_> for CallerVisitor {
    type Value = Principal;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a verified caller, which no request can set")
    }

    fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<Principal, E> {
        if DecodeRefusals::current().callers {
            return Err(E::custom("its caller was not verified"));
        }
        Principal::unpacked(bytes).ok_or_else(|| E::custom("the caller is malformed"))
    }
}
