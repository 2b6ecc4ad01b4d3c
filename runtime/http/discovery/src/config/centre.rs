//! [`ConfigCentre`]: the service of one node, its reads and its subscriptions. The writes are in `writes.rs`.

use std::collections::BTreeMap;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, ready};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use synod::Node;
use synod::actor::ActorSystem;
use synod::internal::cluster::node::DataCheck;
use synod::node::Problem;
use synod::protocols::small_code::CollectMap;
use synod::services::members::Cluster;
use synod::services::{Service, ServiceError};
use synod_macros::boxed;
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};

use crate::config::document::{Document, RESERVED_PREFIX, check_name};
use crate::config::error::DocumentError;
use crate::config::live::{LiveConfig, ValueInForce, ValueState};
use crate::config::mirror::{DocumentMirror, follow};
use crate::config::reader::{DocumentReader, ReadFunction};
use crate::config::reports::{ReaderReports, SERVICE, survey};
use crate::config::saved::{AppliedDocument, DocumentFile};
use crate::config::state::{DocumentState, DocumentVersion};
use crate::config::status::DocumentStatus;
use crate::config::store::DocumentStore;

/// How long a call waits until this node has read the documents.
const LOAD_TIMEOUT: Duration = Duration::from_secs(3);

/// Gives the document to store, or the reason of a refusal.
pub(super) type WriteCheck =
    Arc<dyn Fn(&Document) -> BoxFuture<'static, Result<Document, String>> + Send + Sync>;

/// The configuration centre as one node sees it. Clones are the same.
///
/// It works on every member, also without a vote or a directory. Reads of one document are linearizable, and need a majority as writes do.
/// A [`LiveConfig`] needs none.
#[derive(Clone)]
pub struct ConfigCentre {
    pub(super) system: ActorSystem,
    pub(super) cluster: Cluster,
    pub(super) store: DocumentStore,
    pub(super) mirror: watch::Receiver<DocumentMirror>,
    pub(super) checks: Arc<Mutex<BTreeMap<String, WriteCheck>>>,
    reports: ReaderReports,
    started: Instant,
}

impl ConfigCentre {
    /// Starts the service on a member, or returns the one that runs. It does not wait for a majority. An `App` calls it by itself.
    ///
    /// # Errors
    /// [`ServiceError`] on a node without a cluster, or one that shuts down.
    #[boxed]
    pub async fn start(node: &Node) -> Result<Self, ServiceError> {
        if let Some(centre) = Self::of(node) {
            return Ok(centre);
        }
        let (cluster, store) = (node.cluster()?, DocumentStore::new(node)?);
        let (reports, (sender, mirror)) =
            (ReaderReports::new(node.metrics()), watch::channel(Default::default()));
        reports.serve(node.system()).await?;
        cluster.spawn_task(follow(store.clone(), sender));
        let (system, checks, started) = (node.system().clone(), Arc::default(), Instant::now());
        let centre = Self { system, cluster, store, mirror, checks, reports, started };
        node.add_service(Arc::new(centre.clone()));
        Ok(centre)
    }

    /// The service of a node, if it was started.
    #[must_use]
    pub fn of(node: &Node) -> Option<Self> {
        node.service::<Self>().map(|centre| (*centre).clone())
    }

    /// Follows a document as a `T` until the node ends. The value is `T::default()` while there is no document.
    ///
    /// It returns at once with the version on the node's disk. Without one it waits up to three seconds for the cluster, and then returns
    /// anyway. The node is not ready until it has a version that the program can read, or knows that there is no document.
    ///
    /// # Errors
    /// The name is not valid, or this node follows the document already. Clone the first handle, or call [`LiveConfig::of`].
    pub async fn subscribe<T>(&self, name: &str) -> Result<LiveConfig<T>, DocumentError>
    where
        T: DeserializeOwned + Default + Send + Sync + 'static,
    {
        self.subscribe_with(name, T::default(), |_| Ok(())).await
    }

