//! A deserializer that leads a type to one of its parts, and asks one question there. The answer comes back as its error.
//!
//! Unlike `trace`, it needs no value for the other fields, so one that cannot be traced hides no other.

use std::any::type_name;
use std::fmt::{Debug, Display};
use std::mem::discriminant;

use serde::de::{
    DeserializeOwned, DeserializeSeed, Deserializer, EnumAccess, MapAccess, SeqAccess, VariantAccess, Visitor,
};

use super::schema_node::UNCHECKED;

/// Maximum nesting of a made-up value.
const VALUE_DEPTH_MAX: u8 = 16;
/// Parts of the names of types that parse a text, each with one that they accept. Others get `1`.
const SAMPLES: [(&str, &str); 5] = [
    ("Uuid", "00000000-0000-0000-0000-000000000001"),
    ("NaiveDateTime", "2000-01-01T00:00:00"),
    ("NaiveDate", "2000-01-01"),
    ("DateTime", "2000-01-01T00:00:00+00:00"),
    ("jiff::", "2000-01-01T00:00:00+00:00[UTC]"),
];

/// [`probe_type`] for one type.
pub type TraceFn = fn(PartProbe<'_>) -> Probed<()>;
type Probed<T> = Result<T, ProbeEnd>;

#[derive(Clone, Copy)]
pub struct PartProbe<'a> {
    /// The position of the part at each level.
    pub(super) path: &'a [usize],
    pub(super) goal: ProbeGoal<'a>,
    /// A key has the readable form of its types, and its newtypes count as levels.
    pub(super) is_key: bool,
}

#[derive(Clone, Copy)]
pub(super) enum ProbeGoal<'a> {
    Form,
    /// Asks for the field or variant that the name at this position stands for.
    Identity(usize),
    /// Gives a struct only these fields.
    Fields(&'a [&'a str]),
    /// Makes up a small value with at most so many levels.
    Value(u8),
    /// Gives the name of a field or variant.
    Name(&'a str),
}

#[derive(Debug, thiserror::Error)]
#[error("the type is only traced")]
pub enum ProbeEnd {
    Form(Box<TracedForm>),
    /// Equal for the aliases of one field or variant.
    Identity(String),
    MissingField(&'static str),
    UnknownField,
    /// The struct needs no further field.
    Complete,
    Rejected,
}

/// The request that a type makes of its deserializer.
#[derive(Clone, Copy, Debug, Default)]
pub struct TracedForm {
    pub(super) form: &'static str,
    /// The names of the two types.
    pub(super) value: &'static str,
    pub(super) visitor: &'static str,
    /// Its fields or variants, with their aliases.
    pub(super) names: &'static [&'static str],
    /// How many parts a made-up value may take.
    pub(super) length: usize,
}

/// Made-up parts, and then the one that the path leads to.
struct ProbedParts<'a> {
    names: &'a [&'a str],
    made_up: usize,
    filler: PartProbe<'a>,
    last: Option<PartProbe<'a>>,
    asks_identity: bool,
}

pub fn probe_type<T: DeserializeOwned>(probe: PartProbe<'_>) -> Probed<()> {
    T::deserialize(probe).map(drop)
}

/// A text that the type of this name is likely to accept.
pub(super) fn sample_text(type_name: &str) -> &'static str {
    SAMPLES.iter().find(|it| type_name.contains(it.0)).map_or("1", |it| it.1)
}

impl serde::de::Error for ProbeEnd {
    fn custom<T: Display>(_: T) -> Self {
        Self::Rejected
    }

    fn missing_field(name: &'static str) -> Self {
        Self::MissingField(name)
    }

    fn unknown_field(_: &str, _: &'static [&'static str]) -> Self {
        Self::UnknownField
    }
}

