//! The key of a slot. A short one needs no allocation, and a comparison then follows no pointer.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::hash::{Hash, Hasher};
use std::ops::Deref;

/// Maximum length of a name that needs no allocation.
const INLINE_BYTES_MAX: usize = 22;

/// The name of a record. It sorts as its text, and a map finds it by the bytes of that.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum SlotName {
    /// The length, and the bytes followed by zeros.
    Inline(u8, [u8; INLINE_BYTES_MAX]),
    Boxed(Box<str>),
}

impl SlotName {
    /// `None` for a long name.
    #[inline]
    fn inline(name: &str) -> Option<Self> {
        let mut bytes = [0; INLINE_BYTES_MAX];
        bytes.get_mut(..name.len())?.copy_from_slice(name.as_bytes());
        Some(Self::Inline(name.len() as u8, bytes))
    }

    /// Its bytes. Reading it as text would also check them for UTF-8.
    #[inline]
    pub(super) fn as_slice(&self) -> &[u8] {
        match self {
            Self::Inline(length, bytes) => &bytes[..usize::from(*length)],
            Self::Boxed(name) => name.as_bytes(),
        }
    }
}

impl From<&str> for SlotName {
    fn from(name: &str) -> Self {
        Self::inline(name).unwrap_or_else(|| Self::Boxed(name.into()))
    }
}

impl Deref for SlotName {
    type Target = str;

    fn deref(&self) -> &str {
        match self {
            Self::Inline(..) => std::str::from_utf8(self.as_slice()).expect("it was made of a text"),
            Self::Boxed(name) => name,
        }
    }
}

impl Borrow<[u8]> for SlotName {
    #[inline]
    fn borrow(&self) -> &[u8] {
        self.as_slice()
    }
}

impl Hash for SlotName {
    #[inline]
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.as_slice().hash(state);
    }
}

impl Ord for SlotName {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        match (self, other) {
            (Self::Inline(length, bytes), Self::Inline(other_length, other_bytes)) => {
                (words_of(bytes), length).cmp(&(words_of(other_bytes), other_length))
            }
            _ => self.as_slice().cmp(other.as_slice()),
        }
    }
}

impl PartialOrd for SlotName {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// Two numbers that sort like the bytes, and are compared without a call. They overlap.
#[inline]
fn words_of(bytes: &[u8; INLINE_BYTES_MAX]) -> (u128, u64) {
    let (first, last) = bytes.first_chunk().zip(bytes.last_chunk()).expect("there are enough bytes");
    (u128::from_be_bytes(*first), u64::from_be_bytes(*last))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_and_long_names_sort_as_their_texts() {
        let mut texts =
            ["\0", "a", "é"].map(|it| [0, 1, 11, 12, 22, 23].map(|count| it.repeat(count))).concat();
        texts.extend((0..24).flat_map(|at| ["\0", "ba", "ac"].map(|end| "a".repeat(at) + end)));
        for text in &texts {
            let name = SlotName::from(text.as_str());
            assert_eq!(&*name, text);
            for other in &texts {
                assert_eq!(name.cmp(&other.as_str().into()), text.cmp(other));
            }
        }
    }
}
