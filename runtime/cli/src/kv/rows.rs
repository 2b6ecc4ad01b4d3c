//! The rows of a file: the key is the first field, the value the whole row without its line feed.

use std::collections::BTreeMap;

use clap::Args;

use crate::delimited::{Delimited, Record, parse_delimiter};
use crate::failure::Failure;
use crate::output::note;
use crate::text::{self, TextError};

/// A file of rows.
#[derive(Args, Clone, Debug)]
pub(crate) struct RowFile {
    /// File with one key per row; `-` reads standard input. The first field is the key, the whole row is the value.
    ///
    /// The text is UTF-8, or UTF-16 with a byte order mark. Quotes around a field that needs none are not part of the value.
    pub(crate) file: std::path::PathBuf,
    /// Character between fields, `\t` for a tab. Default: the one in a first line such as `sep=;`, or else a comma.
    /// A file that seems to have another one is refused.
    #[arg(long, value_name = "CHARACTER", value_parser = parse_delimiter)]
    pub(crate) delimiter: Option<char>,
}

/// One row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Row {
    /// Its first line in the file, from 1.
    pub(crate) line: usize,
    /// Its first field.
    pub(crate) key: String,
    /// The whole row.
    pub(crate) value: Vec<u8>,
}

impl RowFile {
    /// All rows, in the order of the file.
    ///
    /// # Errors
    /// The sentence names the file, the line and what is wrong with it.
    pub(crate) fn read(&self) -> Result<Vec<Row>, Failure> {
        let rows = parse(&text::read(&self.file)?, self.delimiter);
        let (rows, uneven) = rows.map_err(|fault| fault.in_file(&self.file))?;
        if rows.is_empty() {
            return Err(Failure::new(format!("{}: there is no row in it", self.name())));
        }
        if let Some(uneven) = uneven {
            note(format_args!("synod: {}", uneven.in_file(&self.file)));
        }
        Ok(rows)
    }

    /// What the file is called in sentences.
    pub(crate) fn name(&self) -> String {
        text::name(&self.file)
    }
}

/// The rows, and the first one that has not as many fields as those before: it is as the file says, and may be a title or a line that broke.
fn parse(bytes: &[u8], delimiter: Option<char>) -> Result<(Vec<Row>, Option<TextError>), TextError> {
    let text = text::decode(bytes)?;
    let Delimited { delimiter, records } = Delimited::read(&text, delimiter)?;
    let (mut rows, mut lines) = (Vec::new(), BTreeMap::new());
    let (mut columns, mut uneven) = (None, title(&records));
    for record in records {
        let line = record.line;
        let fault = |reason| TextError { line, reason };
        let key = key(&record, delimiter).map_err(fault)?;
        if let Some(earlier) = lines.insert(key.clone(), line) {
            return Err(fault(format!("the key {key:?} stands in line {earlier} already")));
        }
        let (found, usual) = (record.fields.len(), *columns.get_or_insert(record.fields.len()));
        if found != usual && uneven.is_none() {
            let reason =
                format!("this row has {found} fields, those before have {usual}; it is taken as it stands");
            uneven = Some(fault(reason));
        }
        rows.push(Row { line, key, value: record.plain(delimiter).into_bytes() });
    }
    Ok((rows, uneven))
}

/// A first row with nothing but a key, above a row with more. Spreadsheets save a title so.
fn title(records: &[Record]) -> Option<TextError> {
    let is_bare = |record: &Record| record.fields.iter().skip(1).all(|field| field.text.trim().is_empty());
    let [first, second, ..] = records else { return None };
    let reason = "this row has only a key, and is taken as it stands; if it is a title, remove it";
    (is_bare(first) && !is_bare(second)).then(|| TextError { line: first.line, reason: reason.to_owned() })
}

