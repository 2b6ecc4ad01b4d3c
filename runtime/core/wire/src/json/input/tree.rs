//! [`Input`]: a line of an import, or a part of one. Unlike a `Value`, it keeps the digits of numbers, and can hold cells of a table.

use std::borrow::Cow;
use std::ops::Index;

use serde::ser::{Serialize, SerializeMap, Serializer};
use serde_json::{Number, Value};

use crate::encoding::codec::encode_body;
use crate::encoding::json_features::HAS_ARBITRARY_PRECISION;
use crate::encoding::tokens::Scalar;
use crate::json::untyped::json_of;

/// An `f64` keeps all numbers with at most this number of digits.
pub(super) const SAFE_DIGITS: usize = 15;

#[derive(Clone)]
pub enum Input<'a> {
    /// It is a float only after a type has asked for one.
    Scalar(Scalar),
    /// A number of JSON that is no integer of 64 bits.
    Digits(Cow<'a, str>),
    Text(Cow<'a, str>),
    /// A cell of a table. The type of its field decides what it means.
    Cell(Cow<'a, str>),
    /// An empty cell of a field whose type no schema shows. The field is left out, unless the type requires it.
    Blank(BlankField),
    List(Vec<Self>),
    /// Sorted by name, and each name occurs once.
    Object(Vec<(Cow<'a, str>, Self)>),
}

/// The type that the user has named for the field of an empty cell.
#[derive(Clone, Copy, PartialEq)]
pub enum BlankField {
    Unknown,
    Text,
    Other,
}

impl<'a> Input<'a> {
    pub const NULL: Self = Self::Scalar(Scalar::Nil);
    /// An empty cell of a field whose type is not known.
    pub const BLANK: Self = Self::Blank(BlankField::Unknown);

    /// `None` unless the text is an integer of 64 bits.
    pub fn integer(text: &str) -> Option<Self> {
        text.parse().map(Scalar::U64).or_else(|_| text.parse().map(Scalar::I64)).ok().map(Self::Scalar)
    }

    pub fn as_str(&self) -> Option<&str> {
        if let Self::Text(text) = self { Some(text) } else { None }
    }

    pub fn fields(&self) -> &[(Cow<'a, str>, Self)] {
        if let Self::Object(fields) = self { fields } else { &[] }
    }

    pub fn get(&self, name: &str) -> Option<&Self> {
        Some(&self.fields()[self.place_of(name).ok()?].1)
    }

    pub fn get_mut(&mut self, name: &str) -> Option<&mut Self> {
        let at = self.place_of(name).ok()?;
        if let Self::Object(fields) = self { Some(&mut fields[at].1) } else { None }
    }

    /// Adds or replaces a field, if this is an object.
    pub fn insert(&mut self, name: impl Into<Cow<'a, str>>, value: Self) {
        let name = name.into();
        match (self.place_of(&name), self) {
            (Ok(at), Self::Object(fields)) => fields[at].1 = value,
            (Err(at), Self::Object(fields)) => fields.insert(at, (name, value)),
            _ => {}
        }
    }

    /// Makes the empty cell of a required field a cell that its type reads. Gives whether the field has one.
    pub fn fill_blank(&mut self, name: &str) -> bool {
        let Some(field @ Self::Blank(_)) = self.get_mut(name) else { return false };
        let is_text = matches!(field, Self::Blank(BlankField::Text));
        *field = if is_text { Self::Text("".into()) } else { Self::Cell("".into()) };
        true
    }

    /// Whether it has a cell that no type has read yet.
    pub fn has_cells(&self) -> bool {
        match self {
            Self::Cell(_) => true,
            Self::List(items) => items.iter().any(Self::has_cells),
            _ => self.fields().iter().any(|it| it.1.has_cells()),
        }
    }

    /// It rounds long numbers.
    pub fn to_value(&self) -> Value {
        self.as_str().map_or_else(|| json_of(&encode_body(self)).unwrap_or_default(), Value::from)
    }

    /// Its JSON, with all digits and without line breaks.
    pub fn to_json(&self) -> String {
        let mut out = Vec::with_capacity(256);
        self.append_json(&mut out).expect("a vector takes all bytes");
        String::from_utf8(out).expect("JSON is UTF-8")
    }

    fn append_json(&self, out: &mut Vec<u8>) -> serde_json::Result<()> {
        match self {
            Self::Scalar(Scalar::F64(number)) if !number.is_finite() => {
                serde_json::to_writer(out, &number.to_string())?;
            }
            Self::Scalar(scalar) => serde_json::to_writer(out, scalar)?,
            Self::Digits(digits) => out.extend_from_slice(digits.as_bytes()),
            Self::Text(text) | Self::Cell(text) => serde_json::to_writer(out, text)?,
            Self::Blank(_) => out.extend_from_slice(b"null"),
            Self::List(items) => {
                out.push(b'[');
                for (at, item) in items.iter().enumerate() {
                    out.extend((at > 0).then_some(b','));
                    item.append_json(out)?;
                }
                out.push(b']');
            }
            Self::Object(_) => {
                out.push(b'{');
                for (at, (name, field)) in self.given_fields().enumerate() {
                    out.extend((at > 0).then_some(b','));
                    serde_json::to_writer(&mut *out, name)?;
                    out.push(b':');
                    field.append_json(out)?;
                }
                out.push(b'}');
            }
        }
        Ok(())
    }

    pub(super) fn given_fields(&self) -> impl Iterator<Item = &(Cow<'a, str>, Self)> {
        self.fields().iter().filter(|it| !matches!(it.1, Self::Blank(_)))
    }

    fn place_of(&self, name: &str) -> Result<usize, usize> {
        self.fields().binary_search_by(|it| (*it.0).cmp(name))
    }
}

/// A missing field is null.
impl Index<&str> for Input<'_> {
    type Output = Self;

    fn index(&self, name: &str) -> &Self {
        self.get(name).unwrap_or(const { &Input::Scalar(Scalar::Nil) })
    }
}

impl Serialize for Input<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Scalar(scalar) => scalar.serialize(serializer),
            Self::Digits(digits) if HAS_ARBITRARY_PRECISION && is_long(digits) => {
                digits.parse::<Number>().ok().serialize(serializer)
            }
            Self::Digits(digits) => serializer.serialize_f64(digits.parse().unwrap_or(f64::NAN)),
            Self::Text(text) | Self::Cell(text) => serializer.serialize_str(text),
            Self::Blank(_) => serializer.serialize_unit(),
            Self::List(items) => items.serialize(serializer),
            Self::Object(_) => {
                let mut map = serializer.serialize_map(Some(self.given_fields().count()))?;
                self.given_fields().try_for_each(|(name, field)| map.serialize_entry(name, field))?;
                map.end()
            }
        }
    }
}

/// Whether an `f64` would change a number.
pub(super) fn is_long(digits: &str) -> bool {
    let is_short = digits.len() <= SAFE_DIGITS && !digits.contains(['e', 'E']);
    !is_short && digits.parse::<f64>().ok().and_then(|it| normal(&format!("{it:e}"))) != normal(digits)
}

/// The same text for each spelling of a number, such as `15e-1` for `+1.50`. `None` if it is no number.
pub(super) fn normal(text: &str) -> Option<String> {
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let unsigned = mantissa.strip_prefix(['-', '+']).unwrap_or(mantissa);
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    if matches!(unsigned, "" | ".") || !whole.bytes().chain(fraction.bytes()).all(|it| it.is_ascii_digit()) {
        return None;
    }
    let digits = [whole, fraction].concat();
    let kept = digits.trim_end_matches('0');
    let exponent = i64::from(exponent.parse::<i32>().ok()?) + whole.len() as i64 - kept.len() as i64;
    Some(match kept.trim_start_matches('0') {
        "" => "0".to_owned(),
        kept => format!("{}{kept}e{exponent}", if mantissa.starts_with('-') { "-" } else { "" }),
    })
}
