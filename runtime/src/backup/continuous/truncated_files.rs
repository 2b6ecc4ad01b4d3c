//! Finds files of a place that are cut off, from their sizes in a listing.
//!
//! A node knows the size of a segment that it has stored. Of any other file it reads the end once. It finds no changed bytes.

use std::collections::BTreeMap;
use std::io;

use parking_lot::Mutex;
use synod_actors::boxed_join::join_all;
use synod_storage::{LAST_FRAME_BYTES_MAX, has_last_frame};

use super::place::BackupPlace;

/// The last frame is longer only in a cluster with hundreds of parts.
const USUAL_END_BYTES: u64 = 16 << 10;
/// Maximum number of files that are read at a time.
const READS_MAX: usize = 32;

/// The sizes at which files were whole, by their names in the place.
#[derive(Default)]
pub(super) struct WholeFiles(Mutex<BTreeMap<String, u64>>);

impl WholeFiles {
    pub(super) fn insert(&self, path: String, size: u64) {
        self.0.lock().insert(path, size);
    }

    pub(super) fn retain(&self, is_needed: &dyn Fn(&str) -> bool) {
        self.0.lock().retain(|path, _| is_needed(path));
    }

    /// The first of these files that is cut off. Each has the size that a listing gave.
    pub(super) async fn find_truncated(
        &self,
        place: &dyn BackupPlace,
        mut files: Vec<(String, u64)>,
    ) -> io::Result<Option<String>> {
        files.retain(|(path, size)| self.0.lock().get(path) != Some(size));
        for batch in files.chunks(READS_MAX) {
            let mut reads = Vec::new();
            for (path, size) in batch {
                reads.push(self.check_end(place, path, *size));
            }
            for ((path, _), is_whole) in batch.iter().zip(join_all(reads).await) {
                if !is_whole? {
                    return Ok(Some(path.clone()));
                }
            }
        }
        Ok(None)
    }

    /// Says whether a file is whole, and remembers its size if so.
    async fn check_end(&self, place: &dyn BackupPlace, path: &str, size: u64) -> io::Result<bool> {
        // A bucket may refuse a range of an empty object.
        if size == 0 && place.is_bucket() {
            return Ok(false);
        }
        let mut is_whole = has_last_frame(&place.get_end(path, USUAL_END_BYTES).await?);
        if !is_whole && size > USUAL_END_BYTES {
            is_whole = has_last_frame(&place.get_end(path, LAST_FRAME_BYTES_MAX as u64).await?);
        }
        if is_whole {
            self.insert(path.to_owned(), size);
        }
        Ok(is_whole)
    }
}