fn key(record: &Record, delimiter: char) -> Result<String, String> {
    let [key, _, ..] = &record.fields[..] else {
        let other = [';', ',', '\t', '|'].into_iter().find(|&other| record.text.contains(other));
        let way = other.map_or("; remove lines that are no rows, such as a title".to_owned(), |other| {
            format!("; if {other:?} separates the fields, say --delimiter '{}'", other.escape_default())
        });
        return Err(format!("there is no {delimiter:?} after the key{way}"));
    };
    if key.text.is_empty() {
        return Err(format!("there is no key before {delimiter:?}"));
    }
    Ok(key.text.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Line, key and value.
    type Found = (usize, String, String);

    fn rows(bytes: &[u8]) -> Result<Vec<Found>, (usize, String)> {
        rows_by(bytes, Some(';'))
    }

    fn rows_by(bytes: &[u8], delimiter: Option<char>) -> Result<Vec<Found>, (usize, String)> {
        let (rows, _) = parse(bytes, delimiter).map_err(|fault| (fault.line, fault.reason))?;
        let text = |value: Vec<u8>| String::from_utf8(value).unwrap();
        Ok(rows.into_iter().map(|row| (row.line, row.key, text(row.value))).collect())
    }

    fn row(line: usize, key: &str, value: &str) -> Found {
        (line, key.to_owned(), value.to_owned())
    }

    #[test]
    fn the_key_is_the_first_field_and_the_value_the_whole_row() {
        let read = rows(b"0041;LATIN A;Lu\n0042;\r\n\"a;b\";x").unwrap();
        assert_eq!(
            read,
            [row(1, "0041", "0041;LATIN A;Lu"), row(2, "0042", "0042;"), row(3, "a;b", "\"a;b\";x")]
        );
    }

    #[test]
    fn what_spreadsheets_save_around_the_rows_is_no_row() {
        let wanted = [row(2, "1", "1,x"), row(5, "2", "2,y")];
        assert_eq!(rows_by(b"sep=,\r\n1,x\r\n\r\n,,\r\n2,y\r\n,\r\n\r\n", None).unwrap(), wanted);
        assert_eq!(rows_by(b"\xEF\xBB\xBF\"sep=,\"\n1,x\n\n \n2,y", None).unwrap(), wanted);
        assert_eq!(rows(b"\n;;\n"), Ok(Vec::new()));
    }

    #[test]
    fn a_bad_row_is_named_by_its_line() {
        let cases: [(&[u8], usize, &str); 6] = [
            (b"a;1\nb\n", 2, "there is no ';' after the key; remove lines that are no rows, such as a title"),
            (
                b"People, 2026\n1;x\n",
                1,
                "there is no ';' after the key; if ',' separates the fields, say --delimiter ','",
            ),
            (
                b"a;1\nb\t1\n",
                2,
                "there is no ';' after the key; if '\\t' separates the fields, say --delimiter '\\t'",
            ),
            (b"a;1\n\n;1\n", 3, "there is no key before ';'"),
            (b"a;1\nb;2\na;3", 3, "the key \"a\" stands in line 1 already"),
            (b"a;1\n\"a\";3", 2, "the key \"a\" stands in line 1 already"),
        ];
        for (text, line, sentence) in cases {
            assert_eq!(rows(text), Err((line, sentence.to_owned())));
        }
    }

    #[test]
    fn commas_separate_unless_another_delimiter_is_named() {
        let tabs = rows_by(b"a\t1\nb\t2;3\n", Some('\t'));
        assert_eq!(tabs.unwrap(), [row(1, "a", "a\t1"), row(2, "b", "b\t2;3")]);
        assert_eq!(rows_by(b"a,1\nb,2\n", None).unwrap(), [row(1, "a", "a,1"), row(2, "b", "b,2")]);
        assert_eq!(rows_by(b"1,\"red;blue\"\n", None).unwrap(), [row(1, "1", "1,red;blue")]);
        assert!(rows_by(b"a;1\n", None).is_err_and(|(_, reason)| reason.contains("--delimiter ';'")));
    }

    #[test]
    fn a_row_with_more_or_fewer_fields_is_taken_and_told() {
        let (rows, uneven) = parse(b"a;1;x\nb;2\nc;3;x;y\n", Some(';')).unwrap();
        assert_eq!(rows.len(), 3);
        let uneven = uneven.unwrap();
        assert_eq!((uneven.line, uneven.reason.split(',').next()), (2, Some("this row has 2 fields")));
        assert_eq!(parse(b"a;1\n\nb;2\n", Some(';')).unwrap().1, None);
        assert!(
            parse(b"Report;\n;\na;1\n", Some(';')).unwrap().1.is_some_and(|it| it.reason.contains("title"))
        );
    }
}
