//! The serde deserializer over an [`Input`]. It leaves each part in the form that its type has asked for.
//!
//! The generic functions here are compiled for each part of each stored type, so they only call the visitor.

use std::any::type_name;
use std::borrow::Cow;
use std::cell::{Cell, OnceCell};
use std::iter::once;
use std::mem::take;

use serde::de::value::MapDeserializer;
use serde::de::{
    Deserialize, DeserializeOwned, DeserializeSeed, Deserializer, EnumAccess, MapAccess, SeqAccess,
    VariantAccess, Visitor,
};

use crate::encoding::json_features::{HAS_ARBITRARY_PRECISION, JSON_NUMBER};
use crate::encoding::json_reading::scalar_of;
use crate::encoding::tokens::{Hint, Scalar, Token};
use crate::json::input::postgres::iso_time;
use crate::json::input::refusal::InputError;
use crate::json::input::tree::{Input, is_long};
use crate::json::input::wanted::{NOT_TAKEN, Wanted};

/// One reading of a whole value.
struct InputReading<'de> {
    /// The bytes of memory that the value may still take.
    room: &'de Cell<usize>,
    last_copy: Cell<&'de TextCopy>,
}

/// A list of texts that live as long as the reading. A type may borrow its text, as it does from a stored value.
#[derive(Default)]
struct TextCopy {
    text: String,
    next: OnceCell<Box<Self>>,
}

struct InputReader<'r, 'de, 'a> {
    input: &'r mut Input<'a>,
    reading: &'r InputReading<'de>,
    /// Whether it is the name of a field, which is a text even if it stands for a number.
    is_key: bool,
    /// Whether the type has asked which of its two forms it gets. Only then may it take a text for bytes.
    has_two_forms: Cell<bool>,
}

/// The elements of a list, the entries of a map, or a variant with its content.
struct InputParts<'r, 'de, 'a> {
    whole: InputReader<'r, 'de, 'a>,
    /// The number of parts that were begun.
    begun: usize,
    key: Input<'a>,
}

