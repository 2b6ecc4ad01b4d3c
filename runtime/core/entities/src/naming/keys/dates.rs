//! Dates in keys. chrono, jiff and time write them as texts, which sort by value only in the years 0 to 9999.
//!
//! Other years have a sign, as in `NaiveDate::MIN` and `NaiveDate::MAX`. By its bytes, "+" comes before "-", and both before all digits.
//! Stored keys keep their bytes, so readers correct the order.

use std::cmp::Ordering;

use bytes::Bytes;

use crate::naming::keys::parts::text_prefix;

/// The beginnings of the names of the types that write such texts.
const DATE_CRATES: [&str; 3] = ["chrono::", "jiff::", "time::"];
/// The last year of chrono. A year of at least this magnitude counts as the first or last of its type.
const LIMIT_YEAR: u32 = 262_142;

/// An encoded key or its first parts, with the places of its dates.
#[derive(Clone, Default)]
pub(crate) struct DatedKey {
    pub(crate) bytes: Vec<u8>,
    /// Offsets of parts. One at the end means that the next part is a date.
    pub(crate) dates: Vec<usize>,
}

impl DatedKey {
    pub(crate) const fn without_dates(bytes: Vec<u8>) -> Self {
        Self { bytes, dates: Vec::new() }
    }

    /// For each date, the bytes before its text.
    pub(crate) fn date_prefixes(&self) -> impl Iterator<Item = Bytes> {
        self.dates.iter().map(|at| [&self.bytes[..*at], &text_prefix("")].concat().into())
    }

    /// The starts and ends of the spans whose keys are on one side of this key by their bytes, and on the other by their values.
    pub(crate) fn misordered(&self) -> Vec<Bytes> {
        let mut edges = Vec::new();
        for prefix in self.date_prefixes() {
            let Some(year) = self.bytes.get(prefix.len()..).and_then(year_of) else { continue };
            let magnitude: Option<u32> = str::from_utf8(&year[1..]).ok().and_then(|it| it.parse().ok());
            let is_limit = magnitude >= Some(LIMIT_YEAR);
            let signed = |sign: u8| Bytes::from([&prefix[..], &[sign]].concat());
            let year_start = Bytes::from([&prefix[..], year].concat());
            let year_end = Bytes::from([&prefix[..], year, b"."].concat());
            match year[0] {
                b'-' if is_limit => edges.extend([signed(b'+'), year_start]),
                _ if is_limit => edges.extend([year_end, signed(b'9' + 1)]),
                b'+' => edges.extend([signed(b'-'), signed(b'9' + 1)]),
                // A larger number is an earlier year.
                b'-' => edges.extend([signed(b'+'), year_start, year_end, signed(b'-' + 1)]),
                _ => edges.extend([signed(b'+'), signed(b'+' + 1)]),
            }
        }
        edges
    }
}

/// Whether a value of the named type that is written as this text begins with a date.
pub(super) fn is_date(type_name: &str, text: &str) -> bool {
    let name = type_name.trim_start_matches('&');
    DATE_CRATES.iter().any(|it| name.starts_with(it)) && year_of(text.as_bytes()).is_some()
}

/// The order of keys, in which the years after 9999 come last behind each of the `date_prefixes`.
pub(crate) fn compare_keys_by_date(date_prefixes: &[Bytes], one: &[u8], other: &[u8]) -> Ordering {
    let rank = |text: &[u8]| text.first().map(|byte| if *byte == b'+' { (b'9', 1) } else { (*byte, 0) });
    for prefix in date_prefixes {
        if let Some((one, other)) = one.strip_prefix(&prefix[..]).zip(other.strip_prefix(&prefix[..]))
            && rank(one) != rank(other)
        {
            return rank(one).cmp(&rank(other));
        }
    }
    one.cmp(other)
}

/// The places behind a date's prefix at which that order leaves the order of bytes.
pub(crate) fn order_breaks(prefix: &[u8]) -> [Bytes; 3] {
    [b'+', b'+' + 1, b'9' + 1].map(|byte| [prefix, &[byte]].concat().into())
}

/// The year at the beginning of a date, with its sign.
fn year_of(text: &[u8]) -> Option<&[u8]> {
    let sign = usize::from(matches!(text.first(), Some(b'+' | b'-')));
    let digits = text[sign..].iter().take_while(|byte| byte.is_ascii_digit()).count();
    let year = &text[..sign + digits];
    let is_year = digits >= 4 && text.get(year.len()) == Some(&b'-');
    is_year.then_some(year)
}
