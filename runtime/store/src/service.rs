//! [`Stores`]: the service of one node. It creates and finds stores, and answers for their health, drain and backup.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, join, join_all, ready};
use serde_json::{Value, json};
use synod::Node;
use synod::actor::Backoff;
use synod::internal::actors::retry::Pauses;
use synod::node::{BackupError, BackupPart, CopySet, Problem, Serving};
use synod::protocols::NodeId;
use synod::protocols::prng::Prng;
use synod::services::members::MemberState;
use synod::services::{Drain, Outcome, Service, ServiceError};
use synod_macros::boxed;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::backup::{StoreExport, part_of, restore, store_of};
use crate::catalogue::StoreRow;
use crate::definition::{Level, StoreDefinition, check_name};
use crate::error::{StoreCause, StoreError};
use crate::health::{SERVICE, availability, facts, readiness};
use crate::hosting::{Controller, HostedStore, LocalStores, StoreEntry, StrongStore, announce, survey};
use crate::report::{StoreReport, StoreState, members_down, problems, report, serving};
use crate::ring::Planner;

/// Maximum number of stores of a cluster.
const STORES_MAX: usize = 64;
/// How long a new store may take to serve requests.
const CREATE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long other calls wait for a store that this node does not know yet.
const FIND_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a node that leaves syncs at a time.
const HAND_OVER_TIMEOUT: Duration = Duration::from_millis(1_500);
/// The pauses while a store is not ready, and after conflicts.
const BACKOFF: Backoff = Backoff::between(Duration::from_millis(5), Duration::from_millis(100)).jitter(100);

/// The stores of a cluster as one node sees them, and the [`Feature`](synod_app::Feature) that runs them. Clones are the same.
///
/// It works on every member, also without a vote. Only the creation of a store and changes of its ring need a majority of the first map.
#[derive(Clone)]
pub struct Stores(Arc<LocalStores>);

impl Stores {
    /// Starts the service on a member, or returns the one that runs. It does not wait for a majority. The feature calls it by itself.
    ///
    /// Strong stores need the registers `default`, which every `App` has.
    ///
    /// # Errors
    /// [`ServiceError`] on a node without a cluster, or one whose disk cannot be read.
    #[boxed]
    pub async fn start(node: &Node) -> Result<Self, ServiceError> {
        if let Some(stores) = Self::of(node) {
            return Ok(stores);
        }
        let (local, (sender, first_use)) = (Arc::new(LocalStores::new(node)?), oneshot::channel());
        let controller = Controller::start(node, local.clone(), sender).await?;
        let stores = Self(local.clone());
        stores.0.cluster.spawn_task(controller.run());
        stores.0.cluster.spawn_task(async move {
            if first_use.await.is_ok() {
                let lead = || join(Planner::run(&local), restore(&local));
                join(announce(&local), local.catalogue.stores.while_leader(lead)).await;
            }
        });
        node.add_service(Arc::new(stores.clone()));
        Ok(stores)
    }

    /// The service of a node, if it was started.
    #[must_use]
    pub fn of(node: &Node) -> Option<Self> {
        node.service::<Self>().map(|stores| (*stores).clone())
    }

    /// Creates a store, and returns whether it is new. A program can call it at every start: for a store that the node knows, it needs no majority.
    ///
    /// It waits up to ten seconds until a new store serves requests. Requests that come earlier wait for it too.
    ///
    /// # Errors
    /// The name or the definition is not valid, the store exists with another definition, the cluster has fewer than N members or 64 stores,
    /// or the first map does not answer.
    #[boxed]
    pub async fn create(&self, name: &str, definition: StoreDefinition) -> Result<bool, StoreError> {
        let definition = definition.completed()?;
        if self.0.entry(name).is_some_and(|entry| entry.row.definition == definition) {
            return Ok(false);
        }
        let is_new = self.record(name, definition, None).await?;
        if is_new {
            let _still_starting = self.open(name, &mut { CREATE_TIMEOUT }).await;
        }
        Ok(is_new)
    }

