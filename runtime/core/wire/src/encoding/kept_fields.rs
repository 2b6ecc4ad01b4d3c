//! Carries the fields that a type does not know from a stored value into its replacement.
//!
//! It is a three-way merge of the stored value, the same one as the type writes it, and the new one.

use super::probe::{Rewriter, Rewritten, entries, is_map, map_header, text};
use super::renamed_fields::check_names;
use super::scan::parts;
use super::unknown_fields::is_alike;

/// An element of a list is looked for among so many stored ones.
const CANDIDATES_MAX: usize = 64;

/// `new` with the unknown fields of `stored`, except those in `removed`. `None` if their place in it is not certain.
pub fn with_unknown_fields(
    stored: &[u8],
    new: &[u8],
    removed: &[&str],
    rewriter: Rewriter,
) -> Option<Vec<u8>> {
    let read = rewriter.rewrite(stored)?;
    let merged = FieldMerge { read: &read, removed }.value(stored, &read.bytes, new)?;
    let is_same = is_alike(&rewriter.rewrite(&merged)?.bytes, &rewriter.rewrite(new)?.bytes);
    (is_same && check_names(&merged, removed, rewriter).is_ok()).then_some(merged)
}

struct FieldMerge<'a> {
    read: &'a Rewritten,
    removed: &'a [&'a str],
}

/// The entries of a map, by key.
struct SortedEntries<'a>(Vec<(&'a [u8], &'a [u8])>);

impl FieldMerge<'_> {
    /// The depth of `stored` is checked, which bounds the recursion.
    fn value(&self, stored: &[u8], known: &[u8], new: &[u8]) -> Option<Vec<u8>> {
        if known == new {
            return Some(stored.to_vec());
        }
        if is_alike(stored, known) || !((is_map(known) && is_map(new)) || (is_list(known) && is_list(new))) {
            return Some(new.to_vec());
        }
        match (is_map(stored), is_map(new)) {
            (true, true) => self.map(stored, known, new),
            (false, false) => list(stored, known, new),
            _ => None,
        }
    }

    fn map(&self, stored: &[u8], known: &[u8], new: &[u8]) -> Option<Vec<u8>> {
        let [in_stored, in_known, in_new] = [stored, known, new].map(SortedEntries::of);
        let (mut out, mut count) = (Vec::<u8>::new(), in_new.0.len());
        for (key, value) in entries(new) {
            out.extend_from_slice(key);
            match in_stored.find(key).zip(in_known.find(key)) {
                Some((stored, known)) => out.extend_from_slice(&self.value(stored, known, value)?),
                None => out.extend_from_slice(value),
            }
        }
        let declared = self.read.declaration_of(stored).map(|it| it.names).unwrap_or_default();
        for (key, value) in entries(stored).filter(|(key, _)| in_known.find(key).is_none()) {
            let name = text(key)?;
            // It is an alias, and may have unknown fields of its own.
            if declared.contains(&name) && parts(value).next().is_some() {
                return None;
            }
            if !declared.contains(&name) && !self.removed.contains(&name) && in_new.find(key).is_none() {
                out.extend_from_slice(&[key, value].concat());
                count += 1;
            }
        }
        Some([map_header(count), out].concat())
    }
}

/// Keeps the unchanged elements. A changed one cannot be told from a new one that took its place.
fn list(stored: &[u8], known: &[u8], new: &[u8]) -> Option<Vec<u8>> {
    let mut left = Vec::from_iter(parts(stored).zip(parts(known)));
    left.reverse();
    let (mut out, mut has_new) = ([&[0xDD][..], &(parts(new).count() as u32).to_be_bytes()].concat(), false);
    for element in parts(new) {
        let found = left.iter().rev().take(CANDIDATES_MAX).position(|(_, known)| *known == element);
        has_new |= found.is_none();
        out.extend_from_slice(found.map_or(element, |at| left.remove(left.len() - 1 - at).0));
    }
    let loses_field = has_new && left.iter().any(|(stored, known)| !is_alike(stored, known));
    (agrees(stored, known) && !loses_field).then_some(out)
}

/// Whether the parts that both have are equal. A set may have changed its order.
fn agrees(stored: &[u8], known: &[u8]) -> bool {
    if is_map(stored) && is_map(known) {
        let in_stored = SortedEntries::of(stored);
        return entries(known).all(|(key, value)| in_stored.find(key).is_none_or(|it| agrees(it, value)));
    }
    let are_lists = is_list(stored) && is_list(known) && parts(stored).count() == parts(known).count();
    stored == known || (are_lists && parts(stored).zip(parts(known)).all(|(one, other)| agrees(one, other)))
}

fn is_list(value: &[u8]) -> bool {
    matches!(value.first(), Some(0x90..=0x9F | 0xDC | 0xDD))
}

impl<'a> SortedEntries<'a> {
    fn of(map: &'a [u8]) -> Self {
        let mut all = Vec::from_iter(entries(map));
        all.sort_unstable();
        Self(all)
    }

    fn find(&self, key: &[u8]) -> Option<&'a [u8]> {
        let (found, value) = *self.0.get(self.0.partition_point(|entry| entry.0 < key))?;
        (found == key).then_some(value)
    }
}

#[cfg(test)]
mod tests {
    use serde::{Deserialize, Serialize};
    use serde_json::{Value, json};

    use super::*;
    use crate::encoding::codec::{decode, encode_named};

    #[derive(Serialize, Deserialize)]
    struct MergedRow {
        #[serde(alias = "old")]
        n: u8,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        all: Vec<Self>,
    }

    #[test]
    fn unknown_fields_stay_with_their_struct_or_the_merge_fails() {
        let list = json!({"n": 1, "all": [{"n": 1, "x": 7}, {"n": 2, "x": 8}]});
        for (stored, new, expected) in [
            (&json!({"old": 1, "x": 7, "gone": 1}), json!({"n": 2}), Some(json!({"n": 2, "x": 7}))),
            (&list, json!({"n": 2}), Some(json!({"n": 2}))),
            (&list, json!({"n": 1, "all": [{"n": 2}]}), Some(json!({"n": 1, "all": [{"n": 2, "x": 8}]}))),
            (
                &list,
                json!({"n": 1, "all": [{"n": 3}, {"n": 2}, {"n": 1}]}),
                Some(json!({"n": 1, "all": [{"n": 3}, {"n": 2, "x": 8}, {"n": 1, "x": 7}]})),
            ),
            (&list, json!({"n": 1, "all": [{"n": 1}, {"n": 3}]}), None),
        ] {
            let [stored, bytes] = [stored, &new].map(|value| encode_named(value, None).unwrap());
            let merged = with_unknown_fields(&stored, &bytes, &["gone"], Rewriter::of::<MergedRow>());
            assert_eq!(merged.map(|it| decode::<Value>(&it, usize::MAX).unwrap()), expected, "{new}");
        }
    }
}
