//! Takes a consistent cut of all shards of all pools. It is a *moment* if all owners can pause their writes together.
//!
//! 1. Each owner *pauses*: changes that it makes from now on stay out of the log. A lease ends the pause without the coordinator.
//! 2. Once all pause, each *freezes* a copy of its journal, resumes, and proves that its tenure has lasted.
//!
//! Each change in a copy was made before step 2 began, and each copy has all that its owner had applied by then. So the copies have
//! every cause of their changes, whether a client or an outbox carried it.
//!
//! With owners that are too far away for that, the cut covers only the messages between shards:
//!
//! 1. Each owner *holds*: it sends no further message from its outbox, and records no further one as delivered.
//! 2. Once all hold, each *freezes* a copy of its journal.
//! 3. Once all have frozen, each *releases*, and proves that its tenure has lasted. Otherwise the cut is void and begins again.
//!
//! A message with an effect in some copy was sent before its sender held, so the sender's copy knows it: none is doubled. A message that a
//! copy records as delivered was handled before its sender held, so the receiver's copy has its effect: none is lost. All other messages
//! are sent again after a restore, and the receipts remove duplicates.
//!
//! For a continuous backup, each owner *marks* the last entry that it has applied, where it would freeze. The log up to there is the copy.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::BoxFuture;
use synod_actors::actor::{ActorRef, ActorSystem};
use synod_actors::boxed_join::join_all;
use synod_cluster::backup_parts::pending::pending_parts;
use synod_cluster::backup_parts::remote_export::RemoteExports;
use synod_cluster::kv::{Consistency, Kv};
use synod_cluster::node::{BackupError, BackupPart, DAMAGED, ENTITIES, Node, READABLE_ENTITIES, Service};
use synod_cluster::row_requests::list;
use synod_protocols::LogIndex;
use synod_protocols::raft::Restoration;
use synod_protocols::shard::Placement;
use synod_storage::GroupMark;
use synod_wire::decode;
use tokio::time::{Instant, sleep};

use crate::messages::backup::{CutStep, MarkCut, SALVAGE_SLOTS, TakeCutStep};
use crate::messages::interfaces::ShardApi;
use crate::naming::pool::{PLACEMENT_KEY, PoolName};
use crate::operations::backup::unusable_shards::{UnusableShard, add_empty_sections, unusable_shards};
use crate::routing::locator::{RegionRef, status_on};
use crate::routing::placement_error::PlacementError;

/// How long all owners may take to hold, or to freeze, in the first attempt. It doubles after each slow one.
const STEP_TIMEOUT: Duration = Duration::from_millis(100);
const ATTEMPTS: u32 = 6;
/// The lease of a pause. It leaves 50 ms of the promised 300 ms for late timers.
const PAUSE_MAX: Duration = Duration::from_millis(250);
/// After so many slow attempts, the cut does without a pause.
const SLOW_PAUSES_MAX: u32 = 3;
/// How long an owner may take for a step that holds no message back.
const TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum number of shards that an error lists.
const LISTED_MAX: usize = 8;

/// Gives the entities of a cluster to backups. It needs only the first map, so it runs on every node.
pub struct EntityBackup {
    system: ActorSystem,
    /// Set by [`Node::back_up_without_pause`].
    never_pauses: AtomicBool,
}

/// A shard, and the region that owns it.
struct ShardOwner {
    pool: PoolName,
    shard: u32,
    node: String,
    region: ActorRef<ShardApi>,
}

/// How the owners keep their copies consistent.
#[derive(Clone, Copy, PartialEq, Eq)]
enum CutMethod {
    PauseWrites,
    HoldOutboxes,
}

/// What each owner gives.
#[derive(Clone, Copy, PartialEq, Eq)]
enum CutProduct {
    Copies,
    /// Copies without their damaged records.
    ReadableCopies,
    Marks,
}

struct ShardCut {
    /// A section for each shard. With marks, these have no data.
    parts: Vec<BackupPart>,
    marks: Vec<u64>,
}

/// Lets tests reach the cut for distant hosts: the backups that this node takes only hold the outboxes.
pub fn back_up_without_pause(node: &Node) {
    if let Some(backup) = node.service::<EntityBackup>() {
        backup.never_pauses.store(true, Ordering::Relaxed);
    }
}

