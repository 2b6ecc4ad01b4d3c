//! Gives each store of registers to backups of the whole cluster, as the part `registers/NAME`.

use futures_util::future::BoxFuture;
use synod_actors::actor::ActorSystem;
use synod_protocols::Protocol;
use synod_protocols::paxos::registers::Registers as Machines;
use synod_wire::address::MachineId;

use crate::backup_parts::pending::read_pending_row;
use crate::kv::Kv;
use crate::node::{BackupError, BackupPart, Node, Service};
use crate::registers::export::{PART_PREFIX, StoreExport};
use crate::registers::founding::{StoreFounding, stores_with};
use crate::registers::stores::Stores;

/// It runs on every node, so that a store whose members are all down is still listed.
pub struct RegisterBackup(pub ActorSystem);

impl Service for RegisterBackup {
    fn local_backup_parts(&self) -> Option<Vec<String>> {
        let stores = Node::around(&self.0).and_then(|node| node.service::<Stores>());
        let mut names = stores.map(|stores| stores.names()).unwrap_or_default();
        names.iter_mut().for_each(|name| name.insert_str(0, PART_PREFIX));
        Some(names)
    }

    fn backup_parts(&self) -> BoxFuture<'_, Result<Vec<String>, BackupError>> {
        Box::pin(async move {
            let Some((node, map)) = self.context() else { return Ok(Vec::new()) };
            let no_map = |error| BackupError::Failed(format!("the first map does not answer: {error}"));
            let mut names = stores_with(&map, StoreFounding::has_begun).await.map_err(no_map)?;
            for name in node.service::<Stores>().map(|stores| stores.names()).unwrap_or_default() {
                // The backup names a store that still waits for its restored data as left out.
                let part = format!("{PART_PREFIX}{name}");
                if !names.contains(&name) && read_pending_row(&map, &part).await.map_err(no_map)?.is_none() {
                    names.insert(name);
                }
            }
            Ok(names.into_iter().map(|name| format!("{PART_PREFIX}{name}")).collect())
        })
    }

    fn backup<'a>(&'a self, part: &'a str) -> BoxFuture<'a, Result<Vec<BackupPart>, BackupError>> {
        Box::pin(async move {
            let name = part.strip_prefix(PART_PREFIX).ok_or(BackupError::Elsewhere)?;
            let stores = Node::around(&self.0).and_then(|node| node.service::<Stores>());
            let registers = stores.and_then(|stores| stores.get(name)).ok_or(BackupError::Elsewhere)?;
            let export =
                StoreExport::begin(self.0.clone(), MachineId::of(Machines::NAME, name), registers).await;
            let silent =
                "most members of the store are down, have lost their disks, or run an earlier release";
            Ok(vec![BackupPart::new(part, export.ok_or_else(|| BackupError::of(silent))?.frames())])
        })
    }

    fn has_restored<'a>(&'a self, part: &'a str) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let Some((name, (_, map))) = part.strip_prefix(PART_PREFIX).zip(self.context()) else {
                return false;
            };
            stores_with(&map, has_imports).await.is_ok_and(|names| names.contains(name))
        })
    }
}

impl RegisterBackup {
    fn context(&self) -> Option<(Node, Kv)> {
        let node = Node::around(&self.0)?;
        let map = node.cluster().ok()?.map().clone();
        Some((node, map))
    }
}

/// Whether a majority of the founders has the imported registers on their disks.
fn has_imports(founding: &StoreFounding) -> bool {
    matches!(founding, StoreFounding::Restored(founders) if founders.has_begun)
}
