//! Lists the files and folders `*.damaged-N`, which repairs of the log, the keyed store and snapshots leave for the operator.

use std::io;
use std::path::{Path, PathBuf};

use crate::disk::Disk;
use crate::snapshot::directory;

/// Their paths, relative to the node's directory. Blocks.
pub fn damaged_files(disk: &dyn Disk) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for folder in [Path::new(""), directory()] {
        let names = disk.list(folder)?.into_iter().filter(|name| is_damaged(name));
        paths.extend(names.map(|name| folder.join(name)));
    }
    Ok(paths)
}

fn is_damaged(name: &Path) -> bool {
    name.extension().is_some_and(|extension| extension.to_string_lossy().starts_with("damaged-"))
}
