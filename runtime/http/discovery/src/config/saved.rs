//! Saves the version that is in force on the node's disk, so that the node starts with it without a majority.
//!
//! One small file for each document that the program reads. A node starts without it too.

use std::io;
use std::path::PathBuf;

use bytes::BytesMut;
use serde::{Deserialize, Serialize};
use synod::env::Env;
use synod::internal::storage::{Disk, read_page, write_page};
use synod::wire::{Form, decode, encode};

use crate::config::document::{DOCUMENT_BYTES_MAX, Document};
use crate::config::reports::RefusedVersion;

const FILE_BYTES_MAX: usize = 2 * DOCUMENT_BYTES_MAX;

/// What a node has made of a document.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct AppliedDocument {
    /// The number and text in force. `None` for the program's default.
    pub(super) version: Option<(u64, Document)>,
    pub(super) refused: Option<RefusedVersion>,
}

/// The cluster's identity, if the node knew it, and what the node applied.
pub(super) type FileContent = (Option<String>, AppliedDocument);

/// The file of one document on one node.
pub(super) struct DocumentFile {
    pub(super) env: Env,
    pub(super) node: String,
    pub(super) name: String,
}

#[derive(Serialize, Deserialize)]
struct SavedDocument {
    node: String,
    name: String,
    cluster: Option<String>,
    applied: AppliedDocument,
}

impl DocumentFile {
    /// `None` without a file. A damaged or foreign one is ignored with a warning.
    pub(super) async fn load(&self, cluster: Option<String>) -> Option<FileContent> {
        let path = self.path();
        let reason = match self.env.on_disk("config", move |disk| read(disk, path)).await {
            Ok(None) => return None,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return None,
            Err(error) => error.to_string(),
            Ok(Some(saved)) if saved.node != self.node || saved.name != self.name => {
                "it belongs to another node or document".to_owned()
            }
            Ok(Some(saved)) if saved.cluster.is_some() && saved.cluster != cluster => {
                "it belongs to another cluster".to_owned()
            }
            Ok(Some(saved)) => return Some((saved.cluster, saved.applied)),
        };
        tracing::warn!(node = self.node, file = %self.path().display(), reason, "ignoring a saved document");
        None
    }

    /// Replaces the file atomically and durably. Does nothing on a node without a directory.
    pub(super) async fn save(&self, (cluster, applied): FileContent) -> io::Result<()> {
        let saved = SavedDocument { node: self.node.clone(), name: self.name.clone(), cluster, applied };
        let (path, mut page) = (self.path(), BytesMut::new());
        encode(&saved, Form::Named, &mut page).map_err(io::Error::other)?;
        self.env.on_disk("config", move |disk| write_page(disk, &path, &page)).await.map(drop)
    }

    /// The temporary file replaces the last extension, so a name with a dot needs one of its own.
    fn path(&self) -> PathBuf {
        format!("config.{}.saved", self.name).into()
    }
}

fn read(disk: &dyn Disk, path: PathBuf) -> io::Result<SavedDocument> {
    // Tells a missing file from a damaged one.
    disk.open(&path, false)?;
    let page = read_page(disk, &path, FILE_BYTES_MAX)?;
    page.and_then(|page| decode(&page, FILE_BYTES_MAX).ok()).ok_or_else(|| io::Error::other("it is damaged"))
}
