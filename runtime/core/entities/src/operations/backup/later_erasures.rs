//! Collects the erasures that followed a point to restore, and applies them to the shards of that point. It runs no code of the program.
//!
//! The changes in the log do not fit the earlier state, so index entries and unique values are found anew.
//! Messages and transactions that were under way at the point took effect before the erasure, so they must not reach the entity again.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufReader, Read};

use synod_actors::entity_name::kind_of;
use synod_cluster::Applied;
use synod_cluster::kv::visit_snapshot;
use synod_cluster::replicated::{command_in, read_sessions};
use synod_cluster::schema_rows::{SchemaRows, unique_owners};
use synod_protocols::LogIndex;
use synod_protocols::log::{Body, Entry};
use synod_wire::address::stable_hash;

use crate::features::indexes::layout::{CLAIMS, IndexRows};
use crate::features::indexes::upkeep::stored_index_removal;
use crate::features::transactions::erased_entities::intents_without;
use crate::features::unique_upkeep::stored_claim_removal;
use crate::model::collections::key_log::key_log_removal;
use crate::naming::placement_key::shard_of;
use crate::naming::pool::PoolName;
use crate::operations::backup::export::read_head;
use crate::operations::backup::withdrawal::{is_one_way, withdraw_messages};
use crate::persistence::change::{EntityAction, ShardChange, ShardCommand};
use crate::persistence::erasure::{EXPIRED, erasure_of};
use crate::persistence::journal::Journal;
use crate::persistence::outbox::OutboxMessage;
use crate::persistence::packed_changes::read_command;
use crate::persistence::sequential::{JournalEntry, read_journal};
use crate::persistence::tombstones::{ErasureTombstone, TOMBSTONES, erased_entity};

#[derive(Default)]
pub struct LaterErasures {
    /// The last erasure of each entity.
    entities: BTreeMap<String, LaterErasure>,
    /// A pool, one of its declared unique values, and the kind that declares it.
    unique_values: Vec<(PoolName, String, String)>,
    /// The pool of the last shard, and its erased entities in the shards that are still to come.
    sorted_pool: PoolName,
    by_shard: Vec<Vec<String>>,
}

struct LaterErasure {
    pool: PoolName,
    erased_ms: u64,
    /// Whether a log shows that it followed the point, whatever the clocks were.
    follows_point: bool,
}

impl LaterErasures {
    pub fn is_empty(&self) -> bool {
        self.entities.is_empty()
    }

    /// The same for equal erasures.
    pub fn hash(&self) -> u64 {
        let hashes = self.entities.iter().map(|(entity, it)| stable_hash(entity.as_bytes()) ^ it.erased_ms);
        hashes.fold(0, u64::wrapping_add)
    }

    /// Adds those in an entry of a shard. `follows_point` says that the entry is behind the point in the same log.
    pub fn add_entry(&mut self, pool: &PoolName, entry: &Entry, follows_point: bool) -> io::Result<()> {
        let Body::Command { payload, .. } = &entry.body else { return Ok(()) };
        if !payload.windows(TOMBSTONES.len()).any(|bytes| bytes == TOMBSTONES.as_bytes()) {
            return Ok(());
        }
        let command = command_in(payload).and_then(read_command);
        let command = command.ok_or_else(|| io::Error::other("a later version wrote an entry"))?;
        let ShardCommand::Write { changes, .. } = command else { return Ok(()) };
        for change in changes {
            if let ShardChange::Entity { name, deed: EntityAction::Forget(time) } = change
                && let Some(entity) = name.strip_prefix(TOMBSTONES)
                && time != EXPIRED
            {
                let erased_ms = time.parse().map_err(io::Error::other)?;
                self.add(entity, LaterErasure { pool: pool.clone(), erased_ms, follows_point });
            }
        }
        Ok(())
    }

    /// Adds all of a shard's section in a backup, and gives the shard's index.
    pub fn add_section(&mut self, pool: &PoolName, section: &mut dyn Read) -> io::Result<LogIndex> {
        let (position, _) = read_head(section)?;
        read_journal(&mut BufReader::new(section), &mut |entry| {
            let JournalEntry::Record(row) = entry else { return Ok(()) };
            let Some(entity) = erased_entity(row.name) else { return Ok(()) };
            let tombstone = ErasureTombstone::of(&row.record()?);
            let erased_ms =
                tombstone.ok_or_else(|| io::Error::other("a later version wrote an erasure"))?.erased_ms;
            self.add(entity, LaterErasure { pool: pool.clone(), erased_ms, follows_point: false });
            Ok(())
        })?;
        Ok(position.index)
    }

