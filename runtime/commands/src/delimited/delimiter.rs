//! Splits a table at its delimiter, which is a comma unless the user or the file names another. It never guesses one.

use super::fields::{Record, records};
use crate::table::{printable, shortened};
use crate::text::TextError;

/// The delimiters that spreadsheets and databases write.
const DELIMITERS: [char; 4] = [',', ';', '\t', '|'];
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
    /// Splits a text at the `given` delimiter, or else at that of a first line such as `sep=;`, or else at commas.
    ///
    /// # Errors
    /// A quote that does not end, or a sign of another delimiter in a table that names none.
    pub fn read(text: &'a str, given: Option<char>) -> Result<Self, TextError> {
        let (declared, text, first_line) = declaration(text);
        let named = given.or(declared);
        let delimiter = named.unwrap_or(',');
        let split = records(text, delimiter, first_line);
        let mut records = match split {
            Ok(records) => records,
            // Quotes that end before another delimiter seem never to end.
            Err(fault) if named.is_none() => {
                return Err(check_start(text, first_line).err().unwrap_or(fault));
            }
            Err(fault) => return Err(fault),
        };
        records.retain(|record| !record.is_blank());
        if named.is_none() {
            check_commas(&records)?;
        }
        Ok(Self { delimiter, records })
    }
}

/// Refuses a table that may have another delimiter: one that ends a first field, or one that every row has.
fn check_commas(records: &[Record]) -> Result<(), TextError> {
    for record in records {
        check_start(record.text, record.line)?;
    }
    let Some(first) = records.first() else { return Ok(()) };
    let is_in_all = |other: &char| records.iter().all(|row| delimiters_in(row.text).any(|it| it == *other));
    match delimiters_in(first.text).filter(|it| *it != ',').find(is_in_all) {
        Some(other) => Err(other_delimiter(first.text, first.line, other)),
        None => Ok(()),
    }
}

/// Refuses a row whose first delimiter is no comma.
fn check_start(row: &str, line: usize) -> Result<(), TextError> {
    match delimiters_in(row).next() {
        None | Some(',') => Ok(()),
        Some(other) => Err(other_delimiter(row, line, other)),
    }
}

/// The usual delimiters that stand outside quotes, in their order.
fn delimiters_in(row: &str) -> impl Iterator<Item = char> {
    row.split('"').step_by(2).flat_map(str::chars).filter(|it| DELIMITERS.contains(it))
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

fn other_delimiter(row: &str, line: usize, other: char) -> TextError {
    let shown = shortened(&printable(row.lines().next().unwrap_or_default()), SHOWN);
    let reason = format!(
        "{other:?} may separate the fields of `{shown}`: say --delimiter '{}' if it does, and otherwise --delimiter ','",
        other.escape_default()
    );
    TextError { line, reason }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_has_commas_or_names_its_delimiter() {
        for (text, given, first_fields) in [
            ("1,\"red;blue\"\n2,\"green;grey\"\n", None, "1 2"),
            ("1,\"a\tb\"\n", None, "1"),
            ("id,tags\n7,red;blue\n", None, "id 7"),
            ("7,red;blue\n8,green\n", None, "7 8"),
            ("\"a;b\",1\n\"c;d\",2\n", None, "a;b c;d"),
            ("sep=;\n1,5;x\n", None, "1,5"),
            ("1,red;blue\n2,green;grey\n", Some(','), "1 2"),
            ("name;age\nSmith, J;3\n", Some(';'), "name Smith, J"),
            ("1\tred;blue\n2\tgreen;grey\n", Some('\t'), "1 2"),
        ] {
            let Ok(table) = Delimited::read(text, given) else { panic!("{text}") };
            let found = Vec::from_iter(table.records.iter().map(|record| &*record.fields[0].text));
            assert_eq!(found.join(" "), first_fields, "{text}");
        }
    }

    #[test]
    fn another_delimiter_is_refused_by_its_name() {
        for (text, line, other) in [
            ("1;2,5\n2;3,5\n", 1, ";"),
            ("\"a,b\";1\n", 1, ";"),
            ("\"1\";\"two\nlines\"\n", 1, ";"),
            ("Smith, \"Bob\";3\nJones, Ann;4\n", 1, ";"),
            ("1,red;blue\n2,green;grey\n", 1, ";"),
            ("People, 2026\n1;2,5\n2;3,5\n", 2, ";"),
            ("Smith, J\t3\n", 1, "\\t"),
            ("1|a,b\n2|c,d\n", 1, "|"),
        ] {
            let Err(fault) = Delimited::read(text, None) else { panic!("{text}") };
            assert_eq!(fault.line, line, "{text}");
            assert!(fault.reason.contains(&format!("say --delimiter '{other}'")), "{text}: {}", fault.reason);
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
