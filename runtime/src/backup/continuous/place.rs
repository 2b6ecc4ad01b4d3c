//! The folder or bucket of a continuous backup, and the listing of its top level.

use std::io;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream};
use synod_macros::boxed;

use super::names::PLACE_FILE;

/// The part of a file that is read for its header.
pub(super) const HEADER_BYTES_MAX: u64 = 1 << 20;
/// Maximum size of the names of one listing, which is enough for seven million segments.
const LISTING_BYTES_MAX: usize = 512 << 20;

/// A folder or a bucket. Names are relative to it.
pub trait BackupPlace: Send + Sync {
    /// Stores a new file durably. It appears whole or not at all, and may appear in spite of an error.
    fn put<'a>(
        &'a self,
        name: &'a str,
        pieces: BoxStream<'a, io::Result<Bytes>>,
    ) -> BoxFuture<'a, io::Result<()>>;

    /// The first names in `folder` that begin with `prefix` and sort after `after`. A missing folder is empty.
    ///
    /// `folder` is `""` or [`SEGMENT_FOLDER`](super::SEGMENT_FOLDER), and is no part of the other names.
    fn list<'a>(
        &'a self,
        folder: &'a str,
        prefix: &'a str,
        after: &'a str,
    ) -> BoxFuture<'a, io::Result<NamePage>>;

    /// The beginning of a file.
    fn get<'a>(&'a self, name: &'a str, bytes_max: u64) -> BoxFuture<'a, io::Result<Vec<u8>>>;

    /// The end of a file.
    fn get_end<'a>(&'a self, name: &'a str, bytes_max: u64) -> BoxFuture<'a, io::Result<Vec<u8>>>;

    /// Whether each request costs money, so that an idle cluster has to send few.
    fn is_bucket(&self) -> bool;
}

/// The answer to one listing.
#[derive(Default)]
pub struct NamePage {
    /// Sorted. Only a last page can be empty.
    pub names: Vec<String>,
    /// The size in bytes of the file with each name.
    pub sizes: Vec<u64>,
    /// Whether no further name follows.
    pub is_last: bool,
}

/// The top level of a place. One request answers all questions, unless the history is very long.
pub(super) struct RootListing<'a> {
    pub(super) place: &'a dyn BackupPlace,
    first_page: NamePage,
}

impl NamePage {
    /// `files` are names with their sizes, sorted.
    pub fn of(files: impl Iterator<Item = (String, u64)>, is_last: bool) -> Self {
        let (names, sizes) = files.unzip();
        Self { names, sizes, is_last }
    }

    /// `None` if the page lacks this name.
    pub(super) fn size_of(&self, name: &str) -> Option<u64> {
        self.sizes.get(self.names.binary_search_by(|it| it.as_str().cmp(name)).ok()?).copied()
    }
}

impl<'a> RootListing<'a> {
    pub(super) async fn read(place: &'a dyn BackupPlace) -> io::Result<Self> {
        Ok(Self { place, first_page: place.list("", "", "").await? })
    }

    /// The files whose names begin with `prefix`.
    pub(super) async fn files(&self, prefix: &str) -> io::Result<NamePage> {
        let NamePage { names, sizes, is_last } = &self.first_page;
        let has_passed = names.last().is_some_and(|it| it.as_str() > prefix && !it.starts_with(prefix));
        if *is_last || has_passed {
            let files = names.iter().zip(sizes).filter(|(name, _)| name.starts_with(prefix));
            return Ok(NamePage::of(files.map(|(name, size)| (name.clone(), *size)), true));
        }
        list_all(self.place, "", prefix, "").await
    }

    /// The full backups that need no further request.
    pub(super) fn first_backups(&self) -> impl Iterator<Item = &String> {
        self.first_page.names.iter().filter(|it| it.ends_with(".backup"))
    }

    /// A name that is equal for all nodes that share the place, because paths do not show that.
    ///
    /// It comes from the first of the empty files `.segments.IDENTITY.TIME.NODE`. It adds `proposal` as `TIME.NODE` if there is none.
    pub(super) async fn identify(&self, identity: &str, proposal: &str) -> io::Result<String> {
        let prefix = format!("{PLACE_FILE}{identity}.");
        let mut names = self.files(&prefix).await?.names;
        if names.is_empty() {
            self.place.put(&format!("{prefix}{proposal}"), no_pieces()).await?;
            names = list_all(self.place, "", &prefix, "").await?.names;
        }
        let first = names.first().and_then(|it| it.strip_prefix(&prefix));
        let unlisted = || io::Error::other("the place does not list a file that it has just stored");
        Ok(format!("{identity}.{}", first.ok_or_else(unlisted)?))
    }
}

pub(super) fn no_pieces() -> BoxStream<'static, io::Result<Bytes>> {
    stream::empty().boxed()
}

/// All pages of [`BackupPlace::list`] as one.
///
/// # Errors
/// The place cannot be read, or has too many files.
#[boxed]
pub async fn list_all(
    place: &dyn BackupPlace,
    folder: &str,
    prefix: &str,
    after: &str,
) -> io::Result<NamePage> {
    let (mut all, mut bytes) = (NamePage::default(), 0);
    while bytes <= LISTING_BYTES_MAX {
        let page = place.list(folder, prefix, all.names.last().map_or(after, String::as_str)).await?;
        all.is_last = page.is_last || page.names.is_empty();
        bytes += page.names.iter().map(String::len).sum::<usize>();
        all.names.extend(page.names);
        all.sizes.extend(page.sizes);
        if all.is_last {
            return Ok(all);
        }
    }
    Err(io::Error::other("the place has too many files to list: delete old segments"))
}
