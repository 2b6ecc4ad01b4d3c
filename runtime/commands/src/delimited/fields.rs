//! Rows of separated text and their fields, as spreadsheets and databases write them (RFC 4180). Knows no keys.

use crate::csv_row::{Field, record};
use crate::text::TextError;

/// One row, which may take several lines.
#[derive(Debug)]
pub struct Record<'a> {
    /// The line with which it begins, from 1.
    pub line: usize,
    /// All of it, as it stands in the file, without its last line feed.
    pub text: &'a str,
    /// Its fields.
    pub fields: Vec<Field<'a>>,
}

/// The rows of a text whose lines end with line feeds.
///
/// # Errors
/// The first quote that does not end where its field does.
pub(super) fn records(text: &str, delimiter: char, first_line: usize) -> Result<Vec<Record<'_>>, TextError> {
    let (records, fault) = split(text, delimiter, first_line, true);
    let quotes = |record: &Record| {
        record.fields.first().is_some_and(|key| key.quoted)
            || record.fields.iter().any(|field| field.quoted && field.needs_quotes(delimiter))
    };
    // A file that quotes neither a key nor a field that needs it may have quotes that are text: few programs quote between tabs, and none
    // ends a quote before the field ends.
    let is_text = |fault: &TextError| {
        let line = text.lines().nth(fault.line - first_line).unwrap_or_default();
        line.matches('"').count().is_multiple_of(2)
    };
    if !records.iter().any(quotes) && (delimiter == '\t' || fault.as_ref().is_some_and(is_text)) {
        return Ok(split(text, delimiter, first_line, false).0);
    }
    fault.map_or(Ok(records), Err)
}

fn split(
    text: &str,
    delimiter: char,
    first_line: usize,
    quotes: bool,
) -> (Vec<Record<'_>>, Option<TextError>) {
    let (mut records, mut rest, mut line) = (Vec::new(), text, first_line);
    while !rest.is_empty() {
        let (text, fields) = match record(rest, delimiter, quotes) {
            Ok(record) => record,
            Err((at, reason)) => {
                let line = line + rest[..at].matches('\n').count();
                return (records, Some(TextError { line, reason }));
            }
        };
        records.push(Record { line, text, fields });
        line += 1 + text.matches('\n').count();
        rest = rest.get(text.len() + 1..).unwrap_or_default();
    }
    (records, None)
}

impl Record<'_> {
    /// Whether nothing stands in it, as in the rows that spreadsheets save below the last one.
    pub fn is_blank(&self) -> bool {
        self.fields.iter().all(|field| field.text.trim().is_empty())
    }

    /// The row with quotes around only those fields that need them. Every program's file gives the same.
    pub fn plain(&self, delimiter: char) -> String {
        if !self.fields.iter().any(|field| field.quoted) {
            return self.text.to_owned();
        }
        let written = |field: &Field| match field.quoted && field.needs_quotes(delimiter) {
            true => format!("\"{}\"", field.text.replace('"', "\"\"")),
            false => field.text.to_string(),
        };
        self.fields.iter().map(written).collect::<Vec<_>>().join(delimiter.encode_utf8(&mut [0; 4]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each row with its line, as one writes it who quotes what needs it.
    fn plain(text: &str, delimiter: char) -> Result<Vec<(usize, String)>, (usize, String)> {
        let records = records(text, delimiter, 1).map_err(|fault| (fault.line, fault.reason))?;
        Ok(records.iter().map(|record| (record.line, record.plain(delimiter))).collect())
    }

    #[test]
    fn rows_are_the_same_whoever_quotes_how_much() {
        let wanted = vec![
            (1, "1;Anna;Köln".to_owned()),
            (2, "2;\"a;b\";\"5\"\" disk\"".to_owned()),
            (3, "3;\"two\nlines\";".to_owned()),
            (5, "4;x;y".to_owned()),
        ];
        for text in [
            "1;Anna;Köln\n2;\"a;b\";\"5\"\" disk\"\n3;\"two\nlines\";\n4;x;y\n",
            "\"1\";\"Anna\";\"Köln\"\n\"2\";\"a;b\";\"5\"\" disk\"\n\"3\";\"two\nlines\";\"\"\n\"4\";\"x\";\"y\"",
        ] {
            assert_eq!(plain(text, ';').as_ref(), Ok(&wanted), "{text}");
        }
    }

    #[test]
    fn a_quote_that_does_not_begin_a_field_is_text() {
        let text = "1;5\" disk; \"x\"\n2;a \"b\"\n";
        let wanted = vec![(1, "1;5\" disk; \"x\"".to_owned()), (2, "2;a \"b\"".to_owned())];
        assert_eq!(plain(text, ';'), Ok(wanted));
    }

    #[test]
    fn a_quote_without_its_end_is_named_by_its_line() {
        for (text, line) in [
            ("1;x\n2;\"never;y\n3;z\n", 2),
            ("1;x\n2;\"a\nb\";\"the\" end\n", 3),
            ("1;\"a;x\n2;b\n3;\"c;z\n", 1),
        ] {
            let (at, reason) = plain(text, ';').unwrap_err();
            assert!(at == line && reason.contains("does not end with its field"), "{at}: {reason}");
        }
    }

    #[test]
    fn a_quote_around_a_part_of_a_field_is_text() {
        let text = "1;\"Heroes\" (1977);x\n2;\"Low\";y\n";
        let lines = (1..).zip(text.lines().map(str::to_owned)).collect();
        assert_eq!(plain(text, ';'), Ok(lines));
    }

    #[test]
    fn a_quote_between_tabs_is_text_unless_the_file_needs_quotes() {
        let text = "1\t\"Heroes\" (1977)\t6\" nails\n2\t\"Low\"\t\"\n";
        let lines = (1..).zip(text.lines().map(str::to_owned)).collect();
        assert_eq!(plain(text, '\t'), Ok(lines));
        assert_eq!(plain("\"1\"\t\"x\"\n", '\t'), Ok(vec![(1, "1\tx".to_owned())]));
        let needed = "1\t\"two\nlines\"\n2\t\"x\"\n";
        let wanted = vec![(1, "1\t\"two\nlines\"".to_owned()), (3, "2\tx".to_owned())];
        assert_eq!(plain(needed, '\t'), Ok(wanted));
        assert_eq!(plain("\"1\"\tx\n2\t\"never\n", '\t').unwrap_err().0, 2);
    }
}
