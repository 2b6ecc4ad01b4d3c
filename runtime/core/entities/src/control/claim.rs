//! Enters a host's kinds into the directory before it opens any shard, so that no kind ever has entities in two pools.
//!
//! It also enters their schemas, so that no host misreads what another has stored, and marks them as checked against the strict rules.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, ready};
use parking_lot::Mutex;
use serde_json::Value;
use synod_actors::entity_name::KindAlias;
use synod_actors::retry::Backoff;
use synod_cluster::backup_parts::pending::read_pending_row;
use synod_cluster::kv::{Consistency, KvCause, KvError, Versioned};
use synod_cluster::members::Cluster;
use synod_cluster::node::{DataCheck, Node, Problem, Service};
use synod_cluster::replicated::DEADLINE;
use synod_cluster::row_requests::write_together;
use synod_cluster::rows::Changes;
use synod_cluster::schema_rows::SchemaRows;
use synod_protocols::LogIndex;
use synod_wire::SchemaNode;
use synod_wire::schema_changes::accepted_changes::AcceptedChanges;
use synod_wire::schema_changes::difference::SchemaDifference;
use tokio::time::sleep;

use crate::control::kind_survey::stored_kind;
use crate::control::local_pool::LocalPool;
use crate::model::kinds::lax_rules::refuse_lax;
use crate::model::kinds::registry::Kinds;
use crate::model::stored_schema::checked_kinds::CheckedKinds;
use crate::model::stored_schema::later_fields::LaterFields;
use crate::naming::placement_key::changed_placement;
use crate::naming::pool::PoolName;
use crate::routing::directory;
use crate::routing::directory::{KindDirectory, stored_placement};
use crate::routing::placement_error::PlacementError;
use crate::routing::placement_store::PlacementStore;

const BACKOFF: Backoff = Backoff::between(Duration::from_millis(20), Duration::from_millis(500));
/// The pauses of a host that has no copy of the first map, and so is not told of a new schema.
const SCHEMA_POLLS: Backoff = Backoff::between(Duration::from_secs(5), Duration::from_secs(10));
/// Follows a refusal, which compares types and reads no data.
const WITHOUT_DATA: &str = ". If no such data exists, send `DELETE /admin/entities/schemas?kind=KIND` with the name of the kind, and restart this node. \
    The cluster then forgets the earlier programs, and may refuse a roll-back";

/// The kinds that a host wants for its pool.
pub(crate) struct KindClaim {
    cluster: Cluster,
    placements: Arc<PlacementStore>,
    kinds: Vec<String>,
    aliases: Vec<KindAlias>,
    schema: Vec<SchemaNode>,
    /// One for each kind that is refused if an earlier release has stored it.
    lax_differences: Vec<SchemaDifference>,
    accepted: AcceptedChanges,
    local: LocalPool,
    pub(crate) later_fields: Arc<LaterFields>,
    /// How each kind's schema stands to its earlier ones. A node's first claim has those of all its pools.
    status: Mutex<Option<Value>>,
    /// Why the host has not started, for its readiness.
    problem: Mutex<Option<String>>,
    data_check: Mutex<DataCheck>,
}

/// The rows of the first map that a claim changes.
pub(crate) struct ClaimRows {
    /// The directory with the new kinds, if there are any.
    directory: Option<KindDirectory>,
    schemas: SchemaRows,
    checked: CheckedKinds,
}

/// Why a claim has not succeeded.
pub(crate) enum ClaimObstacle {
    /// The first map did not answer, or another host changed the directory.
    Retry,
    /// The pool waits for this.
    Waits(String),
    /// The program has to change.
    Refused(String),
}

impl From<PlacementError> for ClaimObstacle {
    fn from(error: PlacementError) -> Self {
        if matches!(error, PlacementError::Map(_)) { Self::Retry } else { Self::Refused(error.to_string()) }
    }
}

