//! A directory or a bucket as the place of a continuous backup. Each request runs on a thread of its own.

use std::io::{self, Read, Write};

use actix_web::web::Bytes;
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use synod::internal::{BackupPlace, NamePage, SEGMENT_FOLDER};
use tokio::sync::mpsc::{self, Receiver};

use super::blocking::{PIECES_MAX, on_thread};
use super::location::BackupLocation;
use crate::failure::Failure;

/// A file of up to this size goes to a bucket in one request. It is the smallest size of a part.
const SMALL_BYTES_MAX: usize = 5 << 20;

impl BackupPlace for BackupLocation {
    fn put<'a>(
        &'a self,
        name: &'a str,
        mut pieces: BoxStream<'a, io::Result<Bytes>>,
    ) -> BoxFuture<'a, io::Result<()>> {
        let (folder, name) = match name.strip_prefix(SEGMENT_FOLDER) {
            Some(name) => (self.folder(SEGMENT_FOLDER), name.to_owned()),
            None => (self.clone(), name.to_owned()),
        };
        let (sender, receiver) = mpsc::channel(PIECES_MAX);
        let send = async move {
            loop {
                let piece = pieces.next().await.transpose()?;
                let is_last = piece.is_none();
                // A thread that has failed has its own error.
                if sender.send(piece).await.is_err() || is_last {
                    return Ok::<(), io::Error>(());
                }
            }
        };
        Box::pin(async move {
            let (sent, written) = tokio::join!(send, on_thread(move || write(&folder, &name, receiver)));
            sent.and(written.map_err(io::Error::other))
        })
    }

    fn list<'a>(
        &'a self,
        folder: &'a str,
        prefix: &'a str,
        after: &'a str,
    ) -> BoxFuture<'a, io::Result<NamePage>> {
        let (folder, prefix, after) = (self.folder(folder), prefix.to_owned(), after.to_owned());
        Box::pin(
            async move { on_thread(move || folder.page(&prefix, &after)).await.map_err(io::Error::other) },
        )
    }

    fn get<'a>(&'a self, name: &'a str, bytes_max: u64) -> BoxFuture<'a, io::Result<Vec<u8>>> {
        let (location, name) = (self.clone(), name.to_owned());
        let read = move || {
            let unread = |error: io::Error| Failure::at(&location.path.join(&name), "read it", error);
            let mut beginning = Vec::new();
            if let Some(file) = location.open(&name).map_err(unread)? {
                file.take(bytes_max).read_to_end(&mut beginning).map_err(unread)?;
            }
            Ok::<_, Failure>(beginning)
        };
        Box::pin(async move { on_thread(read).await.map_err(io::Error::other) })
    }

    fn get_end<'a>(&'a self, name: &'a str, bytes_max: u64) -> BoxFuture<'a, io::Result<Vec<u8>>> {
        let (location, name) = (self.clone(), name.to_owned());
        let read = move || {
            let unread = |error: io::Error| Failure::at(&location.path.join(&name), "read it", error);
            location.read_end(&name, bytes_max).map_err(unread)
        };
        Box::pin(async move { on_thread(read).await.map_err(io::Error::other) })
    }

    fn is_bucket(&self) -> bool {
        !self.is_local()
    }
}

/// Writes the pieces up to the final `None`. Without that end, it leaves no file.
fn write(folder: &BackupLocation, name: &str, mut pieces: Receiver<Option<Bytes>>) -> Result<(), Failure> {
    let unwritten = |error: io::Error| Failure::at(&folder.path.join(name), "write it", error);
    let mut next = || pieces.blocking_recv().ok_or_else(|| unwritten(io::Error::other("it broke off")));
    folder.create()?;
    let mut beginning = Vec::new();
    while beginning.len() <= SMALL_BYTES_MAX {
        let Some(piece) = next()? else { return folder.create_small(name, &beginning) };
        beginning.extend_from_slice(&piece);
    }
    let mut destination = folder.destination(name)?;
    destination.write_all(&beginning).map_err(unwritten)?;
    while let Some(piece) = next()? {
        destination.write_all(&piece).map_err(unwritten)?;
    }
    destination.keep()
}

#[cfg(test)]
mod tests {
    use futures_util::stream;

    use super::*;

    #[actix_web::test]
    async fn a_file_appears_whole_or_not_at_all() {
        let root = tempfile::tempdir().unwrap();
        let place = BackupLocation::new(root.path().join("new"), &Default::default()).unwrap();
        assert!(place.list(SEGMENT_FOLDER, "", "").await.unwrap().names.is_empty());
        let pieces = |last: io::Result<Bytes>| stream::iter([Ok(Bytes::from("first ")), last]).boxed();
        let broken = place.put("segments/a", pieces(Err(io::Error::other("no host")))).await;
        assert_eq!(broken.unwrap_err().to_string(), "no host");
        place.put("segments/b", pieces(Ok(Bytes::from("second")))).await.unwrap();
        place.put("segments/c", stream::empty().boxed()).await.unwrap();
        assert_eq!(place.list(SEGMENT_FOLDER, "", "").await.unwrap().names, ["b", "c"]);
        assert_eq!(place.list(SEGMENT_FOLDER, "", "b").await.unwrap().names, ["c"]);
        place.put("segments/d", pieces(Ok(vec![7; 2 * SMALL_BYTES_MAX].into()))).await.unwrap();
        assert_eq!(place.get("segments/d", u64::MAX).await.unwrap().len(), 6 + 2 * SMALL_BYTES_MAX);
        assert_eq!(place.get("segments/b", 9).await.unwrap(), b"first sec");
        assert_eq!(place.get_end("segments/b", 9).await.unwrap(), b"st second");
        assert_eq!(place.list(SEGMENT_FOLDER, "b", "").await.unwrap().sizes, [12]);
        assert!(place.get("segments/a", 9).await.is_err());
        assert!(crate::backup::list(&place, &place.names("").unwrap(), None).unwrap().is_empty());
    }
}
