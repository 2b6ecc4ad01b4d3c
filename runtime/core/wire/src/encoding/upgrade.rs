//! Replaces earlier versions of a struct anywhere inside an encoded value.
//!
//! The value's type is asked to read it. A struct announces its fields before it can fail, which shows where the type expects it.

use std::borrow::Cow;
use std::panic::{AssertUnwindSafe, catch_unwind};

use bytes::Bytes;
use serde::de::DeserializeOwned;

use super::codec::decode_declared;
use super::declaration::Declaration;
use super::probe::is_map;
use super::scan::first_value;
use super::tokens::NIL;
use super::unknown_fields::is_alike;

/// Maximum memory of a value that is read, in bytes.
const MEMORY_BYTES_MAX: usize = 256 << 20;
/// Maximum number of bytes that are read for one value. Each replacement reads it again.
const READ_BYTES_MAX: usize = 64 << 20;

/// Lists the structs that one type reads in a value, up to the first error. Says whether there was none.
#[derive(Clone, Copy)]
pub struct StructFinder(fn(&[u8], &mut Vec<Declaration>) -> bool);

/// A struct that has earlier versions.
#[derive(Clone, Copy)]
pub struct StructUpgrade {
    pub finder: StructFinder,
    /// `None` unless the bytes are of an earlier version.
    pub convert: fn(&[u8]) -> Option<Bytes>,
}

impl StructFinder {
    pub const fn of<T: DeserializeOwned>() -> Self {
        Self(|bytes, found| decode_declared::<T>(bytes, MEMORY_BYTES_MAX, found).is_some())
    }

    /// The value with the present version of each of these structs.
    pub fn upgrade<'a>(
        self,
        value: &'a Bytes,
        upgrades: &[StructUpgrade],
    ) -> Result<Cow<'a, Bytes>, &'static str> {
        if upgrades.is_empty() {
            return Ok(Cow::Borrowed(value));
        }
        let replaced = catch_unwind(AssertUnwindSafe(|| self.replace_all(value.clone(), upgrades)));
        replaced.unwrap_or(Err("the conversion of an earlier version panicked")).map(Cow::Owned)
    }

    /// Whether the value has a map in the place of the struct `part`, which that cannot read.
    pub fn has_unreadable(self, value: &[u8], part: Self) -> bool {
        self.maps_of(value, part).into_iter().any(|bytes| !part.reads(bytes))
    }

    /// The maps that the value has in the place of the struct `part`.
    pub fn maps_of(self, value: &[u8], part: Self) -> Vec<&[u8]> {
        let fields = part.fields();
        let found = self.find(value).0.into_iter().filter(|it| !it.is_enum && Some(it.names) == fields);
        let parts = found.filter_map(|it| {
            value.get(it.address.wrapping_sub(value.as_ptr().addr())..).and_then(first_value)
        });
        parts.filter(|bytes| is_map(bytes)).collect()
    }

    fn replace_all(self, mut value: Bytes, upgrades: &[StructUpgrade]) -> Result<Bytes, &'static str> {
        let fields = Vec::from_iter(upgrades.iter().map(|it| it.finder.fields()));
        let ((mut found, mut is_read), mut next, mut read_bytes) = (self.find(&value), 0, 0);
        while let Some(Declaration { address, names, .. }) = found.get(next).copied() {
            next += 1;
            let start = address.wrapping_sub(value.as_ptr().addr());
            let Some(old) = value.get(start..).and_then(first_value) else { continue };
            let alike = upgrades.iter().zip(&fields).filter(|(_, own)| **own == Some(names));
            // Another struct may have the same names. It shows by reading what the upgraded one cannot.
            let is_passed = is_read || found.last().is_some_and(|it| it.address >= address + old.len());
            let alike = alike.filter(|(it, _)| !is_passed || it.finder.reads(old));
            let converted = Vec::from_iter(alike.filter_map(|(it, _)| (it.convert)(old)));
            let Some(new) = converted.first() else { continue };
            if converted.iter().any(|other| !is_alike(other, new)) {
                return Err("it has an earlier version that fits two types of states");
            }
            read_bytes += value.len();
            if read_bytes > READ_BYTES_MAX {
                return Err("it has too many states of an earlier version");
            }
            let replaced = [&value[..start], &new[..], &value[start + old.len()..]].concat();
            value = replaced.into();
            (found, is_read) = self.find(&value);
        }
        Ok(value)
    }

    fn fields(self) -> Option<&'static [&'static str]> {
        self.find(&[NIL]).0.first().map(|it| it.names)
    }

    fn reads(self, value: &[u8]) -> bool {
        self.find(value).1
    }

    fn find(self, value: &[u8]) -> (Vec<Declaration>, bool) {
        let mut found = Vec::new();
        // The decode that follows reports a panic.
        let is_read = catch_unwind(AssertUnwindSafe(|| self.0(value, &mut found))).unwrap_or(false);
        (found, is_read)
    }
}

#[cfg(test)]
mod tests {
    use serde::{Deserialize, Serialize};

    use super::*;
    use crate::encoding::codec::encode_named;

    #[derive(Serialize, Deserialize)]
    struct Price<T> {
        amount: T,
    }

    #[test]
    fn another_struct_with_the_same_names_is_not_converted() {
        let upgrades = [StructUpgrade {
            finder: StructFinder::of::<Price<String>>(),
            convert: |_| encode_named(&Price { amount: "new" }, None),
        }];
        let stored =
            encode_named(&(Price { amount: 1 }, Price { amount: 2 }, Price { amount: 3 }), None).unwrap();
        let value = StructFinder::of::<(Price<u8>, Price<String>, Price<u8>)>().upgrade(&stored, &upgrades);
        let (first, state, last): (Price<u8>, Price<String>, Price<u8>) =
            crate::encoding::codec::decode(&value.unwrap(), usize::MAX).unwrap();
        assert_eq!((first.amount, state.amount.as_str(), last.amount), (1, "new", 3));
    }
}
