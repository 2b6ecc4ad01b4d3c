//! The row of the first map that gives each kind its pool, and how members and clients read it.
//!
//! An entry never changes. So an old copy is incomplete and never wrong, and the row holds after a restore or a recovery.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use synod_actors::actor::ActorSystem;
use synod_actors::entity_name::KindAlias;
use synod_cluster::kv::{Consistency, Kv, Read, Versioned};
use synod_cluster::row_requests::ConditionalWrite;
use synod_protocols::LogIndex;
use synod_protocols::raft::Restoration;
use synod_protocols::shard::Placement;
use synod_wire::{decode, encode_body};
use tokio::time::timeout;

use crate::messages::interfaces::{PLACEMENT_SERVER, PlacementApi};
use crate::messages::placement::{AskPools, PoolListing};
use crate::naming::pool::PoolName;
use crate::routing::placement_error::PlacementError;

pub(crate) const KEY: &str = "synod/entities/kinds";
/// How long the first map or a host may take.
pub(crate) const LISTING_TIMEOUT: Duration = Duration::from_secs(1);

/// The value of the row. New fields go last and have defaults.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct KindDirectory {
    /// The name of each kind's pool. A renamed kind also has its [`KindAlias::entry`].
    pub(crate) kinds: BTreeMap<String, String>,
    /// Where the row was last written.
    #[serde(skip)]
    index: Option<LogIndex>,
}

impl KindDirectory {
    pub(crate) async fn read(map: &Kv) -> Result<Self, PlacementError> {
        Self::of_row(map.get(KEY, Consistency::Linearizable).await?.value)
    }

    pub(crate) fn of_row(row: Option<Versioned>) -> Result<Self, PlacementError> {
        let Some(row) = row else { return Ok(Self::default()) };
        let directory: Self = decode(&row.value, usize::MAX).map_err(|_| PlacementError::Unreadable)?;
        Ok(Self { index: Some(row.index), ..directory })
    }

    /// Fails if a name would mean two kinds.
    pub(crate) fn check_names(&self, kinds: &[String], aliases: &[KindAlias]) -> Result<(), String> {
        let mut taken = aliases.iter().find(|it| self.kinds.contains_key(&it.name));
        for KindAlias { name, stored } in self.kinds.keys().filter_map(|it| KindAlias::of_entry(it)) {
            if kinds.contains(&name) {
                return Err(format!(
                    "the kind {name:?} is stored as {stored:?}, and would start empty: write `was = {stored:?}`"
                ));
            }
            taken = taken.or(aliases.iter().find(|it| it.name == name && it.stored != stored));
        }
        taken.map_or(Ok(()), |it| Err(it.refusal("another kind of this cluster has had that name")))
    }

    pub(crate) fn to_write(&self) -> ConditionalWrite {
        ConditionalWrite { key: KEY.to_owned(), before: self.index, value: encode_body(self) }
    }
}

/// The placement of a pool that was founded in this cluster.
pub(crate) async fn stored_placement(map: &Kv, pool: &PoolName) -> Result<Option<Placement>, PlacementError> {
    let Read { value, index } = map.get(&pool.placement_key(), Consistency::Linearizable).await?;
    // A row from before a restore is about the disks of another cluster.
    let row = value.filter(|row| !Restoration::parts(row.index, index));
    row.map(|row| decode(&row.value, usize::MAX).map_err(|_| PlacementError::Unreadable)).transpose()
}

/// The kinds, and the sizes of the pools that are not `known`. `None` if the map does not answer soon.
pub(crate) async fn listing_in(map: &Kv, mut known: Vec<PoolName>) -> Option<PoolListing> {
    let read = async {
        let (kinds, mut shards) = (KindDirectory::read(map).await.ok()?.kinds, Vec::new());
        for name in kinds.values() {
            let pool = PoolName::new(name);
            if !known.contains(&pool) {
                let placement = stored_placement(map, &pool).await.ok()?;
                shards.extend(placement.map(|it| (name.clone(), it.shards.len() as u32)));
                known.push(pool);
            }
        }
        Some(PoolListing { kinds: kinds.into_iter().collect(), shards })
    };
    timeout(LISTING_TIMEOUT, read).await.ok()?
}

/// The listing of one linked node, which `turn` chooses. `None` if that has none, or does not answer soon.
pub(crate) async fn listing_on_host(system: &ActorSystem, turn: usize) -> Option<PoolListing> {
    let members = system.members();
    let node = members.get(turn.checked_rem(members.len())?)?;
    let ask = async {
        system.lookup_on::<PlacementApi>(node.as_str(), PLACEMENT_SERVER).await?.ask(AskPools).await.ok()?
    };
    timeout(LISTING_TIMEOUT, ask).await.ok()?
}
