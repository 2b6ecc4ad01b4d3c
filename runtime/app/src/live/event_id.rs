//! The id of an event on a shared connection. A browser sends only the last id again, so each has the cursors of all reads.
//!
//! It is `NAME=CURSOR&…`. A long one is packed: for each read `~`, then in base64 a hash of its name, the number of bytes that
//! its key shares with the key before it, and the rest of its key, and then its era.

use std::fmt::Write;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use synod::address::stable_hash;

/// Half of what nginx takes in a header. Earlier releases read only the plain form.
const PLAIN_BYTES_MAX: usize = 4_096;
const HASH_BYTES: usize = 5;

/// The id for these names and cursors.
pub(super) fn id_of(cursors: &[(&str, &str)]) -> String {
    let plain = Vec::from_iter(cursors.iter().map(|(name, cursor)| format!("{name}={cursor}"))).join("&");
    if plain.len() <= PLAIN_BYTES_MAX {
        return plain;
    }
    let (mut packed, mut previous) = (String::new(), Vec::new());
    for (name, cursor) in cursors {
        // A read without a cursor begins at the start too.
        let Some(cursor) = cursor.strip_prefix('r') else { continue };
        let (digits, era) = cursor.split_at(cursor.find('.').unwrap_or(cursor.len()));
        let key: Vec<u8> =
            (0..).map_while(|at| u8::from_str_radix(digits.get(2 * at..2 * at + 2)?, 16).ok()).collect();
        let shared = key.iter().zip(&previous).take(u8::MAX.into()).take_while(|(a, b)| a == b).count();
        let record = [&hash_of(name)[..HASH_BYTES], &[shared as u8], &key[shared..]].concat();
        packed.extend(["~", &URL_SAFE_NO_PAD.encode(record), era]);
        previous = key;
    }
    packed
}

/// The text of this read's cursor. It is empty if the id is damaged.
pub(super) fn cursor_in(id: &str, name: &str) -> Option<String> {
    let Some(packed) = id.strip_prefix('~') else {
        return id.split('&').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('=')).map(str::to_owned);
    };
    let (hash, mut key) = (hash_of(name), Vec::new());
    for part in packed.split('~') {
        let (record, era) = part.split_at(part.find('.').unwrap_or(part.len()));
        let record = URL_SAFE_NO_PAD.decode(record).unwrap_or_default();
        let Some((of_name, [shared, rest @ ..])) = record.split_at_checked(HASH_BYTES) else {
            return Some(String::new());
        };
        key.truncate((*shared).into());
        key.extend_from_slice(rest);
        if hash.starts_with(of_name) {
            let mut cursor = "r".to_owned();
            key.iter().try_for_each(|byte| write!(cursor, "{byte:02x}")).ok()?;
            return Some(cursor + era);
        }
    }
    None
}

fn hash_of(name: &str) -> [u8; 8] {
    stable_hash(name.as_bytes()).to_le_bytes()
}
