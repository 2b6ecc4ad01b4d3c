//! The key spaces of rows, and ranges of keys.

use std::cmp::Ordering;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::naming::keys::parts::prefix_end;

/// Keys from this byte on are pinned: memory always has their rows.
const PINNED: u8 = 0x80;

/// The first byte of a key. It is stored, so a number never changes its meaning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum RowSpace {
    /// By entity. Its deletion or erasure removes them.
    Collections = 1,
    Indexes = 2,
    IndexKeys = 3,
    /// By the name of a declared unique value and the id of its owner: the claim that it holds.
    Claims = 8,
    /// By entity, collection and prefix, from format level 5 on.
    KeyLogs = 9,
    IndexHeads = PINNED,
    Transactions = PINNED + 1,
}

/// The keys from `start` up to `end`, without `end`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RowSpan {
    pub(crate) start: Bytes,
    pub(crate) end: Bytes,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RowOrder {
    Ascending,
    Descending,
}

impl RowSpace {
    pub(crate) fn key(self, parts: &[&[u8]]) -> Bytes {
        joined(&[&[self as u8]], parts)
    }

    /// A key that belongs to an entity. Without parts, it is the prefix of all such keys and of no others.
    pub(crate) fn key_of(self, entity: &str, parts: &[&[u8]]) -> Bytes {
        joined(&[&[self as u8], &(entity.len() as u16).to_be_bytes(), entity.as_bytes()], parts)
    }

    /// The inverse of [`RowSpace::key`].
    pub(crate) fn strip(self, key: &[u8]) -> Option<&[u8]> {
        key.strip_prefix(&[self as u8])
    }

    /// The inverse of [`RowSpace::key_of`].
    pub(crate) fn split(self, key: &[u8]) -> Option<(&str, &[u8])> {
        let (length, rest) = self.strip(key)?.split_first_chunk()?;
        let (entity, rest) = rest.split_at_checked(u16::from_be_bytes(*length).into())?;
        Some((std::str::from_utf8(entity).ok()?, rest))
    }
}

impl RowSpan {
    pub(crate) fn of_prefix(prefix: &[u8]) -> Self {
        // No space has the last byte.
        Self {
            start: Bytes::copy_from_slice(prefix),
            end: prefix_end(prefix).unwrap_or_else(|| vec![u8::MAX]).into(),
        }
    }

    pub(crate) fn of_key(key: &[u8]) -> Self {
        let end = joined(&[key], &[&[0]]);
        Self { start: end.slice(..key.len()), end }
    }

    pub(crate) fn of_collections(entity: &str) -> Self {
        Self::of_prefix(&RowSpace::Collections.key_of(entity, &[]))
    }

    pub(super) const fn pinned() -> Self {
        Self { start: Bytes::from_static(&[PINNED]), end: Bytes::from_static(&[u8::MAX]) }
    }

    /// The part that follows a key in this order.
    pub(crate) fn after(self, key: &[u8], order: RowOrder) -> Self {
        match order {
            RowOrder::Ascending => Self { start: self.start.max(Self::of_key(key).end), end: self.end },
            RowOrder::Descending => {
                Self { start: self.start, end: self.end.min(Bytes::copy_from_slice(key)) }
            }
        }
    }

    /// The part up to where `other` ends in this order.
    pub(crate) fn through(self, other: &Self, order: RowOrder) -> Self {
        match order {
            RowOrder::Ascending => Self { start: self.start, end: self.end.min(other.end.clone()) },
            RowOrder::Descending => Self { start: self.start.max(other.start.clone()), end: self.end },
        }
    }

    /// The part from there on.
    pub(super) fn behind(self, other: &Self, order: RowOrder) -> Self {
        match order {
            RowOrder::Ascending => Self { start: self.start.max(other.end.clone()), end: self.end },
            RowOrder::Descending => Self { start: self.start, end: self.end.min(other.start.clone()) },
        }
    }

    pub(crate) fn within(&self, other: &Self) -> Self {
        Self { start: (&self.start).max(&other.start).clone(), end: (&self.end).min(&other.end).clone() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.start >= self.end
    }
}

impl RowOrder {
    pub(crate) const fn reversed(self) -> Self {
        match self {
            Self::Ascending => Self::Descending,
            Self::Descending => Self::Ascending,
        }
    }

    /// `Less` if a scan reaches `one` first.
    pub(super) fn compare(self, one: &[u8], other: &[u8]) -> Ordering {
        match self {
            Self::Ascending => one.cmp(other),
            Self::Descending => other.cmp(one),
        }
    }

    /// Ascending items in this order.
    pub(super) fn arrange<T>(self, mut items: impl DoubleEndedIterator<Item = T>) -> impl Iterator<Item = T> {
        std::iter::from_fn(move || match self {
            Self::Ascending => items.next(),
            Self::Descending => items.next_back(),
        })
    }
}

/// Whether `start` is the only key before `end`.
pub(super) fn is_one_key(start: &[u8], end: &[u8]) -> bool {
    matches!(end.strip_prefix(start), Some([0]))
}

pub(super) fn is_pinned_key(key: &[u8]) -> bool {
    key.first() >= Some(&PINNED)
}

fn joined(head: &[&[u8]], parts: &[&[u8]]) -> Bytes {
    let mut key = Vec::with_capacity(head.iter().chain(parts).map(|part| part.len()).sum());
    head.iter().chain(parts).for_each(|part| key.extend_from_slice(part));
    key.into()
}
