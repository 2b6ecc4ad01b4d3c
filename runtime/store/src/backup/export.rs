//! Streams a store into its part of a backup. A causal store gives one snapshot of this node.
//!
//! In a ring, the nodes list their keys, and each value comes from an ordinary read.

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures_util::Stream;
use futures_util::future::{join_all, try_join_all};
use futures_util::stream::try_unfold;
use synod::node::{BackupError, BackupPart};
use tokio::time::{Instant, sleep};

use crate::backup::frame::{Frame, encode_frame};
use crate::definition::Level;
use crate::error::StoreError;
use crate::hosting::{CausalPage, HostedStore, KeyRequest, ListedKey, LocalStores, ReplicaStatus, list_keys};

/// Maximum number of reads at a time, and so of keys in a frame.
const WINDOW: usize = 64;
/// How long the replicas may take to agree before the first key is listed.
const SYNC_TIMEOUT: Duration = Duration::from_secs(8);
const READ_TIMEOUT: Duration = Duration::from_secs(3);
/// How long new attempts begin for a page or a value. The node that takes the backup gives up after 20 s without a frame.
const RETRY_TIMEOUT: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(200);

/// A backup of one store that is being taken.
pub(crate) struct StoreExport {
    local: Arc<LocalStores>,
    store: Arc<HostedStore>,
    /// Keys that are listed and not read yet.
    keys: VecDeque<ListedKey>,
    /// The last key that was listed.
    after: Option<ListedKey>,
    /// R for these keys, if it is not the store's.
    r: Option<u8>,
    /// The nodes whose latest writes may be missing.
    missed: Vec<String>,
    snapshot: Option<CausalSnapshot>,
}

/// The snapshot of a causal store.
struct CausalSnapshot {
    id: u64,
    /// What is left of the last page that was read.
    page: CausalPage,
}

impl StoreExport {
    /// Lists the first keys.
    pub(crate) async fn begin(local: Arc<LocalStores>, store: Arc<HostedStore>) -> Result<Self, BackupError> {
        // Below `quorum`, an acknowledged write may be on one node only.
        let missed = match store.definition.level {
            Level::Quorum => Ok(Vec::new()),
            Level::Strong | Level::Causal | Level::Eventual => store.sync(SYNC_TIMEOUT).await,
        };
        let missed =
            missed.map_err(|error| BackupError::of(format!("its replicas do not agree yet: {error}")))?;
        let missed = missed.into_iter().map(|node| local.name_of(node)).collect();
        let mut export =
            Self { local, store, keys: VecDeque::new(), after: None, r: None, missed, snapshot: None };
        let begun = if export.store.definition.level.has_ring() {
            export.list().await
        } else {
            export.begin_snapshot().await
        };
        begun.map_err(BackupError::of)?;
        Ok(export)
    }

    pub(crate) fn into_part(mut self, name: &str) -> BackupPart {
        let missed = std::mem::take(&mut self.missed);
        BackupPart::new(name, self.frames()).without_members(missed)
    }

    fn frames(self) -> impl Stream<Item = io::Result<Bytes>> {
        try_unfold(self, |mut export| async move {
            let frame = export.next_frame().await.map_err(io::Error::other)?;
            frame.map(|frame| Ok((encode_frame(&frame)?, export))).transpose()
        })
    }

    async fn next_frame(&mut self) -> Result<Option<Frame>, StoreError> {
        if let Some(snapshot) = &mut self.snapshot {
            return snapshot.next_frame(&self.store).await;
        }
        if self.keys.is_empty() {
            self.list().await?;
        }
        let keys: Vec<String> =
            self.keys.drain(..self.keys.len().min(WINDOW)).map(|key| key.text()).collect();
        let reads: Vec<_> = keys.iter().map(|key| self.read(key)).collect();
        let values = try_join_all(reads).await?;
        let is_end = keys.is_empty();
        Ok((!is_end).then(|| keys.into_iter().zip(values).filter(|(_, values)| !values.is_empty()).collect()))
    }

