//! Keeps a node that was removed from its cluster from joining again with its old directory.
//!
//! The cluster lists a removed node for a day. A node that learns of its removal marks its directory, and that mark stays.

use std::fs;
use std::path::Path;

use synod_commands::failure::Failure;

const MARK: &str = "removed";
/// The file in which a member keeps the identity of its cluster.
const IDENTITY: &str = "cluster";
const ADVICE: &str = "to add it again, set members.rejoin = true, or give it an empty directory";

/// What a node does at its start if it was removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AfterRemoval {
    Join,
    Leave,
}

/// The rule for a node without `members.rejoin`. A new machine may take the name of a removed one.
///
/// # Errors
/// The directory has the mark.
pub(super) fn check(directory: &Path) -> Result<AfterRemoval, Failure> {
    if directory.join(MARK).exists() {
        let directory = directory.display();
        return Err(Failure::new(format!("{directory}: this node was removed from its cluster: {ADVICE}")));
    }
    Ok(if directory.join(IDENTITY).exists() { AfterRemoval::Leave } else { AfterRemoval::Join })
}

/// The rule for a node with `members.rejoin`.
///
/// # Errors
/// The mark cannot be deleted.
pub(super) fn forget(directory: &Path) -> Result<AfterRemoval, Failure> {
    let mark = directory.join(MARK);
    if mark.exists() {
        fs::remove_file(&mark).map_err(|error| Failure::at(&mark, "delete it", error))?;
    }
    Ok(AfterRemoval::Join)
}

/// Marks the directory of a node that has left.
pub(super) fn record(directory: &Path) {
    tracing::info!("shutting down: this node is no member of the cluster any more; {ADVICE}");
    if let Err(error) = fs::write(directory.join(MARK), "") {
        tracing::warn!(%error, "cannot mark the directory as removed");
    }
}
