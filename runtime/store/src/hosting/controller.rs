//! Makes the stores of a node match the catalogue. It starts from the saved rows, and needs no majority for that.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::StreamExt;
use synod::Node;
use synod::driver::CommandError;
use synod::services::ServiceError;
use synod::services::rows::RowChange;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use crate::catalogue::StoreRow;
use crate::error::StoreError;
use crate::hosting::hosted_store::HostedStore;
use crate::hosting::local_stores::{LocalStores, StoreEntry};
use crate::hosting::meters::StoreMeters;
use crate::hosting::peers::serve;
use crate::hosting::quorum::quorums;
use crate::hosting::saved::SavedRows;

/// How often the figures of the machines are read, and what failed is tried again.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long after the start they are read more often, so that the node is ready soon.
const START_PERIOD: Duration = Duration::from_secs(5);

pub(crate) struct Controller {
    local: Arc<LocalStores>,
    meters: StoreMeters,
    /// `None` on a node without a directory.
    disk: Option<SavedRows>,
    saved: BTreeMap<String, StoreRow>,
    /// The saved rows at first, and then those of the catalogue.
    wanted: BTreeMap<String, StoreRow>,
    /// Is told when the first store with machines is known.
    first_use: Option<oneshot::Sender<()>>,
}

impl Controller {
    /// Hosts the saved stores.
    pub(crate) async fn start(
        node: &Node,
        local: Arc<LocalStores>,
        first_use: oneshot::Sender<()>,
    ) -> Result<Self, ServiceError> {
        let disk = match node.keys().await {
            Err(ServiceError::NoDirectory) => None,
            keys => Some(SavedRows(keys?.clone())),
        };
        let unreadable = |error| ServiceError::Settings(format!("cannot read the saved stores: {error}"));
        let saved = match &disk {
            Some(disk) => {
                if let Err(error) = disk.delete_dropped().await {
                    tracing::warn!(node = %node.name(), %error, "the records of dropped stores stay on the disk");
                }
                disk.load().await.map_err(unreadable)?
            }
            None => BTreeMap::new(),
        };
        let (meters, wanted) = (StoreMeters::new(node.metrics()), saved.clone());
        let mut controller = Self { local, meters, disk, saved, wanted, first_use: Some(first_use) };
        controller.reconcile().await;
        Ok(controller)
    }

    pub(crate) async fn run(mut self) {
        let started = Instant::now();
        let mut batches = self.local.catalogue.stores.follow("");
        loop {
            let is_catching_up = |it: &StoreEntry| it.status.as_ref().is_some_and(|it| it.is_behind);
            let is_hurried =
                started.elapsed() < START_PERIOD && self.local.entries.read().values().any(is_catching_up);
            let interval = if is_hurried { POLL_INTERVAL / 5 } else { POLL_INTERVAL };
            tokio::select! {
                biased;
                changes = batches.next() => {
                    let Some(changes) = changes else { return };
                    self.apply(changes);
                    self.reconcile().await;
                    self.local.is_synced.store(true, Ordering::Release);
                }
                () = sleep(interval), if !self.wanted.is_empty() => self.reconcile().await,
            }
        }
    }

    fn apply(&mut self, changes: Vec<RowChange<StoreRow>>) {
        // The first batch is a linearizable list of all rows, so a store that it lacks was dropped.
        if !self.local.is_synced() {
            self.wanted.retain(|name, _| changes.iter().any(|change| change.key == *name));
        }
        for RowChange { key, value, .. } in changes {
            match value {
                Ok(Some(row)) => drop(self.wanted.insert(key, row)),
                Ok(None) => drop(self.wanted.remove(&key)),
                Err(error) => tracing::warn!(store = key, %error, "cannot follow a store: upgrade this node"),
            }
        }
    }

