//! Gives the first parts of a key the spelling that its type stores, such as small letters for a UUID.
//!
//! A type reads and writes only whole keys. So the missing parts are made up, and cut off afterwards.

use std::panic::catch_unwind;

use crate::naming::keys::dates::DatedKey;
use crate::naming::keys::decoding::{KeyReading, RewriteKeyFn};
use crate::naming::keys::parts::{KeyPart, last_parts, parts_of};

/// A missing part is the first of these that its type accepts. Numbers, booleans and bytes are converted from texts.
const MADE_UP_TEXTS: [&str; 12] = [
    "1",
    "2000-01-01",
    "2000-01-01T00:00:00",
    "00000000-0000-4000-8000-000000000000",
    "true",
    "00:00:00.0",
    "2000-01-01T00:00:00Z",
    "2000-01-01 00:00:00.0",
    "2000-01-01T00:00:00+01:00[+01:00]",
    "PT1S",
    "127.0.0.1",
    "name@example.com",
];
/// Maximum number of parts that are made up.
const MADE_UP_MAX: usize = 32;

/// `None` if the type refuses the prefix or all made-up parts, or panics.
pub(crate) fn respelled(rewrite: RewriteKeyFn, prefix: &[u8]) -> Option<DatedKey> {
    catch_unwind(|| respell(rewrite, prefix)).ok()?
}

/// Some key of the type, as the type writes it. `None` if it refuses all made-up parts.
pub(super) fn made_up_key(rewrite: RewriteKeyFn) -> Option<Vec<u8>> {
    completed(rewrite, &[]).map(|(key, _)| key.bytes)
}

/// The number of parts in each value of a type. A type that refuses all made-up parts checks a text, which is one.
pub(crate) fn part_count(rewrite: RewriteKeyFn) -> usize {
    let key = std::panic::catch_unwind(|| made_up_key(rewrite)).ok().flatten();
    key.map_or(1, |key| parts_of(&key).count())
}

fn respell(rewrite: RewriteKeyFn, prefix: &[u8]) -> Option<DatedKey> {
    let (whole, made_up) = completed(rewrite, prefix)?;
    if made_up == 0 {
        return Some(whole);
    }
    // A type that sorts its parts may have moved a made-up one to the front. The second pass shows that these stay at the end.
    let tail = last_parts(&whole.bytes, made_up)?;
    let KeyReading::Whole(mut key) = rewrite(&[prefix, tail].concat()).ok()? else { return None };
    let length = key.bytes.strip_suffix(tail)?.len();
    key.bytes.truncate(length);
    key.dates.retain(|at| *at <= length);
    Some(key)
}

/// A whole key that begins with the prefix, and the number of its made-up parts.
fn completed(rewrite: RewriteKeyFn, prefix: &[u8]) -> Option<(DatedKey, usize)> {
    let mut bytes = prefix.to_vec();
    let mut reading = rewrite(&bytes).ok()?;
    for made_up in 0..=MADE_UP_MAX {
        let variant = match reading {
            KeyReading::Whole(key) => return Some((key, made_up)),
            KeyReading::Partial { variant } => variant,
        };
        let texts = variant.into_iter().chain(MADE_UP_TEXTS).map(|text| vec![KeyPart::Text(text.to_owned())]);
        let others = [vec![KeyPart::None], vec![KeyPart::ListStart, KeyPart::ListEnd]];
        let length = bytes.len();
        reading = texts.chain(others).find_map(|parts| {
            bytes.truncate(length);
            parts.iter().for_each(|part| part.write(&mut bytes));
            rewrite(&bytes).ok()
        })?;
    }
    None
}