    /// As [`ConfigCentre::subscribe`], with a default and a further check. A version that fails it is refused as one that does not parse.
    ///
    /// # Errors
    /// As [`ConfigCentre::subscribe`].
    pub async fn subscribe_with<T: DeserializeOwned + Send + Sync + 'static>(
        &self,
        name: &str,
        default: T,
        validate: impl Fn(&T) -> Result<(), String> + Send + Sync + 'static,
    ) -> Result<LiveConfig<T>, DocumentError> {
        let read: ReadFunction<T> = Arc::new(move |document: &Document| {
            let read = || {
                let value = document.parse().map_err(|error| error.to_string())?;
                validate(&value).map(|()| value)
            };
            let panicked = |_| Err("the program panicked while it read the document".to_owned());
            catch_unwind(AssertUnwindSafe(read)).unwrap_or_else(panicked)
        });
        let mut handle = self.start_reader(name, Arc::new(default), read.clone()).await?;
        self.check_first_version(name, handle.clone(), read);
        // Without a majority, all subscriptions of a starting program share one wait.
        let begun = if self.mirror.borrow().is_synced { Instant::now() } else { self.started };
        let mut reports = self.reports.all.subscribe();
        let loaded = reports.wait_for(|all| all.get(name).is_some_and(|report| report.is_loaded));
        if timeout_at(begun + LOAD_TIMEOUT, loaded).await.is_err() {
            tracing::warn!(node = %self.system.name(), document = name, "the document is not loaded yet");
        }
        handle.0.mark_unchanged();
        Ok(handle)
    }

    /// Refuses to store an unreadable version while the program has no other, because all nodes would become unready at once.
    fn check_first_version<T: Send + Sync + 'static>(
        &self,
        name: &str,
        config: LiveConfig<T>,
        read: ReadFunction<T>,
    ) {
        // A check would open a feature's document for writes, or replace the program's own.
        if name.starts_with(RESERVED_PREFIX) || self.checks.lock().contains_key(name) {
            return;
        }
        self.check_writes(name, move |document| match config.version() {
            Some(_) => Ok(()),
            None => {
                read(document).map(drop).map_err(|reason| format!("the program cannot read it: {reason}"))
            }
        });
    }

    /// Lets this node refuse a new version of a document before it is stored. It replaces an earlier check of that name.
    ///
    /// Other nodes do not run the check. A name that begins with `synod-` can be written only through a node that has one.
    pub fn check_writes(
        &self,
        name: &str,
        check: impl Fn(&Document) -> Result<(), String> + Send + Sync + 'static,
    ) {
        let unchanged = move |document: &Document| check(document).map(|()| document.clone());
        self.await_check_of_writes(name, Arc::new(move |document| Box::pin(ready(unchanged(document)))));
    }

    /// As [`ConfigCentre::check_writes`], for a check that asks other nodes, or completes the text that is stored.
    #[doc(hidden)]
    pub fn await_check_of_writes(&self, name: &str, check: WriteCheck) {
        self.checks.lock().insert(name.to_owned(), check);
    }

    /// All documents by name, from this node's memory. It needs no majority, and may lack the latest writes through other nodes.
    ///
    /// # Errors
    /// [`DocumentError::Unavailable`] if the node has not reached a majority since its start.
    #[boxed]
    pub async fn list(&self) -> Result<BTreeMap<String, Arc<DocumentState>>, DocumentError> {
        self.synced().await?;
        Ok(self.mirror.borrow().documents().map(|(name, state)| (name.clone(), state.clone())).collect_map())
    }

    /// The present versions of a document and its history. It has no versions if there is no such document.
    ///
    /// # Errors
    /// The name is not valid, or [`DocumentError::Unavailable`].
    #[boxed]
    pub async fn state(&self, name: &str) -> Result<DocumentState, DocumentError> {
        self.store.state(name).await
    }

    /// A version with its text. `None` stands for the one that is released to all nodes.
    ///
    /// # Errors
    /// [`DocumentError::NotFound`], and as [`ConfigCentre::state`].
    #[boxed]
    pub async fn version(&self, name: &str, number: Option<u64>) -> Result<DocumentVersion, DocumentError> {
        let state = self.state(name).await?;
        let newest = state.newest().ok_or_else(|| DocumentError::absent(name))?.info.number;
        let Some(number) = number else {
            let reason = format!("{name} has only version {newest}, which is released to some nodes");
            return state.released.ok_or(DocumentError::NotFound(reason));
        };
        let missing = || DocumentError::NotFound(format!("the history of {name} has no version {number}"));
        self.store.version(name, &state, number).await?.ok_or_else(missing)
    }

    /// Asks every member which version it runs. It waits one second for their answers.
    ///
    /// # Errors
    /// [`DocumentError::NotFound`] if there is no such document and no program reads it, and as [`ConfigCentre::state`].
    #[boxed]
    pub async fn status(&self, name: &str) -> Result<DocumentStatus, DocumentError> {
        let (state, view) = (self.state(name).await?, self.cluster.view());
        let answers = survey(&self.system, &view, name).await;
        if state.newest().is_none() && answers.values().all(Option::is_none) {
            return Err(DocumentError::absent(name));
        }
        Ok(DocumentStatus::new(name, &state, &view, answers))
    }

    /// Whether a document that this node follows did not exist when the node last knew, also before its restart.
    #[doc(hidden)]
    #[must_use]
    pub fn is_known_absent(&self, name: &str) -> bool {
        self.reports
            .all
            .borrow()
            .get(name)
            .is_some_and(|it| it.is_loaded && it.version.is_none() && it.refused.is_none())
    }

    pub(super) async fn synced(&self) -> Result<(), DocumentError> {
        let mut mirror = self.mirror.clone();
        match timeout(LOAD_TIMEOUT, mirror.wait_for(|mirror| mirror.is_synced)).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) | Err(_) => {
                Err(DocumentError::not_executed("this node has not read the documents yet"))
            }
        }
    }

    /// Completes when this node has a later revision of the document, or has ended.
    #[doc(hidden)]
    #[boxed]
    pub async fn passed(&self, name: &str, revision: u64) {
        let _ended = self.mirror.clone().wait_for(|mirror| mirror.revision(name) > revision).await.is_err();
    }

    async fn start_reader<T: Send + Sync + 'static>(
        &self,
        name: &str,
        default: Arc<T>,
        read: ReadFunction<T>,
    ) -> Result<LiveConfig<T>, DocumentError> {
        check_name(name)?;
        let own = self.system.name().clone();
        let file =
            DocumentFile { env: self.system.env().clone(), node: own.to_string(), name: name.to_owned() };
        let saved = file.load(self.cluster.identity()).await;
        let node = self.cluster.node().ok_or_else(|| DocumentError::not_executed("the node has ended"))?;
        if !self.reports.add(name) {
            return Err(DocumentError::Invalid(format!(
                "this node follows {name} already: clone that handle"
            )));
        }
        let (value, receiver) = watch::channel(ValueInForce {
            value: default.clone(),
            version: None,
            state: ValueState::Unknown,
        });
        let mut reader = DocumentReader {
            node: own,
            cluster: self.cluster.clone(),
            store: self.store.clone(),
            reports: self.reports.clone(),
            file,
            read,
            default,
            value,
            applied: AppliedDocument::default(),
            saved,
            is_decided: false,
        };
        reader.restore();
        self.cluster.spawn_task(reader.run(self.mirror.clone()));
        let handle = LiveConfig(receiver);
        handle.register(&node);
        Ok(handle)
    }
}

impl Service for ConfigCentre {
    fn data_check(&self) -> DataCheck {
        self.reports.unreadable().map_or(DataCheck::Passed, DataCheck::Blocked)
    }

    fn readiness(&self) -> BoxFuture<'_, Result<(), Problem>> {
        Box::pin(ready(self.reports.readiness()))
    }

    fn problems(&self) -> BoxFuture<'_, Vec<Problem>> {
        Box::pin(ready(self.reports.problems()))
    }

    fn status(&self) -> BoxFuture<'_, Option<(&'static str, Value)>> {
        let documents = self.mirror.borrow().documents().count();
        let reports = self.reports.all.borrow();
        let versions = reports.iter().map(|(name, report)| (name, report.version)).collect_map();
        let is_used = documents > 0 || !versions.is_empty();
        Box::pin(ready(is_used.then(|| (SERVICE, json!({ "documents": documents, "in_force": versions })))))
    }
}

impl fmt::Debug for ConfigCentre {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ConfigCentre").field("node", self.system.name()).finish_non_exhaustive()
    }
}
