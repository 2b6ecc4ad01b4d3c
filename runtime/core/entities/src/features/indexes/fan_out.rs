//! Asks the shards of a query: one request for each thread of a host, and one for each shard whose owner is not known.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::{self, FuturesUnordered};
use parking_lot::Mutex;
use synod_wire::error::Cause;
use tokio::time::{Instant, sleep, timeout_at};

use crate::messages::index_error::IndexError;
use crate::messages::indexes::{
    AskIndex, AskIndexForClient, ColumnMessage, FoundEntries, IndexReply, IndexSelection,
};
use crate::messages::live::{ListWatch, WatchQueue};
use crate::routing::handle::Entities;
use crate::routing::locator::{OwningThread, RegionRef, ShardLocator};

/// How long a host may take before the owners of its shards are looked for again. For totals it doubles with each attempt.
const TIMEOUT: Duration = Duration::from_millis(1_500);
/// Maximum number of shards whose owners a query looks for at a time.
const SEARCHES_MAX: usize = 64;
/// A query waits for a build with at most so many entities left, as in a new cluster, and for the first step of a check.
const SHORT_BUILD_MAX: u64 = 1_000;
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// One ask of a live list: the watch that it sets, and what the hosts have said of it.
pub(crate) struct ListWatching {
    pub(crate) watch: ListWatch,
    /// Also after a failure, so that the list can drop its watches.
    pub(crate) queues: Mutex<Vec<WatchQueue>>,
    pub(crate) is_overloaded: AtomicBool,
}

pub(super) struct FanOut<'a> {
    pub(super) pool: &'a Entities,
    pub(super) selection: &'a IndexSelection,
    /// As in [`AskIndex`].
    pub(super) columns: Option<&'a ColumnMessage>,
    pub(super) listed: &'a [(u32, String)],
    pub(super) watching: Option<&'a ListWatching>,
    pub(super) is_foreign: bool,
    pub(super) allows_any_order: bool,
    /// That of the caller's version of the index, if it has one.
    pub(super) source: Option<u64>,
    pub(super) until: Instant,
}

impl ListWatching {
    pub(super) fn add_queue(&self, queue: WatchQueue) {
        let mut queues = self.queues.lock();
        if !queues.iter().any(|it| it.id == queue.id && it.host == queue.host) {
            queues.push(queue);
        }
    }
}

