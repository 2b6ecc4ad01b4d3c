//! Splits one row of separated text into its fields (RFC 4180).
//!
//! Not the `csv` crate: it takes a quote that never ends for one field up to the end of the file and says nothing, and it has
//! delimiters of one byte only.

use std::borrow::Cow;

use crate::table::{printable, shortened};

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
        let rest = &text[at..];
        let found = if quotes { first_field(rest, delimiter) } else { Ok(unquoted(rest, delimiter)) };
        let (field, length) = found.map_err(|reason| (at, reason))?;
        fields.push(field);
        at += length;
        if !text[at..].starts_with(delimiter) {
            return Ok((&text[..at], fields));
        }
        at += delimiter.len_utf8();
    }
}

/// The first field of a text, and its length there.
pub fn first_field(text: &str, delimiter: char) -> Result<(Field<'_>, usize), String> {
    let Some(inside) = text.strip_prefix('"') else { return Ok(unquoted(text, delimiter)) };
    let length = closing(inside, delimiter).ok_or_else(|| unclosed(text))?;
    let said = &inside[..length];
    let text = if said.contains('"') { said.replace("\"\"", "\"").into() } else { said.into() };
    Ok((Field { text, quoted: true }, length + 2))
}

fn unquoted(text: &str, delimiter: char) -> (Field<'_>, usize) {
    let length = text.find([delimiter, '\n']).unwrap_or(text.len());
    (Field { text: text[..length].into(), quoted: false }, length)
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
