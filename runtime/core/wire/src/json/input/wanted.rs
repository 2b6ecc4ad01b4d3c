//! Converts a part of an [`Input`] to the form that its type asks for. Each cell has one meaning for each form, or is refused.

use std::any::type_name;
use std::borrow::Cow;
use std::mem::take;

use serde::de::IgnoredAny;
use serde_json::{Number, Value};

use crate::encoding::json_reading::whole_number;
use crate::encoding::tokens::Scalar;
use crate::json::input::postgres::{array_of, bytes_of, iso_time};
use crate::json::input::tree::{Input, is_long};

pub(super) const NOT_TAKEN: &str = "its type does not take this value";
pub(super) const HIDDEN: &str = "serde hides the type of this field, so name it with --field-type";

/// The form that a type asks its deserializer for, or that the user has named.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Wanted {
    Bool,
    Integer,
    /// An integer of 128 bits. Beyond 64 bits, its JSON is a text.
    Wide,
    F32,
    F64,
    /// A `String`, or the name of a field or variant.
    Text,
    /// A text that the type parses, so it may also be the digits of a number.
    Parsed,
    /// The digits of a number as a text.
    Decimal,
    /// A text in RFC 3339.
    Time,
    Bytes,
    List,
    Map,
    Struct,
    Enum,
    Json,
    /// The type does not say, as inside `flatten`, `tag` and `untagged`.
    Hidden,
}

impl Wanted {
    /// For a type that accepts any form, by its name.
    pub(super) fn of_any(name: &str) -> Self {
        if name == type_name::<Value>() || name == type_name::<Number>() {
            Self::Json
        } else if name.ends_with("Decimal") {
            Self::Decimal
        } else {
            Self::Hidden
        }
    }

    /// Leaves a value that does not fit as it is, if the type will refuse it.
    pub(super) fn convert(self, input: &mut Input<'_>) -> Result<(), String> {
        if let Input::Cell(text) = input {
            *input = self.meaning_of(text)?;
        }
        *input = match (self, &mut *input) {
            (Self::Wide, Input::Digits(digits)) if !digits.contains(['.', 'e', 'E']) => {
                Input::Text(take(digits))
            }
            (Self::Integer | Self::Wide, Input::Digits(digits)) => {
                let whole = digits.parse().ok().filter(|_| !is_long(digits)).and_then(whole_number);
                Input::Scalar(Scalar::I64(whole.ok_or_else(|| no_integer(digits))?))
            }
            (Self::F32 | Self::F64, Input::Digits(digits)) => Input::Scalar(self.float_of(digits)?),
            (Self::F32 | Self::F64, Input::Text(text)) => match &**text {
                "NaN" | "inf" | "-inf" | "Infinity" | "-Infinity" => Input::Scalar(self.float_of(text)?),
                _ => return Err(NOT_TAKEN.to_owned()),
            },
            (
                Self::Parsed | Self::Decimal,
                Input::Digits(_) | Input::Scalar(Scalar::U64(_) | Scalar::I64(_)),
            ) => Input::Text(input.to_json().into()),
            (Self::Time, Input::Text(text)) => {
                Input::Text(iso_time(text).map_or_else(|| take(text), Cow::Owned))
            }
            (Self::Bytes | Self::List, Input::Text(text)) if text.starts_with("\\x") => {
                bytes_of(text).ok_or("it has no hexadecimal bytes, or over 1 MiB of them")?
            }
            _ => return Ok(()),
        };
        Ok(())
    }

    /// Refuses a number that is too large for the float.
    pub(super) fn float_of(self, word: &str) -> Result<Scalar, String> {
        let number = word.parse::<f64>().map_err(|_| NOT_TAKEN)?;
        let is_infinite =
            if self == Self::F32 { (number as f32).is_infinite() } else { number.is_infinite() };
        if is_infinite && word.contains(|it: char| it.is_ascii_digit()) {
            return Err("it is too large for a float".to_owned());
        }
        Ok(Scalar::F64(number))
    }

    fn meaning_of<'a>(self, cell: &mut Cow<'a, str>) -> Result<Input<'a>, String> {
        let word = cell.trim();
        let is_nested = word.starts_with(['[', '{']);
        Ok(match self {
            Self::Text | Self::Parsed => Input::Text(take(cell)),
            Self::Json if word.is_empty() => Input::NULL,
            // In a text field, quotes and the word `null` are part of the text.
            Self::Hidden if matches!(word, "" | "null") || word.starts_with('"') => {
                return Err(HIDDEN.to_owned());
            }
            _ if word.is_empty() => return Err("its cell is empty, and it has no default".to_owned()),
            Self::Bool => Input::Scalar(Scalar::Bool(bool_of(word).ok_or(NOT_TAKEN)?)),
            Self::Wide if word.parse::<i128>().is_ok() || word.parse::<u128>().is_ok() => {
                Input::integer(word).unwrap_or_else(|| Input::Text(word.to_owned().into()))
            }
            // Even zeros after a point are refused, because `1.000` may mean a thousand.
            Self::Integer | Self::Wide => Input::integer(word).ok_or_else(|| no_integer(word))?,
            Self::F32 | Self::F64 => Input::Scalar(self.float_of(word)?),
            Self::Bytes | Self::List if word.starts_with('{') => {
                array_of(word).ok_or("it is no array of PostgreSQL with commas between its elements")?
            }
            Self::Bytes | Self::List | Self::Map | Self::Struct if is_nested || word == "null" => {
                Input::parse_owned(word)?
            }
            Self::Enum if is_nested => Input::parse_owned(word)?,
            Self::Json => Input::parse_owned(word)?,
            Self::Hidden if is_nested || serde_json::from_str::<IgnoredAny>(word).is_ok() => {
                Input::parse_owned(word).map_err(|reason| format!("{reason}; {HIDDEN}"))?
            }
            Self::Decimal | Self::Time if word.len() < cell.len() => Input::Text(word.to_owned().into()),
            Self::Decimal
            | Self::Time
            | Self::Bytes
            | Self::List
            | Self::Map
            | Self::Struct
            | Self::Enum
            | Self::Hidden => Input::Text(take(cell)),
        })
    }
}

fn bool_of(word: &str) -> Option<bool> {
    let is_among = |words: [&str; 4]| words.iter().any(|it| it.eq_ignore_ascii_case(word));
    let is_true = is_among(["true", "t", "yes", "1"]);
    (is_true || is_among(["false", "f", "no", "0"])).then_some(is_true)
}

fn no_integer(word: &str) -> String {
    match word.contains(['.', ',']) {
        true => format!("it takes an integer, so save \"{word:.60}\" without decimals or groups of digits"),
        false => NOT_TAKEN.to_owned(),
    }
}
