//! The rows of the first map that say which nodes have had which of a program's own replicated services.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use synod_protocols::NodeId;
use synod_protocols::raft::Restoration;
use synod_transport::PeerName;
use synod_wire::address::{MachineId, node_id};

use crate::backup_parts::pending::read_pending_row;
use crate::kv::{Call, Consistency, Expect, Kv, KvError, Put, Range, Read};
use crate::replicated::{FoundingRecords, founding_label, founding_schema_keys};
use crate::row_requests::list;

/// A row's key goes on with a number for the service and its founders, and the node's name. Its value is empty.
pub const FOUNDER_KEYS: &str = "synod/names/founders/";
/// Follows the number in the row of an only founder that has its service alone. Only backups read such rows.
const ALONE: &str = "-alone";

/// The rows as one node reads and writes them.
pub(crate) struct FoundedServices {
    pub(crate) map: Kv,
    pub(crate) own: PeerName,
}

impl FoundingRecords for FoundedServices {
    fn holders(&self, machine: MachineId) -> BoxFuture<'_, Option<BTreeSet<NodeId>>> {
        Box::pin(async move {
            let prefix = prefix(machine);
            let range = Range { prefix: prefix.clone(), after: None, limit: usize::MAX };
            let Read { value: rows, index } = self.map.range(range, Consistency::Linearizable).await.ok()?;
            // The rows from before a restore are about the disks of another cluster.
            let rows = rows.iter().filter(|row| !Restoration::parts(row.index, index));
            let names = rows.filter_map(|row| PeerName::new(row.key.strip_prefix(&prefix)?));
            Some(names.map(|name| node_id(&name)).collect())
        })
    }

    fn is_pending<'a>(&'a self, part: &'a str) -> BoxFuture<'a, Option<bool>> {
        Box::pin(async move { Some(read_pending_row(&self.map, part).await.ok()?.is_some()) })
    }

    fn record(&self, machine: MachineId) -> BoxFuture<'_, Option<()>> {
        Box::pin(async move {
            if !self.holders(machine).await?.contains(&node_id(&self.own)) {
                self.map.put(Put::new(self.key(machine), Bytes::new()), Call::default()).await.ok()?;
            }
            Some(())
        })
    }

    fn note_alone(&self, machine: MachineId) -> BoxFuture<'_, Option<()>> {
        Box::pin(async move {
            self.map
                .put(Put::new(self.alone_key(machine), Bytes::new()), Call::default())
                .await
                .ok()
                .map(drop)
        })
    }

    fn forget(&self, machine: MachineId) -> BoxFuture<'_, Option<()>> {
        Box::pin(async move {
            self.map.delete(&self.alone_key(machine), Expect::Any, Call::default()).await.ok()?;
            self.map.delete(&self.key(machine), Expect::Any, Call::default()).await.ok()?;
            if self.holders(machine).await?.is_empty() {
                for key in founding_schema_keys(&founding_label(machine)) {
                    self.map.delete(&key, Expect::Any, Call::default()).await.ok()?;
                }
            }
            Some(())
        })
    }
}

impl FoundedServices {
    fn key(&self, machine: MachineId) -> String {
        format!("{}{}", prefix(machine), self.own)
    }

    fn alone_key(&self, MachineId(number): MachineId) -> String {
        format!("{FOUNDER_KEYS}{number:016x}{ALONE}/{}", self.own)
    }
}

/// For each service with a row, the nodes that have had it.
pub async fn holders_of_services(map: &Kv) -> Result<BTreeMap<MachineId, Vec<String>>, KvError> {
    let rows = list(map, FOUNDER_KEYS).await?;
    let index = map.get(FOUNDER_KEYS, Consistency::Linearizable).await?.index;
    let mut services = BTreeMap::<_, Vec<String>>::new();
    for row in rows.iter().filter(|row| !Restoration::parts(row.index, index)) {
        if let Some((service, node)) = row.key[FOUNDER_KEYS.len()..].split_once('/')
            && let Ok(founding) = u64::from_str_radix(service.trim_end_matches(ALONE), 16)
        {
            let nodes = services.entry(MachineId(founding)).or_default();
            if nodes.iter().all(|known| known != node) {
                nodes.push(node.to_owned());
            }
        }
    }
    Ok(services)
}

fn prefix(MachineId(number): MachineId) -> String {
    format!("{FOUNDER_KEYS}{number:016x}/")
}
