//! Reads the file of an import front to back, as lines of JSON or as a table. Memory holds one line or row.

use std::io::{self, BufRead, BufReader, Cursor, Read};

use encoding_rs::UTF_8;
use encoding_rs_io::DecodeReaderBytesBuilder;
use serde::de::IgnoredAny;
use synod::internal::entities::ImportColumns;
use synod_commands::csv_row::{Field, first_field};

use crate::data_commands::table_rows::{Escaping, TableDialect, unescaped};

pub(super) const LINE_BYTES_MAX: usize = 8 << 20;
/// The first bytes of a file show its format, its encoding and its line ends.
const HEAD_BYTES: u64 = 64 << 10;
/// A longer state of a state machine is not parsed, because it may exceed the limits of a line.
const MACHINE_BYTES_MAX: usize = 256 << 10;
/// The first bytes of other files that people try, with the way out.
const UNREAD_FORMATS: [(&[u8], &str); 8] = [
    (b"synodbak", "it is a backup: use `restore`, or import what `export --backup` writes for it"),
    (b"\x1F\x8B", "it is compressed: pipe `gzip -dc FILE` into `import -`"),
    (b"PK\x03\x04", "it is a ZIP archive or a spreadsheet: unpack it, or save it as CSV"),
    (b"\x28\xB5\x2F\xFD", "it is compressed: pipe `zstd -dc FILE` into `import -`"),
    (b"\xFD7zXZ\0", "it is compressed: pipe `xz -dc FILE` into `import -`"),
    (b"BZh91AY", "it is compressed: pipe `bzip2 -dc FILE` into `import -`"),
    (b"PGCOPY\n", "it has the binary format of COPY: write it with CSV HEADER"),
    (b"PGDMP", "it is a dump of PostgreSQL: write each table with COPY and CSV HEADER"),
];

/// Ends the data of `COPY`, in each of its formats.
const END_MARK: &str = "\\.";
/// The ids of a spreadsheet's last row that has sums, in small letters.
const TOTALS: [&str; 6] = ["total", "totals", "grand total", "sum", "summe", "gesamt"];
const NOT_UTF8: &str = "it is not UTF-8: save the file as UTF-8, or convert it with `iconv`";
const HAS_NUL: &str = "it has the character NUL: remove that; if the file is UTF-32, or UTF-16 without a byte order mark, save it as UTF-8";
const BROKEN_UTF16: &str =
    "its UTF-16 has half a character, or U+FFFD: repair the line, or save the file as UTF-8";

