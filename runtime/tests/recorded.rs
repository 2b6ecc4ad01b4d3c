//! Puts recorded directories on the disks of simulated nodes. The files in `recordings` have formats whose writers are gone.
//!
//! A recording is MessagePack. For each node, it maps the path of a file to its length and its bytes without the final zeros.

use std::collections::BTreeMap;
use std::path::Path;

use bytes::Bytes;
use synod::node::NodeBuilder;
use synod::sim::Boot;
use synod::wire::decode;

/// The recordings have the seed 1. With the same one, a node would get its old name as a sender, and its calls would count as repeated.
pub(crate) const SEED: u64 = 2;

type Recording = BTreeMap<String, BTreeMap<String, (u64, Bytes)>>;

/// Gives an empty disk the node's files from the recording of this name.
pub(crate) fn install(boot: &Boot, name: &str) {
    let disk = boot.env().disk.as_ref().unwrap();
    if !disk.list(Path::new("")).unwrap().is_empty() {
        return;
    }
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("recordings").join(name);
    let recording: Recording = decode(&std::fs::read(file).unwrap(), usize::MAX).unwrap();
    for (path, (length, bytes)) in &recording[boot.name()] {
        let path = Path::new(path);
        disk.create_directory(path.parent().unwrap()).unwrap();
        let file = disk.open(path, true).unwrap();
        file.write_at(0, bytes).unwrap();
        file.set_length(*length).unwrap();
        file.sync().unwrap();
        path.ancestors().skip(1).for_each(|folder| disk.sync_directory(folder).unwrap());
    }
}

/// A builder for a node that migrates its directory from the recording of this name.
pub(crate) fn migrated(boot: &Boot, name: &str) -> NodeBuilder {
    install(boot, name);
    boot.builder().migrate_all_stopped()
}
