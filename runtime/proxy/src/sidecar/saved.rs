//! The file with which a sidecar starts while it reaches no node.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use synod_commands::failure::Failure;

use crate::mesh::certificate::{ServiceCertificate, certificates};
use crate::mesh::messages::SidecarView;

/// All that a sidecar has from the cluster.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct SavedState {
    pub(super) own: KeyAndCertificate,
    pub(super) view: SidecarView,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct KeyAndCertificate {
    /// In PEM.
    pub(super) key: String,
    pub(super) certificate: String,
    /// In Unix seconds.
    pub(super) renewal_time: u64,
}

pub(super) struct StateFile {
    path: PathBuf,
    /// Locked while the sidecar runs.
    directory: File,
}

impl KeyAndCertificate {
    pub(super) fn new(key: String, certificate: String) -> Result<Self, &'static str> {
        let parsed = ServiceCertificate::parse(&certificates(&certificate)?[0])
            .ok_or("the certificate names no service")?;
        if parsed.has_expired() {
            return Err(
                "a new certificate has already expired: compare this machine's clock with the node's",
            );
        }
        Ok(Self { key, certificate, renewal_time: parsed.renewal_time() })
    }
}

impl StateFile {
    pub(super) fn open(folder: &Path) -> Result<Self, Failure> {
        let opened =
            DirBuilder::new().recursive(true).mode(0o700).create(folder).and_then(|()| File::open(folder));
        let directory = opened.map_err(|error| Failure::at(folder, "open the directory", error))?;
        if let Err(fs::TryLockError::WouldBlock) = directory.try_lock() {
            return Err(Failure::at(folder, "use the directory", "another sidecar has it"));
        }
        Ok(Self { path: folder.join("sidecar.json"), directory })
    }

    /// A damaged file counts as none, because the cluster can replace all of it.
    pub(super) fn load(&self) -> Option<SavedState> {
        let read = fs::read(&self.path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
        if let Err(error) = &read
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!(file = %self.path.display(), error = %error.kind(), "cannot read the saved state");
        }
        read.ok()
    }

    /// After a failure it deletes the file, so that a restart does not bring a removed rule back.
    pub(super) fn save(&self, state: &SavedState) {
        if let Err(error) = self.replace(state) {
            let is_deleted = fs::remove_file(&self.path).is_ok();
            tracing::warn!(file = %self.path.display(), %error, is_deleted, "cannot save the state for a restart without the cluster");
        }
    }

    fn replace(&self, state: &SavedState) -> io::Result<()> {
        let new = self.path.with_extension("new");
        let mut file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&new)?;
        file.write_all(&serde_json::to_vec(state)?)?;
        file.sync_all()?;
        fs::rename(new, &self.path)?;
        self.directory.sync_all()
    }
}
