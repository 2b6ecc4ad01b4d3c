//! Makes up MessagePack values for a traced type, and finds and replaces the fields of a struct in them.

use super::part_probe::sample_text;
use super::schema_node::{FieldPresence, SchemaNode, UNCHECKED};
use crate::encoding::codec::encode_body;
use crate::encoding::probe::{entries, is_map, map_header, text};
use crate::encoding::tokens::{NIL, SHORT_BYTES};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SampleFill {
    /// Zero, and nothing in options, texts and lists.
    Empty,
    /// One, and one item in each.
    Filled,
    /// The value that a type is most likely to accept: one, but no optional field and no item.
    Minimal,
}

/// `None` for a type that contains itself.
pub(super) fn sample(node: &SchemaNode, fill: SampleFill) -> Option<Vec<u8>> {
    let number = u8::from(fill != SampleFill::Empty);
    let all_parts = || node.parts.iter().map(|part| sample(part, fill)).collect::<Option<Vec<_>>>();
    Some(match node.base() {
        "bool" => encode_body(&(number == 1)).to_vec(),
        "i128" | "u128" => encode_body(&u128::from(number)).to_vec(),
        "f32" => encode_body(&f32::from(number)).to_vec(),
        "f64" => encode_body(&f64::from(number)).to_vec(),
        "bytes" => [vec![SHORT_BYTES, 16 * number], vec![1; usize::from(16 * number)]].concat(),
        "text" if fill == SampleFill::Empty => encoded_text(""),
        UNCHECKED if fill == SampleFill::Empty => vec![NIL],
        "text" | "char" | UNCHECKED => encoded_text(sample_text(node.visitor)),
        "unit" | "ignored" => vec![NIL],
        "option" if fill == SampleFill::Filled => all_parts()?.concat(),
        "option" => vec![NIL],
        "newtype" => all_parts()?.concat(),
        "list" | "map" if fill != SampleFill::Filled => container(node, &[]),
        "list" | "map" | "tuple" => container(node, &all_parts()?),
        "struct" => sample_struct(node, fill)?,
        "enum" => sample_variant(node, fill)?,
        _ => node.integer().map(|_| vec![number])?,
    })
}

/// A value of an option, newtype, list, map, tuple or enum that has `value` as its part number `at`.
pub(super) fn with_part(node: &SchemaNode, at: usize, value: &[u8]) -> Option<Vec<u8>> {
    let part = |(position, part)| {
        if position == at { Some(value.to_vec()) } else { sample(part, SampleFill::Minimal) }
    };
    Some(match node.base() {
        "option" | "newtype" => value.to_vec(),
        "enum" => container(node, &[encoded_text(node.parts[at].serde_name), value.to_vec()]),
        _ => container(node, &node.parts.iter().enumerate().map(part).collect::<Option<Vec<_>>>()?),
    })
}

/// A struct with another value for a field, or without that field.
pub(super) fn with_field(map: &[u8], field: &SchemaNode, value: Option<&[u8]>) -> Vec<u8> {
    let key = encoded_text(field.serde_name);
    let others = entries(map).filter(|(key, _)| !is_key_of(key, field));
    let all = Vec::from_iter(others.chain(value.map(|it| (&key[..], it))).flat_map(<[_; 2]>::from));
    [map_header(all.len() / 2), all.concat()].concat()
}

pub(super) fn field_of<'a>(map: &'a [u8], field: &SchemaNode) -> Option<&'a [u8]> {
    entries(map).find(|(key, _)| is_map(map) && is_key_of(key, field)).map(|(_, value)| value)
}

fn sample_struct(node: &SchemaNode, fill: SampleFill) -> Option<Vec<u8>> {
    let mut all = Vec::new();
    for field in &node.parts {
        let is_optional = field.presence == FieldPresence::Default;
        if is_optional && fill == SampleFill::Minimal {
            continue;
        }
        match sample(field, fill).or_else(|| sample(field, SampleFill::Minimal)) {
            Some(value) => all.extend([encoded_text(field.serde_name), value]),
            None if is_optional => {}
            None => return None,
        }
    }
    Some(container(node, &all))
}

/// Chooses by name, so that the order of the variants changes no fact.
fn sample_variant(node: &SchemaNode, fill: SampleFill) -> Option<Vec<u8>> {
    let values = node.parts.iter().enumerate().filter_map(|(at, variant)| {
        let value = match variant.base() {
            "empty" => encoded_text(variant.serde_name),
            _ => with_part(node, at, &sample(variant, fill)?)?,
        };
        Some((variant.serde_name, value))
    });
    let chosen = if fill == SampleFill::Filled { values.max() } else { values.min() };
    chosen.map(|(_, value)| value)
}

/// An array of the values, or a map of which they are the keys and values in turn. A short one has the header that the encoder writes.
fn container(node: &SchemaNode, values: &[Vec<u8>]) -> Vec<u8> {
    let (short, long, count) = match node.base() {
        "list" | "tuple" => (0x90, 0xDC, values.len()),
        _ => (0x80, 0xDE, values.len() / 2),
    };
    let header =
        if count < 16 { vec![short | count as u8] } else { vec![long, (count >> 8) as u8, count as u8] };
    [header, values.concat()].concat()
}

fn encoded_text(text: &str) -> Vec<u8> {
    encode_body(&text).to_vec()
}

fn is_key_of(key: &[u8], field: &SchemaNode) -> bool {
    text(key).is_some_and(|name| name == field.serde_name || field.has_name(name))
}
