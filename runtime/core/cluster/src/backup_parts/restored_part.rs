//! Gives a service that starts in a restored cluster its part of the backup.

use synod_macros::boxed;
use synod_storage::RestoredPart;

use crate::backup_parts::pending::{PendingPart, pending_part};
use crate::node::{BackupError, Node};

/// What to do about nodes that were not restored like the others. Emptying voters one by one would cost the first map its majority.
pub const RESTORE_AGAIN: &str = "stop ALL nodes, empty their directories and restore each alike, which loses the writes since \
    the restore. Only a node without a vote can be restored alone";

impl Node {
    /// The data that a service gave to the backup from which this cluster was restored. Call it at the start of a service that has no data.
    ///
    /// It waits until the first map answers. `None` if the cluster was not restored, the backup has no such part, or
    /// [`Service::has_restored`](crate::node::Service::has_restored) has returned `true` on some node.
    ///
    /// # Errors
    /// [`BackupError`] if the part is damaged, or this node's directory was not restored from that backup. Do not begin empty then.
    #[boxed]
    pub async fn restored_part(&self, name: &str) -> Result<Option<RestoredPart>, BackupError> {
        let pending = match self.cluster().ok() {
            Some(cluster) => match pending_part(cluster.map(), name).await.map_err(BackupError::of)? {
                None => return Ok(None),
                pending => pending,
            },
            None if self.has_restored_part(name) => None,
            None => return Ok(None),
        };
        self.restored_section(name, 0, pending).await.map(Some)
    }

    /// Whether this node's directory has a part.
    pub(crate) fn has_restored_part(&self, name: &str) -> bool {
        self.drivers().is_some_and(|drivers| drivers.store().restored().count(name) > 0)
    }

    /// Opens one section of a part that the first map lists as `pending`.
    #[doc(hidden)]
    pub async fn restored_section(
        &self,
        name: &str,
        section: u32,
        pending: Option<PendingPart>,
    ) -> Result<RestoredPart, BackupError> {
        let unrestored = |how: &str| {
            BackupError::Failed(format!(
                "the cluster was restored with {name}, and this node {how}. If that part stays unavailable, {RESTORE_AGAIN}"
            ))
        };
        let store = self.drivers().map(|drivers| drivers.store()).filter(|_| self.has_restored_part(name));
        let (store, name) = (store.ok_or_else(|| unrestored("was not"))?, name.to_owned());
        let opened = store.with_restored(move |parts| parts.open(&name, section)).await;
        let part = opened.ok_or_else(|| BackupError::of("the node shuts down"))?.map_err(BackupError::of)?;
        if pending.is_some_and(|pending| !pending.is_of(part.header())) {
            return Err(unrestored("from another backup or with other options"));
        }
        Ok(part)
    }
}