    /// Drops a store with all its keys. A new one of the same name begins empty. Each node frees the space at its next start.
    ///
    /// The keys of a strong store are deleted first, which takes one write for each. A node that is cut off serves the store until it is back.
    ///
    /// # Errors
    /// There is no such store, or the first map or the registers do not answer. Some keys may be deleted then, so call it again.
    #[boxed]
    pub async fn drop_store(&self, name: &str) -> Result<(), StoreError> {
        check_name(name)?;
        let absent = || StoreError::from(StoreCause::NotFound(name.to_owned()));
        let rows = self.0.catalogue.stores.list("").await?;
        let strong = rows.get(name).filter(|row| row.definition.level == Level::Strong);
        let (node, strong) = (self.0.node()?, strong.map(|row| row.machine_name(name)));
        // While the store exists, the caller can repeat this step.
        if let Some(machine) = &strong {
            StrongStore::clear(&node, machine).await?;
        }
        let dropped = self.0.catalogue.stores.try_update(name, |row| row.map(|_| None).ok_or_else(absent));
        dropped.await.map_err(|error| match strong {
            Some(_) => StoreError::from(error).with_outcome(Outcome::Unknown),
            None => StoreError::from(error),
        })??;
        tracing::info!(store = name, "the store is dropped");
        self.poll(Instant::now() + FIND_TIMEOUT, || self.0.entry(name).is_none().then_some(())).await;
        if let Some(machine) = &strong
            && let Err(error) = StrongStore::clear(&node, machine).await
        {
            tracing::warn!(store = name, %error, "keys that were written during the drop may stay in the registers");
        }
        Ok(())
    }

    /// The stores that this node knows, by name. It may lack one that was just created through another node.
    #[must_use]
    pub fn list(&self) -> BTreeMap<String, StoreDefinition> {
        self.0.entries.read().iter().map(|(name, entry)| (name.clone(), entry.row.definition)).collect()
    }

    /// Asks the nodes of a store for their state. It waits one second for their answers.
    ///
    /// # Errors
    /// There is no such store, or this node cannot find that out.
    #[boxed]
    pub async fn report(&self, name: &str) -> Result<StoreReport, StoreError> {
        let entry = self.find(name, Instant::now() + FIND_TIMEOUT).await?;
        report(&self.0, name, &entry).await
    }

    /// Lets a move that lacks its sources go on with the replicas that are left. Acknowledged writes may be missing from them.
    ///
    /// Without such a move, it lets older copies of disks count again, or clears the problem of siblings that a restore left out.
    ///
    /// # Errors
    /// No node that answers has such a problem, or the first map does not answer.
    #[boxed]
    pub async fn accept_loss(&self, name: &str) -> Result<(), StoreError> {
        let StoreEntry { row, .. } = self.find(name, Instant::now() + FIND_TIMEOUT).await?;
        let statuses =
            survey(&self.0, &row.machine_name(name), row.layout.holders().iter().map(|it| it.node)).await;
        let is_stuck = statuses.values().any(|status| status.lacks_sources && status.layout == row.layout);
        let has_older_copy = statuses.values().any(|status| status.is_older_copy);
        let accept = |present: Option<StoreRow>| match present {
            Some(present) if is_stuck && present.layout == row.layout => {
                Ok(Some(StoreRow { layout: present.layout.accept_loss(), ..present }))
            }
            Some(present) if has_older_copy && present.layout == row.layout => {
                Ok(Some(StoreRow { layout: present.layout.accept_older_copies(), ..present }))
            }
            Some(present) if present.layout.accepts_loss() || present.unrestored > 0 => {
                Ok(Some(StoreRow { unrestored: 0, ..present }))
            }
            Some(_) | None => {
                Err(StoreError::refused(format!("no node of the store {name} waits for lost replicas")))
            }
        };
        self.0.catalogue.stores.try_update(name, accept).await??;
        tracing::warn!(store = name, "the store goes on without its lost replicas");
        Ok(())
    }

    /// Writes the row of a store with a completed definition, and returns whether it is new, or from an attempt of the same `request`.
    pub(crate) async fn record(
        &self,
        name: &str,
        definition: StoreDefinition,
        request: Option<u64>,
    ) -> Result<bool, StoreError> {
        check_name(name)?;
        let same = |present: &StoreRow| match present.definition == definition {
            true => Ok(request.is_some() && present.request == request),
            false => Err(StoreError::refused(format!("the store {name} exists as {}", present.definition))),
        };
        let rows = self.0.catalogue.stores.list("").await?;
        if let Some(row) = rows.get(name) {
            return same(row);
        }
        if rows.len() >= STORES_MAX {
            return Err(StoreError::refused(format!("the cluster has {STORES_MAX} stores, the maximum")));
        }
        self.check_members(definition).await?;
        let row = StoreRow::new(definition, self.draw(), self.identity().await?);
        let row = StoreRow { request, ..row };
        let create = |present: Option<StoreRow>| present.map_or(Ok(Some(row.clone())), |it| Err(same(&it)));
        if let Err(result) = self.0.catalogue.stores.try_update(name, create).await? {
            return result;
        }
        // This node may still have a dropped store of that name.
        let is_known = || self.0.entry(name).filter(|entry| entry.row.creation == row.creation);
        self.poll(Instant::now() + FIND_TIMEOUT, is_known).await;
        Ok(true)
    }

