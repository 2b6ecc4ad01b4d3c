//! Loads of absent or unreadable values. The callers on one node take turns, and the nodes ask the key's owner for a ticket.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_actors::actor::CallRules;
use synod_actors::overload::RequestMark;
use synod_actors::wait_graph::Waiter;
use synod_protocols::coherence::{
    Life, Mutation, Precondition, Request, Response, Route, Stamp, VALUE_BYTES_MAX,
};
use tokio::time::{sleep, timeout};

use crate::caches::engine::CacheEngine;
use crate::caches::error::CacheError;
use crate::caches::value_format::{ValueFormat, decoded};

/// Bounds of the time between two questions while another node loads.
const PAUSE_MIN: Duration = Duration::from_millis(1);
const PAUSE_MAX: Duration = Duration::from_millis(50);

type LoadResult = Result<Bytes, CacheError>;

/// The keys that callers on this node wait for, each with the number of its callers.
#[derive(Default)]
pub(super) struct LoadQueues(Mutex<BTreeMap<Bytes, (usize, Arc<LoadQueue>)>>);

#[derive(Default)]
struct LoadQueue {
    arrivals: AtomicU64,
    waiter: Arc<Waiter>,
    /// The last result, and how many arrivals may take it.
    last: tokio::sync::Mutex<Option<(u64, LoadResult)>>,
}

/// Takes a caller out of its queue.
struct QueuePlace<'a>(&'a LoadQueues, &'a Bytes);

/// A request for a ticket. If its caller gives up, it returns the ticket that is still on its way.
struct TicketRequest<'a> {
    engine: &'a Arc<CacheEngine>,
    key: &'a Bytes,
    /// `None` once it has come.
    response: Option<BoxFuture<'static, Result<Response, CacheError>>>,
}

/// Returns an unused ticket, so that other nodes need not wait for its end.
struct LoadTicket<'a> {
    engine: &'a CacheEngine,
    key: &'a Bytes,
    stamp: Option<Stamp>,
}

impl LoadQueues {
    /// A readable value of a key, from its owner or from a loader.
    pub(super) async fn fetch<V: Serialize + DeserializeOwned>(
        &self,
        engine: &Arc<CacheEngine>,
        key: &Bytes,
        format: ValueFormat,
        loader: impl Future<Output = LoadResult>,
    ) -> Result<V, CacheError> {
        let (queue, _place) = (self.join(key), QueuePlace(self, key));
        let wait = queue.waiter.join_load(std::any::type_name::<V>());
        let _wait = wait.map_err(|cycle| CacheError::Load(Arc::new(cycle)))?;
        let loader = queue.waiter.clone().around(loader);
        let arrival = queue.arrivals.fetch_add(1, Ordering::SeqCst);
        let mut last = queue.last.lock().await;
        if let Some((_, result)) = last.as_ref().filter(|(covered, _)| arrival < *covered)
            && let Some(value) = format.read(engine, result.as_ref().map_err(CacheError::clone)?)
        {
            return Ok(value);
        }
        // A later caller may have invalidated the key first. It asks the owner again.
        let earlier = queue.arrivals.load(Ordering::SeqCst);
        let result = acquire::<V>(engine, key, format, loader).await;
        // A refusal concerns only this caller.
        let is_refused = result.is_err() && RequestMark::is_current_refused();
        if !is_refused && !CallRules::has_refused_reader() {
            *last = Some(match &result {
                Ok((stored, _)) => (earlier, Ok(stored.clone())),
                Err(error) => (queue.arrivals.load(Ordering::SeqCst), Err(error.clone())),
            });
        }
        result.map(|(_, value)| value)
    }

    fn join(&self, key: &Bytes) -> Arc<LoadQueue> {
        let mut queues = self.0.lock();
        let (callers, queue) = queues.entry(key.clone()).or_default();
        *callers += 1;
        queue.clone()
    }
}

