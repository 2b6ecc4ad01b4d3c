//! Digests, keys and signatures, and the trait through which a signature scheme is supplied.
//!
//! Not a scheme itself: production supplies Ed25519, and simulations a cheap substitute.

use std::fmt;

use serde::de::{Error, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use sha2::{Digest as _, Sha256};

/// A byte array that is encoded as bytes and printed in hexadecimal.
macro_rules! byte_array {
    ($(#[$doc:meta])* $name:ident, $length:literal) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(pub [u8; $length]);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0[..4].iter().try_for_each(|byte| write!(f, "{byte:02x}"))
            }
        }

        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                match serializer.is_human_readable() {
                    true => serializer.collect_str(self),
                    false => serializer.serialize_bytes(&self.0),
                }
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                match deserializer.is_human_readable() {
                    true => deserializer.deserialize_str(ArrayVisitor).map(Self),
                    false => deserializer.deserialize_bytes(ArrayVisitor).map(Self),
                }
            }
        }
    };
}

byte_array!(
    /// A SHA-256 digest.
    Hash256,
    32
);
byte_array!(
    /// The public key of a member or a client.
    PublicKey,
    32
);
byte_array!(
    /// A signature of a digest.
    Signature,
    64
);

/// A signature scheme with one secret key. Signing is deterministic, and all members accept the same signatures.
pub trait Signatures: fmt::Debug + Send + Sync + 'static {
    /// The key that verifies what [`Signatures::sign`] signs.
    fn public_key(&self) -> PublicKey;

    /// Signs a digest with the secret key.
    fn sign(&self, digest: &Hash256) -> Signature;

    /// Whether `signature` is that of `key` for `digest`. Does not use the secret key.
    fn verify(&self, key: &PublicKey, digest: &Hash256, signature: &Signature) -> bool;
}

/// Computes the digest of a sequence of fields. The purpose comes first and lengths are included, so that no two values share an encoding.
pub(super) struct FieldHasher(Sha256);

impl FieldHasher {
    pub(super) fn new(purpose: &str) -> Self {
        Self(Sha256::new()).bytes(purpose.as_bytes())
    }

    pub(super) fn number(self, number: u64) -> Self {
        self.array(&number.to_le_bytes())
    }

    pub(super) fn array<const N: usize>(mut self, array: &[u8; N]) -> Self {
        self.0.update(array);
        self
    }

    pub(super) fn bytes(self, bytes: &[u8]) -> Self {
        let mut hasher = self.number(bytes.len() as u64);
        hasher.0.update(bytes);
        hasher
    }

    pub(super) fn list<T>(self, items: &[T], add: impl FnMut(Self, &T) -> Self) -> Self {
        items.iter().fold(self.number(items.len() as u64), add)
    }

    pub(super) fn finish(self) -> Hash256 {
        Hash256(self.0.finalize().into())
    }
}

struct ArrayVisitor<const N: usize>;

impl<const N: usize> Visitor<'_> for ArrayVisitor<N> {
    type Value = [u8; N];

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{N} bytes")
    }

    fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<Self::Value, E> {
        bytes.try_into().map_err(|_| E::invalid_length(bytes.len(), &self))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Self::Value, E> {
        let digit = |digit: u8| char::from(digit).to_digit(16);
        let byte = |pair: &[u8]| u8::try_from(digit(pair[0])? * 16 + digit(*pair.get(1)?)?).ok();
        let bytes: Option<Vec<u8>> = text.as_bytes().chunks(2).map(byte).collect();
        let array = bytes.and_then(|bytes| <[u8; N]>::try_from(bytes).ok());
        array.ok_or_else(|| E::custom(format!("expected {} hexadecimal digits", 2 * N)))
    }
}
