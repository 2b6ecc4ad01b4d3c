//! Plans and changes of the placement, for operators.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use synod_macros::boxed;
use synod_protocols::NodeId;
use synod_protocols::shard::{Move, MoveReason, Placement, ShardHost};
use synod_protocols::small_code::SortCold;
use synod_transport::PeerName;
use synod_wire::address::node_id;

use crate::routing::handle::Entities;
use crate::routing::placement_error::PlacementError;
use crate::routing::placement_store::PlacementStore;

/// What moves, and where the shards are afterwards.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardPlan {
    /// The nodes that host entities, by name.
    pub nodes: Vec<PlannedNode>,
    /// The moves that are under way, then those that follow.
    pub moves: Vec<PlannedMove>,
    /// Hosts that cannot be reached. Only repairs begin until they are back, drained or removed.
    pub waiting_for: Vec<String>,
}

/// A node in a plan.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedNode {
    /// Its name.
    pub name: String,
    /// Whether it is drained or leaves the cluster.
    pub drained: bool,
    /// How many shards have a replica on it.
    pub keeps: usize,
    /// The same after all moves.
    pub will_keep: usize,
    /// How many shards it hosts after all moves.
    pub will_host: usize,
}

/// A move in a plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedMove {
    /// The shard.
    pub shard: u32,
    /// The node that gives its replica up.
    pub from: Option<String>,
    /// The node that gets one.
    pub to: Option<String>,
    /// Why.
    pub reason: MoveReason,
    /// Whether it is under way.
    pub begun: bool,
}

impl Entities {
    /// What moves, and what would move if these nodes were added and drained. Changes nothing. A new node counts as a usual one without a zone.
    ///
    /// # Errors
    /// [`PlacementError`].
    #[boxed]
    pub async fn plan(&self, add: &[&str], drain: &[&str]) -> Result<ShardPlan, PlacementError> {
        let (mut up, mut placement) =
            (self.placements().reachable()?, (*self.placements().read().await?).clone());
        for name in add {
            let node = numbered(name)?;
            let host = placement.hosts.entry(node).or_insert_with(|| ShardHost::new(*name));
            (host.is_drained, host.left) = (false, None);
            up.insert(node);
        }
        drain.iter().try_for_each(|name| mark_drained(&mut placement, name))?;
        Ok(ShardPlan::of(&placement, &up, self.placements()))
    }

    /// Lets all shards move away from a node, which stays a member of the cluster. Returns at once; [`Entities::plan`] tells what is left.
    ///
    /// # Errors
    /// [`PlacementError`].
    #[boxed]
    pub async fn drain(&self, node: &str) -> Result<ShardPlan, PlacementError> {
        let placement = self.placements().amend(|placement| mark_drained(placement, node)).await?;
        Ok(ShardPlan::of(&placement, &self.placements().reachable()?, self.placements()))
    }

    /// Takes [`Entities::drain`] back.
    ///
    /// # Errors
    /// [`PlacementError`].
    #[boxed]
    pub async fn undrain(&self, node: &str) -> Result<ShardPlan, PlacementError> {
        let undrain = |placement: &mut Placement| host(placement, node).map(|host| host.is_drained = false);
        let placement = self.placements().amend(undrain).await?;
        Ok(ShardPlan::of(&placement, &self.placements().reachable()?, self.placements()))
    }
}

impl ShardPlan {
    fn of(placement: &Placement, up: &BTreeSet<NodeId>, store: &PlacementStore) -> Self {
        let unfit = &store.unfit();
        let up = &(up | unfit);
        let (coming, mut future) = placement.forecast(up, unfit);
        future.demote(&store.demoted(), unfit);
        let name = |node| placement.name_of(node).to_owned();
        let node = |(node, host): (&NodeId, &ShardHost)| {
            let keeps = |of: &Placement| of.shards.iter().filter(|place| place.on(*node).is_some()).count();
            PlannedNode {
                name: host.name.clone(),
                drained: !host.is_wanted(),
                keeps: keeps(placement),
                will_keep: keeps(&future),
                will_host: future.shards.iter().filter(|place| place.voters().next() == Some(*node)).count(),
            }
        };
        let nodes = placement.hosts.iter().map(|host| (node(host), host.1.left));
        let mut nodes: Vec<_> =
            nodes.filter(|(it, left)| it.keeps > 0 || left.is_none()).map(|(it, _)| it).collect();
        nodes.sort_cold_by(|one, other| one.name.cmp(&other.name));
        let moves = placement
            .moves()
            .into_iter()
            .map(|it| (it, true))
            .chain(coming.into_iter().map(|it| (it, false)));
        let planned = |(Move { reason, shard, from, to }, begun)| PlannedMove {
            shard,
            from: from.map(name),
            to: to.map(name),
            reason,
            begun,
        };
        let waiting_for = placement.awaited(up).map(name).collect();
        Self { nodes, moves: moves.map(planned).collect(), waiting_for }
    }
}

fn mark_drained(placement: &mut Placement, name: &str) -> Result<(), PlacementError> {
    host(placement, name)?.is_drained = true;
    let has_others = placement.hosts.values().any(ShardHost::is_wanted);
    if has_others { Ok(()) } else { Err(PlacementError::Last(name.to_owned())) }
}

fn host<'a>(placement: &'a mut Placement, name: &str) -> Result<&'a mut ShardHost, PlacementError> {
    placement.hosts.get_mut(&numbered(name)?).ok_or_else(|| PlacementError::Unknown(name.to_owned()))
}

fn numbered(name: &str) -> Result<NodeId, PlacementError> {
    PeerName::new(name).map(|name| node_id(&name)).ok_or_else(|| PlacementError::Name(name.to_owned()))
}
