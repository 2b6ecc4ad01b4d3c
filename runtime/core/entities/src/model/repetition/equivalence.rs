//! Decides whether a request repeats an earlier one: whether the host's type reads both as the same value.
//!
//! A short request is kept, and compared. Of a long one, and of those that release 0.2.0 handled, only the fingerprint is known. For them
//! the host searches the other encodings of the repetition. Neither happens if the fingerprints are equal.

use bytes::Bytes;
use synod_protocols::small_code::CollectMap;
use synod_wire::{
    Edit, Rewriter, Rewritten, check_names_within, check_nesting, edited, entries, is_map, parts, rename,
    text,
};

use crate::model::repetition::fingerprint::fingerprint;
use crate::model::repetition::legacy::spelt_numbers::repeats_spelt;

/// Maximum size of a request that is kept beside its answer.
const KEPT_REQUEST_BYTES_MAX: usize = 512;
/// Maximum number of edited copies in one stage of a search, and their total size in bytes.
const COPIES_MAX: (usize, usize) = (1_024, 8 << 20);
/// Maximum number of different names that a search varies.
const NAMES_MAX: usize = 128;

/// The request if it is short, else nothing.
pub(crate) fn kept_request(request: &[u8]) -> Bytes {
    if request.len() <= KEPT_REQUEST_BYTES_MAX { Bytes::copy_from_slice(request) } else { Bytes::new() }
}

/// Whether `request` repeats the one with the fingerprint `stored`. `first` is that request, if it is still known.
pub(crate) fn is_repetition(
    request: &[u8],
    (stored, first): (u64, &[u8]),
    rewriter: Option<Rewriter>,
) -> bool {
    if fingerprint(request) == stored || repeats_spelt(request, (stored, first)) {
        return true;
    }
    let Some(rewriter) = rewriter else { return false };
    let Some(own) = read(request, rewriter) else { return false };
    if fingerprint(first) == stored {
        return read(first, rewriter).is_some_and(|other| {
            !differ_in_ignored(request, first, &own) && is_same_value(&own, &other, rewriter)
        });
    }
    [&own[..], request].into_iter().any(|start| !encodings(start, Some(stored), rewriter).is_empty())
}

/// The fingerprint of `request`, and those of the other encodings that [`is_repetition`] searches.
pub(crate) fn equal_fingerprints(request: &[u8], rewriter: Option<Rewriter>) -> Vec<u64> {
    let mut all = vec![fingerprint(request)];
    let Some((own, rewriter)) = rewriter.and_then(|it| read(request, it)).zip(rewriter) else { return all };
    for start in [&own[..], request] {
        for found in encodings(start, None, rewriter) {
            if !all.contains(&found) {
                all.push(found);
            }
        }
    }
    all
}

/// The request as the type writes it, unless the type may misread it.
fn read(request: &[u8], rewriter: Rewriter) -> Option<Bytes> {
    check_names_within(request, &[], rewriter, COPIES_MAX.1).ok()?;
    Some(rewriter.rewrite(request)?.bytes)
        .filter(|bytes| bytes.len() <= COPIES_MAX.1 && check_nesting(bytes).is_ok())
}

/// Whether both requests have a field that is not in `written`, with different values. A later version may read it.
fn differ_in_ignored(one: &[u8], other: &[u8], written: &[u8]) -> bool {
    let all = [one, other, written];
    if !all.into_iter().any(is_map) {
        // The elements of a set come in any order.
        let sum = |list: &[u8]| parts(list).map(fingerprint).fold(0, u64::wrapping_add);
        let mut elements = parts(one).zip(parts(other)).zip(parts(written));
        return elements.any(|((one, other), written)| differ_in_ignored(one, other, written))
            && sum(one) != sum(other);
    }
    if !all.into_iter().all(is_map) {
        return false;
    }
    let [one, other, written] = all.map(|map| entries(map).collect_map());
    one.iter().any(|(key, value)| {
        other.get(key).is_some_and(|second| match written.get(key) {
            Some(written) => differ_in_ignored(value, second, written),
            None => fingerprint(value) != fingerprint(second),
        })
    })
}

/// Compares two values that the type has written. The order of a set's elements does not count.
pub(crate) fn is_same_value(one: &[u8], other: &[u8], rewriter: Rewriter) -> bool {
    let sorted = |whole: &[u8]| {
        let mut probes = 0..copies_of(whole);
        // A set drops a repeated element, wherever it stands.
        let mut is_set = |array: &[u8]| {
            let twice = array_of(parts(array).chain(parts(array)).map(Bytes::copy_from_slice).collect());
            let probed = probes
                .next()
                .and_then(|_| rewriter.rewrite(&edited(whole, vec![(array.as_ptr().addr(), Some(twice))])));
            probed.is_some_and(|it| it.bytes.len() == whole.len())
        };
        fingerprint(&with_sorted_sets(whole, &mut is_set))
    };
    fingerprint(one) == fingerprint(other) || (one.len() == other.len() && sorted(one) == sorted(other))
}