/// Gives the stored form of the value too.
async fn acquire<V: Serialize + DeserializeOwned>(
    engine: &Arc<CacheEngine>,
    key: &Bytes,
    format: ValueFormat,
    loader: impl Future<Output = LoadResult>,
) -> Result<(Bytes, V), CacheError> {
    let time_limit = engine.options.load_timeout;
    let (until, mut pause) = (engine.clock.now().after(time_limit), PAUSE_MIN);
    let mut has_removed = false;
    let stamp = loop {
        let response = TicketRequest::send(engine, key, time_limit).await;
        if let Ok(Response::Found(hit)) = &response
            && let Some(value) = format.read(engine, &hit.value)
        {
            return Ok((hit.value.clone(), value));
        }
        match response {
            // Only once, because another version of the program may store its value again.
            Ok(Response::Found(hit)) if !has_removed => {
                engine.count_unreadable();
                if engine.call(Route::Owner, removal(key, hit.stamp)).await.is_err() {
                    break None;
                }
                has_removed = true;
            }
            Ok(Response::Granted(stamp)) => break Some(stamp),
            Ok(Response::Absent) if engine.clock.now() < until => sleep(pause).await,
            Err(CacheError::TooLarge) => return Err(CacheError::TooLarge),
            // The caller gets its value without the cache.
            Ok(_) | Err(_) => break None,
        }
        pause = (pause * 3 / 2).min(PAUSE_MAX);
    };
    let mut ticket = LoadTicket { engine, key, stamp };
    let slot = engine.loaders.enter().await.ok_or(CacheError::Busy)?;
    let result = timeout(time_limit, loader).await.unwrap_or(Err(CacheError::LoadTimeout));
    drop(slot);
    let value = result
        .as_ref()
        .ok()
        .filter(|value| value.len() <= VALUE_BYTES_MAX && !CallRules::has_refused_reader());
    let is_stored = match value.and_then(|value| ticket.fill(Some(value.clone()))) {
        Some(fill) => matches!(engine.call(Route::Owner, fill).await, Ok(Response::Done)),
        None => false,
    };
    match result {
        Ok(_) if is_stored => engine.meters.loads_stored.inc(),
        Ok(_) => engine.meters.loads_discarded.inc(),
        Err(_) => engine.meters.loads_failed.inc(),
    };
    let stored = result?;
    let value = decoded(&stored)
        .ok_or_else(|| CacheError::Encoding("the value has read back only once".to_owned()))?;
    Ok((stored, value))
}

/// Removes a value unless the key was written since. It is an eviction, so a request that may only read makes it too.
fn removal(key: &Bytes, stamp: Stamp) -> Request {
    let unchanged = Precondition { key: key.clone(), stamp: Some(stamp) };
    Request::Write(vec![unchanged], vec![Mutation { key: key.clone(), value: None, life: Life::Unlimited }])
}

impl<'a> TicketRequest<'a> {
    async fn send(
        engine: &'a Arc<CacheEngine>,
        key: &'a Bytes,
        time: Duration,
    ) -> Result<Response, CacheError> {
        let mut request = Self { engine, key, response: None };
        let asking = engine.call(Route::Owner, Request::Acquire(key.clone(), time));
        let response = request.response.insert(asking.boxed()).await;
        request.response = None;
        response
    }
}

impl Drop for TicketRequest<'_> {
    fn drop(&mut self) {
        let Some(response) = self.response.take() else { return };
        let Some(core) = self.engine.core.upgrade() else { return };
        let (engine, key) = (self.engine.clone(), self.key.clone());
        core.run(engine.number as usize, async move {
            if let Ok(Response::Granted(stamp)) = response.await {
                drop(LoadTicket { engine: &engine, key: &key, stamp: Some(stamp) });
            }
        });
    }
}

impl LoadTicket<'_> {
    fn fill(&mut self, value: Option<Bytes>) -> Option<Request> {
        let (key, time_to_live) = (self.key.clone(), self.engine.options.time_to_live);
        Some(Request::Fill(self.stamp.take()?, Mutation { key, value, life: time_to_live.into() }))
    }
}

impl Drop for LoadTicket<'_> {
    fn drop(&mut self) {
        if let Some(release) = self.fill(None) {
            drop(self.engine.call(Route::Owner, release));
        }
    }
}

impl Drop for QueuePlace<'_> {
    fn drop(&mut self) {
        let mut queues = self.0.0.lock();
        match queues.get_mut(self.1) {
            Some((callers @ 2.., _)) => *callers -= 1,
            _ => drop(queues.remove(self.1)),
        }
    }
}
