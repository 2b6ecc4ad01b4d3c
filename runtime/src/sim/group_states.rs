//! Unpacks a backup of a whole cluster, so that a test can compare two of them.

use std::io::Read;
use std::path::Path;

use synod_cluster::replicated::service_of_part;
use synod_entities::PoolName;
use synod_storage::{ArchiveReader, BackupReader, SectionHeader};

/// The state of one group in a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct GroupState {
    /// The name of its part.
    pub part: String,
    /// The number of its section.
    pub section: u32,
    /// The last entry whose effect it contains.
    pub index: u64,
    /// Its snapshot, without the node that wrote it.
    pub bytes: Vec<u8>,
}

/// The shards and the replicated services in a backup.
///
/// # Panics
/// If the file is no whole backup.
#[must_use]
pub fn group_states(file: &[u8]) -> Vec<GroupState> {
    const WHOLE: &str = "the backup is whole";
    let path = Path::new("backup");
    let (mut archive, mut states) = (ArchiveReader::open(file, path).expect(WHOLE), Vec::new());
    while let Some(SectionHeader { part, section }) = archive.next_section().expect(WHOLE) {
        let (source, mut bytes): (&mut dyn Read, _) = (&mut archive, Vec::new());
        let index = if PoolName::is_backup_part(&part) {
            source.read_to_end(&mut bytes).expect(WHOLE);
            u64::from_le_bytes(*bytes.first_chunk().expect(WHOLE))
        } else if service_of_part(&part).is_some() {
            let mut state = BackupReader::open(source, path).expect(WHOLE);
            state.read_to_end(&mut bytes).expect(WHOLE);
            state.header().index.0
        } else {
            continue;
        };
        states.push(GroupState { part, section, index, bytes });
    }
    states
}
