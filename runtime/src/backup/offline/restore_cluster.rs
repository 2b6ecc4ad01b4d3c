//! Writes a backup of a whole cluster, or of one map, onto the empty disk of one node of a new cluster.
//!
//! The first map and its groups are put in place. All other parts wait in the directory until the program starts their services.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use synod_actors::links::{ClusterIdentity, GREETING_BYTES_MAX};
use synod_cluster::backup_parts::pending::restore_rows;
use synod_cluster::driver::Host;
use synod_cluster::groups::{Listed, is_of_group};
use synod_cluster::kv::Map;
use synod_cluster::members::IDENTITY_KEY;
use synod_cluster::node::{Founders, KV};
use synod_cluster::replicated::{ReplicaHost, SharedReplica, part_of_service, service_of_part};
use synod_cluster::stopped_replica::at_rest::Replayed;
use synod_cluster::stopped_replica::restore::{open_state, restoration_of, restore_state};
use synod_entities::{PoolName, divide_pools, undivided};
use synod_protocols::log::{Position, SnapshotMeta};
use synod_protocols::raft::{Raft, Restoration};
use synod_protocols::session::SessionLimits;
use synod_protocols::{NodeId, Protocol};
use synod_storage::{
    ArchiveContents, ArchiveHeader, ArchivePart, ArchiveReader, BackupFault, BackupHeader, SectionHeader,
    Store, is_archive,
};
use synod_transport::PeerName;
use synod_wire::address::{MachineId, node_id, stable_hash};
use synod_wire::{decode, encode_body};

use crate::backup::offline::first_map::{change, groups, other_data, place, ring_stores, rows};

type AnyError = Box<dyn std::error::Error + Send + Sync>;
/// Gets the identity in a backup before its division, and may refuse it.
type IdentityCheck<'a> = &'a mut (dyn FnMut(&ClusterIdentity) -> Result<(), String> + Send);

/// The settings of a restore. Give the same ones on all machines.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct RestoreOptions {
    /// Log indexes, fencing tokens and versions begin above this, and above those in the backup. Maximum 2^52.
    pub floor: u64,
    /// Parts to leave out, such as `service/stock`. Their services begin anew, and so do their fencing tokens.
    pub skip: BTreeSet<String>,
    /// New numbers of shards, by the name of the pool. Each is a multiple of the number in the backup. Maximum 4,096.
    pub shards: BTreeMap<String, u32>,
    /// Whether to divide shards although the old cluster may have acknowledged writes after the backup. It also admits the backup
    /// of a copy for trying, one that lacks damaged data, and one map of a cluster that had other data.
    pub accepts_loss: bool,
    /// Confirms that the old cluster was not opened after its final backup. A division needs it where no old directory shows that.
    pub stayed_closed: bool,
    /// Gets the percentage of that division, and 100 at its end.
    #[doc(hidden)]
    pub progress: Option<fn(u64)>,
}

impl RestoreOptions {
    /// Leaves room for thousands of restores below 2^53, up to which the numbers of any program are exact.
    pub const FLOOR_MAX: u64 = 1 << 52;

    /// The parts of a backup as they are restored, or why `shards` does not fit them.
    #[doc(hidden)]
    pub fn restored_parts(&self, parts: &[ArchivePart]) -> Result<Vec<ArchivePart>, String> {
        let mut parts = parts.to_vec();
        parts.retain(|part| self.keeps(&part.name));
        for (pool, &shards) in &self.shards {
            let name = PoolName::new(pool).backup_part();
            let Some(ArchivePart { sections, .. }) = parts.iter_mut().find(|part| part.name == name) else {
                return Err(format!("cannot divide the pool {pool:?}: the restore has no part {name:?}"));
            };
            if !(1..=4096).contains(&shards) || !shards.is_multiple_of(*sections) {
                return Err(format!(
                    "cannot divide the pool {pool:?} into {shards} shards: give a multiple of its {sections}, up to 4,096"
                ));
            }
            *sections = shards;
        }
        Ok(parts)
    }

    /// Refuses a division that may lose acknowledged writes, and the backup of a copy for trying.
    #[doc(hidden)]
    pub fn check_loss(&self, contents: &ArchiveContents) -> Result<(), String> {
        const CLOSING: [&str; 4] = ["service/", "entities/", "registers/", "stores/"];
        if contents.is_trial_copy && !self.accepts_loss {
            return Err("it is the backup of a copy for trying, which drops reminders: restore a backup of the original, or give --accept-loss".to_owned());
        }
        if !contents.lost.is_empty() && !self.accepts_loss {
            return Err("it lacks damaged data, so its states, rows and indexes may contradict each other: export it and import the lines, or give --accept-loss".to_owned());
        }
        if self.shards.is_empty() || self.accepts_loss {
            return Ok(());
        }
        if !contents.is_final {
            return Err("cannot divide shards, because writes after this backup would be lost: run `synod writes close` and take a new backup, or give --accept-loss".to_owned());
        }
        let mut kept = contents.parts.iter().map(|part| &part.name).filter(|name| self.keeps(name));
        kept.find(|name| !CLOSING.iter().any(|it| name.starts_with(*it))).map_or(Ok(()), |name| {
            Err(format!("cannot divide shards, because {name} takes writes in a closed cluster: stop its writers before the backup, and give --accept-loss"))
        })
    }