    async fn reconcile(&mut self) {
        if let Some(first_use) = self.first_use.take_if(|_| self.wanted.values().any(StoreRow::has_machines))
        {
            if let Err(error) = serve(&self.local).await {
                tracing::warn!(node = %self.local.system.name(), %error, "other nodes cannot ask for the stores");
            }
            // The tasks that wait for it end with the node.
            let _ = first_use.send(());
        }
        let mut dropped = Vec::new();
        self.local.entries.write().retain(|name, entry| {
            let is_kept = self.wanted.get(name).is_some_and(|row| row.creation == entry.row.creation);
            if !is_kept {
                self.meters.clear_states();
                dropped.push((name.clone(), entry.store.clone()));
            }
            is_kept
        });
        for (name, store) in dropped {
            self.meters.clear_requests(&name);
            if let (Ok(store), Ok(node)) = (store, self.local.node()) {
                store.stop(&node).await;
            }
        }
        let lost: Vec<String> =
            self.saved.keys().filter(|name| !self.wanted.contains_key(*name)).cloned().collect();
        for name in lost {
            let _tried_again = self.save(&name, None).await;
        }
        for (name, row) in self.wanted.clone() {
            let mut entry = self.reconcile_store(&name, row).await;
            let mut entries = self.local.entries.write();
            entry.restore_failure = entries.remove(&name).and_then(|before| before.restore_failure);
            entries.insert(name, entry);
        }
    }

    async fn reconcile_store(&mut self, name: &str, row: StoreRow) -> StoreEntry {
        let before = self.local.entry(name);
        let unchanged = before.as_ref().filter(|it| it.row.layout == row.layout);
        let quorums = unchanged.map_or_else(|| quorums(&row).into(), |it| it.quorums.clone());
        let running =
            before.and_then(|it| it.store.ok()).filter(|it| it.machine_name == row.machine_name(name));
        let mut entry = StoreEntry {
            store: Err(String::new()),
            status: None,
            has_failed: false,
            restore_failure: None,
            quorums,
            row,
        };
        let is_known = self
            .saved
            .get(name)
            .is_some_and(|saved| saved.machine_name(name) == entry.row.machine_name(name));
        let is_current = self.local.cluster.identity().is_some_and(|identity| identity == entry.row.cluster);
        // The row may come from a backup, and name the disks of another cluster.
        let waits = entry.row.has_machines() && !is_known && !is_current;
        if let Some(reason) =
            self.local.obstacle(&entry.row).or(waits.then_some("it waits for the leader of the first map"))
        {
            entry.store = Err(reason.to_owned());
            return entry;
        }
        let saved = self.save(name, Some(&entry.row)).await;
        let store = match (running, saved) {
            (Some(store), _) => Ok(store),
            // The machine relies on the identity of the disk, which the first write makes durable.
            (None, Err(error)) if !is_known && entry.row.has_machines() => Err(error),
            (None, _) => self.host(name, &entry.row).await,
        };
        entry.has_failed = store.is_err();
        if let (Ok(store), true) = (&store, entry.row.has_machines()) {
            match store.status(Some(&entry.row.layout)).await {
                Ok(status) => {
                    self.meters.show(name, &status);
                    entry.status = Some(Arc::new(status));
                }
                Err(error) => entry.has_failed = error.cause != StoreError::from(CommandError::Busy).cause,
            }
        }
        entry.store = store.map_err(|error| error.to_string());
        entry
    }

    async fn host(&self, name: &str, row: &StoreRow) -> Result<Arc<HostedStore>, StoreError> {
        let (node, disk) = (self.local.node()?, self.disk.as_ref().map(SavedRows::disk).unwrap_or_default());
        Ok(Arc::new(HostedStore::start(&node, (name, row), disk, &self.meters).await?))
    }

    async fn save(&mut self, name: &str, row: Option<&StoreRow>) -> Result<(), StoreError> {
        let Some(disk) = self.disk.as_ref().filter(|_| self.saved.get(name) != row) else { return Ok(()) };
        let unsaved = |error| StoreError::unavailable(format!("cannot save its definition: {error}"));
        // A row that is missing in another cluster was not dropped: the first map may have been lost.
        let is_dropped = |saved: &&StoreRow| {
            row.is_none_or(|row| row.creation != saved.creation)
                && self.local.cluster.identity().as_ref() == Some(&saved.cluster)
        };
        disk.save(name, row, self.saved.get(name).filter(is_dropped)).await.map_err(unsaved)?;
        match row {
            Some(row) => self.saved.insert(name.to_owned(), row.clone()),
            None => self.saved.remove(name),
        };
        Ok(())
    }
}