impl TracedForm {
    fn of<'de, V: Visitor<'de>>(form: &'static str, names: &'static [&'static str], length: usize) -> Self {
        Self { form, value: type_name::<V::Value>(), visitor: type_name::<V>(), names, length }
    }
}

impl<'a> PartProbe<'a> {
    /// Gives a text for a made-up value.
    fn leaf(self, found: TracedForm) -> Probed<&'a str> {
        match self.goal {
            ProbeGoal::Form if self.path.is_empty() => Err(ProbeEnd::Form(Box::new(found))),
            ProbeGoal::Name(name) => Ok(name),
            ProbeGoal::Value(_) => Ok(sample_text(found.value)),
            ProbeGoal::Form | ProbeGoal::Identity(_) | ProbeGoal::Fields(_) => Err(ProbeEnd::Rejected),
        }
    }

    fn parts(self, found: TracedForm) -> Probed<ProbedParts<'a>> {
        let filler = Self { path: &[], goal: ProbeGoal::Value(VALUE_DEPTH_MAX), ..self };
        let none = ProbedParts { names: &[], made_up: 0, filler, last: None, asks_identity: false };
        if let Some((&at, path)) = self.path.split_first() {
            let names = found.names.get(at..=at).unwrap_or_default();
            let made_up = if names.is_empty() { at } else { 0 };
            return Ok(ProbedParts { names, made_up, last: Some(Self { path, ..self }), ..none });
        }
        match self.goal {
            ProbeGoal::Form => Err(ProbeEnd::Form(Box::new(found))),
            ProbeGoal::Identity(at) => Ok(ProbedParts {
                names: found.names.get(at..=at).unwrap_or_default(),
                asks_identity: true,
                ..none
            }),
            ProbeGoal::Fields(names) => Ok(ProbedParts { names, made_up: names.len(), ..none }),
            ProbeGoal::Value(0) | ProbeGoal::Name(_) => Err(ProbeEnd::Rejected),
            ProbeGoal::Value(depth) => {
                let filler = Self { goal: ProbeGoal::Value(depth - 1), ..self };
                Ok(ProbedParts { names: found.names, made_up: found.length, filler, ..none })
            }
        }
    }

    const fn makes_value(self) -> bool {
        matches!(self.goal, ProbeGoal::Value(_))
    }
}

macro_rules! leaves {
    ($($($method:ident)+: $form:expr, |$text:pat_param| $visit:ident $arguments:tt;)+) => {$($(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Probed<V::Value> {
            let $text = self.leaf(TracedForm::of::<V>($form, &[], 0))?;
            visitor.$visit $arguments
        }
    )+)+};
}

