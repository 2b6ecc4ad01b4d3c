//! Keeps the rows of this process: the one that makes it a monitor, and those of its instances. Deletes the monitor rows of removed members.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::{join, join_all};
use synod::services::members::MemberState;
use synod::services::rows::RowsError;
use tokio::time::{sleep, timeout};

use crate::registry::error::RegistryError;
use crate::registry::instance::{Instance, MemberProcess};
use crate::registry::local::LocalRegistry;
use crate::registry::mirror::Mirror;
use crate::registry::registration;
use crate::registry::row::{InstanceRow, MONITORS, MonitorRow, RegistryRow};

/// The pause after each write, in which the mirror learns of it or the map recovers.
const PAUSE: Duration = Duration::from_millis(250);
/// How long a shutdown tries to delete the rows. The last nodes of a cluster have no majority.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(1);

enum PresenceStep {
    /// This process is a member, for the first time or again, and no monitor.
    Announce(MonitorRow),
    /// The member of this monitor was removed.
    Forget(MemberProcess),
}

/// Runs until the node ends. `server` is the number of the actor that takes heartbeats.
pub(super) async fn keep(local: Arc<LocalRegistry>, server: u64) {
    loop {
        let done = match local.until(|mirror| next_step(&local, mirror, server)).await {
            PresenceStep::Announce(row) => announce(&local, row).await,
            PresenceStep::Forget(process) => delete_monitor(&local, &process).await.map_err(Into::into),
        };
        if let Err(error) = done {
            tracing::debug!(%error, "cannot write the rows of the registry's monitors, retrying");
        }
        sleep(PAUSE).await;
    }
}

/// Deregisters the instances of this process, and gives its checks to the other monitors.
pub(super) async fn leave(local: &LocalRegistry) {
    local.is_shutting_down.store(true, Ordering::Relaxed);
    if !local.mirror.lock().is_synced() {
        return;
    }
    let (process, owned) = (MemberProcess::of(&local.system), std::mem::take(&mut *local.owned.lock()));
    let is_own = |row: &InstanceRow| row.process.as_ref().is_some_and(|bound| bound.node == process.node);
    let instances = join_all(owned.keys().map(|id| local.delete_if(id, is_own)));
    // What stays is critical once this process is no member, and is deleted later.
    let _late = timeout(LEAVE_TIMEOUT, join(instances, delete_monitor(local, &process))).await;
}

/// Deletes the instances of other services and members at the address of `new`. Their process has most likely ended.
///
/// It also deletes the monitor's row of that process. So one that still runs, as behind a shared address, registers its instances again.
pub(super) async fn displace(local: &LocalRegistry, new: &Instance) -> Result<(), RegistryError> {
    local.await_sync().await?;
    let is_there = |old: &Instance| old.port == new.port && old.address.eq_ignore_ascii_case(&new.address);
    let (lists, mut displaced) = (local.mirror.lock().lists(), Vec::new());
    for list in lists.iter().filter(|list| list.service != new.service && !new.address.is_empty()) {
        displaced.extend(
            list.available()
                .filter(|old| is_there(old))
                .filter_map(|old| Some((old.id.clone(), old.process.clone()?))),
        );
    }
    displaced.retain(|(_, process)| process.node != local.system.name().as_str());
    for (id, process) in displaced {
        tracing::info!(instance = ?id, by = ?new.id, "another service has the address of an instance");
        let deleted = local
            .delete_if(&id, |row| row.process.as_ref() == Some(&process) && is_there(&row.instance))
            .await;
        delete_monitor(local, &process).await?;
        deleted?;
    }
    Ok(())
}

fn next_step(local: &LocalRegistry, mirror: &Mirror, server: u64) -> Option<PresenceStep> {
    let own = MonitorRow { process: MemberProcess::of(&local.system), server };
    let is_member = mirror.is_synced() && own.process.is_present(&mirror.view);
    if !is_member || local.is_shutting_down.load(Ordering::Relaxed) {
        return None;
    }
    if mirror.monitor_rows.get(&own.process.node) != Some(&own) {
        return Some(PresenceStep::Announce(own));
    }
    // One node is enough. If it deletes the row of a member that it does not see yet, that member writes it again.
    mirror.monitors.first().filter(|(_, first)| *first == own)?;
    let is_removed =
        |it: &&MemberProcess| it.member(&mirror.view).is_none_or(|it| it.state == MemberState::Removed);
    mirror.monitor_rows.values().map(|row| &row.process).find(is_removed).cloned().map(PresenceStep::Forget)
}

async fn announce(local: &LocalRegistry, own: MonitorRow) -> Result<(), RegistryError> {
    registration::renew(local, &own.process).await?;
    let key = format!("{MONITORS}{}", own.process.node);
    match local.rows.update(&key, |_| Some(RegistryRow::Monitor(own.clone()))).await {
        // A later version of this node wrote it.
        Err(RowsError::Decode { .. }) => Ok(local.delete_unreadable(&key).await?),
        other => Ok(other.map(drop)?),
    }
}

async fn delete_monitor(local: &LocalRegistry, process: &MemberProcess) -> Result<(), RowsError> {
    let is_other = |row: &RegistryRow| !matches!(row, RegistryRow::Monitor(row) if row.process == *process);
    local.rows.update(&format!("{MONITORS}{}", process.node), |row| row.filter(is_other)).await.map(drop)
}
