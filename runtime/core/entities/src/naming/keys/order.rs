//! Finds the parts of keys that sort otherwise than their values, so that no range and no order depends on one.
//!
//! It looks at the bounds and the results of a read. Unlike a made-up key, those show every part of their type.

use std::any::type_name;
use std::ops::Bound;
use std::panic::catch_unwind;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::naming::keys::dates::DatedKey;
use crate::naming::keys::decoding::{KeyFlaws, flaws_of, rewrite_key};
use crate::naming::keys::encoding::KeyOrder;
use crate::naming::keys::parts::KeyError;
use crate::naming::keys::spelling::made_up_key;

/// [`flaws_of`] for one type.
pub(crate) type FlawsFn = fn(&[u8]) -> KeyFlaws;

/// Checks the keys that one read returns.
#[derive(Clone, Copy)]
pub(crate) struct OrderCheck {
    flaws_of: FlawsFn,
    /// The number of bytes with which all keys of the read begin. Their parts decide no order.
    shared_bytes: usize,
}

/// Fails if keys of this type have a part that is known to sort wrongly, also inside a struct.
pub(crate) fn check_key_type<K: Serialize + DeserializeOwned>() -> Result<(), KeyError> {
    KeyOrder::Checked.check(type_name::<K>())?;
    let flaws = catch_unwind(|| made_up_key(rewrite_key::<K>).map(|key| flaws_of::<K>(&key)));
    flaws.ok().flatten().and_then(|it| it.refused_type).map_or(Ok(()), Err)
}

impl OrderCheck {
    /// For the keys with a prefix of this length.
    pub(crate) const fn of_prefix(flaws_of: FlawsFn, prefix_bytes: usize) -> Self {
        Self { flaws_of, shared_bytes: prefix_bytes }
    }

    /// For those of its keys that lie between two bounds. Fails if the bytes between them are not the values between them.
    pub(crate) fn within(mut self, start: Bound<&DatedKey>, end: Bound<&DatedKey>) -> Result<Self, KeyError> {
        let [start, end] = [start, end].map(|bound| match bound {
            Bound::Included(key) | Bound::Excluded(key) => &key.bytes[..],
            Bound::Unbounded => &[][..],
        });
        let common_bytes = start.iter().zip(end).take_while(|(one, other)| one == other).count();
        self.shared_bytes = self.shared_bytes.max(common_bytes);
        for bound in [start, end] {
            self.refuse_flaws(bound, "range", "select each of its values with `equal` or `prefix`")?;
        }
        Ok(self)
    }

    /// Fails if the place of this key among the others may be wrong.
    pub(crate) fn check(self, key: &[u8]) -> Result<(), KeyError> {
        self.refuse_flaws(
            key,
            "order",
            "accept any order with `any_order` (`order=any` in a URL, `--any-order` in a command)",
        )
    }

    fn refuse_flaws(self, key: &[u8], result: &str, cure: &str) -> Result<(), KeyError> {
        let flaws = catch_unwind(|| (self.flaws_of)(key)).unwrap_or_default();
        if let Some(error) = flaws.refused_type {
            return Err(error);
        }
        match flaws.last_unsorted {
            Some((name, end)) if end > self.shared_bytes => Err(KeyError(format!(
                "the {result} depends on `{name}`, which sorts alphabetically and not by its values: use a number in the key, or {cure}"
            ))),
            Some(_) | None => Ok(()),
        }
    }
}