impl Service for EntityBackup {
    fn local_backup_parts(&self) -> Option<Vec<String>> {
        // The first map lists all shards, and a cut needs each of them.
        Some(Vec::new())
    }

    fn backup_parts(&self) -> BoxFuture<'_, Result<Vec<String>, BackupError>> {
        Box::pin(async {
            let (_, map) = self.context()?;
            let pending = pending_parts(&map).await.map_err(BackupError::of)?;
            let has_pools = pending.keys().any(|part| PoolName::is_backup_part(part))
                || !placements(&map).await?.is_empty();
            Ok(has_pools.then(|| ENTITIES.to_owned()).into_iter().collect())
        })
    }

    fn backup<'a>(&'a self, part: &'a str) -> BoxFuture<'a, Result<Vec<BackupPart>, BackupError>> {
        Box::pin(async move {
            let product = match part {
                ENTITIES => CutProduct::Copies,
                READABLE_ENTITIES => CutProduct::ReadableCopies,
                _ => return Err(BackupError::Elsewhere),
            };
            let (node, map) = self.context().map_err(|_| BackupError::Elsewhere)?;
            Ok(cut_with_retries(&node, &map, product, &mut 0).await?.parts)
        })
    }

    fn has_restored<'a>(&'a self, part: &'a str) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let (true, Ok((_, map))) = (PoolName::is_backup_part(part), self.context()) else { return false };
            let pools = placements(&map).await.unwrap_or_default();
            let found = pools.iter().find(|(pool, _)| pool.backup_part() == part);
            let Some((pool, placement)) =
                found.filter(|(_, it)| it.shards.iter().all(|place| place.has_moved))
            else {
                return false;
            };
            // An earlier release founds shards without their parts.
            let is_restored = |shard| async move {
                for node in placement.names(shard) {
                    let status = status_on(&self.system, pool, &node, shard).await;
                    if status.is_some_and(|it| Restoration::parts(LogIndex::ZERO, LogIndex(it.applied))) {
                        return true;
                    }
                }
                false
            };
            join_all((0..placement.shards.len() as u32).map(is_restored)).await.into_iter().all(|it| it)
        })
    }
}

impl EntityBackup {
    pub fn start(system: &ActorSystem) -> Arc<Self> {
        Arc::new(Self { system: system.clone(), never_pauses: AtomicBool::new(false) })
    }

    fn context(&self) -> Result<(Node, Kv), BackupError> {
        let node = Node::around(&self.system).ok_or(BackupError::Elsewhere)?;
        let map = node.cluster().map_err(BackupError::of)?.map().clone();
        Ok((node, map))
    }
}

/// Takes a cut that only marks the applied entry of each shard. Also says whether it is a moment.
///
/// `slow` carries over from the last cut, so that distant hosts are not paused in vain each time.
pub async fn mark_shards(node: &Node, slow: &mut u32) -> Result<(Vec<GroupMark>, bool), BackupError> {
    let map = node.cluster().map_err(BackupError::of)?.map().clone();
    *slow = if *slow < SLOW_PAUSES_MAX { 0 } else { SLOW_PAUSES_MAX };
    let ShardCut { parts, marks } = cut_with_retries(node, &map, CutProduct::Marks, slow).await?;
    let is_moment = parts.first().is_some_and(|part| part.is_moment);
    let mark = |(part, index): (BackupPart, u64)| GroupMark {
        part: part.name,
        section: part.section,
        index: LogIndex(index),
        checksum: 0,
    };
    Ok((parts.into_iter().zip(marks).map(mark).collect(), is_moment))
}

