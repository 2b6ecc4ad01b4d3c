//! Undoes two features of `serde_json`, which any crate of a program can turn on.
//!
//! With `arbitrary_precision`, a number keeps its digits, and serde sees a struct with one text. With `preserve_order`, an object keeps the
//! order of its keys. Nodes with other features read the same bytes.

use serde::ser::{Error as _, Serialize, SerializeStruct, Serializer};
use serde_json::{Number, Value};

use crate::encoding::tokens::Scalar;
use crate::scope::replace_spells_numbers;

/// The name of the struct that stands for a number, and of its field.
pub const JSON_NUMBER: &str = "$serde_json::private::Number";

/// Whether `arbitrary_precision` is on. Only then does a number own a text.
pub const HAS_ARBITRARY_PRECISION: bool = std::mem::needs_drop::<Number>();

const ONE_FIELD: &str = "a number of serde_json has one field";
/// No `f64` needs more significant digits.
const F64_DIGITS_MAX: usize = 17;

/// While it lives, each [`JSON_NUMBER`] stays a map with its digits, as in release 0.3.0. The stored fingerprints of messages have that form.
pub struct SpeltNumbers(bool);

impl SpeltNumbers {
    pub fn enter() -> Self {
        Self(HAS_ARBITRARY_PRECISION && replace_spells_numbers(true))
    }
}

impl Drop for SpeltNumbers {
    fn drop(&mut self) {
        if HAS_ARBITRARY_PRECISION {
            replace_spells_numbers(self.0);
        }
    }
}

/// Makes a request what it is without the two features: keys are sorted, and a number is an integer of 64 bits or an `f64`.
///
/// A number with more digits than an `f64` has keeps them, because a `Value` may take it.
pub fn normalize_json(value: &mut Value) {
    match value {
        Value::Number(number) if HAS_ARBITRARY_PRECISION => {
            let mantissa =
                number.to_string().split(['e', 'E']).next().unwrap_or_default().replace(['-', '.'], "");
            if let Some(rounded) =
                rounded(number).filter(|_| mantissa.trim_matches('0').len() <= F64_DIGITS_MAX)
            {
                *number = rounded;
            }
        }
        Value::Array(items) => items.iter_mut().for_each(normalize_json),
        Value::Object(fields) => {
            fields.sort_keys();
            fields.values_mut().for_each(normalize_json);
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// `None` unless the text is an integer of 64 bits.
#[must_use]
pub fn json_integer(text: &str) -> Option<Number> {
    text.parse::<u64>().map(Number::from).or_else(|_| text.parse::<i64>().map(Number::from)).ok()
}

/// The number that a map with this only entry stands for.
pub(crate) fn number_of_entry(key: &Value, digits: &Value) -> Option<Number> {
    digits.as_str().filter(|_| key == JSON_NUMBER)?.parse().ok()
}

/// Writes a [`JSON_NUMBER`] as a scalar. If that would change its digits, it stays a map, which `serde_json` reads back.
pub(crate) struct JsonNumberWriter<S: Serializer> {
    serializer: Option<S>,
    written: Option<S::Ok>,
}

impl<S: Serializer> JsonNumberWriter<S> {
    pub(super) const fn new(serializer: S) -> Self {
        Self { serializer: Some(serializer), written: None }
    }

    pub(super) fn write<T: Serialize + ?Sized>(&mut self, field: &T) -> Result<(), S::Error> {
        let serializer = self.serializer.take().ok_or_else(|| S::Error::custom(ONE_FIELD))?;
        let digits = serde_json::to_value(field).map_err(S::Error::custom)?;
        self.written = Some(match digits.as_str().and_then(exact_scalar) {
            Some(scalar) => scalar.serialize(serializer)?,
            None => {
                let mut map = serializer.serialize_struct(JSON_NUMBER, 1)?;
                map.serialize_field(JSON_NUMBER, field)?;
                map.end()?
            }
        });
        Ok(())
    }

    pub(super) fn end(self) -> Result<S::Ok, S::Error> {
        self.written.ok_or_else(|| S::Error::custom(ONE_FIELD))
    }
}

/// The scalar that reads back with the same digits. `1.50` has none.
fn exact_scalar(digits: &str) -> Option<Scalar> {
    let is_exact = rounded(&digits.parse().ok()?)?.to_string() == digits;
    nearest_scalar(digits).filter(|_| is_exact)
}

pub(super) fn nearest_scalar(digits: &str) -> Option<Scalar> {
    let number = rounded(&digits.parse().ok()?)?;
    let integer = number.as_u64().map(Scalar::U64).or_else(|| number.as_i64().map(Scalar::I64));
    integer.or_else(|| number.as_f64().map(Scalar::F64))
}

/// `None` beyond the range of `f64`.
fn rounded(number: &Number) -> Option<Number> {
    // `-0` is a float.
    let negative = || number.as_i64().filter(|it| *it < 0).map(Number::from);
    number.as_u64().map(Number::from).or_else(negative).or_else(|| Number::from_f64(number.as_f64()?))
}