    /// The store once it serves requests. The wait is taken off `timeout`.
    pub(crate) async fn open(
        &self,
        name: &str,
        timeout: &mut Duration,
    ) -> Result<Arc<HostedStore>, StoreError> {
        if let Some(Ok(store)) = self.0.entries.read().lookup(name).map(serving) {
            return Ok(store);
        }
        let (until, mut pauses) = (Instant::now() + *timeout, self.pauses());
        loop {
            let entry = self.find(name, until).await?;
            *timeout = until.saturating_duration_since(Instant::now());
            match serving(&entry) {
                Ok(store) => return Ok(store),
                Err(reason)
                    if timeout.is_zero() || entry.has_failed || self.0.obstacle(&entry.row).is_some() =>
                {
                    return Err(StoreError::unavailable(format!(
                        "this node does not serve the store {name}: {reason}"
                    )));
                }
                Err(_) => sleep_until(until.min(Instant::now() + pauses.take())).await,
            }
        }
    }

    pub(crate) fn pauses(&self) -> Pauses {
        BACKOFF.pauses(self.draw())
    }

    pub(crate) fn names_of(&self, nodes: &[NodeId]) -> Vec<String> {
        nodes.iter().map(|node| self.0.name_of(*node)).collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// Waits for the entry of a store that the catalogue has.
    async fn find(&self, name: &str, until: Instant) -> Result<StoreEntry, StoreError> {
        check_name(name)?;
        if let Some(entry) = self.0.entry(name) {
            return Ok(entry);
        }
        let unknown = || {
            StoreError::unavailable(format!(
                "this node does not know a store {name}, and has no answer from the first map"
            ))
        };
        let row = timeout_at(until, self.0.catalogue.stores.get(name)).await.map_err(|_| unknown())?;
        row.map_err(|_| unknown())?.ok_or_else(|| StoreCause::NotFound(name.to_owned()))?;
        self.poll(until, || self.0.entry(name)).await.ok_or_else(unknown)
    }

    /// The cluster's identity, which follows its first election.
    async fn identity(&self) -> Result<String, StoreError> {
        let identity = self.poll(Instant::now() + CREATE_TIMEOUT, || self.0.cluster.identity()).await;
        identity.ok_or_else(|| StoreError::unavailable("the cluster has no identity yet"))
    }

    /// Counts voters too, because founders are in the view only some time after their start.
    async fn check_members(&self, definition: StoreDefinition) -> Result<(), StoreError> {
        let view = self.0.cluster.read_view().await.map_err(StoreError::unavailable)?;
        let status = self.0.cluster.status().await;
        let staying = view
            .members
            .iter()
            .filter(|(_, it)| !matches!(it.state, MemberState::Leaving | MemberState::Removed));
        let mut members: BTreeSet<_> = staying.map(|(name, _)| name).chain(&status.voters).collect();
        members.retain(|name| !self.0.cluster.founders().witnesses.contains(name));
        match definition.n.filter(|n| usize::from(*n) > members.len()) {
            Some(n) => Err(StoreError::refused(format!(
                "n is {n}, and the number of members that can keep keys is {}: lower n, or add nodes",
                members.len()
            ))),
            None => Ok(()),
        }
    }

    /// A number that differs for each node and moment.
    fn draw(&self) -> u64 {
        let env = self.0.system.env();
        Prng::fork(env.seed, env.clock.wall().as_nanos() as u64).next_u64()
    }

    fn holds(&self, entry: &StoreEntry) -> bool {
        entry.row.layout.holders().iter().any(|holder| holder.node == self.0.id())
    }

    /// Syncs the causal stores, before this node stops or leaves. Returns whether a member of each was reached.
    async fn pass_on_writes(&self) -> bool {
        let mut entries: Vec<StoreEntry> = self.0.entries.read().values().cloned().collect();
        entries.retain(|it| it.row.definition.level == Level::Causal && !it.row.is_starting());
        let sync = |StoreEntry { store, row, .. }: StoreEntry| async move {
            let Ok(store) = store else { return true };
            store.sync(HAND_OVER_TIMEOUT).await.is_ok_and(|missed| missed.len() < row.layout.holders().len())
        };
        join_all(entries.into_iter().map(sync).collect::<Vec<_>>())
            .await
            .into_iter()
            .all(|is_synced| is_synced)
    }

    async fn poll<T>(&self, until: Instant, find: impl Fn() -> Option<T>) -> Option<T> {
        let mut pauses = self.pauses();
        loop {
            match find() {
                None if Instant::now() < until => {
                    sleep_until(until.min(Instant::now() + pauses.take())).await
                }
                found => return found,
            }
        }
    }
}

impl Service for Stores {
    fn readiness(&self) -> BoxFuture<'_, Result<(), Problem>> {
        Box::pin(readiness(&self.0))
    }