impl Service for KindClaim {
    fn status(&self) -> BoxFuture<'_, Option<(&'static str, Value)>> {
        Box::pin(ready(self.status.lock().clone().map(|status| ("schemas", status))))
    }

    fn data_check(&self) -> DataCheck {
        self.data_check.lock().clone()
    }

    fn readiness(&self) -> BoxFuture<'_, Result<(), Problem>> {
        Box::pin(ready(self.problem.lock().clone().map_or(Ok(()), |text| Err(Problem::new("shards", text)))))
    }
}

impl KindClaim {
    /// `None` outside a cluster.
    pub(crate) fn new(
        placements: &Arc<PlacementStore>,
        kinds: &Kinds,
        local: LocalPool,
    ) -> Option<Arc<Self>> {
        let (cluster, placements) = (placements.cluster.clone()?, placements.clone());
        let (aliases, lax_differences) = (kinds.aliases().to_vec(), kinds.lax_differences());
        let accepted = kinds.accepted.clone();
        let (schema, kinds) = (kinds.schema(), kinds.names().map(str::to_owned).collect());
        Some(Arc::new(Self {
            cluster,
            placements,
            kinds,
            aliases,
            schema,
            lax_differences,
            accepted,
            local,
            later_fields: Arc::default(),
            status: Mutex::default(),
            problem: Mutex::default(),
            data_check: Mutex::new(DataCheck::Pending),
        }))
    }

    /// Tries until the kinds belong to the pool, or are refused. Says whether the node may open shards.
    pub(crate) async fn run(&self, node: &Node) -> bool {
        let first = node.service::<Self>();
        let accepted = node.accepted_changes().with(&self.accepted);
        let (mut pauses, name) = (node.system().pauses(BACKOFF), node.name());
        loop {
            match self.attempt(first.as_deref().unwrap_or(self), &accepted).await {
                Ok(waived) => {
                    node.report_waived(&waived);
                    self.cluster.learn_level().await;
                    *self.problem.lock() = None;
                    *self.data_check.lock() = DataCheck::Passed;
                    return true;
                }
                Err(ClaimObstacle::Retry) => {}
                Err(ClaimObstacle::Waits(event)) => {
                    // The node that it waits for may start only after this one.
                    *self.data_check.lock() = DataCheck::Passed;
                    let text = format!("the pool {} starts on this node when {event}", self.placements.pool);
                    if self.problem.lock().replace(text.clone()).as_ref() != Some(&text) {
                        tracing::info!(node = %name, "{text}");
                    }
                }
                Err(ClaimObstacle::Refused(error)) => {
                    tracing::error!(node = %name, %error, "this node takes no shards");
                    *self.data_check.lock() = DataCheck::Refused(error.clone());
                    *self.problem.lock() = Some(error);
                    return false;
                }
            }
            sleep(pauses.take()).await;
        }
    }

    /// Learns the fields of each program that starts while this host runs, as in a deploy. It never returns.
    ///
    /// It follows the row of checked kinds, which is small and changes with each new schema.
    pub(crate) async fn follow_later_programs(&self) {
        let (system, key) = (self.cluster.system(), CheckedKinds::key(&self.placements.pool));
        let mut changes = Changes::of(system, self.cluster.map(), &key).polling(system.pauses(SCHEMA_POLLS));
        let (mut pauses, mut known) = (system.pauses(BACKOFF), None);
        loop {
            match self.learn_later_fields(&key, known).await {
                Ok(index) => {
                    known = index;
                    pauses.reset();
                    changes.next().await;
                }
                Err(_) => sleep(pauses.take()).await,
            }
        }
    }

    /// Reads the schemas, unless the row `key` was last written at `known`. Gives where it was.
    async fn learn_later_fields(
        &self,
        key: &str,
        known: Option<LogIndex>,
    ) -> Result<Option<LogIndex>, KvError> {
        let map = self.cluster.map();
        let index = map.get(key, Consistency::Linearizable).await?.value.map(|row| row.index);
        if index != known {
            let rows = SchemaRows::read(map, SchemaRows::keys(self.placements.pool.as_str())).await?;
            self.later_fields.learn(&rows.trees(), &self.schema);
        }
        Ok(index)
    }

