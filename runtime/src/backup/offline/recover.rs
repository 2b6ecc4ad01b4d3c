//! The disk of a survivor, made the only voter of the maps that lost their majority for good.
//!
//! Everything in its log counts as committed. The state is put in place as that of a restored group, so that no index is given out twice and no
//! member with an old disk is followed. Which nodes are lost the operator says.

use std::collections::{BTreeMap, BTreeSet};

use bytes::BytesMut;
use synod_actors::links::{ClusterIdentity, GREETING_BYTES_MAX};
use synod_cluster::groups::{FOUNDED, Listed};
use synod_cluster::kv::{KeyValue, MEMBER_KEYS, Map, Operation};
use synod_cluster::members::{ClusterMember, FOUNDER_KEYS, IDENTITY_KEY, MemberState};
use synod_cluster::node::KV;
use synod_cluster::state_machines::INITIAL_STATE_KEYS;
use synod_cluster::stopped_replica::at_rest::{Replayed, replay};
use synod_cluster::stopped_replica::error::OfflineFault;
use synod_entities::PLACEMENT_KEY;
use synod_protocols::log::Position;
use synod_protocols::quorum::Tally;
use synod_protocols::raft::{Membership, Raft, Restoration, Voice};
use synod_protocols::session::SessionLimits;
use synod_protocols::shard::Placement;
use synod_protocols::small_code::CollectMap;
use synod_protocols::{LogTime, NodeId, Protocol};
use synod_storage::{RecoverError, Store};
use synod_transport::PeerName;
use synod_wire::address::{MachineId, node_id};
use synod_wire::{Form, decode, encode};

use crate::backup::offline::first_map::{change, groups, place, rows};

/// A member's row is far smaller.
const ROW_BYTES: usize = 1 << 20;

/// What a disk has of its cluster's maps, and what a recovery makes of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Remains {
    /// The first map, then its groups.
    pub maps: Vec<MapRemains>,
    /// The number of shards that keep no majority without the lost nodes, by the placements in the first map.
    pub shards_without_majority: usize,
    /// How many of them have all their replicas on lost nodes.
    pub shards_without_replica: usize,
    lost: BTreeSet<NodeId>,
}

/// What a disk has of one map.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MapRemains {
    /// Which group's it is; `None` for the first map.
    pub group: Option<Listed>,
    /// Where its log ends, and the log time there. `None` if the disk has no data of it.
    pub end: Option<(Position, LogTime)>,
    /// Who votes, as far as the disk knows. A node whose name it does not know has a number.
    pub voters: Vec<String>,
    /// Whether writes may be missing that this node acknowledged itself, because its log was damaged.
    pub may_lack_the_end: bool,
    /// What a recovery makes of it.
    pub fate: MapFate,
}

/// What a recovery makes of a map.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MapFate {
    /// The node becomes its only voter.
    Recovered,
    /// The node is its only voter already.
    Alone,
    /// It has a majority without the lost nodes, and stays as it is.
    Alive,
    /// The node has no data of it, and it stays as it is.
    Absent,
}

/// Whose disk it is, and what is known of the others.
struct Survivor<'a> {
    store: &'a Store,
    node: NodeId,
    names: BTreeMap<NodeId, String>,
    lost: BTreeSet<NodeId>,
}