/// The call that a visitor gets.
enum VisitorCall<'r, 'de, 'a> {
    Scalar(Scalar),
    Signed(i128),
    Unsigned(u128),
    Text(&'de str),
    Bytes(Vec<u8>),
    /// A number with all its digits, as `arbitrary_precision` passes it.
    Digits(&'de str),
    List(InputParts<'r, 'de, 'a>),
    Map(InputParts<'r, 'de, 'a>),
}

/// Reads a value whose parts take at most `room` bytes of memory.
pub(crate) fn read_input<T: DeserializeOwned>(
    input: &mut Input<'_>,
    room: &Cell<usize>,
) -> Result<T, InputError> {
    let copies = TextCopy::default();
    read_part(input, &InputReading { room, last_copy: Cell::new(&copies) })
}

/// A text is first given as it stands, because only its type knows whether it is free text.
///
/// If the type refuses it, a cell loses its outer spaces, and a time of PostgreSQL gets the spelling of RFC 3339.
fn read_part<'de, 'a: 'de, T: Deserialize<'de>>(
    input: &mut Input<'a>,
    reading: &InputReading<'de>,
) -> Result<T, InputError> {
    let mut is_cell = matches!(input, Input::Cell(_));
    reading.spend(size_of::<T>())?;
    loop {
        match T::deserialize(InputReader::new(input, reading)) {
            Err(_) if (take(&mut is_cell) && reduce_cell(input)) || respell_time(input) => {}
            result => return result,
        }
    }
}

impl<'de> InputReading<'de> {
    fn spend(&self, size: usize) -> Result<(), InputError> {
        self.room.update(|room| room.saturating_sub(size.max(size_of::<Input<'_>>())));
        if self.room.get() == 0 { Err("it takes too much memory".into()) } else { Ok(()) }
    }

    fn lend(&self, text: Cow<'de, str>) -> &'de str {
        match text {
            Cow::Borrowed(text) => text,
            Cow::Owned(text) => {
                let copy = Box::new(TextCopy { text, next: OnceCell::new() });
                self.last_copy.set(self.last_copy.get().next.get_or_init(|| copy));
                &self.last_copy.get().text
            }
        }
    }
}

/// Without recursion, because the list may be long.
impl Drop for TextCopy {
    fn drop(&mut self) {
        while let Some(mut next) = self.next.take() {
            self.next = take(&mut next.next);
        }
    }
}

/// Gives whether a cell has lost spaces, or has turned out to be null. An `Option` asks for null before its content asks for JSON.
fn reduce_cell(input: &mut Input<'_>) -> bool {
    match input {
        Input::Text(text) if text.trim().len() < text.len() => *text = text.trim().to_owned().into(),
        other => return matches!(other, Input::Scalar(Scalar::Nil)),
    }
    true
}

fn respell_time(input: &mut Input<'_>) -> bool {
    let Some(time) = input.as_str().and_then(iso_time) else { return false };
    *input = Input::Text(time.into());
    true
}

impl<'r, 'de, 'a: 'de> InputReader<'r, 'de, 'a> {
    const fn new(input: &'r mut Input<'a>, reading: &'r InputReading<'de>) -> Self {
        Self { input, reading, is_key: false, has_two_forms: Cell::new(false) }
    }

    fn visit<V: Visitor<'de>>(self, wanted: Wanted, visitor: V) -> Result<V::Value, InputError> {
        match self.call(wanted)? {
            VisitorCall::Scalar(scalar) => scalar.visit(visitor),
            VisitorCall::Signed(number) => visitor.visit_i128(number),
            VisitorCall::Unsigned(number) => visitor.visit_u128(number),
            VisitorCall::Text(text) => visitor.visit_borrowed_str(text),
            VisitorCall::Bytes(bytes) => visitor.visit_byte_buf(bytes),
            VisitorCall::Digits(digits) if HAS_ARBITRARY_PRECISION => {
                visitor.visit_map(MapDeserializer::new(once((JSON_NUMBER, digits))))
            }
            VisitorCall::Digits(_) => Err(NOT_TAKEN.into()),
            VisitorCall::List(mut parts) => {
                let value = visitor.visit_seq(&mut parts);
                if value.is_ok() && parts.advance() { Err("it has too many elements".into()) } else { value }
            }
            VisitorCall::Map(mut parts) => visitor.visit_map(&mut parts),
        }
    }

    fn call(self, wanted: Wanted) -> Result<VisitorCall<'r, 'de, 'a>, InputError> {
        let is_scalar = matches!(wanted, Wanted::Bool | Wanted::Integer | Wanted::F32 | Wanted::F64);
        if let Some(key) = self.input.as_str().filter(|_| self.is_key && is_scalar) {
            return Ok(VisitorCall::Scalar(scalar_of(Hint::Name, Token::Text(key)).ok_or(NOT_TAKEN)?));
        }
        wanted.convert(self.input)?;
        Ok(match (&*self.input, wanted) {
            (Input::Scalar(_), Wanted::Text | Wanted::Enum) | (Input::List(_), Wanted::Struct) => {
                return Err(NOT_TAKEN.into());
            }
            (Input::Text(_), Wanted::Bool | Wanted::Integer) => return Err(NOT_TAKEN.into()),
            (Input::Text(_), Wanted::Bytes) if !self.has_two_forms.get() => return Err(NOT_TAKEN.into()),
            (Input::Text(text), Wanted::Wide) => wide_integer(text).ok_or(NOT_TAKEN)?,
            (Input::Scalar(scalar), _) => VisitorCall::Scalar(*scalar),
            (Input::Digits(digits), _)
                if !HAS_ARBITRARY_PRECISION || (wanted != Wanted::Json && !is_long(digits)) =>
            {
                VisitorCall::Scalar(Wanted::F64.float_of(digits)?)
            }
            (Input::List(items), Wanted::Bytes) => {
                VisitorCall::Bytes(items.iter().map(byte_of).collect::<Option<_>>().ok_or(NOT_TAKEN)?)
            }
            (Input::List(items), Wanted::Map) if is_pairs(items) => VisitorCall::Map(self.parts()),
            (Input::List(_), _) => VisitorCall::List(self.parts()),
            (Input::Object(_), _) => VisitorCall::Map(self.parts()),
            (Input::Text(text), _) => VisitorCall::Text(self.reading.lend(text.clone())),
            (Input::Digits(digits), _) => VisitorCall::Digits(self.reading.lend(digits.clone())),
            (Input::Cell(_) | Input::Blank(_), _) => return Err(NOT_TAKEN.into()),
        })
    }

    fn variant(self) -> Result<InputParts<'r, 'de, 'a>, InputError> {
        Wanted::Enum.convert(self.input)?;
        if self.input.as_str().is_none() && self.input.fields().len() != 1 {
            return Err("it takes the name of a variant, or an object with one field".into());
        }
        Ok(InputParts { begun: 1, ..self.parts() })
    }

    const fn parts(self) -> InputParts<'r, 'de, 'a> {
        InputParts { whole: self, begun: 0, key: Input::NULL }
    }
}

/// Each number has one spelling, so two keys never become one.
fn wide_integer<'r, 'de, 'a>(text: &str) -> Option<VisitorCall<'r, 'de, 'a>> {
    let signed = text.parse::<i128>().ok().filter(|it| it.to_string() == text).map(VisitorCall::Signed);
    signed
        .or_else(|| text.parse::<u128>().ok().filter(|it| it.to_string() == text).map(VisitorCall::Unsigned))
}

fn byte_of(item: &Input<'_>) -> Option<u8> {
    match item {
        Input::Scalar(Scalar::U64(number)) => u8::try_from(*number).ok(),
        _ => None,
    }
}

/// Whether a list stands for a map whose keys no object of JSON can have.
fn is_pairs(items: &[Input<'_>]) -> bool {
    let is_compound =
        |key: &Input<'_>| matches!(key, Input::List(_) | Input::Object(_) | Input::Scalar(Scalar::Nil));
    items.iter().all(|it| matches!(it, Input::List(pair) if pair.len() == 2))
        && items.iter().any(|it| matches!(it, Input::List(pair) if is_compound(&pair[0])))
}

macro_rules! wanting {
    ($($wanted:ident: $($method:ident($($unused:ty),*))*;)*) => {
        $($(fn $method<V: Visitor<'de>>(self, $(_: $unused,)* visitor: V) -> Result<V::Value, InputError> {
            self.visit(Wanted::$wanted, visitor)
        })*)*
    };
}

impl<'de, 'a: 'de> Deserializer<'de> for InputReader<'_, 'de, 'a> {
    type Error = InputError;

    wanting! {
        Bool: deserialize_bool();
        Integer: deserialize_u8() deserialize_u16() deserialize_u32() deserialize_u64();
        Integer: deserialize_i8() deserialize_i16() deserialize_i32() deserialize_i64();
        Wide: deserialize_u128() deserialize_i128();
        F32: deserialize_f32();
        F64: deserialize_f64();
        Text: deserialize_string() deserialize_char() deserialize_identifier();
        Parsed: deserialize_str();
        Bytes: deserialize_bytes() deserialize_byte_buf();
        List: deserialize_seq() deserialize_tuple(usize) deserialize_tuple_struct(&'static str, usize);
        Map: deserialize_map();
        Struct: deserialize_struct(&'static str, &'static [&'static str]);
        Json: deserialize_unit() deserialize_unit_struct(&'static str);
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, InputError> {
        self.visit(Wanted::of_any(type_name::<V::Value>()), visitor)
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, InputError> {
        visitor.visit_unit()
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, InputError> {
        if matches!(self.input, Input::Scalar(Scalar::Nil)) {
            visitor.visit_none()
        } else {
            visitor.visit_some(self)
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, InputError> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, InputError> {
        visitor.visit_enum(&mut self.variant()?)
    }

    fn is_human_readable(&self) -> bool {
        self.has_two_forms.set(true);
        true
    }
}

impl<'de, 'a: 'de> InputParts<'_, 'de, 'a> {
    /// Goes to the next part, if there is one.
    fn advance(&mut self) -> bool {
        let fields = self.whole.input.fields();
        self.begun +=
            fields.iter().skip(self.begun).take_while(|it| matches!(it.1, Input::Blank(_))).count() + 1;
        self.begun <= if let Input::List(items) = &*self.whole.input { items.len() } else { fields.len() }
    }

    /// The present part of a list.
    fn element(&mut self) -> InputReader<'_, 'de, 'a> {
        let Input::List(items) = self.whole.input else { unreachable!("only a list has elements") };
        InputReader::new(&mut items[self.begun - 1], self.whole.reading)
    }

    /// The key of the present entry, or the name of the variant.
    fn key(&mut self) -> InputReader<'_, 'de, 'a> {
        self.key = match &*self.whole.input {
            Input::List(_) => return self.of_pair(0),
            Input::Object(fields) => Input::Text(fields[self.begun - 1].0.clone()),
            name => name.clone(),
        };
        InputReader { is_key: true, ..InputReader::new(&mut self.key, self.whole.reading) }
    }

    /// The value of the present entry, or the content of the variant. A variant that is only a name has the content null.
    fn value(&mut self) -> InputReader<'_, 'de, 'a> {
        if matches!(self.whole.input, Input::List(_)) {
            return self.of_pair(1);
        }
        self.key = Input::NULL;
        let input = match self.whole.input {
            Input::Object(fields) => &mut fields[self.begun - 1].1,
            _ => &mut self.key,
        };
        InputReader::new(input, self.whole.reading)
    }

    fn of_pair(&mut self, at: usize) -> InputReader<'_, 'de, 'a> {
        let InputReader { input: Input::List(pair), reading, .. } = self.element() else {
            unreachable!("a list is a map only if it has pairs")
        };
        InputReader::new(&mut pair[at], reading)
    }

    /// Adds the present part to the path of an error.
    fn located<T>(&self, mut result: Result<T, InputError>) -> Result<T, InputError> {
        if let Err(error) = &mut result {
            error.enter(self.whole.input, self.begun - 1);
        }
        result
    }
}

impl<'de, 'a: 'de> SeqAccess<'de> for InputParts<'_, 'de, 'a> {
    type Error = InputError;

    fn next_element_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, InputError> {
        if !self.advance() {
            return Ok(None);
        }
        let result = seed.deserialize(self.element());
        self.located(result).map(Some)
    }

    fn next_element<T: Deserialize<'de>>(&mut self) -> Result<Option<T>, InputError> {
        if !self.advance() {
            return Ok(None);
        }
        let InputReader { input, reading, .. } = self.element();
        let result = read_part(input, reading);
        self.located(result).map(Some)
    }
}

impl<'de, 'a: 'de> MapAccess<'de> for InputParts<'_, 'de, 'a> {
    type Error = InputError;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, InputError> {
        if !self.advance() {
            return Ok(None);
        }
        let result = seed.deserialize(self.key());
        self.located(result).map(Some)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, InputError> {
        let result = seed.deserialize(self.value());
        self.located(result)
    }

    fn next_value<T: Deserialize<'de>>(&mut self) -> Result<T, InputError> {
        let InputReader { input, reading, .. } = self.value();
        let result = read_part(input, reading);
        self.located(result)
    }

    fn next_entry<K: Deserialize<'de>, T: Deserialize<'de>>(&mut self) -> Result<Option<(K, T)>, InputError> {
        let Some(key) = self.next_key()? else { return Ok(None) };
        Ok(Some((key, self.next_value()?)))
    }
}

impl<'de, 'a: 'de> EnumAccess<'de> for &mut InputParts<'_, 'de, 'a> {
    type Error = InputError;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self), InputError> {
        Ok((seed.deserialize(self.key())?, self))
    }
}

impl<'de, 'a: 'de> VariantAccess<'de> for &mut InputParts<'_, 'de, 'a> {
    type Error = InputError;

    fn unit_variant(self) -> Result<(), InputError> {
        MapAccess::next_value(self)
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, InputError> {
        if self.whole.input.as_str().is_some() {
            return Err("its variant needs a content".into());
        }
        MapAccess::next_value_seed(self, seed)
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, InputError> {
        let result = self.value().visit(Wanted::List, visitor);
        self.located(result)
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, InputError> {
        let result = self.value().visit(Wanted::Struct, visitor);
        self.located(result)
    }
}
