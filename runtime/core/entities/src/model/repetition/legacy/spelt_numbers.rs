//! Keeps the fingerprints of release 0.3.0 valid in a program with serde_json's `arbitrary_precision`. It does nothing in other programs.
//!
//! That release wrote each number of a `Value` as a map with its digits, and a caller in Rust still does. It did the same with all numbers of a
//! JSON request, which now have the form that a field such as a `u32` reads.

use bytes::Bytes;
use serde_json::{Number, Value};
use synod_wire::json::untyped::json_of;
use synod_wire::{
    Edit, HAS_ARBITRARY_PRECISION, Rewriter, SpeltNumbers, check_nesting, decode, edited, encode_named,
    entries, is_map, normalize_json, parts,
};

use crate::model::repetition::fingerprint::fingerprint;

/// The form of a request that is kept: the one of 0.3.0, if its type could read that.
pub(crate) fn kept_form(request: &Bytes, rewriter: &dyn Fn() -> Option<Rewriter>) -> Bytes {
    if !HAS_ARBITRARY_PRECISION {
        return request.clone();
    }
    let (spelt, _spelling) = (spelt(request), SpeltNumbers::enter());
    if rewriter().is_some_and(|it| it.rewrite(&spelt).is_some()) { spelt } else { request.clone() }
}

/// Whether `request` repeats one of that form with the fingerprint `stored`. `first` is that one, if it is still known.
pub(crate) fn repeats_spelt(request: &[u8], (stored, first): (u64, &[u8])) -> bool {
    if !HAS_ARBITRARY_PRECISION {
        return false;
    }
    // A `1.50` arrives as `1.5` now.
    let is_rounded = |(mut first, request): (Value, Value)| {
        normalize_json(&mut first);
        first == request
    };
    fingerprint(&spelt(request)) == stored
        || json_of(first).ok().zip(json_of(request).ok()).is_some_and(is_rounded)
}

fn spelt(request: &[u8]) -> Bytes {
    let (mut edits, _spelling) = (Vec::new(), SpeltNumbers::enter());
    if check_nesting(request).is_ok() {
        spell_numbers(request, &mut edits);
    }
    edited(request, edits).into()
}

fn spell_numbers(value: &[u8], edits: &mut Vec<Edit>) {
    if is_map(value) {
        entries(value).for_each(|(_, part)| spell_numbers(part, edits));
    } else if parts(value).next().is_some() {
        parts(value).for_each(|part| spell_numbers(part, edits));
    } else if let Ok(number) = decode::<Number>(value, usize::MAX) {
        edits.push((value.as_ptr().addr(), encode_named(&number, None)));
    }
}
