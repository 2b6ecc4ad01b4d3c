//! Loads a value again in the background, while readers get the old one.
//!
//! A refresh is a compare-and-set. It registers as the load of its key under the same lock under which it finds the entry due. Every
//! insert or invalidation removes that registration, so a refresh replaces only the version that it began from.

use std::borrow::Borrow;
use std::error::Error;
use std::hash::Hash;
use std::sync::Arc;

use super::loading::LoadOutcome;
use super::statistics::count;
use super::table::store::CacheStore;
use super::{LoadError, sweeper};

/// Starts a refresh, unless the key is being loaded or has changed since the caller read it.
pub(crate) fn start<K, V, Q, F, E>(store: &Arc<CacheStore<K, V>>, key: &Q, loader: impl FnOnce() -> F)
where
    K: Hash + Eq + Clone + Send + Sync + Borrow<Q> + 'static,
    V: Clone + Send + Sync + 'static,
    Q: Hash + Eq + ?Sized,
    F: Future<Output = Result<V, E>> + Send + 'static,
    E: Into<Box<dyn Error + Send + Sync>>,
{
    let Some(call) = store.join_refresh(key) else { return };
    // A caller that found the entry expired may have taken the load lock already.
    let Some(mut load_lock) =
        call.load_lock.clone().try_lock_owned().ok().filter(|load_lock| load_lock.is_none())
    else {
        return;
    };
    count(&store.counters.local().refreshes);
    let (store, load) = (store.clone(), call.waiter.clone().around(loader()));
    tokio::spawn(async move {
        let (begun, limit) = (store.options.time.now(), store.options.refresh_timeout);
        let result = match tokio::time::timeout(limit, load).await {
            Ok(result) => result.map_err(LoadError::new),
            Err(_) => Err(LoadError::new(format!("the refresh took longer than {limit:?}"))),
        };
        if let Err(error) = &result {
            tracing::debug!(%error, "a cache entry was not refreshed");
        }
        *load_lock = Some(LoadOutcome { fresh_until: call.finish(&result, begun), result });
        sweeper::start(&store);
    });
}