fn with_sorted_sets(value: &[u8], is_set: &mut dyn FnMut(&[u8]) -> bool) -> Bytes {
    let mut inner: Vec<Bytes> = parts(value).map(|part| with_sorted_sets(part, is_set)).collect();
    if inner.len() > 1 && !is_map(value) && is_set(value) {
        inner.sort_by_cached_key(|element| fingerprint(element));
    }
    edited(value, parts(value).zip(inner).map(|(part, new)| (part.as_ptr().addr(), Some(new))).collect())
        .into()
}

fn array_of(elements: Vec<Bytes>) -> Bytes {
    [0xDD]
        .into_iter()
        .chain((elements.len() as u32).to_be_bytes())
        .chain(elements.into_iter().flatten())
        .collect()
}

/// One field or variant, with all its places in a request.
struct NameUse<'a> {
    name: &'a str,
    /// The names that its struct or enum accepts.
    declared: &'static [&'static str],
    /// Keys and their values.
    places: Vec<(&'a [u8], &'a [u8])>,
}

/// The fingerprints of `request` with defaults left out, or with aliases: all, or only the `wanted` one.
fn encodings(request: &[u8], wanted: Option<u64>, rewriter: Rewriter) -> Vec<u64> {
    let (Some(read), mut names) = (rewriter.rewrite(request), Vec::new()) else { return Vec::new() };
    collect_names(request, &read, &mut names);
    let value = fingerprint(&read.bytes);
    let is_equal = |copy: &[u8]| rewriter.rewrite(copy).is_some_and(|it| fingerprint(&it.bytes) == value);
    // Defaults can make the written value much longer than the request.
    let mut probes = 0..copies_of(request).min(copies_of(&read.bytes));
    // New fields usually stand last, so those are varied first.
    let choices: Vec<Vec<Vec<Edit>>> = (names.iter().rev())
        .map(|name| {
            let tried = name.variations(&names).zip(&mut probes).map(|(edits, _)| edits);
            tried.filter(|edits| is_equal(&edited(request, edits.clone()))).collect()
        })
        .collect();
    let count = choices.iter().fold(1_usize, |count, it| count.saturating_mul(it.len() + 1));
    let combination = |mut number: usize| {
        let mut edits = Vec::new();
        for choice in &choices {
            edits.extend(
                choice.get((number % (choice.len() + 1)).wrapping_sub(1)).into_iter().flatten().cloned(),
            );
            number /= choice.len() + 1;
        }
        edits
    };
    let shortest = choices.iter().filter_map(|choice| choice.first()).flatten().cloned().collect();
    let candidates = (0..count.min(copies_of(request))).map(combination).chain([shortest]);
    let mut found = Vec::new();
    for edits in candidates {
        let copy = edited(request, edits);
        if wanted.is_none_or(|it| it == fingerprint(&copy)) && is_equal(&copy) {
            found.push(fingerprint(&copy));
            if wanted.is_some() {
                break;
            }
        }
    }
    found
}

fn collect_names<'a>(value: &'a [u8], read: &Rewritten, names: &mut Vec<NameUse<'a>>) {
    let declared = read.declaration_of(value).map_or(&[][..], |it| it.names);
    let variant = (!declared.is_empty()).then_some((value, value));
    // A large map without a declaration holds data.
    let has_fields = is_map(value) && (!declared.is_empty() || entries(value).count() <= NAMES_MAX / 4);
    for (key, content) in entries(value).take_while(|_| has_fields).chain(variant) {
        let Some(name) = text(key) else { continue };
        if let Some(known) = names.iter_mut().find(|it| it.name == name && it.declared == declared) {
            known.places.push((key, content));
        } else if names.len() < NAMES_MAX {
            names.push(NameUse { name, declared, places: vec![(key, content)] });
        }
    }
    parts(value).for_each(|part| collect_names(part, read, names));
}

impl NameUse<'_> {
    /// Leaves the field out everywhere, or where its value is empty or zero, or gives it a name that the request does not use.
    fn variations(&self, all: &[Self]) -> impl Iterator<Item = Vec<Edit>> {
        let without = |is_left_out: fn(&[u8]) -> bool| -> Vec<Edit> {
            let places = self
                .places
                .iter()
                .filter(|(key, value)| key.as_ptr() != value.as_ptr() && is_left_out(value));
            places.map(|(key, _)| (key.as_ptr().addr(), None)).collect()
        };
        let mut removals =
            vec![without(|_| true), without(|value| matches!(value, [0 | 0x80 | 0x90 | 0xA0 | 0xC0 | 0xC2]))];
        removals.dedup();
        removals.retain(|edits| !edits.is_empty());
        let unused = self
            .declared
            .iter()
            .filter(move |name| !all.iter().any(|it| it.name == **name && it.declared == self.declared));
        removals
            .into_iter()
            .chain(unused.map(move |name| self.places.iter().map(|(key, _)| rename(key, name)).collect()))
    }
}

fn copies_of(value: &[u8]) -> usize {
    (COPIES_MAX.1 / value.len().max(1)).clamp(1, COPIES_MAX.0)
}
