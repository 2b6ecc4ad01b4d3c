//! A reader's place in the feed of one shard.

use std::fmt;
use std::str::FromStr;

use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use serde::{Deserialize, Serialize};

/// A reader's place in the feed of one kind in one shard. Store it as text. Offsets have no order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct FeedOffset {
    /// Names one unbroken history of the feed.
    pub(crate) era: u64,
    /// The position at which the segment with the last entry that was read begins.
    pub(crate) segment: u64,
    /// The bytes of the era that were read.
    pub(crate) position: u64,
    /// The id of the last state that was read, while further ones follow.
    pub(crate) copied: Option<String>,
}

/// A text is no [`FeedOffset`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this is no offset of a feed: give one unchanged, or none to begin from the states")]
#[non_exhaustive]
pub struct ParseOffsetError;

impl FeedOffset {
    /// Whether further states follow. Until then, the reader lacks some entities of the shard.
    #[must_use]
    pub const fn is_copying(&self) -> bool {
        self.copied.is_some()
    }
}

impl fmt::Display for FeedOffset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}-{:x}-{:x}", self.era, self.segment, self.position)?;
        let Some(id) = &self.copied else { return Ok(()) };
        write!(f, "-{}", HEXLOWER.encode(id.as_bytes()))
    }
}

impl FromStr for FeedOffset {
    type Err = ParseOffsetError;

    fn from_str(text: &str) -> Result<Self, ParseOffsetError> {
        parse(text).ok_or(ParseOffsetError)
    }
}

impl From<FeedOffset> for String {
    fn from(offset: FeedOffset) -> Self {
        offset.to_string()
    }
}

impl TryFrom<String> for FeedOffset {
    type Error = ParseOffsetError;

    fn try_from(text: String) -> Result<Self, ParseOffsetError> {
        text.parse()
    }
}

fn parse(text: &str) -> Option<FeedOffset> {
    let mut parts = text.splitn(4, '-');
    let mut number = || u64::from_str_radix(parts.next()?, 16).ok();
    let (era, segment, position) = (number()?, number()?, number()?);
    let copied = match parts.next() {
        Some(hex) => Some(String::from_utf8(HEXLOWER_PERMISSIVE.decode(hex.as_bytes()).ok()?).ok()?),
        None => None,
    };
    (segment <= position).then_some(FeedOffset { era, segment, position, copied })
}
