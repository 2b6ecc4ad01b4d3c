//! Numbers in strings: whole ones and decimal fractions, added as Redis adds them.

use bytes::Bytes;

use crate::protocol::parser;
use crate::protocol::refusal::Refusal;

/// The most digits behind the point that are told.
const FRACTION_DIGITS: usize = 17;

/// A whole number.
pub(crate) fn integer(text: &[u8]) -> Result<i64, Refusal> {
    parser::number(text).ok_or(Refusal::NOT_A_NUMBER)
}

/// The sum of what a string holds, nothing being zero, and a whole number.
pub(crate) fn sum(held: Option<&Bytes>, by: i64) -> Result<i64, Refusal> {
    let held = held.map_or(Ok(0), |held| integer(held))?;
    held.checked_add(by).ok_or(Refusal::of("ERR increment or decrement would overflow"))
}

/// The sum of two decimal fractions as text, without a rounding error where the digits of both have room.
pub(crate) fn decimal_sum(a: &[u8], b: &[u8]) -> Result<String, Refusal> {
    // A float has too few digits for a large whole number.
    let exact = |text, float: f64| {
        scaled(&parser::number(text).map_or_else(|| float.to_string(), |it| it.to_string()))
    };
    let ((a_text, a), (b_text, b)) = ((a, float(a)?), (b, float(b)?));
    if let (Some(left), Some(right)) = (exact(a_text, a), exact(b_text, b))
        && let Some(sum) = left.checked_add(right)
    {
        return Ok(unscaled(sum));
    }
    let sum = a + b;
    if !sum.is_finite() {
        return Err(Refusal::of("ERR increment would produce NaN or Infinity"));
    }
    Ok(sum.to_string())
}

/// A number with a fraction.
fn float(text: &[u8]) -> Result<f64, Refusal> {
    let text = std::str::from_utf8(text).map_err(|_| Refusal::NOT_A_FLOAT)?;
    text.parse().ok().filter(|number: &f64| !number.is_nan()).ok_or(Refusal::NOT_A_FLOAT)
}

/// A decimal fraction in units of the last digit that is told.
fn scaled(text: &str) -> Option<i128> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    if fraction.len() > FRACTION_DIGITS {
        return None;
    }
    format!("{whole}{fraction:0<FRACTION_DIGITS$}").parse().ok()
}

fn unscaled(number: i128) -> String {
    let digits = format!("{:0>width$}", number.unsigned_abs(), width = FRACTION_DIGITS + 1);
    let (whole, fraction) = digits.split_at(digits.len() - FRACTION_DIGITS);
    let sign = if number < 0 { "-" } else { "" };
    let text = format!("{sign}{whole}.{fraction}");
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decimal_fractions_are_added_without_a_rounding_error() {
        for (a, b, sum) in [
            ("10.5", "0.1", "10.6"),
            ("0.1", "0.2", "0.3"),
            ("5.0e3", "2.0e2", "5200"),
            ("1", "-1.25", "-0.25"),
            ("-0.5", "0.5", "0"),
            ("100", "0", "100"),
            ("9223372036854775807", "1e2", "9223372036854775907"),
        ] {
            assert_eq!(decimal_sum(a.as_bytes(), b.as_bytes()), Ok(sum.to_owned()), "{a} + {b}");
        }
        assert_eq!(decimal_sum(b"1e300", b"1").map(|sum| sum.len()), Ok(301));
        for bad in ["", " 1", "a", "nan", "1,5"] {
            assert_eq!(decimal_sum(bad.as_bytes(), b"1"), Err(Refusal::NOT_A_FLOAT), "{bad:?}");
        }
        assert!(decimal_sum(b"inf", b"1").is_err());
    }
}
