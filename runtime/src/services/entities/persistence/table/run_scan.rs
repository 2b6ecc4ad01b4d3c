//! Reads the records of one bucket from several runs, in order, and joins those of one name.

use std::cell::Cell;
use std::io;
use std::ops::Range;

use bytes::Bytes;

use crate::services::entities::persistence::framing::invalid;
use crate::services::entities::persistence::record::take_part;
use crate::services::entities::persistence::table::format::{JoinedRow, TableRow};
use crate::services::entities::persistence::table::runs::TableRuns;
use crate::services::entities::persistence::table::table_file::TableFile;

struct RunCursor<'a> {
    file: &'a TableFile,
    /// Those that are not read yet.
    blocks: Range<usize>,
    bytes: Bytes,
    offset: Cell<usize>,
}

impl TableRuns {
    /// Reads the rows with this prefix that follow `last`, also tombstones, until `visit` gives a name. Blocks.
    pub(super) fn scan_bucket(
        &self,
        (bucket, prefix, last): (usize, &str, Option<&str>),
        visit: &mut dyn FnMut(TableRow<'_>) -> io::Result<Option<String>>,
        on_fault: &mut dyn FnMut(io::Error) -> io::Result<()>,
    ) -> io::Result<Option<String>> {
        let from = last.unwrap_or_default().max(prefix);
        let mut cursors = Vec::from_iter(self.files.iter().rev().map(|file| RunCursor {
            file,
            blocks: file.blocks_of(bucket, prefix, from),
            bytes: Bytes::new(),
            offset: Cell::new(0),
        }));
        loop {
            let Some(first) = cursors.iter().filter_map(|cursor| cursor.name()).min() else {
                return Ok(None);
            };
            let name = std::str::from_utf8(first).map_err(|_| invalid("a malformed record"))?;
            let is_wanted = name.starts_with(prefix) && Some(name) > last;
            // A block is read only in its turn. Otherwise each piece of a merge would read the same large records.
            if let Some(at) = cursors.iter().position(|it| it.rest().is_empty() && it.name() == Some(first)) {
                let cursor = &mut cursors[at];
                if !is_wanted && cursor.file.is_one_record(cursor.blocks.start) {
                    cursor.blocks.start += 1;
                    continue;
                }
                match cursor.file.read_next(&mut cursor.blocks, self.read) {
                    Ok(bytes) => (cursor.bytes, cursor.offset) = (bytes.unwrap_or_default(), Cell::new(0)),
                    Err(error) if cursor.file.after == 0 => on_fault(error)?,
                    // Without its tombstones, deleted records of older runs would come back.
                    Err(error) => return on_fault(error).map(|()| None),
                }
                continue;
            }
            let mut joined = None;
            for cursor in &cursors {
                if cursor.name() == Some(first) {
                    joined = Some(JoinedRow::add(joined, cursor.take()?));
                }
                if cursor.file.erases(name) {
                    joined = Some(JoinedRow::add(joined, TableRow::TOMBSTONE));
                }
            }
            let JoinedRow { effect, expiry, parts } = joined.expect("a run has the name");
            if is_wanted && let Some(stop) = visit(TableRow { name, effect, expiry, parts: &parts })? {
                return Ok(Some(stop));
            }
        }
    }
}

impl RunCursor<'_> {
    fn rest(&self) -> &[u8] {
        &self.bytes[self.offset.get()..]
    }

    /// The next name. That of a malformed row is empty, so that it is taken next and fails.
    fn name(&self) -> Option<&[u8]> {
        match self.rest() {
            [] => self.blocks.clone().next().map(|block| self.file.first_name(block).as_bytes()),
            mut rest => Some(take_part(&mut rest).unwrap_or_default()),
        }
    }

    fn take(&self) -> io::Result<TableRow<'_>> {
        let mut rest = self.rest();
        let row = TableRow::take(&mut rest)?;
        self.offset.set(self.bytes.len() - rest.len());
        Ok(row)
    }
}
