//! Finds a stored field that another version of the program may have renamed, so that this one reads a default in its place.
//!
//! The sign is one struct with a stored field that the type ignores, and a missing field that would take its value. A field that was
//! only added or only removed is none.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::probe::{Edit, Rewriter, Rewritten, edited, entries, is_map, rename, text};
use super::scan::parts;
use super::unknown_fields::{GARBAGE, is_alike};
use crate::scope::may_have_ignored;

/// Maximum number of stored names that are probed. Each probe reads and writes the whole value.
const SUSPECTS_MAX: usize = 64;
/// Maximum number of bytes that the probes of one message read or write.
const PROBED_BYTES_MAX: usize = 32 << 20;

/// By a stored name and the names that are missing beside it: the key and value of each such entry.
type Suspects<'a> = BTreeMap<(&'a str, Vec<&'a str>), Vec<(&'a [u8], &'a [u8])>>;

/// Checks that a type does not misread `stored`. Names in `removed` may be lost.
///
/// # Errors
/// Both names, and what to do.
pub fn check_names(stored: &[u8], removed: &[&str], rewriter: Rewriter) -> Result<(), String> {
    check_names_within(stored, removed, rewriter, usize::MAX)
}

/// As [`check_names`], for a value from a client. It also fails if its probes could read or write more than `bytes_max`.
pub fn check_names_within(
    stored: &[u8],
    removed: &[&str],
    rewriter: Rewriter,
    bytes_max: usize,
) -> Result<(), String> {
    find_renamed(stored, Some(removed), rewriter, bytes_max, &mut Vec::new())
}

/// As [`check_names`], for the message or result that was just decoded. Without `removed` nothing is checked.
pub fn check_decoded(stored: &[u8], removed: Option<&[&str]>, rewriter: Rewriter) -> Result<(), String> {
    let Some(removed) = removed.filter(|_| may_have_ignored()) else { return Ok(()) };
    check_names_within(stored, removed, rewriter, PROBED_BYTES_MAX)
}

/// JSON without its unknown fields. A client may send any, and a later version would take them for renamed ones.
pub fn without_renamed(json: &Bytes, rewriter: Rewriter) -> Bytes {
    let mut removals = Vec::new();
    let checked = find_renamed(json, None, rewriter, PROBED_BYTES_MAX, &mut removals);
    if checked.is_err() || removals.is_empty() { json.clone() } else { edited(json, removals).into() }
}

/// The error names the first such field. Without `removed`, each ignored field goes to `removals` instead.
fn find_renamed(
    stored: &[u8],
    removed: Option<&[&str]>,
    rewriter: Rewriter,
    bytes_max: usize,
    removals: &mut Vec<Edit>,
) -> Result<(), String> {
    let (Some(read), mut suspects) = (rewriter.rewrite(stored), Suspects::new()) else { return Ok(()) };
    collect(stored, &read.bytes, (&read, removed), &mut suspects);
    let probes: usize = suspects.keys().map(|(_, missing)| missing.len() + 1).sum();
    if probes.saturating_mul(stored.len().max(read.bytes.len())) > bytes_max {
        return Err("it has too many unknown fields".to_owned());
    }
    let is_unchanged_by =
        |edits| Some(is_alike(&rewriter.rewrite(&edited(stored, edits))?.bytes, &read.bytes));
    for ((name, missing), found) in suspects {
        let garbage =
            found.iter().map(|(_, value)| (value.as_ptr().addr(), Some(Bytes::from_static(GARBAGE))));
        if is_unchanged_by(garbage.collect()) != Some(true) {
            continue;
        }
        let takes_value = |own: &&str| {
            is_unchanged_by(found.iter().map(|(key, _)| rename(key, own)).collect()) == Some(false)
        };
        if removed.is_none() {
            removals.extend(found.iter().map(|(key, _)| (key.as_ptr().addr(), None)));
        } else if let Some(own) = missing.into_iter().find(takes_value) {
            return Err(format!(
                "it has the unknown field {name:?} and lacks {own:?}, which may be the same one: \
                 run the version that wrote it, add an alias, or list {name:?} in Entity::REMOVED"
            ));
        }
    }
    Ok(())
}

/// `written` is the same part of the rewritten value, or empty.
fn collect<'a>(
    stored: &'a [u8],
    written: &'a [u8],
    context: (&Rewritten, Option<&[&str]>),
    suspects: &mut Suspects<'a>,
) {
    if stored == written {
        return;
    }
    if !is_map(stored) {
        let mut others = parts(written);
        return parts(stored)
            .for_each(|part| collect(part, others.next().unwrap_or_default(), context, suspects));
    }
    let (read, removed) = context;
    let sorted = |map: &'a [u8]| {
        let mut all: Vec<_> = entries(map).filter(|_| is_map(map)).collect();
        all.sort_unstable_by_key(|(key, _)| (text(key), *key));
        all
    };
    let (own, others) = (sorted(stored), sorted(written));
    let declared = read.declaration_of(stored).filter(|it| !it.is_enum).map(|it| it.names);
    let mut missing =
        declared.map_or_else(|| others.iter().filter_map(|(key, _)| text(key)).collect(), <[_]>::to_vec);
    missing.retain(|name| own.binary_search_by_key(&Some(*name), |(key, _)| text(key)).is_err());
    let is_examined = !missing.is_empty() || (removed.is_none() && (declared.is_some() || is_map(written)));
    for (key, value) in own {
        let other = others.binary_search_by_key(&(text(key), key), |(key, _)| (text(key), *key)).ok();
        let is_known = |name| other.is_some() || declared.is_some_and(|all| all.contains(&name));
        match text(key) {
            Some(name) if is_known(name) => {}
            Some(name) if removed.is_some_and(|all| all.contains(&name)) => continue,
            Some(name) if is_examined && suspects.len() < SUSPECTS_MAX => {
                suspects.entry((name, missing.clone())).or_default().push((key, value));
            }
            Some(_) | None => {}
        }
        collect(value, other.map_or(&[], |at| others[at].1), context, suspects);
    }
}