/// Takes the number of a line, and its content or the reason why it has none.
pub(super) type LineVisitor<'a> = &'a mut dyn FnMut(u64, Result<SourceLine<'_>, String>);

pub(super) enum SourceLine<'a> {
    Json(&'a str),
    /// `None` is an empty cell without quotes.
    Row(&'a ImportColumns, &'a [Option<&'a str>]),
}

/// After an error of its methods, the rest of the file cannot be read.
pub(super) struct ImportSource<'a> {
    file: BufReader<Box<dyn Read + 'a>>,
    escaping: Escaping,
    lines_read: u64,
    /// The line with which `text` begins.
    pub(super) number: u64,
    text: String,
    /// Whether `file` converts UTF-16, and so puts U+FFFD in place of half a character.
    is_utf16: bool,
    line_end: u8,
    /// The first line that means something else in the text format of PostgreSQL.
    first_escape: Option<u64>,
    /// Whether all lines so far are also valid in that format.
    fits_text_format: bool,
    /// The first line of CSV with a `\N` without quotes.
    pub(super) first_null: Option<u64>,
}

impl<'a> ImportSource<'a> {
    pub(super) fn open(mut file: Box<dyn Read + 'a>, escaping: Escaping) -> Result<Self, String> {
        let mut head = Vec::new();
        Read::take(&mut file, HEAD_BYTES).read_to_end(&mut head).map_err(unread)?;
        if let Some((_, advice)) = UNREAD_FORMATS.iter().find(|it| head.starts_with(it.0)) {
            return Err((*advice).to_owned());
        }
        let (start, encoding, _) = UTF_8.decode(&head);
        let line_end = line_end_in(&start);
        let whole = Cursor::new(head).chain(file);
        let decoded = DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(whole);
        let file: Box<dyn Read + 'a> = Box::new(decoded);
        let file = BufReader::new(file);
        Ok(Self {
            file,
            escaping,
            lines_read: 0,
            number: 0,
            text: String::new(),
            is_utf16: encoding != UTF_8,
            line_end,
            first_escape: None,
            fits_text_format: escaping == Escaping::Usual,
            first_null: None,
        })
    }

    /// The first line with possible escapes, if the lines that were read may just as well have the text format of PostgreSQL.
    pub(super) fn ambiguous_line(&self) -> Option<u64> {
        self.first_escape.filter(|_| self.fits_text_format)
    }

    pub(super) fn read_json(&mut self, visit: LineVisitor<'_>) -> Result<(), String> {
        let mut has_line = self.advance()?;
        // `COPY` with `CSV` puts each object in quotes.
        let is_quoted = self.row().starts_with("\"{");
        if has_line && !is_quoted && !self.row().trim_start().starts_with('{') {
            return Err("each line has to be an object of JSON; for CSV, give --kind".to_owned());
        }
        self.fits_text_format &= !self.row().starts_with(r#"{"export""#);
        while has_line {
            if is_quoted && self.escaping == Escaping::Usual && has_odd_quotes(self.row()) {
                self.append_to_quote()?;
            }
            let row = self.row();
            if self.escaping == Escaping::PostgresText {
                visit(self.number, unescaped(row).as_deref().map(SourceLine::Json).map_err(String::clone));
            } else if is_quoted {
                let cell = first_field(row, '\n');
                visit(
                    self.number,
                    cell.as_ref().map(|it| SourceLine::Json(&it.0.text)).map_err(String::clone),
                );
            } else {
                visit(self.number, Ok(SourceLine::Json(row)));
                if self.fits_text_format && row.contains('\\') {
                    self.fits_text_format = unescaped(row).is_ok_and(|text| is_json(&text));
                    self.first_escape.get_or_insert(self.number);
                }
            }
            has_line = self.advance()?;
        }
        Ok(())
    }

    /// Also gives the names of the columns.
    pub(super) fn read_header(&mut self) -> Result<(TableDialect, Vec<String>), String> {
        // Excel may declare the delimiter, which the header shows too.
        while self.advance()? && self.row().trim_matches('"').starts_with("sep=") {}
        if self.row().contains('\r') {
            return Err("its lines end without a line feed: save it as CSV UTF-8".to_owned());
        }
        if self.row().starts_with("{\"") {
            return Err("it has lines of JSON, which name their kinds: leave out --kind".to_owned());
        }
        self.fits_text_format &= TableDialect::of_header(self.row(), Escaping::PostgresText).is_ok();
        TableDialect::of_header(self.row(), self.escaping)
    }

    pub(super) fn read_rows(
        &mut self,
        dialect: TableDialect,
        columns: &ImportColumns,
        visit: LineVisitor<'_>,
    ) -> Result<(), String> {
        let (mut rows, mut totals) = (0_u64, None);
        let header = self.row().to_owned();
        while self.advance()? {
            // Files that were joined may each begin with a byte order mark.
            if self.row().trim_start_matches('\u{feff}') == header {
                visit(self.number, Err("it repeats the header: remove it".to_owned()));
                continue;
            }
            if self.escaping == Escaping::Usual && self.row().contains('"') {
                self.close_quotes(dialect)?;
            }
            let fields = dialect.split(self.row()).map_err(|(_, reason)| reason)?;
            if fields.iter().all(|it| it.text.trim().is_empty()) {
                continue;
            }
            let cells =
                fields.iter().map(|it| (it.quoted || !matches!(&*it.text, "" | "\\N")).then_some(&*it.text));
            visit(self.number, Ok(SourceLine::Row(columns, &Vec::from_iter(cells))));
            let id = columns.id_column().and_then(|at| fields.get(at));
            rows += 1;
            totals = id.filter(|it| rows > 1 && is_total(it)).map(|it| (self.number, it.text.to_string()));
            let has_null = fields.iter().any(|it| !it.quoted && it.text == "\\N");
            let has_escapes = fields.iter().any(|it| dialect.may_have_escapes(it));
            self.first_null = self.first_null.or(has_null.then_some(self.number));
            self.first_escape = self.first_escape.or(has_escapes.then_some(self.number));
            if self.fits_text_format && self.row().contains('\\') {
                self.fits_text_format = dialect.fits_text_format(self.row());
            }
        }
        if let Some((number, id)) = totals {
            visit(
                number,
                Err(format!("it seems to be a row of totals: remove it, or put the id {id} in quotes")),
            );
        }
        Ok(())
    }

    /// Adds lines while the row ends inside quotes.
    fn close_quotes(&mut self, dialect: TableDialect) -> Result<(), String> {
        while dialect.split(self.row()).is_err_and(|(at, _)| has_odd_quotes(&self.row()[at..])) {
            if !self.append_to_quote()? {
                break;
            }
        }
        Ok(())
    }

    /// Adds lines up to one that closes an open quote. Gives `false` at the end of the file.
    fn append_to_quote(&mut self) -> Result<bool, String> {
        loop {
            let start = self.text.len();
            let has_line = self.append()?;
            if !has_line || has_odd_quotes(&self.text[start..]) {
                return Ok(has_line);
            }
        }
    }

    /// Goes to the next line that is not blank, if there is one.
    fn advance(&mut self) -> Result<bool, String> {
        let mut has_ended = false;
        loop {
            self.text.clear();
            self.number = self.lines_read + 1;
            let has_line = self.append()?;
            match self.row() {
                END_MARK => has_ended = true,
                row if has_line && row.trim().is_empty() => {}
                _ if has_line && has_ended => return Err(format!("it follows the end mark {END_MARK}")),
                _ => return Ok(has_line),
            }
        }
    }

    fn append(&mut self) -> Result<bool, String> {
        let room = LINE_BYTES_MAX - self.text.len();
        let line = self.next_line(room).map_err(unread)?;
        if line.len() > room {
            return Err("the line has more than 8 MiB, or a quote that does not end".to_owned());
        }
        if line.contains(&0) {
            return Err(HAS_NUL.to_owned());
        }
        let line = str::from_utf8(&line).map_err(|_| NOT_UTF8)?;
        if self.is_utf16 && line.contains(char::REPLACEMENT_CHARACTER) {
            return Err(BROKEN_UTF16.to_owned());
        }
        self.text += line;
        self.lines_read += 1;
        Ok(!line.is_empty())
    }

    /// Stops when the line has more than `room` bytes.
    fn next_line(&mut self, room: usize) -> io::Result<Vec<u8>> {
        let mut line = Vec::new();
        Read::take(&mut self.file, room as u64 + 1).read_until(self.line_end, &mut line)?;
        if line.len() > MACHINE_BYTES_MAX
            && let Some(head) = without_machine_state(&line)
        {
            if !line.ends_with(&[self.line_end]) {
                self.file.skip_until(self.line_end)?;
            }
            return Ok(head);
        }
        Ok(line)
    }

    fn row(&self) -> &str {
        self.text.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n'])
    }
}

fn has_odd_quotes(text: &str) -> bool {
    text.matches('"').count() % 2 == 1
}

fn is_total(id: &Field<'_>) -> bool {
    !id.quoted && TOTALS.iter().any(|it| it.eq_ignore_ascii_case(id.text.trim_end_matches(':')))
}

fn is_json(text: &str) -> bool {
    serde_json::from_str::<IgnoredAny>(text).is_ok()
}

fn unread(error: io::Error) -> String {
    format!("cannot read it: {error}")
}

/// A carriage return, if that alone ends the first line, as in the files of old Macs. Otherwise a line feed.
fn line_end_in(start: &str) -> u8 {
    let mut from_end = start.bytes().skip_while(|it| !matches!(*it, b'\r' | b'\n'));
    match from_end.find(|it| *it != b'\r') {
        Some(next) if next != b'\n' => b'\r',
        Some(_) | None => b'\n',
    }
}

/// The line that an export writes for a state machine, with only its name. An import skips the state, which may have any size.
fn without_machine_state(line: &[u8]) -> Option<Vec<u8>> {
    let end = line.iter().position(|byte| *byte == b',').filter(|_| line.starts_with(br#"{"machine":"#))?;
    Some([&line[..end], &b"}\n"[..]].concat())
}
