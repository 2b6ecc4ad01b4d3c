//! Finds the character that separates the fields of a file. Where two of them give different first fields, the file is refused.

use super::fields::{Record, records};
use crate::table::{printable, shortened};
use crate::text::TextError;

/// The delimiters that are recognised, the most usual one first.
pub(super) const DELIMITERS: [char; 3] = [';', '\t', ','];
/// How much of a field a message shows.
const SHOWN: usize = 40;

/// The rows of a file that are not blank, and their delimiter.
pub struct Delimited<'a> {
    /// The character between fields.
    pub delimiter: char,
    /// The rows.
    pub records: Vec<Record<'a>>,
}

impl<'a> Delimited<'a> {
    /// Splits a text at the `given` delimiter, or else at that of a first line such as `sep=,`, or else at the one that its rows have.
    ///
    /// # Errors
    /// A quote that does not end, or two delimiters that both fit.
    pub fn read(text: &'a str, given: Option<char>) -> Result<Self, TextError> {
        let (declared, text, first_line) = declaration(text);
        if let Some(delimiter) = given.or(declared) {
            return Self::split(text, delimiter, first_line);
        }
        let present = DELIMITERS.into_iter().filter(|&delimiter| text.contains(delimiter));
        let tables = present.filter_map(|delimiter| Self::split(text, delimiter, first_line).ok());
        let (cutting, tables): (Vec<Self>, Vec<Self>) = tables.partition(Self::cuts_quotes);
        let mut fitting: Vec<Self> = tables.into_iter().filter(Self::fits).collect();
        if fitting.is_empty() {
            // The reader finds the row that lacks the delimiter, and names it.
            let whole =
                DELIMITERS.into_iter().filter(|&it| cutting.iter().all(|table| table.delimiter != it));
            let lines = |&delimiter: &char| text.lines().filter(|line| line.contains(delimiter)).count();
            return Self::split(text, whole.rev().max_by_key(lines).unwrap_or(';'), first_line);
        }
        let place = fitting.iter().position(|table| table.rival(&fitting).is_none());
        match (place, fitting[0].rival(&fitting)) {
            (None, Some((record, other))) => Err(ambiguous(record, fitting[0].delimiter, other)),
            (place, _) => Ok(fitting.swap_remove(place.unwrap_or_default())),
        }
    }

    fn split(text: &'a str, delimiter: char, first_line: usize) -> Result<Self, TextError> {
        let mut records = records(text, delimiter, first_line)?;
        records.retain(|record| !record.is_blank());
        Ok(Self { delimiter, records })
    }

    /// Whether every row has a second field.
    fn fits(&self) -> bool {
        self.records.iter().all(|record| record.fields.len() > 1)
    }

    /// Whether a first field ends inside the quotes of a field that another delimiter begins, as `;` does in `1,"red;blue"`.
    fn cuts_quotes(&self) -> bool {
        self.records.iter().filter(|record| record.fields.len() > 1).any(|record| {
            let first = &record.fields[0];
            let opens = |(at, _)| first.text[..at].trim_end_matches(' ').ends_with(DELIMITERS);
            let is_unclosed = first.text.matches('"').count() % 2 == 1;
            !first.quoted
                && is_unclosed
                && (first.text.starts_with('"') || first.text.match_indices('"').any(opens))
        })
    }

    /// Another character that may be the delimiter as well, and a row whose first field it would change.
    fn rival(&self, fitting: &[Self]) -> Option<(&Record<'a>, char)> {
        let fits = |other: char| fitting.iter().any(|table| table.delimiter == other);
        DELIMITERS.into_iter().chain(['|']).filter(|&other| other != self.delimiter).find_map(|other| {
            let precedes =
                |record: &&Record| !record.fields[0].quoted && record.fields[0].text.contains(other);
            let preceded = self.records.iter().filter(precedes).count();
            let is_rival = match (self.delimiter, other) {
                // Cells often have commas and hardly ever tabs.
                ('\t', ',') => false,
                // `1,5;x` has a decimal comma, or a semicolon in a cell.
                (',', ';' | '\t') if fits(other) => return Some((self.records.first()?, other)),
                (_, _) if fits(other) => preceded > 0,
                (_, ',') => false,
                (_, '|') => preceded == self.records.len(),
                // A title may lack the delimiter of the rows.
                (_, _) => 2 * preceded >= self.records.len(),
            };
            Some((self.records.iter().find(precedes).filter(|_| is_rival)?, other))
        })
    }
}

