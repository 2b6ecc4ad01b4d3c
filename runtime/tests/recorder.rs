//! Saves the directories of simulated nodes, if `SYNOD_RECORD` names a folder.

use std::collections::BTreeMap;
use std::path::Path;

use bytes::{Bytes, BytesMut};
use synod::sim::SimCluster;
use synod::storage::Disk;
use synod::wire::{Form, encode};

type Files = BTreeMap<String, (u64, Bytes)>;

pub(crate) async fn record(cluster: &SimCluster, names: &[&str], file: &str) {
    let mut nodes = BTreeMap::new();
    for name in names {
        let mut files = Files::new();
        add(&**cluster.node(name).await.env().disk.as_ref().unwrap(), Path::new(""), &mut files);
        assert!(!files.is_empty());
        nodes.insert(*name, files);
    }
    let mut bytes = BytesMut::new();
    encode(&nodes, Form::Named, &mut bytes).unwrap();
    if let Some(folder) = std::env::var_os("SYNOD_RECORD") {
        std::fs::write(Path::new(&folder).join(file), bytes).unwrap();
    }
}

fn add(disk: &dyn Disk, folder: &Path, files: &mut Files) {
    for name in disk.list(folder).unwrap() {
        let path = folder.join(name);
        let Ok(file) = disk.open(&path, false) else {
            add(disk, &path, files);
            continue;
        };
        let length = file.length().unwrap();
        let mut bytes = vec![0; length as usize];
        assert_eq!(file.read_at(0, &mut bytes).unwrap(), bytes.len());
        bytes.truncate(bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1));
        files.insert(path.to_str().unwrap().to_owned(), (length, bytes.into()));
    }
}
