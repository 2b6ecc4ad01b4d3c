//! Follows the announcements of all nodes, and keeps this node's own. Only a node that has announced its disk joins a ring.

use std::error::Error;
use std::time::Duration;

use futures_util::StreamExt;
use synod::services::ServiceError;
use synod::services::rows::RowChange;
use tokio::time::sleep;

use crate::catalogue::DiskRow;
use crate::hosting::local_stores::LocalStores;
use crate::hosting::saved::SavedRows;

/// How often the node compares its row with its disk and its cluster.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Runs until the node ends.
pub(crate) async fn announce(local: &LocalStores) {
    let mut batches = local.catalogue.disks.follow("");
    loop {
        tokio::select! {
            biased;
            changes = batches.next() => {
                let Some(changes) = changes else { return };
                let mut disks = local.disks.write();
                for RowChange { key, value, .. } in changes {
                    match value {
                        Ok(Some(row)) => disks.insert(key, row),
                        Ok(None) | Err(_) => disks.remove(&key),
                    };
                }
            }
            () = sleep(POLL_INTERVAL) => {}
        }
        if let Err(error) = keep_row(local).await {
            tracing::debug!(node = %local.system.name(), %error, "the node's disk is not announced yet");
        }
    }
}

async fn keep_row(local: &LocalStores) -> Result<(), Box<dyn Error + Send + Sync>> {
    let (own, view) = (local.system.name(), local.cluster.view());
    // Of two processes with one name, only the member speaks.
    let is_member =
        view.present().any(|(name, it)| name == own && it.incarnation == local.system.incarnation());
    let Some(cluster) = local.cluster.identity().filter(|_| is_member) else { return Ok(()) };
    let saved = match local.node()?.keys().await {
        Err(ServiceError::NoDirectory) => None,
        keys => (!local.is_witness()).then_some(SavedRows(keys?.clone())),
    };
    let row = DiskRow { cluster, disk: saved.as_ref().map(SavedRows::disk) };
    if local.disks.read().get(own.as_str()) == Some(&row) {
        return Ok(());
    }
    if let Some(saved) = saved {
        saved.make_durable().await?;
    }
    local.catalogue.disks.update(own.as_str(), |_| Some(row.clone())).await?;
    Ok(())
}
