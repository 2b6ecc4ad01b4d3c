//! The rows of the first map that list each member's parts of a backup, so that a backup can be complete without a lost member.
//!
//! A row counts only for the process that wrote it. A member without one may keep anything.

use std::sync::Arc;
use std::time::Duration;

use synod_protocols::raft::Restoration;
use synod_transport::PeerName;
use synod_wire::address::node_id;
use synod_wire::{decode, encode_body};
use tokio::time::{sleep, timeout};

use crate::kv::{Call, Consistency, Kv, KvError, Put, Read, VALUE_LIMIT};
use crate::members::local_view::LocalView;
use crate::members::repair::row::RepairRow;
use crate::members::rows::parts_key;
use crate::node::{KV, Node, Service};
use crate::replicated::service_of_part;

/// How often the node checks for a new service or incarnation.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of polls between two listings. A program's service may read its database for one.
const POLLS_MAX: u64 = 64;
/// How long a service may take to list its parts.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Keeps this node's row current until the node ends. The row is a list of its parts, then its incarnation. It is empty if they are unknown.
pub(crate) async fn record_parts(local: Arc<LocalView>) {
    let (own, mut written) = (local.system.name(), Some(Vec::<String>::new()));
    let (mut seen, mut polls) = ((0, 0), 0_u64);
    loop {
        sleep(POLL_INTERVAL).await;
        let Some(services) = Node::around(&local.system).map(|node| node.services()) else { return };
        let incarnation = local.system.incarnation();
        if local.view().members.get(own).is_none_or(|member| member.incarnation != incarnation) {
            continue;
        }
        // Parts mostly appear during a service's start, so the pause doubles from then on.
        let now = (incarnation, services.len());
        polls = if std::mem::replace(&mut seen, now) == now { polls + 1 } else { 1 };
        if !polls.is_power_of_two() && !polls.is_multiple_of(POLLS_MAX) {
            continue;
        }
        let row = own_row(services, incarnation).await.unwrap_or_default();
        // A service that has stopped may list less than its disk has.
        if Node::around(&local.system).is_none_or(|node| node.is_stopping()) {
            return;
        }
        if written.as_ref() != Some(&row) {
            let put = local.map.put(Put::new(parts_key(own), encode_body(&row)), Call::default()).await;
            written = put.is_ok().then_some(row);
        }
    }
}

/// The parts of a member whose repair has begun. `None` before that, or if this process of it has recorded none.
pub async fn parts_of_overdue(
    map: &Kv,
    name: &PeerName,
    incarnation: u64,
) -> Result<Option<Vec<String>>, KvError> {
    if !RepairRow::read(map, Consistency::Linearizable).await?.0.overdue.contains(&node_id(name)) {
        return Ok(None);
    }
    let Read { value: row, index } = map.get(&parts_key(name), Consistency::Linearizable).await?;
    let row = row.filter(|row| !Restoration::parts(row.index, index));
    let mut parts: Vec<String> = row.and_then(|row| decode(&row.value, VALUE_LIMIT).ok()).unwrap_or_default();
    let is_current = parts.pop() == Some(incarnation.to_string());
    Ok(is_current.then_some(parts))
}

/// Whether the value of such a row has a part before its incarnation.
pub fn lists_parts(row: &[u8]) -> bool {
    decode::<Vec<String>>(row, VALUE_LIMIT).is_ok_and(|row| row.len() > 1)
}

/// `None` if a service cannot list its parts, as during the program's start.
async fn own_row(services: Vec<Arc<dyn Service>>, incarnation: u64) -> Option<Vec<String>> {
    let mut row = Vec::new();
    for service in services {
        let parts = match service.local_backup_parts() {
            Some(parts) => parts,
            None => timeout(TIMEOUT, service.backup_parts()).await.ok()?.ok()?,
        };
        row.extend(parts);
    }
    // A backup finds the groups in the first map, and they may be deleted while this node is down.
    row.retain(|part| service_of_part(part).is_none_or(|service| service.split('/').next() != Some(KV)));
    row.push(incarnation.to_string());
    Some(row)
}
