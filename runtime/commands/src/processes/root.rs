//! The directory that holds all nodes of a cluster of processes.

use std::path::{Path, PathBuf};

use tempfile::TempDir;

use crate::failure::Failure;
use crate::output::note;

/// The directory of a cluster of processes.
pub enum Root {
    /// The next start uses it again.
    Kept(PathBuf),
    /// It is deleted when this value is dropped.
    Temporary(TempDir),
}

impl Root {
    /// Opens or creates `directory`. Without one, creates a temporary directory for this cluster.
    ///
    /// # Errors
    /// The directory cannot be created.
    pub fn open(directory: Option<&Path>, cluster: &str) -> Result<Self, Failure> {
        let Some(directory) = directory else {
            let temporary = tempfile::Builder::new().prefix(&format!("synod-{cluster}-")).tempdir();
            return temporary
                .map(Self::Temporary)
                .map_err(|error| Failure::new(format!("cannot make a temporary directory: {error}")));
        };
        let made = std::fs::create_dir_all(directory).and_then(|()| directory.canonicalize());
        made.map(Self::Kept).map_err(|error| Failure::at(directory, "make the directory", error))
    }

    /// Where it is.
    pub fn path(&self) -> &Path {
        match self {
            Self::Kept(path) => path,
            Self::Temporary(directory) => directory.path(),
        }
    }

    /// Removes a temporary directory, unless a node still lives in it.
    pub fn close(self, living: &[String]) {
        if let Self::Temporary(directory) = self
            && !living.is_empty()
        {
            note(format_args!("synod: {} is kept for the node that runs", directory.keep().display()));
        }
    }
}
