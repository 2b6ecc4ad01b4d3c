//! The id of an event on a shared connection. A browser sends only the last id again, so each has the cursors of all reads.
//!
//! It is `NAME=CURSOR&…`. A long one is packed: for each read `~`, then in base64 a hash of its name and its key, and then its era and revision.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use synod::internal::wire::address::stable_hash;

/// Half of what nginx takes in a header. Earlier releases read only the plain form.
const PLAIN_BYTES_MAX: usize = 4_096;
const HASH_BYTES: usize = 5;

/// The id for these names and cursors.
pub(super) fn id_of(cursors: &[(&str, &str)]) -> String {
    let mut plain = String::new();
    for (name, cursor) in cursors {
        plain += &[if plain.is_empty() { "" } else { "&" }, *name, "=", *cursor].concat();
    }
    if plain.len() <= PLAIN_BYTES_MAX {
        return plain;
    }
    let mut packed = String::new();
    for (name, cursor) in cursors {
        // The start has neither key nor era.
        let cursor = cursor.strip_prefix('r').unwrap_or_default();
        let (digits, era) = cursor.split_at(cursor.find('.').unwrap_or(cursor.len()));
        let mut record = hash_of(name);
        let key = HEXLOWER_PERMISSIVE.decode(digits.as_bytes()).expect("a cursor has hexadecimal digits");
        record.extend(key);
        packed += &["~", URL_SAFE_NO_PAD.encode(record).as_str(), era].concat();
    }
    packed
}

/// The text of this read's cursor. It is empty if the id is damaged.
pub(super) fn cursor_in(id: &str, name: &str) -> Option<String> {
    let Some(packed) = id.strip_prefix('~') else {
        return id.split('&').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('=')).map(str::to_owned);
    };
    let hash = hash_of(name);
    for part in packed.split('~') {
        let (record, era) = part.split_at(part.find('.').unwrap_or(part.len()));
        let record = URL_SAFE_NO_PAD.decode(record).unwrap_or_default();
        let Some((of_name, key)) = record.split_at_checked(HASH_BYTES) else {
            return Some(String::new());
        };
        if hash == of_name && key.is_empty() && era.is_empty() {
            return Some("start".to_owned());
        }
        if hash == of_name {
            return Some(format!("r{}{era}", HEXLOWER.encode(key)));
        }
    }
    None
}

fn hash_of(name: &str) -> Vec<u8> {
    stable_hash(name.as_bytes()).to_le_bytes()[..HASH_BYTES].to_vec()
}