/// `slow` counts the attempts that took too long.
async fn cut_with_retries(
    node: &Node,
    map: &Kv,
    product: CutProduct,
    slow: &mut u32,
) -> Result<ShardCut, BackupError> {
    let may_pause = node.service::<EntityBackup>().is_none_or(|it| !it.never_pauses.load(Ordering::Relaxed));
    let mut failure = BackupError::Elsewhere;
    for _ in 0..ATTEMPTS {
        // A shard without a host is reported at once, before the time of the backup is over. The backup asks again.
        let pools = started_pools(map).await?;
        let unusable = match product {
            CutProduct::ReadableCopies => unusable_shards(node.system(), &pools).await,
            CutProduct::Copies | CutProduct::Marks => Vec::new(),
        };
        let owners = find_owners(node.system(), &pools, &unusable).await?;
        let is_alone = product == CutProduct::Marks && owners.len() == 1;
        let (method, limit) = if is_alone || (*slow < SLOW_PAUSES_MAX && may_pause) {
            (CutMethod::PauseWrites, PAUSE_MAX)
        } else {
            (CutMethod::HoldOutboxes, STEP_TIMEOUT * (1_u32 << *slow))
        };
        let begun = Instant::now();
        match cut(node, map, &pools, (&owners, product), method, limit).await {
            Ok(ShardCut { parts, marks }) => {
                return Ok(ShardCut { parts: add_empty_sections(map, parts, unusable).await?, marks });
            }
            Err(error) => failure = error,
        }
        *slow += u32::from(begun.elapsed() >= limit);
        if product == CutProduct::Marks {
            // This cut comes every few seconds, so it rather fails than holds the outboxes for longer.
            *slow = SLOW_PAUSES_MAX.min(*slow);
        }
        tracing::debug!(node = %node.name(), %failure, "a cut of the shards is void");
        sleep(limit.min(Duration::from_millis(500))).await;
    }
    Err(failure)
}

/// The placements of all pools. Fails if a restored one has none yet.
async fn started_pools(map: &Kv) -> Result<BTreeMap<PoolName, Placement>, BackupError> {
    let pending = pending_parts(map).await.map_err(BackupError::of)?;
    let pools = placements(map).await?;
    // After a restore without it, the pool would number its sends anew, and the others would drop them as duplicates.
    let is_missing =
        |part: &&String| PoolName::is_backup_part(part) && pools.keys().all(|it| it.backup_part() != **part);
    if let Some(part) = pending.keys().find(is_missing) {
        let advice = "run the program that has its kinds, or skip entities";
        return Err(BackupError::Failed(format!(
            "{part} was restored, and its hosts have not started: {advice}"
        )));
    }
    Ok(pools)
}

/// One attempt.
async fn cut(
    node: &Node,
    map: &Kv,
    pools: &BTreeMap<PoolName, Placement>,
    (owners, product): (&[ShardOwner], CutProduct),
    method: CutMethod,
    limit: Duration,
) -> Result<ShardCut, BackupError> {
    let first_slot = if product == CutProduct::ReadableCopies { SALVAGE_SLOTS } else { 0 };
    let exports = RemoteExports::new(node, owners.iter().map(|owner| owner.node.clone()).collect());
    let all = |step: fn(u64, Duration) -> CutStep, deadline| {
        let ask = move |(slot, owner): (u64, &ShardOwner)| {
            owner
                .region
                .ask(TakeCutStep { id: exports.id, step: step(slot, limit) })
                .deadline(deadline)
                .into_future()
        };
        let answers = join_all((first_slot..).zip(owners).map(ask));
        async { answers.await.into_iter().all(|answer| answer == Ok(true)) }
    };
    let is_moment = method == CutMethod::PauseWrites;
    // Each entry of a cluster's only shard is a moment.
    let is_alone = product == CutProduct::Marks && owners.len() == 1;
    let has_begun = if is_alone {
        true
    } else if is_moment {
        all(|_, limit| CutStep::Pause { lease_ms: limit.as_millis() as u64 }, limit).await
    } else {
        all(|_, limit| CutStep::Hold { lease_ms: 3 * limit.as_millis() as u64 }, limit).await
    };
    let (deadline, mut marks) = (if is_moment { TIMEOUT } else { limit }, Vec::new());
    let is_frozen = if has_begun && product == CutProduct::Marks {
        let request = MarkCut { id: (!is_alone).then_some(exports.id) };
        let asks = owners.iter().map(|owner| owner.region.ask(request).deadline(deadline).into_future());
        marks.extend(join_all(asks).await.into_iter().flatten().flatten());
        marks.len() == owners.len()
    } else {
        has_begun && all(|slot, _| CutStep::Freeze { slot }, deadline).await
    };
    // After a pause, the answer to the freeze is the proof.
    let has_lasted = (is_moment && is_frozen) || all(|_, _| CutStep::Release, TIMEOUT).await;
    // A pool that began meanwhile may have received messages.
    if !is_frozen || !has_lasted || !placements(map).await?.keys().eq(pools.keys()) {
        return Err(BackupError::of("the hosts of the shards kept changing, or answered too slowly"));
    }
    if !is_moment && product != CutProduct::Marks {
        tracing::warn!(node = %node.name(), "this backup is not of one moment: hosts answer too slowly");
    }
    let section = |(slot, ShardOwner { pool, shard, node, .. }): (u64, &ShardOwner)| BackupPart {
        section: *shard,
        is_moment,
        ..BackupPart::new(pool.backup_part(), exports.data(node, slot))
    };
    let mut parts: Vec<BackupPart> = (first_slot..).zip(owners).map(section).collect();
    for (slot, owner) in (first_slot..).zip(owners).filter(|(slot, _)| *slot >= SALVAGE_SLOTS) {
        parts.push(BackupPart::new(DAMAGED, exports.data(&owner.node, slot + SALVAGE_SLOTS)));
    }
    Ok(ShardCut { parts, marks })
}

