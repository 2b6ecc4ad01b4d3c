//! Reads the file of an import front to back, as lines of JSON or as a table. Memory holds one line or row.

use std::io::{self, BufRead, Read};

use synod::services::entities::{ImportColumns, Kinds};

use crate::cli::csv_row::record;

pub(super) const LINE_BYTES_MAX: usize = 8 << 20;

/// Takes the number of a line, and its JSON or the reason why it has none.
pub(super) type LineVisitor<'a> = &'a mut dyn FnMut(u64, Result<&str, String>);

/// After an error of its methods, the rest of the file cannot be read.
pub(super) struct ImportSource<'a> {
    file: &'a mut dyn BufRead,
    lines_read: u64,
    /// The line with which `text` begins.
    pub(super) number: u64,
    text: String,
    /// The byte order, if the file is UTF-16.
    utf16: Option<fn([u8; 2]) -> u16>,
}

impl<'a> ImportSource<'a> {
    pub(super) fn new(file: &'a mut dyn BufRead) -> Self {
        Self { file, lines_read: 0, number: 0, text: String::new(), utf16: None }
    }

    pub(super) fn read_json(&mut self, visit: LineVisitor<'_>) -> Result<(), String> {
        let mut has_line = self.advance()?;
        if has_line && !self.row().trim_start().starts_with('{') {
            return Err("each line has to be an object of JSON; for CSV, give --kind".to_owned());
        }
        while has_line {
            visit(self.number, Ok(self.row()));
            has_line = self.advance()?;
        }
        Ok(())
    }

    pub(super) fn read_table(
        &mut self,
        kinds: &Kinds,
        (kind, collection): (&str, Option<&str>),
        overwrites: bool,
        visit: LineVisitor<'_>,
    ) -> Result<(), String> {
        // Excel may declare the delimiter, which the header shows too.
        while self.advance()? && self.row().trim_matches('"').starts_with("sep=") {}
        if self.row().contains('\r') {
            return Err("its lines end without a line feed: save it as CSV UTF-8".to_owned());
        }
        let found = [',', ';', '\t', '|'].into_iter().find_map(|delimiter| {
            let (_, header) = record(self.row(), delimiter, true).ok()?;
            header.iter().any(|it| it.text.trim().eq_ignore_ascii_case("id")).then_some((delimiter, header))
        });
        let (delimiter, header) = found
            .ok_or("CSV has to begin with a header that has the column \"id\": remove any title above it")?;
        let columns =
            ImportColumns::new(kinds, kind, collection, &Vec::from_iter(header.iter().map(|it| &*it.text)))?;
        drop(header);
        if overwrites {
            columns.check_complete()?;
        }
        while self.advance()? {
            self.close_quotes(delimiter)?;
            let (_, fields) = record(self.row(), delimiter, true).map_err(|(_, reason)| reason)?;
            if fields.iter().all(|it| it.text.trim().is_empty()) {
                continue;
            }
            let cells =
                fields.iter().map(|it| (it.quoted || !matches!(&*it.text, "" | "\\N")).then_some(&*it.text));
            match columns.line(&Vec::from_iter(cells)) {
                Ok(line) => visit(self.number, Ok(line.as_str())),
                Err(reason) => visit(self.number, Err(reason)),
            }
        }
        Ok(())
    }

    /// Adds lines while the row ends inside quotes.
    fn close_quotes(&mut self, delimiter: char) -> Result<(), String> {
        let is_odd = |text: &str| text.matches('"').count() % 2 == 1;
        while record(self.row(), delimiter, true).is_err_and(|(at, _)| is_odd(&self.row()[at..])) {
            loop {
                let start = self.text.len();
                if !self.append()? {
                    return Ok(());
                }
                if is_odd(&self.text[start..]) {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Goes to the next line that is not blank, if there is one.
    fn advance(&mut self) -> Result<bool, String> {
        loop {
            self.text.clear();
            self.number = self.lines_read + 1;
            let has_line = self.append()?;
            if !has_line || !self.row().trim().is_empty() {
                return Ok(has_line);
            }
        }
    }

    fn append(&mut self) -> Result<bool, String> {
        let room = LINE_BYTES_MAX - self.text.len();
        let line = self.next_line(room).map_err(|error| format!("cannot read it: {error}"))?;
        if line.len() > room {
            return Err("the line has more than 8 MiB, or a quote that does not end".to_owned());
        }
        // UTF-32 and binary files have zeros.
        let text = str::from_utf8(&line).ok().filter(|text| !text.contains('\0'));
        self.text += text.ok_or("it is not UTF-8: save the file as UTF-8, or convert it with `iconv`")?;
        self.lines_read += 1;
        Ok(!line.is_empty())
    }

    /// Converts UTF-16 to UTF-8. It stops when the line has more than `room` bytes.
    fn next_line(&mut self, room: usize) -> io::Result<Vec<u8>> {
        if self.lines_read == 0 {
            match self.file.fill_buf()? {
                [0xFF, 0xFE, ..] | [1..=255, 0, ..] => self.utf16 = Some(u16::from_le_bytes),
                [0xFE, 0xFF, ..] | [0, 1..=255, ..] => self.utf16 = Some(u16::from_be_bytes),
                _ => {}
            }
        }
        let Some(unit_of) = self.utf16 else {
            let mut line = Vec::new();
            Read::take(&mut *self.file, room as u64 + 1).read_until(b'\n', &mut line)?;
            if line.len() > room
                && let Some(head) = without_machine_state(&line)
            {
                if !line.ends_with(b"\n") {
                    self.file.skip_until(b'\n')?;
                }
                return Ok(head);
            }
            return Ok(line);
        };
        let broken = || io::Error::other("its UTF-16 has half a character");
        let (mut units, mut bytes) = (Vec::<u16>::new(), Read::bytes(&mut *self.file));
        while units.len() <= room
            && !units.ends_with(&[u16::from(b'\n')])
            && let Some(first) = bytes.next()
        {
            units.push(unit_of([first?, bytes.next().ok_or_else(broken)??]));
        }
        String::from_utf16(&units).map(String::into_bytes).map_err(|_| broken())
    }

    fn row(&self) -> &str {
        self.text.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n'])
    }
}

/// The line that an export writes for a state machine, with only its name. An import skips the state, which may have any size.
fn without_machine_state(line: &[u8]) -> Option<Vec<u8>> {
    let end = line.iter().position(|byte| *byte == b',').filter(|_| line.starts_with(br#"{"machine":"#))?;
    Some([&line[..end], &b"}\n"[..]].concat())
}
