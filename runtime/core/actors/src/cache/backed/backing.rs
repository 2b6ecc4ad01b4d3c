//! The slow store behind a cache, and how writes to it fail.

use std::error::Error;
use std::panic::AssertUnwindSafe;

use futures_util::FutureExt;

/// Where the values of a [`BackedCache`](super::BackedCache) are kept, for example a database.
///
/// If keys can be absent, use an `Option` as the value. The cache then remembers absence, and writing `None` deletes.
pub trait BackingStore<K, V>: Send + Sync + 'static {
    /// Why a load or a write failed.
    type Error: Into<Box<dyn Error + Send + Sync>>;

    /// Reads the value of a key.
    fn load(&self, key: &K) -> impl Future<Output = Result<V, Self::Error>> + Send;

    /// Stores a value. The next write of the key waits until this one returns, so give it a timeout. Write-behind repeats it after an error.
    fn write(&self, key: &K, value: &V) -> impl Future<Output = Result<(), Self::Error>> + Send;
}

/// Why [`BackedCache::put`](super::BackedCache::put) failed.
#[derive(Debug, thiserror::Error)]
pub enum CacheWriteError {
    /// The backing store failed and may have the old or the new value. The next read loads it.
    #[error("cannot write the value to the backing store: {0}")]
    Store(Box<dyn Error + Send + Sync>),
    /// The cache was shut down. Nothing changed.
    #[error("cannot write the value: the cache was shut down")]
    Closed,
}

/// Writes a value. A panic of the store counts as an error.
pub(super) async fn write<K, V>(
    store: &impl BackingStore<K, V>,
    key: &K,
    value: &V,
) -> Result<(), CacheWriteError> {
    let write = AssertUnwindSafe(async { store.write(key, value).await.map_err(Into::into) });
    write
        .catch_unwind()
        .await
        .unwrap_or_else(|_| Err("the write panicked".into()))
        .map_err(CacheWriteError::Store)
}
