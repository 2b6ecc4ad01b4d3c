//! Reads the records of one bucket from several runs, in order, and joins those of one name.

use std::cell::Cell;
use std::io;
use std::ops::Range;

use bytes::Bytes;

use crate::persistence::framing::invalid;
use crate::persistence::record::take_part;
use crate::persistence::table::format::{JoinedRow, NameHash, RecordEffect, TableRow};
use crate::persistence::table::runs::TableRuns;
use crate::persistence::table::table_file::TableFile;

/// What a scan cannot give.
pub(crate) enum ScanLoss<'a> {
    /// The records of one block, with the name of the first.
    Block(&'a str, io::Error),
    /// A record that such a block may change or remove.
    Record(&'a str),
}

/// Takes each loss of a scan. The scan goes on if it succeeds.
pub(crate) type LossVisitor<'a> = &'a mut dyn FnMut(ScanLoss<'_>) -> io::Result<()>;

struct RunCursor<'a> {
    file: &'a TableFile,
    /// Those that are not read yet.
    blocks: Range<usize>,
    bytes: Bytes,
    offset: Cell<usize>,
    /// Whether the block before `blocks` cannot be read.
    has_skipped: bool,
}

impl TableRuns {
    /// Reads the rows with this prefix that follow `last`, also tombstones, until `visit` gives a name. Blocks.
    pub(super) fn scan_bucket(
        &self,
        (bucket, prefix, last): (usize, &str, Option<&str>),
        visit: &mut dyn FnMut(TableRow<'_>) -> io::Result<Option<String>>,
        on_fault: LossVisitor<'_>,
    ) -> io::Result<Option<String>> {
        let from = last.unwrap_or_default().max(prefix);
        let mut cursors = Vec::from_iter(self.files.iter().rev().map(|file| RunCursor {
            file,
            blocks: file.blocks_of(bucket, prefix, from),
            bytes: Bytes::new(),
            offset: Cell::new(0),
            has_skipped: false,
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
                cursor.has_skipped = false;
                if !is_wanted && cursor.file.is_one_record(cursor.blocks.start) {
                    cursor.blocks.start += 1;
                    continue;
                }
                let block = cursor.blocks.start;
                let mut read = cursor.file.read_next(&mut cursor.blocks, self.read);
                if read.is_err() && cursor.blocks.start > block + 1 {
                    // The damage may be in a later block.
                    cursor.blocks.start = block + 1;
                    read = cursor.file.read_next(&mut (block..block + 1), self.read);
                }
                match read {
                    Ok(bytes) => (cursor.bytes, cursor.offset) = (bytes.unwrap_or_default(), Cell::new(0)),
                    Err(error) => {
                        on_fault(ScanLoss::Block(cursor.file.first_name(block), error))?;
                        cursor.has_skipped = true;
                    }
                }
                continue;
            }
            let (mut joined, mut is_in_doubt) = (None::<JoinedRow<'_>>, false);
            for cursor in &cursors {
                // Without that block, an outdated or deleted record would come back, or one would lack events.
                is_in_doubt |= cursor.has_skipped
                    && joined.as_ref().is_none_or(|it| it.effect == RecordEffect::Append)
                    && cursor.file.may_contain(NameHash::of(name));
                if cursor.name() == Some(first) {
                    joined = Some(JoinedRow::add(joined, cursor.take()?));
                }
                if cursor.file.erases(name) {
                    joined = Some(JoinedRow::add(joined, TableRow::TOMBSTONE));
                }
            }
            let JoinedRow { effect, expiry, parts } = joined.expect("a run has the name");
            if is_wanted && is_in_doubt {
                on_fault(ScanLoss::Record(name))?;
            } else if is_wanted && let Some(stop) = visit(TableRow { name, effect, expiry, parts: &parts })? {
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
