//! The default pool as a host's directory records it. A host without a cluster has no other record of it.
//!
//! Such a host keeps the number of shards in a file. Releases up to 0.4.0 wrote none, so the file also marks all kinds as checked.

use std::path::Path;
use std::time::Duration;

use synod_cluster::ServiceError;
use synod_cluster::node::Node;
use synod_protocols::Protocol;
use synod_protocols::raft::Raft;
use synod_protocols::shard::Placement;
use synod_storage::{Store, read_page, write_page};
use synod_wire::address::MachineId;
use tokio::time::sleep;

use crate::control::local_replicas::LocalReplicas;
use crate::model::options::SHARDS_MAX;
use crate::naming::pool::PoolName;

const FILE: &str = "pool";
/// The default of releases up to 0.4.0.
const EARLIER_DEFAULT_SHARDS: u32 = 256;
const POLL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Clone, Copy)]
pub(crate) enum LocalPool {
    /// The directory has no shard.
    Empty,
    Recorded {
        shards: u32,
    },
    /// It has shards and no file: they are from an earlier release, or belong to a cluster.
    Unrecorded {
        highest_shard: u32,
    },
}

impl LocalPool {
    pub(crate) async fn read(node: &Node, store: &Store) -> Result<Self, ServiceError> {
        let page = node.env().on_disk(FILE, |disk| read_page(disk, Path::new(FILE), size_of::<u32>())).await;
        let page =
            page.map_err(|error| ServiceError::Settings(format!("cannot read the file `{FILE}`: {error}")))?;
        let (machines, pool) = (store.machines(), PoolName::default());
        let is_stored = |shard: &u32| machines.contains(&MachineId::of(Raft::NAME, &pool.group(*shard)));
        let highest = (0..SHARDS_MAX).rev().find(is_stored);
        Ok(match (highest, page.flatten().and_then(|page| page.try_into().ok())) {
            // Without a shard, nothing has confirmed the number in the file.
            (None, _) => Self::Empty,
            (Some(_), Some(bytes)) => Self::Recorded { shards: u32::from_le_bytes(bytes) },
            (Some(highest_shard), None) => Self::Unrecorded { highest_shard },
        })
    }

    /// The pool's number of shards. `founding` is the placement with the program's number.
    pub(crate) fn shards(self, node: &Node, founding: &Placement) -> u32 {
        let told = founding.shards.len() as u32;
        let highest_shard = match self {
            Self::Empty => return told,
            Self::Recorded { shards } => return shards,
            Self::Unrecorded { highest_shard } => highest_shard,
        };
        // With more than three founders, a host lacks some shards. A shard's nodes do not depend on the number.
        let fits = |shards: &u32| {
            let founders = founding.hosts.iter().map(|(id, host)| (*id, host.name.clone()));
            let places = Placement::founding(founders, *shards).shards;
            places.iter().rposition(|place| place.on(node.id()).is_some()) == Some(highest_shard as usize)
        };
        [told, EARLIER_DEFAULT_SHARDS].into_iter().find(fits).unwrap_or(highest_shard + 1)
    }
}

/// With a full disk, a host still has to serve reads and deletes. So it goes on without the file.
pub(crate) async fn record_shards(node: &Node, shards: u32) {
    let write =
        node.env().on_disk(FILE, move |disk| write_page(disk, Path::new(FILE), &shards.to_le_bytes()));
    if let Err(error) = write.await {
        tracing::warn!(node = %node.name(), %error, "the number of shards is not stored, so the next start may ask for `strict`");
    }
}

/// Corrects the file if the shards have another number, as on a new disk among hosts that began with more.
pub(crate) async fn correct_shards(replicas: &LocalReplicas) {
    let Some((_, journal)) = replicas.journals().into_iter().next() else { return };
    while journal.inspect(|it| it.shards()) == 0 {
        sleep(POLL_INTERVAL).await;
    }
    let shards = journal.inspect(|it| it.shards());
    if shards != replicas.host.placements.shards() {
        record_shards(&replicas.node, shards).await;
        tracing::error!(node = %replicas.node.name(), shards, "the pool has another number of shards: restart this node, which then takes it");
    }
}
