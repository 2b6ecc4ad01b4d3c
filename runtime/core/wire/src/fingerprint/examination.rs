//! Finds the [`FieldFacts`] of a traced type: lets it read made-up values, and looks at what it writes for them.
//!
//! A struct that refuses such values gives no facts about its fields.

use std::panic::catch_unwind;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::field_facts::{
    FieldFacts, FieldWriting, LEFT_OUT, MISSING, START, VARIES, VISITOR, WRITTEN, depth_of,
};
use super::part_probe::{TraceFn, probe_type};
use super::present_time::has_present_time;
use super::sample_value::{SampleFill, field_of, sample, with_field, with_part};
use super::schema_node::{FieldPresence, SchemaNode, UNCHECKED};
use crate::address::stable_hash;
use crate::encoding::codec::decode;
use crate::encoding::map_order::unordered_hash;
use crate::encoding::probe::{Rewriter, is_map};
use crate::encoding::scan::{check_nesting, parts};
use crate::encoding::tokens::NIL;

/// How often a default is computed. A random `bool` is the same each time in one of 32,768 examinations.
const REPEATS: usize = 16;

/// Encodes the `Default` of a state.
pub type DefaultFn = fn() -> Option<Bytes>;
/// Lets the whole type read a value of one of its parts, and gives what it writes for that part.
type RewritePart<'a> = &'a dyn Fn(&[u8]) -> Option<Vec<u8>>;

/// A stored type without its name.
#[derive(Clone, Copy)]
pub struct ExaminedType {
    pub trace: TraceFn,
    pub rewriter: Rewriter,
}

/// What a struct has written for one value of a field.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SampleOutcome {
    Refused,
    LeftOut,
    Same,
    Altered,
}

impl ExaminedType {
    pub fn of<T: Serialize + DeserializeOwned>() -> Self {
        Self { trace: probe_type::<T>, rewriter: Rewriter::of::<T>() }
    }
}

impl FieldFacts {
    /// Adds the hand-written visitors in a tree that was just traced.
    pub(crate) fn add_visitors(&mut self, path: &str, node: &SchemaNode) {
        if node.is_custom() {
            self.note(path, VISITOR, &last_segment(node.visitor));
        }
        for part in &node.parts {
            self.add_visitors(&format!("{path}/{}", part.name), part);
        }
    }

    /// Names serde as the visitor of each other part, so that a change from or to a hand-written one shows. These facts are not stored.
    pub(crate) fn add_visitors_of_serde(&mut self, path: &str, node: &SchemaNode) {
        if !node.is_custom() && !matches!(node.base(), "option" | UNCHECKED) {
            self.note(path, VISITOR, "serde");
        }
        for part in &node.parts {
            self.add_visitors_of_serde(&format!("{path}/{}", part.name), part);
        }
    }

    /// Adds the other facts of the type that was just traced as `node`.
    pub fn examine(&mut self, path: &str, node: &SchemaNode, rewriter: Rewriter, default: Option<DefaultFn>) {
        let starts = distinct(REPEATS, &|| {
            let start = catch_unwind(default?).ok()??;
            check_nesting(&start).ok().map(|()| start.to_vec())
        });
        let rewrite = |value: &[u8]| Some(rewriter.rewrite(value)?.bytes.to_vec());
        self.examine_part(path, node, starts.first().map(Vec::as_slice), &rewrite);
        for start in &starts {
            self.add_value(START, path, node, Some(start));
        }
    }

    /// `start` is the part's value in the state's `Default`.
    fn examine_part(
        &mut self,
        path: &str,
        node: &SchemaNode,
        start: Option<&[u8]>,
        rewrite: RewritePart<'_>,
    ) {
        if node.is_derived_struct() {
            return self.examine_struct(path, node, start, rewrite);
        }
        for (at, part) in node.parts.iter().enumerate().filter(|_| node.base() != "struct") {
            let rewrite_part = |value: &[u8]| {
                let written = rewrite(&with_part(node, at, value)?)?;
                match node.base() {
                    "option" | "newtype" => Some(written),
                    "enum" => parts(&written).nth(1).map(<[u8]>::to_vec),
                    _ => parts(&written).nth(at).map(<[u8]>::to_vec),
                }
            };
            self.examine_part(&format!("{path}/{}", part.name), part, None, &rewrite_part);
        }
    }

    fn examine_struct(
        &mut self,
        outer: &str,
        node: &SchemaNode,
        start: Option<&[u8]>,
        rewrite: RewritePart<'_>,
    ) {
        let Some(base) = smallest_accepted(node, start, rewrite) else { return };
        let has_defaults = node.parts.iter().any(|field| field_of(&base, field).is_none());
        let written = distinct(if has_defaults { REPEATS } else { 1 }, &|| rewrite(&base));
        for field in &node.parts {
            let path = format!("{outer}/{}", field.name);
            let rewrite_with = |value: &[u8]| rewrite(&with_field(&base, field, Some(value)));
            let is_in_base = written.iter().all(|it| field_of(it, field).is_some());
            let [empty, filled] =
                [SampleFill::Empty, SampleFill::Filled].map(|it| try_sample(field, it, &rewrite_with));
            let writing = match (empty, filled) {
                (SampleOutcome::LeftOut, SampleOutcome::LeftOut) if !is_in_base => FieldWriting::Never,
                (SampleOutcome::LeftOut, _) => FieldWriting::UnlessEmpty,
                (_, SampleOutcome::LeftOut) => FieldWriting::UnlessFilled,
                _ if !is_in_base => FieldWriting::UnlessDefault,
                (_, SampleOutcome::Altered) if !has_named_parts(field) => FieldWriting::Altered,
                _ => FieldWriting::Always,
            };
            self.note(&path, WRITTEN, writing.word());
            let rewrite_field = |value: &[u8]| field_of(&rewrite_with(value)?, field).map(<[u8]>::to_vec);
            self.examine_part(&path, field, start.and_then(|it| field_of(it, field)), &rewrite_field);
            for value in written.iter().filter(|_| field_of(&base, field).is_none()) {
                self.add_value(
                    &format!("{MISSING}{}", depth_of(&path)),
                    &path,
                    field,
                    field_of(value, field),
                );
            }
        }
    }

