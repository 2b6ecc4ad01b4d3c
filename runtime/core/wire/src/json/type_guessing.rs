//! Guesses the types of JSON values inside `flatten`, `tag` and `untagged`, where serde hides them.

use bytes::Bytes;

use crate::encoding::codec::encode_body;
use crate::encoding::json_reading::{is_pairs, scalar_of};
use crate::encoding::probe::{edited, entries, is_map, map_header, text};
use crate::encoding::scan::parts;
use crate::encoding::tokens::{Hint, Scalar, Token};

/// Gives another form of one part, if it has one.
type PartGuess = fn(&[u8]) -> Option<Bytes>;

/// At most 15 other forms of a value whose nesting is checked. Each guess applies to all parts or to none.
pub(super) fn guessed_forms(json: &[u8]) -> Vec<Bytes> {
    let mut forms = Vec::<Bytes>::new();
    // Pairs are first, because an edit gives them another header.
    for guess in [pairs_as_map, with_scalar_keys, text_as_float, with_tag_first] {
        let earlier = forms.len();
        forms.extend(everywhere(json, guess));
        for at in 0..earlier {
            forms.extend(everywhere(&forms[at], guess));
        }
    }
    forms
}

fn everywhere(value: &[u8], guess: PartGuess) -> Option<Bytes> {
    let (guessed, mut edits) = (guess(value), Vec::new());
    let value = guessed.as_deref().unwrap_or(value);
    for part in parts(value) {
        edits.extend(everywhere(part, guess).map(|new| (part.as_ptr().addr(), Some(new))));
    }
    if edits.is_empty() { guessed } else { Some(edited(value, edits).into()) }
}

fn pairs_as_map(array: &[u8]) -> Option<Bytes> {
    if is_map(array) || !is_pairs(array) {
        return None;
    }
    let mut map = map_header(parts(array).count());
    parts(array).for_each(|pair| map.extend_from_slice(&pair[1..]));
    Some(map.into())
}

fn with_scalar_keys(map: &[u8]) -> Option<Bytes> {
    let mut edits = Vec::new();
    for (key, _) in entries(is_map(map).then_some(map)?) {
        if let Some(scalar) = text(key).and_then(Scalar::of_json_key) {
            edits.push((key.as_ptr().addr(), Some(encode_body(&scalar))));
        }
    }
    (!edits.is_empty()).then(|| edited(map, edits).into())
}

fn text_as_float(value: &[u8]) -> Option<Bytes> {
    Some(encode_body(&scalar_of(Hint::F64, Token::Text(text(value)?))?))
}

/// Sorting may put the `content` of an enum before its `tag`. Only after the tag does serde read it with its type.
fn with_tag_first(map: &[u8]) -> Option<Bytes> {
    let mut fields = entries(is_map(map).then_some(map)?);
    let (content, tag) = (fields.next()?, fields.next()?);
    (fields.next().is_none() && text(tag.1).is_some())
        .then(|| [&map_header(2), tag.0, tag.1, content.0, content.1].concat().into())
}