    fn keeps(&self, part: &str) -> bool {
        !self.skip.contains(part) || part == part_of_service(KV)
    }
}

/// Restores `backup` on the empty store of `own`. The `voters` found the first map and all groups. Blocks. `path` names the backup in errors.
///
/// At a voter, it returns the name and N of each store with a ring.
///
/// # Errors
/// One sentence on the backup, the options or the disk. The disk must not be used then.
pub(crate) async fn restore_parts(
    store: &Store,
    (own, voters): (&PeerName, &[PeerName]),
    (backup, path): (&mut dyn Read, &Path),
    options: &RestoreOptions,
    check: IdentityCheck<'_>,
) -> Result<Vec<(String, usize)>, AnyError> {
    if options.floor > RestoreOptions::FLOOR_MAX {
        return Err(format!("the maximum floor is {}", RestoreOptions::FLOOR_MAX).into());
    }
    let (header, contents) = unpack(store, backup, path, options)?;
    options.check_loss(&contents)?;
    let is_one_map = contents.parts.is_empty();
    if is_one_map && !options.accepts_loss {
        check_one_map(store, own)?;
    }
    let mut parts = contents.parts;
    parts.retain(|part| options.keeps(&part.name));
    // A pool that began empty would number its sends anew, and the others would drop them as duplicates.
    if let Some(skipped) = options.skip.iter().find(|part| PoolName::is_backup_part(part))
        && parts.iter().any(|part| PoolName::is_backup_part(&part.name))
    {
        return Err(format!("cannot skip {skipped} alone: skip all pools of entities, or none").into());
    }
    let parts = if options.shards.is_empty() {
        parts
    } else {
        divide((store, own), &header, &parts, options, check)?
    };
    let is_map =
        |part: &ArchivePart| service_of_part(&part.name).is_some_and(|it| it == KV || is_of_group(it));
    let (maps, pending): (Vec<_>, Vec<_>) = parts.into_iter().partition(is_map);
    let rings = if voters.contains(own) {
        restore_maps(store, voters, &header, &maps, &pending).await?
    } else {
        Vec::new()
    };
    let kept = store.restored().retain(pending.iter().map(|part| &*part.name));
    kept.and_then(|()| store.restored().sync())?;
    Ok(rings)
}

/// Writes each section into its file. The backup of one map becomes the first map.
fn unpack(
    store: &Store,
    backup: &mut dyn Read,
    path: &Path,
    options: &RestoreOptions,
) -> Result<(ArchiveHeader, ArchiveContents), BackupFault> {
    let (first_map, unread) =
        (part_of_service(KV), |source| BackupFault::Read { path: path.to_owned(), source });
    let mut beginning = Vec::new();
    (&mut *backup).take(12).read_to_end(&mut beginning).map_err(unread)?;
    let mut backup = beginning.chain(backup);
    if !is_archive(backup.get_ref().0) {
        let mut header = ArchiveHeader::default();
        header.floor = options.floor;
        store.restored().write((&header, &SectionHeader { part: first_map, section: 0 }), || {
            let mut chunk = Vec::new();
            (&mut backup).take(1 << 20).read_to_end(&mut chunk).map_err(unread)?;
            Ok((!chunk.is_empty()).then(|| Bytes::from(chunk)))
        })?;
        return Ok((header, ArchiveContents::default()));
    }
    let mut archive = ArchiveReader::open(backup, path)?;
    // Directories with other parts or shards are not of the same backup.
    let id = options.skip.iter().fold(archive.header().id, |id, part| id ^ stable_hash(part.as_bytes()));
    let id =
        options.shards.iter().fold(id, |id, (pool, to)| id ^ stable_hash(format!("{pool}={to}").as_bytes()));
    let floor = options.floor.max(archive.header().floor);
    let mut header = archive.header().clone();
    header.id = id;
    header.floor = floor;
    while let Some(mut section) = archive.next_section()? {
        if options.keeps(&section.part) {
            if !options.shards.is_empty() && PoolName::is_backup_part(&section.part) {
                section.part = undivided(&section.part);
            }
            store.restored().write((&header, &section), || archive.next_chunk())?;
        }
    }
    Ok((header, archive.verify()?))
}