    async fn read(&self, key: &str) -> Result<Vec<Bytes>, StoreError> {
        let (until, mut r) = (Instant::now() + RETRY_TIMEOUT, self.r);
        loop {
            match self.store.read(KeyRequest { r: r.take(), ..KeyRequest::new(key, READ_TIMEOUT) }).await {
                Err(_) if Instant::now() < until => sleep(PAUSE).await,
                read => return Ok(read?.values),
            }
        }
    }

    async fn list(&mut self) -> Result<(), StoreError> {
        let until = Instant::now() + RETRY_TIMEOUT;
        loop {
            let keys = self.ring_keys().await;
            if keys.is_ok() || Instant::now() >= until {
                self.keys = keys?.into();
                self.after = self.keys.back().cloned().or(self.after.take());
                return Ok(());
            }
            sleep(PAUSE).await;
        }
    }

    async fn begin_snapshot(&mut self) -> Result<(), StoreError> {
        let until = Instant::now() + RETRY_TIMEOUT;
        while !self.store.status(None).await?.is_done {
            if Instant::now() >= until {
                return Err(StoreError::unavailable("this node has not caught up with the others"));
            }
            sleep(PAUSE).await;
        }
        let id = self.store.snapshots.fetch_add(1, Ordering::Relaxed);
        self.snapshot = Some(CausalSnapshot { id, page: self.store.snapshot_page(id, None).await? });
        Ok(())
    }

    /// Merges the next pages of the nodes, if every key is on one of those that answer.
    async fn ring_keys(&mut self) -> Result<Vec<ListedKey>, StoreError> {
        let (local, store) = (&*self.local, &*self.store);
        let layout = store.status(None).await?.layout;
        let asked = layout
            .holders()
            .iter()
            .map(|it| list_keys(local, &store.machine_name, it.node, self.after.clone()));
        let answers = join_all(asked.collect::<Vec<_>>()).await;
        let (mut pages, mut silent) = (Vec::new(), Vec::new());
        for (holder, page) in layout.holders().iter().zip(answers) {
            let counts =
                |it: &ReplicaStatus| it.layout == layout && it.disk == holder.disk && !it.is_older_copy;
            match page.filter(|page| counts(&page.status)) {
                Some(page) if page.status.lacks_sources => {
                    return Err(StoreError::unavailable(
                        "it has lost too many replicas: see `synod store status`",
                    ));
                }
                Some(page) => pages.push(page.keys),
                None => silent.push(local.name_of(holder.node)),
            }
        }
        let members = layout.members().len();
        let replicas = store.definition.n.map_or(members, |n| members.min(n.into()));
        // During a move, some of those that answer may still be empty.
        let copies = match store.definition.level {
            _ if layout.is_moving() => 1,
            Level::Quorum => store.definition.w.unwrap_or(1).into(),
            Level::Strong | Level::Causal | Level::Eventual => replicas,
        };
        if silent.len() >= copies {
            return Err(StoreError::unavailable(format!(
                "some keys may be only on {}, without an answer",
                silent.join(", ")
            )));
        }
        let reached = u8::try_from(replicas.saturating_sub(silent.len())).ok();
        self.r = reached.filter(|_| store.definition.level == Level::Eventual);
        // Beyond the first end of a page, that node may have keys that it has not listed yet.
        let end = pages.iter().filter_map(|keys| keys.last()).min().cloned();
        let keys: BTreeSet<ListedKey> =
            pages.into_iter().flatten().filter(|key| Some(key) <= end.as_ref()).collect();
        Ok(keys.into_iter().collect())
    }
}

impl CausalSnapshot {
    async fn next_frame(&mut self, store: &HostedStore) -> Result<Option<Frame>, StoreError> {
        if self.page.entries.is_empty() {
            let Some(after) = self.page.until.take() else { return Ok(None) };
            self.page = store.snapshot_page(self.id, Some(after)).await?;
        }
        let count = self.page.entries.len().min(WINDOW);
        let entries = self.page.entries.drain(..count).filter(|(_, values)| !values.is_empty());
        Ok(Some(entries.map(|(key, values)| (ListedKey::Causal(key).text(), values)).collect()))
    }
}
