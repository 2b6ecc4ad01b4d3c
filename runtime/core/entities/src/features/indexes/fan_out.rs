//! Asks all shards of a pool for a page: one request for each thread of a host, and one for each shard whose owner is not known.

use std::ops::Range;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::{self, FuturesUnordered};
use synod_wire::error::Cause;
use tokio::time::{Instant, sleep, timeout_at};

use crate::messages::index_error::IndexError;
use crate::messages::indexes::{AskIndex, AskIndexForClient, FoundEntries, IndexReply, IndexSelection};
use crate::routing::handle::Entities;
use crate::routing::locator::{OwningThread, RegionRef, ShardLocator};

/// How long a host may take before the owners of its shards are looked for again.
const TIMEOUT: Duration = Duration::from_millis(1_500);
/// Maximum number of shards whose owners a query looks for at a time.
const SEARCHES_MAX: usize = 64;
/// A query waits for a build with at most so many entities left, as in a new cluster, and for the first step of a check.
const SHORT_BUILD_MAX: u64 = 1_000;
const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(super) struct FanOut<'a> {
    pub(super) pool: &'a Entities,
    pub(super) selection: &'a IndexSelection,
    pub(super) is_foreign: bool,
    pub(super) allows_any_order: bool,
    /// That of the caller's version of the index, if it has one.
    pub(super) source: Option<u64>,
    pub(super) until: Instant,
}

impl FanOut<'_> {
    /// The entries of the page, and one more if another page follows. Or the count.
    pub(super) async fn run(&self) -> Result<FoundEntries, IndexError> {
        if !self.pool.placements().is_counted_by(self.until).await {
            return Err(IndexError::Unavailable(
                "this node has not read the number of shards yet".to_owned(),
            ));
        }
        let mut found = self.ask_when_built(0..self.pool.placements().shards()).await?;
        while let Some((shard, last)) = found.uncounted.pop() {
            let selection = IndexSelection { after: Some(last), ..self.selection.clone() };
            let rest = FanOut { selection: &selection, source: found.source, ..*self };
            let more = rest.ask_when_built(shard..shard.saturating_add(1)).await?;
            found.merge(more, self.selection);
        }
        Ok(found)
    }

    async fn ask_when_built(&self, wanted: Range<u32>) -> Result<FoundEntries, IndexError> {
        let mut building = None::<IndexError>;
        loop {
            // The deadline may end during a later attempt.
            let found = self.ask_all(wanted.clone()).await.map_err(|it| building.take().unwrap_or(it))?;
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

    async fn ask_all(&self, wanted: Range<u32>) -> Result<FoundEntries, IndexError> {
        let mut found = FoundEntries { source: self.source, ..FoundEntries::default() };
        let (threads, mut answered) = (self.pool.owning_threads().lock().clone(), Vec::new());
        let mut replies = FuturesUnordered::new();
        for OwningThread { region, shards, .. } in &threads {
            let mut shards = shards.clone();
            shards.retain(|shard| wanted.contains(shard));
            if !shards.is_empty() {
                replies.push(self.ask(region, shards));
            }
        }
        while let Ok(Some(reply)) = timeout_at(self.until, replies.next()).await {
            let reply = reply.unwrap_or_default();
            answered.extend(reply.answered);
            found.merge(reply.found, self.selection);
        }
        answered.sort_unstable();
        let missing: Vec<u32> = wanted.filter(|shard| answered.binary_search(shard).is_err()).collect();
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
        let mut is_locked = false;
        let asking = async {
            loop {
                let Some(region) = locator.region().await else {
                    locator.try_next(None).await;
                    continue;
                };
                let reply = match self.ask(&region, vec![shard]).await {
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

    async fn ask(&self, region: &RegionRef, shards: Vec<u32>) -> Result<IndexReply, Cause> {
        let ask = AskIndex {
            shards,
            shard_count: self.pool.placements().shards(),
            selection: self.selection.clone(),
            allows_any_order: self.allows_any_order,
        };
        let reply = match region {
            RegionRef::Member(region) if !self.is_foreign => region.ask(ask).deadline(TIMEOUT).await,
            RegionRef::Member(region) => region.ask(AskIndexForClient(ask)).deadline(TIMEOUT).await,
            RegionRef::Client(region) => region.ask(AskIndexForClient(ask)).deadline(TIMEOUT).await,
        };
        reply.map_err(|error| error.cause)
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
