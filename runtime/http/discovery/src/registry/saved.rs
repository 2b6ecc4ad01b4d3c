//! Saves the available instances on the disk of a gateway, so that it serves after a restart without a majority.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use serde::{Deserialize, Serialize};
use synod::internal::storage::{read_page, write_page};
use synod::wire::{Form, decode, encode};
use tokio::time::{sleep, timeout};

use crate::registry::list::RegisteredInstance;
use crate::registry::local::LocalRegistry;
use crate::registry::row::InstanceRow;

const FILE: &str = "registry.saved";
const FILE_BYTES_MAX: usize = 64 << 20;
/// The saved addresses may be out of date, so a start waits so long for the present ones.
const SYNC_TIMEOUT: Duration = Duration::from_secs(2);
/// Minimum time between two writes. Each MiB adds as much.
const WRITE_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Serialize, Deserialize)]
struct SavedInstances {
    cluster: Option<String>,
    rows: Vec<InstanceRow>,
}

/// Gives the mirror the saved instances, unless it reads the present ones soon. A missing, damaged or foreign file is ignored.
pub(super) async fn restore(local: &LocalRegistry) {
    let read =
        local.system.env().on_disk("registry", |disk| read_page(disk, Path::new(FILE), FILE_BYTES_MAX));
    let Ok(Some(Some(page))) = read.await else { return };
    let Ok(SavedInstances { cluster, rows }) = decode(&page, FILE_BYTES_MAX) else { return };
    let _late = timeout(SYNC_TIMEOUT, local.until(|mirror| mirror.is_synced().then_some(()))).await;
    let (is_own, mut mirror) =
        (cluster.is_none() || cluster == local.cluster.identity(), local.mirror.lock());
    if is_own && !mirror.is_synced() {
        tracing::warn!(instances = rows.len(), "using the saved instances until a majority answers");
        mirror.restore(&rows);
    }
}

/// Runs until the node ends.
pub(super) async fn keep(local: Arc<LocalRegistry>) {
    let (mut saved, mut is_failing) = (0, false);
    loop {
        let index = local.until(|it| (it.is_synced() && it.index() != saved).then(|| it.index())).await;
        let written = write(&local).await;
        match &written {
            Ok(_) => saved = index,
            Err(_) if is_failing => {}
            Err(error) => tracing::warn!(%error, "cannot save the instances of the registry"),
        }
        is_failing = written.is_err();
        sleep(WRITE_INTERVAL * (1 + (written.unwrap_or(0) >> 20) as u32)).await;
    }
}

/// Returns the size. The instances of this process end with it, and are left out.
async fn write(local: &LocalRegistry) -> io::Result<usize> {
    let (lists, mut rows, mut page) = (local.mirror.lock().lists(), Vec::new(), BytesMut::new());
    for list in lists {
        let others = list.available().filter(|it| it.member() != Some(local.system.name().as_str()));
        rows.extend(others.map(|it| row_of(it)));
    }
    encode(&SavedInstances { cluster: local.cluster.identity(), rows }, Form::Named, &mut page)
        .map_err(io::Error::other)?;
    let bytes = page.len();
    local.system.env().on_disk("registry", move |disk| write_page(disk, Path::new(FILE), &page)).await?;
    Ok(bytes)
}

/// Without its checks, whose headers may hold secrets.
fn row_of(registered: &RegisteredInstance) -> InstanceRow {
    let RegisteredInstance { mut instance, registration, process, actor, .. } = registered.clone();
    instance.checks.clear();
    InstanceRow {
        instance,
        registration,
        states: Vec::new(),
        maintenance: None,
        is_flapping: false,
        process,
        actor,
    }
}