    /// Notes a hash for each field of a struct, so that a new field changes no fact of the others. `None` if the value was left out.
    fn add_value(&mut self, fact: &str, path: &str, node: &SchemaNode, value: Option<&[u8]>) {
        let Some(value) = value else { return self.add_left_out(fact, path, node) };
        let path_of = |part: &SchemaNode| format!("{path}/{}", part.name);
        match node.base() {
            "struct" if node.is_derived_struct() && is_map(value) => {
                for field in &node.parts {
                    self.add_value(fact, &path_of(field), field, field_of(value, field));
                }
            }
            "tuple" if !node.is_custom() => {
                for (part, value) in node.parts.iter().zip(parts(value)) {
                    self.add_value(fact, &path_of(part), part, Some(value));
                }
            }
            "option" if value != [NIL] => {
                self.note(path, fact, "some");
                self.add_value(fact, &path_of(&node.parts[0]), &node.parts[0], Some(value));
            }
            _ if has_present_time(value) => self.note(path, fact, VARIES),
            _ => self.note(path, fact, &format!("{:08x}", hash_of(node, value) as u32)),
        }
    }

    /// Takes it for the sample that is left out too.
    fn add_left_out(&mut self, fact: &str, path: &str, node: &SchemaNode) {
        let value = match self.writing(path) {
            Some(FieldWriting::UnlessEmpty) => sample(node, SampleFill::Empty),
            Some(FieldWriting::UnlessFilled) => sample(node, SampleFill::Filled),
            Some(FieldWriting::Never) => return,
            Some(FieldWriting::Always | FieldWriting::Altered | FieldWriting::UnlessDefault) | None => None,
        };
        match value {
            Some(value) => self.add_value(fact, path, node, Some(&value)),
            None => self.note(path, fact, LEFT_OUT),
        }
    }
}

/// A value of a struct that the type accepts, without the fields that it does not need.
fn smallest_accepted(node: &SchemaNode, start: Option<&[u8]>, rewrite: RewritePart<'_>) -> Option<Vec<u8>> {
    let is_accepted = |value: &Vec<u8>| is_map(value) && rewrite(value).is_some_and(|it| is_map(&it));
    let candidates =
        [sample(node, SampleFill::Minimal), start.map(<[u8]>::to_vec), sample(node, SampleFill::Filled)];
    let mut value = candidates.into_iter().flatten().find(is_accepted)?;
    for field in node.parts.iter().filter(|it| it.presence != FieldPresence::Required) {
        let smaller = field_of(&value, field).map(|_| with_field(&value, field, None));
        value = smaller.filter(is_accepted).unwrap_or(value);
    }
    Some(value)
}

/// `rewrite_with` gives the whole struct that is written for a value of the field.
fn try_sample(field: &SchemaNode, fill: SampleFill, rewrite_with: RewritePart<'_>) -> SampleOutcome {
    let Some(value) = sample(field, fill) else { return SampleOutcome::Refused };
    let Some(written) = rewrite_with(&value) else { return SampleOutcome::Refused };
    match field_of(&written, field) {
        None => SampleOutcome::LeftOut,
        Some(written) if written == value => SampleOutcome::Same,
        Some(_) => SampleOutcome::Altered,
    }
}

/// A float has the same hash in both widths.
fn hash_of(node: &SchemaNode, value: &[u8]) -> u64 {
    let digits = match node.base() {
        "f32" => decode::<f32>(value, usize::MAX).ok().map(|it| it.to_string()),
        "f64" => decode::<f64>(value, usize::MAX).ok().map(|it| it.to_string()),
        _ => None,
    };
    digits.map_or_else(|| unordered_hash(value), |it| stable_hash(it.as_bytes()))
}

/// The different results of repeated calls.
fn distinct(repeats: usize, compute: &dyn Fn() -> Option<Vec<u8>>) -> Vec<Vec<u8>> {
    let mut all = Vec::from_iter((0..repeats).map_while(|_| compute()));
    all.dedup();
    all
}

/// Such a value is also altered by a change of one of its fields, which has its own facts.
fn has_named_parts(node: &SchemaNode) -> bool {
    matches!(node.base(), "struct" | "enum") || node.parts.iter().any(has_named_parts)
}

/// The name of a type without its path and parameters. The path may have parameters too, as in `<impl Deserialize for Uuid>::deserialize`.
fn last_segment(type_name: &str) -> String {
    let (mut depth, mut outside) = (0, String::new());
    for letter in type_name.replace("->", "").chars() {
        match letter {
            '<' => depth += 1,
            '>' => depth -= 1,
            _ if depth == 0 => outside.push(letter),
            _ => {}
        }
    }
    SchemaNode::escaped(outside.rsplit("::").next().unwrap_or_default())
}
