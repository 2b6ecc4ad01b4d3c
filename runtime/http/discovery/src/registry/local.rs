//! [`LocalRegistry`]: what the handles and tasks of one node's registry share, and its writes of rows.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::{once, select_all, unfold};
use parking_lot::Mutex;
use synod::Node;
use synod::actor::ActorSystem;
use synod::error::Outcome;
use synod::node::TrialCopy;
use synod::services::ServiceError;
use synod::services::kv::{Consistency, KvCause, KvError};
use synod::services::members::Cluster;
use synod::services::rows::{Rows, RowsError};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use crate::registry::error::RegistryError;
use crate::registry::instance::Instance;
use crate::registry::metrics::RegistryMetrics;
use crate::registry::mirror::{Mirror, MirrorInput};
use crate::registry::row::{INSTANCES, InstanceRow, OpaqueRow, ROWS, RegistryRow};
use crate::registry::tracker::Tracker;

/// How long a change waits for the first lists, and afterwards for the mirror to show it.
const MIRROR_TIMEOUT: Duration = Duration::from_secs(5);
/// The pause after a read that failed.
const PAUSE: Duration = Duration::from_millis(250);
/// Replaces [`ROWS`] in a copy for trying.
const COPY_ROWS: &str = "synod-copy-services";

pub(super) struct LocalRegistry {
    pub(super) system: ActorSystem,
    pub(super) cluster: Cluster,
    pub(super) rows: Rows<RegistryRow>,
    pub(super) opaque_rows: Rows<OpaqueRow>,
    pub(super) metrics: RegistryMetrics,
    pub(super) started: Instant,
    pub(super) mirror: Mutex<Mirror>,
    /// Signals each input of the mirror.
    pub(super) changes: watch::Sender<()>,
    /// The instances that are bound to this process, by id.
    pub(super) owned: Mutex<BTreeMap<String, Instance>>,
    /// The instances that this node monitors, by id. Dropping a sender ends the checks.
    pub(super) monitored: Mutex<BTreeMap<String, watch::Sender<SharedTracker>>>,
    pub(super) is_shutting_down: AtomicBool,
}

pub(super) type SharedTracker = Arc<Mutex<Tracker>>;

impl LocalRegistry {
    pub(super) fn new(node: &Node) -> Result<Self, ServiceError> {
        let (cluster, metrics) = (node.cluster()?, RegistryMetrics::new(node.metrics()));
        // A copy must neither probe nor call the instances of its original.
        let name = if node.service::<TrialCopy>().is_some() { COPY_ROWS } else { ROWS };
        Ok(Self {
            system: node.system().clone(),
            cluster,
            rows: node.rows(name)?,
            opaque_rows: node.rows(name)?,
            mirror: Mutex::new(Mirror::new(node.system().clone(), metrics.clone())),
            metrics,
            started: Instant::now(),
            changes: watch::Sender::new(()),
            owned: Mutex::default(),
            monitored: Mutex::default(),
            is_shutting_down: AtomicBool::new(false),
        })
    }

    /// Keeps the mirror until the node ends.
    pub(super) async fn follow(self: Arc<Self>) {
        let mut views = self.cluster.views();
        views.mark_changed();
        let views = unfold(views, |mut views| async {
            views.changed().await.ok()?;
            let view = views.borrow_and_update().clone();
            Some((MirrorInput::View(view), views))
        });
        let [names, groups] = self.cluster.follow_names();
        let mut inputs = select_all([
            views.boxed(),
            once(self.floor()).map(MirrorInput::Floor).boxed(),
            self.rows.follow("").map(MirrorInput::Rows).boxed(),
            names.map(|changes| MirrorInput::Names(0, changes)).boxed(),
            groups.map(|changes| MirrorInput::Names(1, changes)).boxed(),
        ]);
        while let Some(input) = inputs.next().await {
            self.mirror.lock().apply(input);
            self.changes.send_replace(());
        }
    }

    /// The index of the first map after the first lists.
    async fn floor(&self) -> u64 {
        self.until(|mirror| mirror.has_first_lists().then_some(())).await;
        loop {
            // Any key gives the index.
            match self.cluster.map().get(ROWS, Consistency::Linearizable).await {
                Ok(read) => return read.index.0,
                Err(_) => sleep(PAUSE).await,
            }
        }
    }

    /// Waits until `find` finds something in the mirror.
    pub(super) async fn until<T>(&self, mut find: impl FnMut(&Mirror) -> Option<T>) -> T {
        let mut changes = self.changes.subscribe();
        loop {
            if let Some(found) = find(&self.mirror.lock()) {
                return found;
            }
            changes.changed().await.expect("this holds the sender");
        }
    }

    pub(super) async fn await_sync(&self) -> Result<(), RegistryError> {
        let synced = self.until(|mirror| mirror.is_synced().then_some(()));
        timeout(MIRROR_TIMEOUT, synced).await.map_err(|_late| RegistryError::NotSynced)
    }

    /// Changes the row of an instance atomically, and waits until the mirror has the result. `change` also gets the log index of the row.
    pub(super) async fn update(
        &self,
        id: &str,
        mut change: impl FnMut(Option<InstanceRow>, u64) -> Result<Option<InstanceRow>, RegistryError>,
    ) -> Result<(), RegistryError> {
        self.await_sync().await?;
        let mut is_lasting = false;
        let change = |row: Option<RegistryRow>, index| -> Result<_, RegistryError> {
            let row = row.and_then(RegistryRow::into_instance);
            let before = row.as_ref().and_then(InstanceRow::lasting_part);
            let row = change(row, index)?;
            is_lasting = before != row.as_ref().and_then(InstanceRow::lasting_part);
            if is_lasting {
                self.check_open(Outcome::NotExecuted)?;
            }
            Ok(row.map(|row| RegistryRow::Instance(Box::new(row))))
        };
        let (_, index) = self.rows.try_update_indexed(&format!("{INSTANCES}{id}"), change).await??;
        if is_lasting {
            self.check_open(Outcome::Unknown)?;
        }
        // The write has succeeded, also if this node was cut off before it saw that.
        let _late =
            timeout(MIRROR_TIMEOUT, self.until(|mirror| mirror.reflects(id, index).then_some(()))).await;
        Ok(())
    }

    fn check_open(&self, outcome: Outcome) -> Result<(), RowsError> {
        if self.system.is_closed_for_writes() {
            let cause =
                KvCause::Link("the cluster is closed for writes until `synod writes open`".to_owned());
            return Err(RowsError::Map(KvError { cause, outcome }));
        }
        Ok(())
    }

    /// Deletes the row of an instance if it meets a condition. Returns whether it did.
    pub(super) async fn delete_if(
        &self,
        id: &str,
        condition: impl Fn(&InstanceRow) -> bool,
    ) -> Result<bool, RegistryError> {
        let mut is_deleted = false;
        let delete = |row: Option<InstanceRow>, _| {
            is_deleted = row.as_ref().is_some_and(&condition);
            Ok(row.filter(|_| !is_deleted))
        };
        self.update(id, delete).await?;
        Ok(is_deleted)
    }

    /// Deletes a row without reading it.
    pub(super) async fn delete_unreadable(&self, key: &str) -> Result<(), RowsError> {
        self.opaque_rows.update(key, |_| None).await.map(drop)
    }
}
