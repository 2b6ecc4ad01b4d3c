//! Reads the rows of an entity's collections for an operator. It needs no code of the program.

use std::io;

use bytes::Bytes;

use crate::messages::admin::{AskCollectionRows, StoredCollection};
use crate::model::collections::stored_form::{row_key, split_row_key};
use crate::model::state_version::untagged;
use crate::persistence::rows::block::SortedRow;
use crate::persistence::rows::keys::{RowOrder, RowSpan};
use crate::persistence::rows::scan::{RowScan, RowView};

const COLLECTIONS_MAX: usize = 20;
/// Maximum number of rows of a collection that are counted, and of their bytes.
const COUNTED_MAX: (usize, usize) = (10_000, 4 << 20);
/// Maximum number of rows that are shown, and of the bytes of each value.
const SHOWN_MAX: (usize, usize) = (10, 4 << 10);
/// Maximum number of rows in a page of one collection.
const PAGE_ROWS_MAX: usize = 50;

/// The first collections by name. Blocks.
pub(crate) fn stored_collections(view: &RowView, entity: &str) -> io::Result<Vec<StoredCollection>> {
    let (mut rest, mut all) = (RowSpan::of_collections(entity), Vec::new());
    while all.len() < COLLECTIONS_MAX {
        let first = view.read(&[], &RowScan { rows_max: 1, ..RowScan::all(rest.clone()) })?.rows;
        let Some((name, _)) = first.first().and_then(|(key, _)| split_row_key(key)) else { break };
        let span = RowSpan::of_prefix(&row_key(entity, name, &[]));
        rest.start = span.end.clone();
        let (rows_max, bytes_max) = COUNTED_MAX;
        let found = view.read(&[], &RowScan { rows_max, bytes_max, ..RowScan::all(span) })?;
        all.push(StoredCollection {
            name: name.to_owned(),
            count: found.rows.len() as u64,
            has_more: found.is_full,
            rows: found.rows.iter().take(SHOWN_MAX.0).map(excerpt_of).collect(),
        });
    }
    Ok(all)
}

/// One page of a collection. Its `count` is that of the page. Blocks.
pub(crate) fn stored_page(view: &RowView, ask: AskCollectionRows) -> io::Result<StoredCollection> {
    let key_of = |key: &[u8]| row_key(&ask.entity, &ask.collection, key);
    let mut span = RowSpan::of_prefix(&key_of(&[]));
    if let Some(last) = &ask.after {
        span = span.after(&key_of(last), RowOrder::Ascending);
    }
    let scan = RowScan { rows_max: PAGE_ROWS_MAX + 1, bytes_max: COUNTED_MAX.1, ..RowScan::all(span) };
    let found = view.read(&[], &scan)?;
    let rows: Vec<_> = found.rows.iter().take(PAGE_ROWS_MAX).map(excerpt_of).collect();
    Ok(StoredCollection { name: ask.collection, count: rows.len() as u64, has_more: found.is_full, rows })
}

fn excerpt_of((key, value): &SortedRow) -> (Bytes, Option<Bytes>) {
    let shown = (value.len() <= SHOWN_MAX.1).then(|| Bytes::copy_from_slice(untagged(value).1));
    (Bytes::copy_from_slice(split_row_key(key).unwrap_or_default().1), shown)
}
