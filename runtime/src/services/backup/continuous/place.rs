//! The folder or bucket of a continuous backup, as its writer uses it.

use std::io;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream};

use super::index::{FullBackup, PlaceIndex};
use super::names::{PLACE_FILE, SEGMENT_FOLDER};

/// A folder or a bucket. Names are relative to it.
pub trait BackupPlace: Send + Sync {
    /// Stores a new file durably. It appears whole or not at all, and may appear in spite of an error.
    fn put<'a>(
        &'a self,
        name: &'a str,
        pieces: BoxStream<'a, io::Result<Bytes>>,
    ) -> BoxFuture<'a, io::Result<()>>;

    /// The names in the place itself for `""`, or those in [`SEGMENT_FOLDER`]. A missing folder is empty.
    fn list<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, io::Result<Vec<String>>>;

    /// The beginning of a file.
    fn get<'a>(&'a self, name: &'a str, bytes_max: u64) -> BoxFuture<'a, io::Result<Vec<u8>>>;
}

pub(super) fn no_pieces() -> BoxStream<'static, io::Result<Bytes>> {
    stream::empty().boxed()
}

/// An index that knows only the segments and the marked bases.
pub(super) async fn read_chains(place: &dyn BackupPlace) -> io::Result<PlaceIndex> {
    let files = place.list("").await?;
    let backups = files.into_iter().map(|name| FullBackup::new(name, "", 0, true)).collect();
    Ok(PlaceIndex::new(backups, &place.list(SEGMENT_FOLDER).await?))
}

/// A name that is equal for all nodes that share the place, because paths do not show that.
///
/// It comes from the first of the empty files `.segments.IDENTITY.TIME.NODE`. The caller adds `TIME.NODE` as `proposal` if there is none.
pub(super) async fn identify(place: &dyn BackupPlace, identity: &str, proposal: &str) -> io::Result<String> {
    let prefix = format!("{PLACE_FILE}{identity}.");
    for is_first_look in [true, false] {
        let names = place.list("").await?;
        let stored = names.iter().filter_map(|it| it.strip_prefix(&prefix));
        if let Some(first) = stored.min() {
            return Ok(format!("{identity}.{first}"));
        }
        if is_first_look {
            place.put(&format!("{prefix}{proposal}"), no_pieces()).await?;
        }
    }
    Err(io::Error::other("the place does not list a file that it has just stored"))
}