impl<'de> Deserializer<'de> for PartProbe<'_> {
    type Error = ProbeEnd;

    leaves! {
        deserialize_bool: "bool", |_| visit_bool(false);
        deserialize_i8: "i8", |_| visit_i8(1);
        deserialize_i16: "i16", |_| visit_i16(1);
        deserialize_i32: "i32", |_| visit_i32(1);
        deserialize_i64: "i64", |_| visit_i64(1);
        deserialize_i128: "i128", |_| visit_i128(1);
        deserialize_u8: "u8", |_| visit_u8(1);
        deserialize_u16: "u16", |_| visit_u16(1);
        deserialize_u32: "u32", |_| visit_u32(1);
        deserialize_u64: "u64", |_| visit_u64(1);
        deserialize_u128: "u128", |_| visit_u128(1);
        deserialize_f32: "f32", |_| visit_f32(1.0);
        deserialize_f64: "f64", |_| visit_f64(1.0);
        deserialize_char: "char", |_| visit_char('1');
        deserialize_unit: "unit", |_| visit_unit();
        deserialize_bytes deserialize_byte_buf: "bytes", |_| visit_bytes(&[1; 16]);
        deserialize_str deserialize_string: "text", |text| visit_str(text);
        deserialize_ignored_any: "ignored", |_| visit_unit();
        deserialize_any deserialize_identifier: UNCHECKED, |text| visit_str(text);
    }

    fn is_human_readable(&self) -> bool {
        self.is_key
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Probed<V::Value> {
        self.deserialize_unit(visitor)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(mut self, _: &str, visitor: V) -> Probed<V::Value> {
        if self.is_key {
            self = self.parts(TracedForm::of::<V>("newtype", &[], 1))?.value()?;
        }
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Probed<V::Value> {
        match self.parts(TracedForm::of::<V>("option", &[], 0))?.last {
            Some(content) => visitor.visit_some(content),
            None => visitor.visit_none(),
        }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Probed<V::Value> {
        visitor.visit_seq(self.parts(TracedForm::of::<V>("list", &[], 0))?)
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, length: usize, visitor: V) -> Probed<V::Value> {
        visitor.visit_seq(self.parts(TracedForm::of::<V>("tuple", &[], length))?)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        _: &str,
        length: usize,
        visitor: V,
    ) -> Probed<V::Value> {
        self.deserialize_tuple(length, visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Probed<V::Value> {
        match visitor.visit_map(self.parts(TracedForm::of::<V>("map", &[], 0))?) {
            // A struct with `flatten` lacks its own fields, and not one of the struct around it.
            Err(_) if self.makes_value() => Err(ProbeEnd::Rejected),
            other => other,
        }
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Probed<V::Value> {
        let parts = self.parts(TracedForm::of::<V>("struct", fields, fields.len()))?;
        if self.makes_value() {
            return visitor.visit_seq(parts);
        }
        visitor.visit_map(parts).and(Err(ProbeEnd::Complete))
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Probed<V::Value> {
        visitor.visit_enum(self.parts(TracedForm::of::<V>("enum", variants, variants.len()))?)
    }
}

impl<'a> ProbedParts<'a> {
    fn element(&mut self) -> Option<PartProbe<'a>> {
        if self.made_up == 0 {
            return self.last.take();
        }
        self.made_up -= 1;
        Some(self.filler)
    }

    fn key(&mut self) -> Option<PartProbe<'a>> {
        let Some((&name, rest)) = self.names.split_first() else { return self.element() };
        self.names = rest;
        Some(PartProbe { goal: ProbeGoal::Name(name), ..self.filler })
    }

    fn value(&mut self) -> Probed<PartProbe<'a>> {
        self.element().ok_or(ProbeEnd::Rejected)
    }
}

impl<'de> SeqAccess<'de> for ProbedParts<'_> {
    type Error = ProbeEnd;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Probed<Option<S::Value>> {
        let Some(probe) = self.element() else { return Ok(None) };
        seed.deserialize(probe).map(Some)
    }
}

impl<'de> MapAccess<'de> for ProbedParts<'_> {
    type Error = ProbeEnd;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Probed<Option<S::Value>> {
        let Some(probe) = self.key() else { return Ok(None) };
        let key = seed.deserialize(probe)?;
        if self.asks_identity {
            Err(identity(type_name::<S::Value>(), &discriminant(&key)))
        } else {
            Ok(Some(key))
        }
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Probed<S::Value> {
        seed.deserialize(self.value()?)
    }
}

impl<'de, 'a> EnumAccess<'de> for ProbedParts<'a> {
    type Error = ProbeEnd;
    type Variant = PartProbe<'a>;

    fn variant_seed<S: DeserializeSeed<'de>>(mut self, seed: S) -> Probed<(S::Value, PartProbe<'a>)> {
        let Some(variant) = self.next_key_seed(seed)? else { return Err(ProbeEnd::Rejected) };
        Ok((variant, self.value()?))
    }
}

impl<'de> VariantAccess<'de> for PartProbe<'_> {
    type Error = ProbeEnd;

    fn unit_variant(self) -> Probed<()> {
        self.leaf(TracedForm { form: "empty", ..TracedForm::default() }).map(drop)
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Probed<S::Value> {
        seed.deserialize(self)
    }

    fn tuple_variant<V: Visitor<'de>>(self, length: usize, visitor: V) -> Probed<V::Value> {
        self.deserialize_tuple(length, visitor)
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Probed<V::Value> {
        self.deserialize_struct("", fields, visitor)
    }
}

/// Serde's derive reads a name as a variant of its enum `__Field`. Nothing is known of other types.
fn identity(key_type: &str, variant: &dyn Debug) -> ProbeEnd {
    if key_type.ends_with("__Field") {
        ProbeEnd::Identity(format!("{variant:?}"))
    } else {
        ProbeEnd::Rejected
    }
}