impl FanOut<'_> {
    /// The merged answer of these shards, which are sorted.
    pub(super) async fn run(&self, shards: &[u32]) -> Result<FoundEntries, IndexError> {
        let mut found = self.ask_when_built(shards).await?;
        while let Some((shard, last)) = found.uncounted.pop() {
            let selection = IndexSelection { after: Some(last), ..self.selection.clone() };
            let rest = FanOut { selection: &selection, source: found.source, ..*self };
            let more = rest.ask_when_built(&[shard]).await?;
            found.merge(more, self.selection);
        }
        Ok(found)
    }

    /// Notes that a host has no room for a watch, and gives the error that ends the ask.
    pub(super) fn refuse_as_overloaded(&self) -> IndexError {
        self.watching.iter().for_each(|it| it.is_overloaded.store(true, Ordering::Relaxed));
        IndexError::Unavailable("a host has too many live reads".to_owned())
    }

    async fn ask_when_built(&self, wanted: &[u32]) -> Result<FoundEntries, IndexError> {
        let mut building = None::<IndexError>;
        loop {
            // The deadline may end during a later attempt.
            let found = self.ask_all(wanted).await.map_err(|it| building.take().unwrap_or(it))?;
            match found.error {
                None => return Ok(found),
                Some(IndexError::Building { shards, remaining })
                    if remaining <= SHORT_BUILD_MAX && Instant::now() + 2 * POLL_INTERVAL < self.until =>
                {
                    building = Some(IndexError::Building { shards, remaining });
                    sleep(POLL_INTERVAL).await
                }
                Some(error) => return Err(error),
            }
        }
    }

    async fn ask_all(&self, wanted: &[u32]) -> Result<FoundEntries, IndexError> {
        let mut found = FoundEntries { source: self.source, ..FoundEntries::default() };
        let (threads, mut answered) = (self.pool.owning_threads().lock().clone(), Vec::new());
        let mut replies = FuturesUnordered::new();
        for OwningThread { region, shards, .. } in &threads {
            let mut shards = shards.clone();
            shards.retain(|shard| wanted.binary_search(shard).is_ok());
            if !shards.is_empty() {
                replies.push(self.ask(region, shards, TIMEOUT));
            }
        }
        while let Ok(Some(reply)) = timeout_at(self.until, replies.next()).await {
            let reply = reply.unwrap_or_default();
            answered.extend(reply.answered);
            found.merge(reply.found, self.selection);
        }
        answered.sort_unstable();
        let missing: Vec<u32> =
            wanted.iter().copied().filter(|shard| answered.binary_search(shard).is_err()).collect();
        let mut searches =
            stream::iter(missing).map(|shard| self.search(shard)).buffer_unordered(SEARCHES_MAX);
        while let Some(more) = searches.next().await {
            found.merge(more?, self.selection);
        }
        Ok(found)
    }

    /// Asks the nodes that keep a shard, until one answers as its owner.
    async fn search(&self, shard: u32) -> Result<FoundEntries, IndexError> {
        self.note_owner(shard, None);
        let mut locator =
            ShardLocator::new(self.pool.system().clone(), shard, self.pool.placements().clone());
        let (mut is_locked, mut wait) = (false, TIMEOUT);
        let asking = async {
            loop {
                let Some(region) = locator.region().await else {
                    locator.try_next(None).await;
                    continue;
                };
                let reply = match self.ask(&region, vec![shard], wait).await {
                    Err(Cause::Timeout) if self.selection.is_total() => {
                        wait *= 2;
                        IndexReply::default()
                    }
                    Err(Cause::Denied) => return Err(IndexError::Denied),
                    Err(cause) if !cause.is_passing() => {
                        return Err(IndexError::Unavailable(format!("shard {shard}: {cause}")));
                    }
                    reply => reply.unwrap_or_default(),
                };
                if reply.answered == [shard] {
                    self.note_owner(shard, locator.current().map(|(node, _)| (node, reply.thread, region)));
                    return Ok(reply.found);
                }
                is_locked = reply.is_locked;
                if !is_locked {
                    locator.try_next(reply.host).await;
                }
            }
        };
        let found = timeout_at(self.until, asking).await;
        let reason = if is_locked { "waits for a transaction" } else { "did not answer in time" };
        found.map_err(|_| IndexError::Unavailable(format!("shard {shard} {reason}: see `synod status`")))?
    }

    async fn ask(&self, region: &RegionRef, shards: Vec<u32>, wait: Duration) -> Result<IndexReply, Cause> {
        let ask = AskIndex {
            listed: self.listed.iter().filter(|(shard, _)| shards.contains(shard)).cloned().collect(),
            shards,
            shard_count: self.pool.placements().shards(),
            selection: self.selection.clone(),
            allows_any_order: self.allows_any_order,
            watch: self.watching.map(|it| it.watch),
            columns: self.columns.cloned(),
        };
        let needs_lists = ask.needs_lists();
        let reply = match region {
            RegionRef::Member(region) if !self.is_foreign => region.ask(ask).deadline(wait).await,
            RegionRef::Member(region) => region.ask(AskIndexForClient(ask)).deadline(wait).await,
            RegionRef::Client(region) => region.ask(AskIndexForClient(ask)).deadline(wait).await,
        };
        let mut reply = reply.map_err(|error| error.cause)?;
        if let Some((watching, queue)) = self.watching.zip(reply.queue.take()) {
            watching.add_queue(queue);
        }
        if needs_lists && !reply.knows_lists && !reply.answered.is_empty() {
            reply.found = IndexError::MixedVersions.into();
        } else if reply.is_overloaded {
            reply.found = self.refuse_as_overloaded().into();
        }
        Ok(reply)
    }

    /// Keeps each shard in at most one thread, so that no entry comes twice.
    fn note_owner(&self, shard: u32, owner: Option<(&str, u32, RegionRef)>) {
        let mut threads = self.pool.owning_threads().lock();
        threads.retain_mut(|thread| {
            thread.shards.retain(|it| *it != shard);
            !thread.shards.is_empty()
        });
        let Some((node, thread, region)) = owner else { return };
        let known = threads.iter().position(|it| it.node == node && it.thread == thread);
        let mut shards = known.map(|at| threads.remove(at).shards).unwrap_or_default();
        shards.push(shard);
        threads.push(OwningThread { node: node.to_owned(), thread, region, shards });
    }
}