/// The owners of all shards but the `unusable` ones, in order.
async fn find_owners(
    system: &ActorSystem,
    pools: &BTreeMap<PoolName, Placement>,
    unusable: &[UnusableShard],
) -> Result<Vec<ShardOwner>, BackupError> {
    let mut linked: Vec<String> = system.members().iter().map(ToString::to_string).collect();
    linked.push(system.name().to_string());
    let mut searches = Vec::new();
    for (pool, placement) in pools {
        for shard in 0..placement.shards.len() as u32 {
            if unusable.iter().any(|it| (&it.0, it.1) == (pool, shard)) {
                continue;
            }
            let nodes = placement.names(shard).into_iter().filter(|node| linked.contains(node)).collect();
            searches.push(find_owner(system, pool, shard, nodes));
        }
    }
    let (mut owners, mut missing) = (Vec::new(), Vec::new());
    for found in join_all(searches).await {
        found.map(|owner| owners.push(owner)).unwrap_or_else(|reason| missing.push(reason));
    }
    if missing.is_empty() {
        return Ok(owners);
    }
    let (count, listed) = (missing.len(), missing[..missing.len().min(LISTED_MAX)].join(", "));
    let advice = "Start their nodes. If those are lost, run `synod recover --shards`. If all copies are damaged and no backup has them, give --skip damaged to save the other shards";
    Err(BackupError::Failed(format!("{count} shards have no host that answers: {listed}. {advice}")))
}

/// The error names the shard.
async fn find_owner(
    system: &ActorSystem,
    pool: &PoolName,
    shard: u32,
    nodes: Vec<String>,
) -> Result<ShardOwner, String> {
    for node in nodes {
        let Some(RegionRef::Member(region)) = RegionRef::on(system, pool, &node, shard).await else {
            continue;
        };
        if region.ask(TakeCutStep { id: 0, step: CutStep::Prepare }).deadline(TIMEOUT).await == Ok(true) {
            return Ok(ShardOwner { pool: pool.clone(), shard, node, region });
        }
    }
    Err(format!("{pool}/{shard}"))
}

/// The placements of all pools.
async fn placements(map: &Kv) -> Result<BTreeMap<PoolName, Placement>, BackupError> {
    read_placements(map).await.map_err(BackupError::of)
}

pub(crate) async fn read_placements(map: &Kv) -> Result<BTreeMap<PoolName, Placement>, PlacementError> {
    let rows = list(map, PLACEMENT_KEY).await?;
    let index = map.get(PLACEMENT_KEY, Consistency::Linearizable).await?.index;
    let mut pools = BTreeMap::new();
    // A row from before a restore is about the disks of another cluster.
    for row in rows.into_iter().filter(|row| !Restoration::parts(row.index, index)) {
        if let Some(pool) = PoolName::of_placement_key(&row.key) {
            pools.insert(pool, decode(&row.value, usize::MAX).map_err(|_| PlacementError::Unreadable)?);
        }
    }
    Ok(pools)
}