    /// Reads from the snapshot of the point's first map which kinds declare unique values.
    pub fn read_schemas(&mut self, first_map: &mut dyn Read) -> io::Result<()> {
        let [prefix, _] = SchemaRows::keys("");
        read_sessions(first_map)?;
        visit_snapshot(first_map, &mut |key, schemas| {
            let Some(pool) = key.strip_prefix(&prefix) else { return };
            for (name, kind) in unique_owners(schemas) {
                self.unique_values.push((PoolName::new(pool), name, kind));
            }
        })
    }

    /// Applies those that a shard lacks, and gives their number. `at` is its last entry, and `point_ms` the time of the point.
    pub fn apply(
        &mut self,
        journal: &mut Journal,
        (pool, shard): (&PoolName, u32),
        at: Applied,
        point_ms: u64,
    ) -> io::Result<u64> {
        withdraw_messages(journal.outbox_mut(), &|entity| self.is_erased_after(entity, point_ms));
        let mut erased = BTreeSet::new();
        for entity in self.take_names(pool, shard, journal.shards()) {
            let erasure = &self.entities[&entity];
            if !erasure.is_missing_in(journal, &entity)? {
                continue;
            }
            let mut changes = vec![erasure_of(&entity, erasure.erased_ms)];
            changes.extend(stored_index_removal(journal.row_view(), &entity)?);
            changes.extend(key_log_removal(&entity, &mut |scan| journal.row_view().read(&[], scan))?);
            for name in self.unique_values_of(journal, pool, &entity) {
                changes.extend(stored_claim_removal(journal.row_view(), &entity, name)?);
            }
            journal.amend(at, changes);
            erased.insert(entity);
        }
        let is_dropped = |it: &OutboxMessage| self.is_erased_after(&it.to, point_ms) && is_one_way(it);
        let intents = intents_without(journal, &|entity| erased.contains(entity), &is_dropped);
        journal.amend(at, intents);
        Ok(erased.len() as u64)
    }

    fn add(&mut self, entity: &str, mut erasure: LaterErasure) {
        if let Some(known) = self.entities.get(entity) {
            erasure.erased_ms = erasure.erased_ms.max(known.erased_ms);
            erasure.follows_point |= known.follows_point;
        }
        self.entities.insert(entity.to_owned(), erasure);
    }

    /// The erased entities of one of so many shards. A shard that was never claimed has no number of shards, and no entities.
    fn take_names(&mut self, pool: &PoolName, shard: u32, shards: u32) -> Vec<String> {
        if shards == 0 {
            return Vec::new();
        }
        if self.by_shard.is_empty() || self.sorted_pool != *pool {
            self.sorted_pool = pool.clone();
            self.by_shard = vec![Vec::new(); shards as usize];
            for (entity, _) in self.entities.iter().filter(|(_, it)| it.pool == *pool) {
                self.by_shard[shard_of(entity.as_bytes(), shards) as usize].push(entity.clone());
            }
        }
        self.by_shard.get_mut(shard as usize).map(std::mem::take).unwrap_or_default()
    }

    /// The tombstone of a receiver is in another shard, so the clocks decide where the log does not.
    fn is_erased_after(&self, entity: &str, point_ms: u64) -> bool {
        self.entities.get(entity).is_some_and(|it| it.follows_point || it.erased_ms > point_ms)
    }

    /// The schemas also have those of earlier programs, whose claims no host would free. Such a value has no head.
    fn unique_values_of(&self, journal: &Journal, pool: &PoolName, entity: &str) -> Vec<&str> {
        let declared = self.unique_values.iter().filter(|it| it.0 == *pool && it.2 == kind_of(entity));
        let names = declared.map(|it| it.1.as_str());
        names.filter(|&kind| IndexRows { kind, name: CLAIMS }.has_head(journal.row_view())).collect()
    }
}

impl LaterErasure {
    /// Otherwise the entity was erased before the point, and keeps what it has stored since then.
    fn is_missing_in(&self, journal: &Journal, entity: &str) -> io::Result<bool> {
        Ok(ErasureTombstone::read(journal.records(), entity)?.is_none_or(|last| {
            last.erased_ms < self.erased_ms || (self.follows_point && last.erased_ms != self.erased_ms)
        }))
    }
}
