//! Splits one row of separated text into its fields (RFC 4180).
//!
//! Not the `csv` crate: it takes a quote that never ends for one field up to the end of the file and says nothing, and it has
//! delimiters of one byte only.

use std::borrow::Cow;

use crate::cli::table::{printable, shortened};

/// How much of a field is shown whose quotes are wrong.
const SHOWN: usize = 40;

/// What stands between two delimiters.
#[derive(Debug)]
pub struct Field<'a> {
    /// What it says: without the quotes around it, and with one for every two inside.
    pub text: Cow<'a, str>,
    /// Whether it stands in quotes.
    pub quoted: bool,
}

impl Field<'_> {
    /// Whether it has a delimiter, a quote or a line feed.
    pub fn needs_quotes(&self, delimiter: char) -> bool {
        self.text.contains([delimiter, '"', '\n'])
    }
}

/// The first row of a text; an error has the place of the field at fault.
pub fn record(text: &str, delimiter: char, quotes: bool) -> Result<(&str, Vec<Field<'_>>), (usize, String)> {
    let (mut fields, mut at) = (Vec::new(), 0);
    loop {
        let (begun, rest) = (at, &text[at..]);
        if let Some(inside) = rest.strip_prefix('"').filter(|_| quotes) {
            let length = closing(inside, delimiter).ok_or_else(|| (begun, unclosed(rest)))?;
            let said = &inside[..length];
            let text = if said.contains('"') { said.replace("\"\"", "\"").into() } else { said.into() };
            fields.push(Field { text, quoted: true });
            at += length + 2;
        } else {
            let length = rest.find([delimiter, '\n']).unwrap_or(rest.len());
            fields.push(Field { text: rest[..length].into(), quoted: false });
            at += length;
        }
        if !text[at..].starts_with(delimiter) {
            return Ok((&text[..at], fields));
        }
        at += delimiter.len_utf8();
    }
}

/// Where the quote stands that ends a field, if the field ends there.
fn closing(inside: &str, delimiter: char) -> Option<usize> {
    let mut at = 0;
    loop {
        let quote = at + inside[at..].find('"')?;
        let after = &inside[quote + 1..];
        if !after.starts_with('"') {
            return (after.is_empty() || after.starts_with([delimiter, '\n'])).then_some(quote);
        }
        at = quote + 2;
    }
}

fn unclosed(rest: &str) -> String {
    let line = rest[1..].lines().next().unwrap_or_default();
    let shown = shortened(&printable(line), SHOWN);
    format!(
        "the quote before {shown} does not end with its field: write a quote that is text twice, in a field with quotes around it"
    )
}
