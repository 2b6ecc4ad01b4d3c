//! The keys that a client watches for `EXEC`.
//!
//! A key that is there has a version, which the commit compares. An absent key has none, and may have been written and deleted again.
//! A map's watch shows that, and a cache's stamp of removals.

use bytes::Bytes;
use futures_util::{FutureExt, StreamExt};
use synod::services::caches::ByteCache;
use synod::services::kv::WatchStream;
use tokio::time::Instant;

use crate::backend::Selected;
use crate::keyspace::scope::Scope;
use crate::protocol::refusal::Refusal;
use crate::storage::cache_database::Freshness;
use crate::storage::database::DEADLINE;
use crate::storage::job::Watched;

/// Maximum number of keys that a client watches.
const WATCHED_MAX: usize = 1_000;

/// What a client watches in its database.
#[derive(Default)]
pub(crate) struct WatchedKeys {
    versions: Watched,
    /// How many of them the client has named.
    count: usize,
    /// The changes of the keys that begin like an absent one.
    absent: Vec<(String, WatchStream)>,
}

impl WatchedKeys {
    pub(crate) const fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// `WATCH key...`
    pub(crate) async fn add(
        &mut self,
        database: &Selected,
        scope: &Scope,
        words: &[Bytes],
    ) -> Result<(), Refusal> {
        let mut keys: Vec<String> =
            words.iter().map(|word| scope.readable(word).map(str::to_owned)).collect::<Result<_, _>>()?;
        keys.sort_unstable();
        keys.dedup();
        keys.retain(|key| !self.versions.contains_key(key));
        if self.count + keys.len() > WATCHED_MAX {
            return Err(Refusal::new(format!("ERR more than {WATCHED_MAX} keys would be watched")));
        }
        let count = keys.len();
        match database {
            Selected::Map(database) => {
                let (known, index) = database.read(&keys, Instant::now() + DEADLINE).await?;
                for key in keys {
                    let version = known.live(&key).map(|row| row.index);
                    // A node without the map's data sees no changes.
                    if let Some(Ok(changes)) =
                        version.is_none().then(|| database.kv.watch(&key, Some(index.next())))
                    {
                        self.absent.push((key.clone(), changes));
                    }
                    self.versions.insert(key, version);
                }
            }
            Selected::Cache(database) => {
                let mut rows = database.read(&keys, Freshness::Owner).await?;
                let absent = rows.iter().filter(|(_, row)| row.is_none());
                let removals: Vec<_> =
                    absent.filter_map(|(key, _)| ByteCache::removal_key(key.as_bytes())).collect();
                rows.extend(database.read(&removals, Freshness::Owner).await?);
                for (key, row) in rows {
                    self.versions.entry(key).or_insert(row.map(|row| row.index));
                }
            }
        }
        self.count += count;
        Ok(())
    }

    /// The versions that `EXEC` compares. `None` if an absent key was written.
    pub(crate) async fn finish(mut self, database: &Selected) -> Result<Option<Watched>, Refusal> {
        if let (Selected::Map(database), Some((key, _))) = (database, self.absent.first()) {
            // After a read, the watches have all that was acknowledged before it.
            database.read(std::slice::from_ref(key), Instant::now() + DEADLINE).await?;
        }
        for (key, changes) in &mut self.absent {
            while let Some(Some(change)) = changes.next().now_or_never() {
                // A watch that has ended may have missed it.
                if change.map_or(true, |event| event.key == *key && event.value.is_some()) {
                    return Ok(None);
                }
            }
        }
        Ok(Some(self.versions))
    }
}