/// Refuses the unpacked backup of one map if its cluster had other data.
fn check_one_map(store: &Store, own: &PeerName) -> Result<(), AnyError> {
    let state = open_state(store.restored().open(&part_of_service(KV), 0)?)?;
    let lacking = if state.header().service == KV {
        other_data(&load_first_map(store, BTreeSet::from([node_id(own)]))?.0)
    } else {
        vec!["first map"]
    };
    if lacking.is_empty() {
        return Ok(());
    }
    let advice = "restore a backup of the whole cluster, or give --accept-loss";
    Err(format!("the backup has one map, and lacks the cluster's {}: {advice}", lacking.join(", ")).into())
}

/// Writes the sections of the new shards, and gives the parts with their new numbers.
fn divide(
    (store, own): (&Store, &PeerName),
    header: &ArchiveHeader,
    parts: &[ArchivePart],
    options: &RestoreOptions,
    check: IdentityCheck<'_>,
) -> Result<Vec<ArchivePart>, AnyError> {
    let divided = options.restored_parts(parts)?;
    let first = load_first_map(store, BTreeSet::from([node_id(own)]))?.0;
    let identity: Option<ClusterIdentity> =
        rows(&first, IDENTITY_KEY).pop().and_then(|row| decode(&row.value, GREETING_BYTES_MAX).ok());
    let identity = identity.ok_or("cannot divide shards, because the backup has no identity of a cluster")?;
    check(&identity)?;
    let known = rows(&first, "synod/entities/");
    let row = |key: &str| known.iter().find(|row| row.key == key).map(|row| row.value.clone());
    divide_pools((store, header), (parts, &divided[..]), &row, options.progress)?;
    Ok(divided)
}

/// Puts the first map in place, with the rows of the `pending` parts. Its groups become new ones of the same names, which the voters found.
async fn restore_maps(
    store: &Store,
    voters: &[PeerName],
    header: &ArchiveHeader,
    maps: &[ArchivePart],
    pending: &[ArchivePart],
) -> Result<Vec<(String, usize)>, AnyError> {
    let ids = || voters.iter().map(node_id).collect();
    let (mut first, mut restoration) = load_first_map(store, ids())?;
    let mut steps = if pending.is_empty() { Vec::new() } else { restore_rows(header, pending) };
    let mut founders = Founders { voters: voters.to_vec(), witnesses: Vec::new() };
    founders.voters.sort();
    for group in groups(&first) {
        // The backup of one map comes back unchanged, as in earlier releases, if the founders of its groups are there.
        let mut own = group.founders.voters.iter().chain(&group.founders.witnesses);
        if maps.is_empty() && header.floor == 0 && own.all(|founder| voters.contains(founder)) {
            continue;
        }
        let part = part_of_service(&group.service());
        let group = Listed { founders: founders.clone(), index: restoration.meta.index, ..group };
        if maps.iter().any(|map| map.name == part) {
            let section = store.restored().open(&part, 0)?;
            restore_state(store, &group.service(), ids(), section).await?;
        } else {
            // It is empty, and its indexes still continue above the old ones.
            let (machine, empty) =
                (MachineId::of(Raft::NAME, &group.service()), empty_map(first.meta.clone()));
            place(store, machine, restoration.clone(), empty).await?;
        }
        steps.push(group.row()?);
    }
    if !steps.is_empty() {
        // Voters found a cluster only if their snapshots have the same time. So those that were restored differently do not.
        let variant = stable_hash(&[&encode_body(&steps)[..], &header.id.to_le_bytes()].concat());
        restoration.meta.time = restoration.meta.time.after(Duration::from_micros(1 + variant % 10_000));
        change(&mut first, &restoration.meta, steps)?;
    }
    let rings = ring_stores(&first);
    place(store, MachineId::of(Raft::NAME, KV), restoration, first).await?;
    Ok(rings)
}

fn load_first_map(store: &Store, voters: BTreeSet<NodeId>) -> Result<(Replayed<Map>, Restoration), AnyError> {
    let section = store.restored().open(&part_of_service(KV), 0)?;
    let floor = section.header().floor;
    let mut state = open_state(section)?;
    let BackupHeader { term, index, time, .. } = *state.header();
    let map = empty_map(SnapshotMeta { index, term, time, configuration: Bytes::new() });
    drop(map.host.thaw().read(&map.meta, &mut state)?.put());
    state.verify()?;
    Ok((map, restoration_of(voters, Position { term, index }, time, floor)))
}

fn empty_map(meta: SnapshotMeta) -> Replayed<Map> {
    let shared = Arc::new(SharedReplica::new(Map::default(), SessionLimits::default()));
    Replayed { host: ReplicaHost::new(shared.clone(), Arc::default()), shared, term: meta.term, meta }
}