/// Looks what the disk of `own` has. Without `lost`, all other voters of the first map are lost. `told` are names that the node was told of.
///
/// # Errors
/// [`OfflineFault`]; nothing changed.
pub(crate) async fn survey(
    store: &Store,
    own: &PeerName,
    told: impl IntoIterator<Item = PeerName>,
    lost: Option<BTreeSet<NodeId>>,
) -> Result<Remains, OfflineFault> {
    let first = read(store, KV).await?;
    let (groups, members) = (groups(&first), rows(&first, MEMBER_KEYS));
    let members = members.iter().filter_map(|row| PeerName::new(row.key.strip_prefix(MEMBER_KEYS)?));
    let founders =
        groups.iter().flat_map(|group| group.founders.voters.iter().chain(&group.founders.witnesses));
    let names = members.chain(founders.cloned()).chain(told).chain([own.clone()]);
    let names = names.map(|name| (node_id(&name), name.to_string())).collect_map();
    let node = node_id(own);
    let others = || {
        let membership = Membership::decode(&first.meta.configuration);
        membership.into_iter().flat_map(|it| it.voters()).filter(|voter| *voter != node).collect()
    };
    let survivor = Survivor { store, node, names, lost: lost.unwrap_or_else(others) };
    let mut maps = vec![survivor.remains(None, &first)];
    let shards = shards(&first, &survivor.lost);
    let shards_without_majority = shards.iter().filter(|(left, all)| 2 * left <= *all).count();
    let shards_without_replica = shards.iter().filter(|(left, _)| *left == 0).count();
    drop(first);
    for group in groups {
        maps.push(match read(store, &group.service()).await {
            Ok(found) if survivor.is_member(&found) => survivor.remains(Some(group), &found),
            // The copy of a former member is old, and the group may work elsewhere.
            Ok(_)
            | Err(
                OfflineFault::Nothing(_)
                | OfflineFault::Witness
                | OfflineFault::Recover(RecoverError::Removed { .. }),
            ) => {
                let founders = group.founders.voters.iter().chain(&group.founders.witnesses);
                let voters = founders.map(ToString::to_string).collect();
                let fate = MapFate::Absent;
                MapRemains { group: Some(group), end: None, voters, may_lack_the_end: false, fate }
            }
            Err(fault) => return Err(fault),
        });
    }
    Ok(Remains { maps, shards_without_majority, shards_without_replica, lost: survivor.lost })
}

/// Makes `own` the only voter of the maps of which `remains` says so. The first map comes last: until then the disk is as it was for every node
/// that starts on it. `identity` is new, and `stored` that of the directory. Gives the successor, which the recovered map holds too.
///
/// # Errors
/// [`OfflineFault`]; asked for again, it goes on.
pub(crate) async fn recover(
    store: &Store,
    own: &PeerName,
    remains: &Remains,
    (identity, stored): (ClusterIdentity, Option<ClusterIdentity>),
) -> Result<ClusterIdentity, OfflineFault> {
    let mut first = read(store, KV).await?;
    // A row from before a restore names the cluster that the backup was taken of.
    let row = rows(&first, IDENTITY_KEY).pop().filter(|row| !Restoration::parts(row.index, first.meta.index));
    let predecessor = row.and_then(|row| decode(&row.value, GREETING_BYTES_MAX).ok()).or(stored);
    let restoration = restoration(store, own, &first);
    let meta = restoration.meta.clone();
    let mut steps = members(&first, &remains.lost, identity.since_ms);
    steps.extend(foundings(&first));
    let identity = ClusterIdentity { index: meta.index, ..identity }
        .recovered_from(predecessor, remains.lost.iter().copied());
    steps.push(Operation::Put { key: IDENTITY_KEY.to_owned(), value: identity.encoded(), lease: None });
    for map in &remains.maps {
        let Some(group) = &map.group else {
            check(map, &first)?;
            continue;
        };
        if map.fate != MapFate::Recovered {
            continue;
        }
        // As another group of the same name, which the lost nodes did not found: those that join again wait to be added.
        let founded = Listed { index: meta.index, ..group.clone() };
        let machine = MachineId::of(Raft::NAME, &founded.service());
        let found = read(store, &group.service()).await?;
        check(map, &found)?;
        if store.snapshots().newest(machine).is_none() {
            place(store, machine, self::restoration(store, own, &found), found).await?;
        }
        steps.extend(group.refounded(own).map_err(|error| OfflineFault::Record(error.to_string()))?);
    }
    change(&mut first, &meta, steps)?;
    place(store, MachineId::of(Raft::NAME, KV), restoration, first).await?;
    Ok(identity)
}

async fn read(store: &Store, service: &str) -> Result<Replayed<Map>, OfflineFault> {
    replay(store, service, Map::default(), SessionLimits::default()).await
}

fn restoration(store: &Store, own: &PeerName, found: &Replayed<Map>) -> Restoration {
    let (store, end) = (store.log().store_id(), found.meta.position());
    Restoration::of_survivor(node_id(own), store, found.term, end, found.meta.time)
}