/// One character, or `\t` for a tab.
pub fn parse_delimiter(text: &str) -> Result<char, &'static str> {
    let mut characters = text.chars();
    match (characters.next(), characters.next()) {
        (Some('\\'), Some('t')) if text == "\\t" => Ok('\t'),
        (Some('"' | '\n' | '\r'), None) => Err("quotes and ends of lines have a meaning of their own"),
        (Some(character), None) => Ok(character),
        _ => Err("write one character, or \\t for a tab"),
    }
}

/// The delimiter that a first line declares, as Excel writes and reads it. Also the text of the rows, and the number of its first line.
pub(super) fn declaration(text: &str) -> (Option<char>, &str, usize) {
    let declared = text.split_once('\n').and_then(|(first, rest)| {
        let delimiter = parse_delimiter(first.trim_matches('"').strip_prefix("sep=")?).ok()?;
        Some((Some(delimiter), rest, 2))
    });
    declared.unwrap_or((None, text, 1))
}

fn ambiguous(record: &Record, one: char, other: char) -> TextError {
    let shown = shortened(&printable(record.text), SHOWN);
    let reason = format!(
        "{one:?} or {other:?} may separate the fields of `{shown}`: name the right one, as in --delimiter '{}'",
        other.escape_default()
    );
    TextError { line: record.line, reason }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_delimiter_is_the_one_that_the_rows_have_or_the_file_is_refused() {
        for (text, first_fields) in [
            ("1,\"red;blue\"\n2,\"green;grey\"\n", Some("1 2")),
            ("1, \"red;blue\"\n2, \"green;grey\"\n", Some("1 2")),
            ("1,\"red\",\"a;b\"\n", Some("1")),
            ("Smith, \"Bob\";3\nJones, Ann;4\n", None),
            ("1,\"a\tb\"\n", Some("1")),
            ("id,tags\n7,\"red;blue\"\n8,green\n", Some("id 7 8")),
            ("id,tags\n7,red;blue\n", Some("id 7")),
            ("7,red;blue\n8,green\n", Some("7 8")),
            ("\"a;b\",1\n\"c;d\",2\n", Some("a;b c;d")),
            ("\"a,b\";1\n", Some("a,b")),
            ("\"a\tb\",1\n", Some("a\tb")),
            ("1;2,5\n2;3,5\n", Some("1 2")),
            ("1;\"a,b\"\n", Some("1")),
            ("name;age\nSmith, J;3\n", Some("name Smith, J")),
            ("1\tred;blue\n2\tgreen;grey\n", Some("1 2")),
            ("Smith, J\t3\n", Some("Smith, J")),
            ("sep=;\n1,5;x\n", Some("1,5")),
            ("1,red;blue\n2,green;grey\n", None),
            ("a;b\t1\nc\t2;3\n", None),
            ("1|a,b\n2|c,d\n", None),
            ("People, 2026\n1;2,5\n2;3,5\n", None),
        ] {
            let read = Delimited::read(text, None);
            let first = |table: &Delimited| {
                table.records.iter().map(|record| &*record.fields[0].text).collect::<Vec<_>>().join(" ")
            };
            assert_eq!(read.as_ref().ok().map(first).as_deref(), first_fields, "{text}");
            assert!(read.err().is_none_or(|fault| fault.reason.contains("--delimiter")), "{text}");
        }
    }

    #[test]
    fn a_delimiter_is_one_character_or_a_tab_by_its_name() {
        assert_eq!(["\\t", "\t", "\\", "→"].map(parse_delimiter), [Ok('\t'), Ok('\t'), Ok('\\'), Ok('→')]);
        for bad in ["", "ab", "\"", "\n"] {
            assert!(parse_delimiter(bad).is_err(), "{bad:?}");
        }
    }
}