    /// Reads the rows, and changes nothing.
    pub(crate) async fn check(&self) -> Result<ClaimRows, ClaimObstacle> {
        let pool = &self.placements.pool;
        self.placements.read().await?;
        let [schemas_key, facts_key] = SchemaRows::keys(pool.as_str());
        let keys = vec![directory::KEY.to_owned(), schemas_key, facts_key, CheckedKinds::key(pool)];
        let read = self.cluster.map().several_within(DEADLINE, keys, Consistency::Linearizable).await;
        let mut rows = read.map_err(PlacementError::Map)?.value.into_iter();
        let mut next = || rows.next().flatten().map(|it| Versioned { value: it.value, index: it.index });
        let (mut directory, mut new) = (KindDirectory::of_row(next())?, Vec::new());
        directory.check_names(&self.kinds, &self.aliases).map_err(ClaimObstacle::Refused)?;
        let schemas = SchemaRows::of_rows(SchemaRows::keys(pool.as_str()), next(), next());
        let checked = CheckedKinds::of_row(next());
        for kind in &self.kinds {
            match directory.kinds.get(kind) {
                Some(owner) if owner != pool.as_str() => return Err(self.taken(kind, owner)),
                Some(_) => {}
                None => new.push(kind.clone()),
            }
        }
        let dropped =
            |(kind, owner): &(&String, &String)| *owner == pool.as_str() && !self.kinds.contains(kind);
        if let Some(mistake) =
            directory.kinds.iter().filter(dropped).find_map(|it| changed_placement(it.0, &new))
        {
            return Err(ClaimObstacle::Refused(mistake));
        }
        self.check_rules(&directory, &schemas, &checked)?;
        if !pool.is_default() {
            if !directory.kinds.values().any(|owner| owner == pool.as_str()) {
                self.check_view().await?;
            }
            self.check_founders()?;
            if !new.is_empty() {
                self.check_default_pool(&new).await?;
            }
        }
        new.extend(self.aliases.iter().map(KindAlias::entry).filter(|it| !directory.kinds.contains_key(it)));
        let is_changed = !new.is_empty();
        directory.kinds.extend(new.into_iter().map(|kind| (kind, pool.to_string())));
        Ok(ClaimRows { directory: is_changed.then_some(directory), schemas, checked })
    }

    /// Refuses the kinds that an earlier release has stored, and that could have relied on its lax rules.
    fn check_rules(
        &self,
        directory: &KindDirectory,
        schemas: &SchemaRows,
        checked: &CheckedKinds,
    ) -> Result<(), ClaimObstacle> {
        let (pool, stored) = (&self.placements.pool, schemas.trees());
        let has_shards =
            self.placements.known().0 != LogIndex::ZERO || matches!(self.local, LocalPool::Unrecorded { .. });
        let has_entries = checked.is_stored() || directory.kinds.values().any(|owner| owner == pool.as_str());
        // Release dea9174, and hosts without a cluster, stored kinds without entering them.
        let is_stored = |kind: &str| directory.kinds.contains_key(kind) || (has_shards && !has_entries);
        let refused = self
            .lax_differences
            .iter()
            .filter(|it| is_stored(&it.path) && !checked.covers(&it.path, &stored));
        refuse_lax(refused).map_err(|text| ClaimObstacle::Refused(pool.label(&text)))
    }