/// For each shard of each pool, the number of its replicas that are not lost, and of all.
fn shards(first: &Replayed<Map>, lost: &BTreeSet<NodeId>) -> Vec<(usize, usize)> {
    let rows =
        rows(first, PLACEMENT_KEY).into_iter().filter(|row| !Restoration::parts(row.index, first.meta.index));
    let places =
        rows.filter_map(|row| decode::<Placement>(&row.value, usize::MAX).ok()).flat_map(|it| it.shards);
    places
        .map(|it| (it.replicas.iter().filter(|it| !lost.contains(&it.node)).count(), it.replicas.len()))
        .collect()
}

/// The operator was shown this very state.
fn check(shown: &MapRemains, found: &Replayed<Map>) -> Result<(), OfflineFault> {
    let is_shown = shown.end == Some((found.meta.position(), found.meta.time));
    is_shown.then_some(()).ok_or(OfflineFault::Changed)
}

/// The members of the cluster as they go on: rows from before would be those of another one. The lost ones are down.
fn members(first: &Replayed<Map>, lost: &BTreeSet<NodeId>, now_ms: u64) -> Vec<Operation> {
    let goes_on = |KeyValue { key, mut value, .. }: KeyValue| {
        let is_lost = key
            .strip_prefix(MEMBER_KEYS)
            .and_then(PeerName::new)
            .is_some_and(|name| lost.contains(&node_id(&name)));
        if is_lost
            && let Ok(member) = decode::<ClusterMember>(&value, ROW_BYTES)
            && member.state.is_present()
        {
            let mut down = BytesMut::new();
            let member = ClusterMember { state: MemberState::Down, since_ms: now_ms, ..member };
            encode(&member, Form::Named, &mut down).expect("a member is texts and numbers");
            value = down.freeze();
        }
        Operation::Put { key, value, lease: None }
    };
    rows(first, MEMBER_KEYS).into_iter().map(goes_on).collect()
}

/// The rows that say which groups, shards and services exist. Without them, emptied nodes would found those again beside replicas with data.
/// State machines also keep the states with which they were founded.
fn foundings(first: &Replayed<Map>) -> impl Iterator<Item = Operation> {
    let rows = [FOUNDED, FOUNDER_KEYS, PLACEMENT_KEY, INITIAL_STATE_KEYS]
        .into_iter()
        .flat_map(|prefix| rows(first, prefix));
    let present = rows.filter(|row| !Restoration::parts(row.index, first.meta.index));
    present.map(|KeyValue { key, value, .. }| Operation::Put { key, value, lease: None })
}

impl Survivor<'_> {
    fn is_member(&self, found: &Replayed<Map>) -> bool {
        Membership::decode(&found.meta.configuration).is_none_or(|it| it.member(self.node).is_some())
    }

    fn remains(&self, group: Option<Listed>, found: &Replayed<Map>) -> MapRemains {
        let membership = Membership::decode(&found.meta.configuration);
        let voters = membership.iter().flat_map(Membership::voters);
        let name = |voter| self.names.get(&voter).cloned().unwrap_or_else(|| voter.to_string());
        let voters: BTreeSet<String> = voters.map(name).collect();
        let named = membership.as_ref().and_then(|it| it.member(self.node)).and_then(|member| member.store);
        let log = self.store.log();
        MapRemains {
            group,
            end: Some((found.meta.position(), found.meta.time)),
            voters: voters.into_iter().collect(),
            may_lack_the_end: log.replaces().is_some() && named != Some(log.store_id()),
            fate: membership.map_or(MapFate::Recovered, |membership| self.fate(&membership)),
        }
    }

    fn fate(&self, membership: &Membership) -> MapFate {
        let log = self.store.log();
        let voice = Voice { store: log.store_id(), witness: false, renewed: log.replaces().is_some() };
        let has_voice = membership.recognises(self.node, voice);
        let is_there = |voter| if voter == self.node { has_voice } else { !self.lost.contains(&voter) };
        if has_voice && membership.voters() == [self.node].into() {
            MapFate::Alone
        } else if membership.quorum().tally(|voter| Some(is_there(voter))) == Tally::Won {
            MapFate::Alive
        } else {
            MapFate::Recovered
        }
    }
}
