//! Finds what a stored value holds and a type does not know: a field or a variant that another version of the program wrote.
//!
//! The value is read and written again. A field that is missing then may be known all the same, under an alias or left out by
//! `skip_serializing_if`. So each such field is replaced by garbage: the type does not know it if that changes nothing.

use std::collections::BTreeSet;
use std::ops::Range;
use std::panic::catch_unwind;

use bytes::{Bytes, BytesMut};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::codec::{decode, encode};
use super::probe::{entries, is_map, text};
use super::scan::{check, parts};
use super::wide_header::{has_wide_header, widen_header};
use crate::form::Form;

/// Maximum number of fields that are probed. Each probe reads and writes the whole value.
const PROBES_MAX: usize = 64;
/// An array of nil, a text and a boolean, which no field of a usual type accepts.
pub(super) const GARBAGE: &[u8] = b"\x93\xC0\xA1?\xC3";
/// A text that names no variant.
const NO_VARIANT: &[u8] = b"\xA3?\0?";

/// The name of a field or variant in `stored` that the `value` read from it has lost. Names in `removed` may be lost.
pub fn unknown_in<T: Serialize + DeserializeOwned>(
    stored: &[u8],
    value: &T,
    removed: &[&str],
) -> Option<String> {
    let write = |value: &T| {
        let mut bytes = BytesMut::with_capacity(stored.len());
        encode(value, Form::Named, &mut bytes).ok()?;
        if has_wide_header(stored) {
            widen_header(&mut bytes);
        }
        Some(bytes.freeze())
    };
    let rewrite = |bytes: &[u8]| catch_unwind(|| decode(bytes, usize::MAX).ok()).ok().flatten();
    unknown_name(stored, removed, &write(value)?, |bytes| write(&rewrite(bytes)?))
}

/// The same for any program: `rewrite` reads a value and writes it again, and has made `rewritten` of `stored`.
pub fn unknown_name(
    stored: &[u8],
    removed: &[&str],
    rewritten: &[u8],
    rewrite: impl Fn(&[u8]) -> Option<Bytes>,
) -> Option<String> {
    if is_alike(stored, rewritten) || check(stored).is_err() || check(rewritten).is_err() {
        return None;
    }
    let mut search = UnknownSearch {
        stored,
        removed,
        texts: BTreeSet::new(),
        field: None,
        seen: BTreeSet::new(),
        suspects: Vec::new(),
    };
    search.collect_texts(rewritten);
    search.compare(stored, Some(rewritten));
    let UnknownSearch { mut suspects, texts, .. } = search;
    // A name that the type writes elsewhere is more likely a key of a map in another place.
    suspects.sort_by_key(|suspect| texts.contains(suspect.name));
    let is_lost = |suspect: &Suspect<'_>| {
        let with =
            |at: &Range<usize>, value| rewrite(&[&stored[..at.start], value, &stored[at.end..]].concat());
        let is_same =
            |at: &Range<usize>, value| with(at, value).is_some_and(|probed| is_alike(&probed, rewritten));
        let is_ignored = match suspect.is_variant {
            false => is_same(&suspect.at, GARBAGE),
            true => with(&suspect.at, GARBAGE).is_none() && is_same(&suspect.at, NO_VARIANT),
        };
        // The type may write a field and never read it, as with `skip_deserializing`.
        is_ignored && !suspect.field.as_ref().is_some_and(|field| is_same(field, GARBAGE))
    };
    suspects.into_iter().take(PROBES_MAX).find(is_lost).map(|suspect| suspect.name.to_owned())
}

/// Whether two values have the same bytes in any order, as two copies of a hash map do.
pub fn is_alike(one: &[u8], other: &[u8]) -> bool {
    let counts = |bytes: &[u8]| {
        let mut counts = [0_usize; 256];
        bytes.iter().for_each(|byte| counts[usize::from(*byte)] += 1);
        counts
    };
    one == other || (one.len() == other.len() && counts(one) == counts(other))
}

/// A name in the stored value that the rewritten one lacks.
struct Suspect<'a> {
    name: &'a str,
    /// The field's value, or the variant's name.
    at: Range<usize>,
    /// Whether it may be a variant that `#[serde(other)]` takes.
    is_variant: bool,
    /// The value of the innermost field around it that both values have.
    field: Option<Range<usize>>,
}

struct UnknownSearch<'a> {
    stored: &'a [u8],
    removed: &'a [&'a str],
    /// All texts in the rewritten value.
    texts: BTreeSet<&'a str>,
    /// The value of the innermost field that both values have and that is being compared.
    field: Option<Range<usize>>,
    /// The suspects' names, each with the size of its map: a field of many like structs is probed once.
    seen: BTreeSet<(&'a str, usize)>,
    suspects: Vec<Suspect<'a>>,
}

impl<'a> UnknownSearch<'a> {
    fn collect_texts(&mut self, value: &'a [u8]) {
        self.texts.extend(text(value));
        parts(value).for_each(|part| self.collect_texts(part));
    }

    /// The depth of both values is checked, which bounds the recursion.
    fn compare(&mut self, stored: &'a [u8], rewritten: Option<&'a [u8]>) {
        if rewritten == Some(stored) {
            return;
        }
        if is_map(stored) {
            return self.compare_maps(stored, rewritten.filter(|rewritten| is_map(rewritten)));
        }
        let is_replaced = rewritten.and_then(text).is_some();
        if let Some(name) = text(stored).filter(|name| is_replaced || !self.texts.contains(name)) {
            self.suspect(name, stored, 0);
        }
        let mut others = rewritten.into_iter().flat_map(parts);
        parts(stored).for_each(|part| self.compare(part, others.next()));
    }

    fn compare_maps(&mut self, stored: &'a [u8], rewritten: Option<&'a [u8]>) {
        let mut others: Vec<_> = rewritten.into_iter().flat_map(entries).collect();
        others.sort_unstable();
        let size = entries(stored).count();
        for (key, value) in entries(stored) {
            let other = others.binary_search_by_key(&key, |(key, _)| key).ok().map(|at| others[at].1);
            match text(key) {
                _ if other.is_some() => {}
                Some(name) if self.removed.contains(&name) => continue,
                Some(name) => self.suspect(name, value, size),
                None => self.compare(key, None),
            }
            let outer = self.field.clone();
            self.field = other.map(|_| self.range_of(value)).or_else(|| outer.clone());
            self.compare(value, other);
            self.field = outer;
        }
    }

    /// `map_size` is zero for a text that is no field's name.
    fn suspect(&mut self, name: &'a str, value: &[u8], map_size: usize) {
        if !self.removed.contains(&name) && self.seen.insert((name, map_size)) {
            let (at, field) = (self.range_of(value), self.field.clone());
            self.suspects.push(Suspect { name, at, is_variant: map_size == 0, field });
        }
    }

    fn range_of(&self, part: &[u8]) -> Range<usize> {
        let start = part.as_ptr().addr() - self.stored.as_ptr().addr();
        start..start + part.len()
    }
}

#[cfg(test)]
#[path = "unknown_fields_tests.rs"]
mod tests;
