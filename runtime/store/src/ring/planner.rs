//! Takes the steps from one ring to the next. It runs on the leader of the first map, and each step is a compare-and-set of a row.

use std::sync::Arc;
use std::time::Duration;

use synod::protocols::vec_map::VecMap;
use tokio::time::{Instant, sleep};

use crate::backup::part_of;
use crate::catalogue::StoreRow;
use crate::error::StoreError;
use crate::hosting::{LocalStores, survey};
use crate::protocol::quorum::Layout;
use crate::ring::members::Candidates;

/// How often the planner looks while a store waits for its first ring.
const START_INTERVAL: Duration = Duration::from_millis(50);
/// How often it looks otherwise.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long the first ring waits for members that have not announced themselves. They can join later.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) struct Planner<'a> {
    local: &'a LocalStores,
    /// Since when each store has waited for its first ring.
    starting: VecMap<String, Instant>,
}

impl<'a> Planner<'a> {
    /// Runs until it is dropped.
    pub(crate) async fn run(local: &'a LocalStores) {
        let mut planner = Self { local, starting: VecMap::new() };
        loop {
            if let Err(error) = planner.plan().await {
                tracing::debug!(node = %local.system.name(), %error, "the rings stay as they are");
            }
            let is_hurried = planner.starting.values().any(|since| since.elapsed() < 2 * ANNOUNCE_TIMEOUT);
            sleep(if is_hurried { START_INTERVAL } else { POLL_INTERVAL }).await;
        }
    }

    /// Finds work from this node's memory, and decides only from linearizable reads. A stale view would count a new member as gone.
    async fn plan(&mut self) -> Result<(), StoreError> {
        let local = self.local;
        let Some(cluster) = local.cluster.identity() else { return Ok(()) };
        let known = Candidates { cluster, view: local.cluster.view(), disks: local.disks.read().clone() };
        let mut rows = local.rows();
        rows.retain(|(_, row)| {
            let is_settled = !row.layout.is_moving() && known.changed_layout(row).is_none();
            row.has_machines() && (row.is_starting() || row.cluster != known.cluster || !is_settled)
        });
        self.starting.retain(|name, _| rows.iter().any(|(it, row)| it == name && row.is_starting()));
        if rows.is_empty() && known.outdated_rows().is_empty() {
            return Ok(());
        }
        let disks = local.catalogue.disks.list("").await?;
        let view = Arc::new(local.cluster.read_view().await.map_err(StoreError::unavailable)?);
        let candidates = Candidates { view, disks, ..known };
        for (name, row) in rows {
            if let Some(next) = self.step(&name, &row, &candidates).await {
                self.replace(&name, &row, next).await?;
            }
        }
        for name in candidates.outdated_rows() {
            local.catalogue.disks.update(&name, |_| None).await?;
        }
        Ok(())
    }

    /// The next row of a store, if one is due.
    async fn step(&mut self, name: &str, row: &StoreRow, candidates: &Candidates) -> Option<StoreRow> {
        let with = |layout| StoreRow { names: candidates.names_in(&layout), layout, ..row.clone() };
        if row.cluster != candidates.cluster {
            let adopted = self.adopt(name, row, &candidates.cluster).await;
            self.local.set_restore_failure(name, adopted.as_ref().err().map(ToString::to_string));
            return adopted.ok();
        }
        let nodes = candidates.with_feature();
        let statuses = survey(self.local, &row.machine_name(name), nodes).await;
        // A recovered first map may have lost epochs that the machines have.
        let newest = statuses.values().map(|status| &status.layout).max_by_key(|layout| layout.epoch());
        if let Some(newest) = newest.filter(|newest| newest.epoch() > row.layout.epoch()) {
            return Some(with(newest.clone()));
        }
        if row.is_starting() {
            let since = self.starting.entry(name.to_owned(), Instant::now);
            let is_due = candidates.are_complete() || since.elapsed() >= ANNOUNCE_TIMEOUT;
            return candidates.first_layout().filter(|_| is_due).map(with);
        }
        if let Some(layout) = candidates.changed_layout(row) {
            return Some(with(layout));
        }
        // Nothing is lost, and the move only waits for the word that some nodes have stopped. Their removal was that word.
        if statuses.values().any(|it| it.lacks_sources && it.has_all_writes && it.layout == row.layout) {
            return Some(with(row.layout.accept_loss()));
        }
        let is_done = row.layout.holders().iter().all(|holder| {
            statuses
                .get(&holder.node)
                .is_some_and(|it| it.is_done && it.layout == row.layout && it.disk == holder.disk)
        });
        (row.layout.is_moving() && is_done).then(|| with(row.layout.finish()))
    }

    /// The row of a store from before a restore or a recovery. With a part of the backup, the store begins anew. Otherwise its disks may exist.
    async fn adopt(&self, name: &str, row: &StoreRow, cluster: &str) -> Result<StoreRow, StoreError> {
        let part = self.local.node()?.restored_part(&part_of(name)).await.map_err(StoreError::unavailable)?;
        let new = StoreRow::new(row.definition, row.creation, cluster.to_owned());
        Ok(match part {
            Some(_) => StoreRow { is_restoring: true, ..new },
            None => StoreRow { cluster: new.cluster, is_restoring: false, ..row.clone() },
        })
    }

    async fn replace(&self, name: &str, row: &StoreRow, next: StoreRow) -> Result<(), StoreError> {
        let unless_changed = |present: Option<StoreRow>| match present {
            Some(present) if present == *row => Ok(Some(next.clone())),
            Some(_) | None => Err(()),
        };
        if self.local.catalogue.stores.try_update(name, unless_changed).await?.is_ok() {
            self.log(name, &next.layout);
        }
        Ok(())
    }

    fn log(&self, store: &str, layout: &Layout) {
        let members: Vec<String> = layout.members().iter().map(|it| self.local.name_of(it.node)).collect();
        let (epoch, is_moving) = (layout.epoch(), layout.is_moving());
        tracing::info!(
            store,
            epoch,
            is_moving,
            members = members.join(","),
            "the ring of a store has changed"
        );
    }
}