    /// Reports through `first`, because a node shows only the first status of a name. Gives the changes that the node waives.
    async fn attempt(
        &self,
        first: &Self,
        accepted: &AcceptedChanges,
    ) -> Result<Vec<SchemaDifference>, ClaimObstacle> {
        let (map, pool) = (self.cluster.map(), &self.placements.pool);
        let ClaimRows { directory, mut schemas, mut checked } = Box::pin(self.check()).await?;
        let before = schemas.trees();
        let waived = schemas
            .admit(&self.schema, accepted)
            .map_err(|text| ClaimObstacle::Refused(pool.label(&text) + WITHOUT_DATA))?;
        let after = schemas.trees();
        for kind in &self.kinds {
            checked.mark(kind, &before, &after);
        }
        let mut writes = Vec::from_iter(directory.as_ref().map(KindDirectory::to_write));
        writes.extend(checked.to_write(pool));
        match schemas.write(map, writes.clone()).await {
            Ok(true) => first.add_status(schemas.status(&self.schema)),
            // With a full disk, a host still has to serve reads and deletes.
            Err(error @ KvError { cause: KvCause::TooLarge { .. } | KvCause::NoSpace, .. }) => {
                // A kind that has an entry and no mark counts as one of an earlier release.
                let is_written = write_together(map, writes).await.unwrap_or(false);
                if !is_written && directory.is_some() {
                    return Err(ClaimObstacle::Retry);
                }
                tracing::warn!(%pool, %error, "the schema is not stored, so later programs are not compared with it");
            }
            _ => return Err(ClaimObstacle::Retry),
        }
        self.later_fields.learn(&after, &self.schema);
        Ok(waived)
    }

    fn add_status(&self, kinds: Option<Value>) {
        let Some(Value::Object(kinds)) = kinds else { return };
        let mut all = self.status.lock();
        for (kind, status) in kinds {
            all.get_or_insert(Value::Null)[kind.as_str()] = status;
        }
    }

    /// The founders of a new pool are looked up in this node's view, so that has to be current and list this node.
    async fn check_view(&self) -> Result<(), ClaimObstacle> {
        let (view, system) =
            (self.cluster.read_view().await.map_err(PlacementError::Map)?, self.cluster.system());
        if !view.members.contains_key(system.name()) || self.cluster.view().number < view.number {
            return Err(ClaimObstacle::Retry);
        }
        Ok(())
    }

    /// Shards that were placed on a misspelt founder would never get a leader.
    fn check_founders(&self) -> Result<(), ClaimObstacle> {
        let ((index, placement), view) = (self.placements.known(), self.cluster.view());
        let is_absent = |founder: &&String| view.present().all(|(name, _)| name.as_str() != *founder);
        match placement.hosts.values().map(|host| &host.name).find(is_absent) {
            Some(founder) if index == LogIndex::ZERO => {
                Err(ClaimObstacle::Waits(format!("its founder {founder} has joined the cluster")))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Release dea9174 stored entities in the default pool without an entry in the directory.
    async fn check_default_pool(&self, kinds: &[String]) -> Result<(), ClaimObstacle> {
        let (map, default) = (self.cluster.map(), PoolName::default());
        // Before the placement is read: a part stops being pending only after that is written.
        let pending = read_pending_row(map, &default.backup_part()).await.map_err(PlacementError::Map)?;
        let found = match stored_placement(map, &default).await? {
            Some(placement) => stored_kind(self.cluster.system(), &placement, kinds).await,
            None => pending.map_or(Ok(None), |_| Err(0)),
        };
        match found {
            Ok(None) => Ok(()),
            Ok(Some(kind)) => Err(self.taken(&kind, default.as_str())),
            Err(shard) => Err(ClaimObstacle::Waits(format!(
                "shard {shard} of the pool default has a host, which shows that the new kinds have no entities there"
            ))),
        }
    }

    fn taken(&self, kind: &str, owner: &str) -> ClaimObstacle {
        ClaimObstacle::Refused(format!(
            "the kind {kind:?} belongs to the pool {owner}, and would start empty in the pool {}: host it in {owner}, or give it another name",
            self.placements.pool
        ))
    }
}
