//! Finds out how a type reads an encoded value: edits the bytes, lets the type read and write them, and compares.

use std::panic::catch_unwind;

use bytes::{Bytes, BytesMut};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::codec::{decode_declared, encode, encode_body};
use super::scan::parts;
use super::tokens::NIL;
use crate::encoding::declaration::Declaration;
use crate::form::Form;

/// Maximum memory of a value that is probed, in bytes.
const MEMORY_BYTES_MAX: usize = 256 << 20;

/// Reads and writes the values of one type.
#[derive(Clone, Copy)]
pub struct Rewriter(fn(&[u8], &mut Vec<Declaration>) -> Option<Bytes>);

/// A value as its type writes it.
pub struct Rewritten {
    pub bytes: Bytes,
    declarations: Vec<Declaration>,
}

/// The address of a part of a value, and its replacement. `None` for a key removes its entry.
pub type Edit = (usize, Option<Bytes>);

impl Rewriter {
    pub fn of<T: Serialize + DeserializeOwned>() -> Self {
        Self(|bytes, declarations| {
            let (value, mut out) =
                (decode_declared::<T>(bytes, MEMORY_BYTES_MAX, declarations)?, BytesMut::new());
            encode(&value, Form::Named, &mut out).ok().map(|()| out.freeze())
        })
    }

    /// The struct or enum that reads a whole value. It declares its names before it can fail.
    pub(crate) fn outermost(self) -> Option<Declaration> {
        let first = catch_unwind(|| {
            let mut declarations = Vec::new();
            self.0(&[NIL], &mut declarations);
            declarations.first().copied()
        });
        first.ok()?
    }

    /// `None` if the type refuses the value, or panics.
    pub fn rewrite(self, value: &[u8]) -> Option<Rewritten> {
        let rewritten = catch_unwind(|| {
            let mut declarations = Vec::new();
            Some(Rewritten { bytes: self.0(value, &mut declarations)?, declarations })
        });
        rewritten.ok()?
    }
}

impl Rewritten {
    /// The struct or enum that has read this part of the original. Serde hides those inside `flatten`, `tag` and `untagged`.
    pub fn declaration_of(&self, part: &[u8]) -> Option<Declaration> {
        let found = self.declarations.binary_search_by_key(&part.as_ptr().addr(), |it| it.address);
        found.ok().map(|at| self.declarations[at])
    }
}

pub fn rename(key: &[u8], name: &str) -> Edit {
    (key.as_ptr().addr(), Some(encode_body(&name)))
}

/// A copy of a value whose depth is checked, with edits of its parts.
pub fn edited(value: &[u8], mut edits: Vec<Edit>) -> Vec<u8> {
    let mut out = Vec::with_capacity(value.len());
    edits.sort_unstable_by_key(|(address, _)| *address);
    write_edited(value, &edits, &mut out);
    out
}

fn write_edited(value: &[u8], edits: &[Edit], out: &mut Vec<u8>) {
    let first_in = |part: &[u8]| {
        let start = part.as_ptr().addr();
        let (address, replacement) = edits.get(edits.partition_point(|(address, _)| *address < start))?;
        (address - start < part.len()).then_some((address - start, replacement.as_deref()))
    };
    let (marker, count, kept) = match first_in(value) {
        None => return out.extend_from_slice(value),
        Some((0, replacement)) => return out.extend_from_slice(replacement.unwrap_or(value)),
        Some(_) if is_map(value) => {
            let kept = entries(value).filter(|(key, _)| first_in(key) != Some((0, None)));
            let kept: Vec<&[u8]> = kept.flat_map(<[_; 2]>::from).collect();
            (0xDF, kept.len() / 2, kept)
        }
        Some(_) => (0xDD, parts(value).count(), parts(value).collect()),
    };
    out.push(marker);
    out.extend((count as u32).to_be_bytes());
    kept.into_iter().for_each(|part| write_edited(part, edits, out));
}

pub fn is_map(value: &[u8]) -> bool {
    matches!(value.first(), Some(0x80..=0x8F | 0xDE | 0xDF))
}

/// Zero, nil, false, or a map, list, text or bytes without content.
pub fn is_empty(value: &[u8]) -> bool {
    let [0 | 0x80 | 0x90 | 0xA0 | 0xC0 | 0xC2 | 0xC4 | 0xCA | 0xCB, rest @ ..] = value else { return false };
    rest.iter().all(|byte| *byte == 0)
}

pub(crate) fn map_header(length: usize) -> Vec<u8> {
    [&[0xDF][..], &(length as u32).to_be_bytes()].concat()
}

pub fn entries(map: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    let mut parts = parts(map);
    std::iter::from_fn(move || Some((parts.next()?, parts.next()?)))
}

/// A text of at most 255 bytes. No name is longer.
pub fn text(value: &[u8]) -> Option<&str> {
    match value {
        [0xA0..=0xBF, text @ ..] | [0xD9, _, text @ ..] | [0xDB, 0, 0, 0, _, text @ ..] => {
            std::str::from_utf8(text).ok()
        }
        _ => None,
    }
}