    fn facts(&self) -> BoxFuture<'_, Vec<CopySet>> {
        Box::pin(ready(facts(&self.0)))
    }

    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        let entries = self.0.entries.read().clone();
        let texts = entries.iter().flat_map(|(name, it)| {
            let own = problems(&self.0, name, it, it.status.iter().map(|status| (self.0.id(), &**status)));
            own.into_iter().chain(members_down(&self.0, name, &it.row))
        });
        Box::pin(ready(texts.map(|text| Problem::new(SERVICE, text)).collect()))
    }

    fn serving(&self) -> BoxFuture<'_, Result<Serving, Problem>> {
        let has_ring = self.0.entries.read().values().any(|it| it.row.definition.level != Level::Strong);
        let serving = if has_ring { Serving::Independent } else { Serving::Neutral };
        Box::pin(ready(availability(&self.0).map(|()| serving)))
    }

    fn status(&self) -> BoxFuture<'_, Option<(&'static str, Value)>> {
        let describe = |(name, entry): (&String, &StoreEntry)| {
            let (level, state) = (entry.row.definition.level, StoreState::of(&entry.row));
            let keys = entry.status.as_ref().map(|status| status.keys);
            (name.clone(), json!({ "level": level, "state": state, "keys": keys }))
        };
        let stores: serde_json::Map<_, _> = self.0.entries.read().iter().map(describe).collect();
        Box::pin(ready((!stores.is_empty()).then_some((SERVICE, Value::Object(stores)))))
    }

    /// The planner moves the keys. This node is free once no ring names it, and others have the causal writes that it took since.
    fn drain<'a>(&'a self, drain: &'a Drain) -> BoxFuture<'a, bool> {
        let is_held = self.0.entries.read().values().any(|entry| self.holds(entry));
        let is_free = self.0.is_synced() && !is_held;
        Box::pin(
            async move { is_free && (!drain.leaving.contains(&self.0.id()) || self.pass_on_writes().await) },
        )
    }

    fn outlasts_actors(&self) -> bool {
        true
    }

    fn hand_over(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move { _ = self.pass_on_writes().await })
    }

    fn local_backup_parts(&self) -> Option<Vec<String>> {
        Some(self.0.rows().iter().filter(|it| it.1.has_machines()).map(|it| part_of(&it.0)).collect())
    }

    fn backup_parts(&self) -> BoxFuture<'_, Result<Vec<String>, BackupError>> {
        Box::pin(async move {
            let rows = self.0.catalogue.stores.list("").await.map_err(BackupError::of)?;
            let cluster = self.0.cluster.identity();
            // The backup names a store that is still being restored as left out.
            let is_live = |row: &StoreRow| {
                row.has_machines() && !row.is_restoring && Some(&row.cluster) == cluster.as_ref()
            };
            Ok(rows.iter().filter(|(_, row)| is_live(row)).map(|(name, _)| part_of(name)).collect())
        })
    }

    fn backup<'a>(&'a self, part: &'a str) -> BoxFuture<'a, Result<Vec<BackupPart>, BackupError>> {
        Box::pin(async move {
            let name = store_of(part).ok_or(BackupError::Elsewhere)?;
            let store =
                self.open(name, &mut { 2 * FIND_TIMEOUT }).await.map_err(|_| BackupError::Elsewhere)?;
            Ok(vec![StoreExport::begin(self.0.clone(), store).await?.into_part(part)])
        })
    }

    fn has_restored<'a>(&'a self, part: &'a str) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let Some(name) = store_of(part) else { return false };
            let is_restored =
                |row: StoreRow| !row.is_restoring && Some(row.founding) == self.0.cluster.identity();
            // A dropped store needs its part no longer.
            self.0.catalogue.stores.get(name).await.is_ok_and(|row| row.is_none_or(is_restored))
        })
    }
}

impl fmt::Debug for Stores {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Stores").field("node", self.0.system.name()).finish_non_exhaustive()
    }
}
