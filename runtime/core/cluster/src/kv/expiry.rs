//! Counts the keys that expire, and revokes leases that are spent times to live. Both read this node's replica.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures_util::{StreamExt, stream};
use synod_macros::boxed;

use crate::kv::command::Query;
use crate::kv::error::{KvCause, KvError};
use crate::kv::handle::Kv;
use crate::kv::map::Map;
use crate::kv::model::{Call, Consistency, LeaseId, Range};
use crate::replicated::DEADLINE;

/// Maximum number of leases that one call revokes.
const REVOKED_MAX: usize = 20_000;
/// Maximum number of revocations under way.
const CONCURRENT_MAX: usize = 256;

impl Kv {
    /// How many keys have a time to live or a lease. `None` at a node without the map's data.
    ///
    /// # Errors
    /// [`KvError`]; a read changes nothing.
    #[boxed]
    pub async fn count_expiring(&self, deadline: Duration) -> Result<Option<u64>, KvError> {
        self.inspect_current(deadline, |map| map.leases.expiring() as u64).await
    }

    /// Revokes leases with a [marker](LeaseId::expiry_key) that have no other key, or whose date is not after `now`. Returns how many.
    ///
    /// It sends nothing while there are none, and does nothing at a node without the map's data.
    ///
    /// # Errors
    /// [`KvError`]; some may have been revoked.
    #[boxed]
    pub async fn revoke_spent(&self, now: SystemTime) -> Result<usize, KvError> {
        let now_ms = now.duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64);
        let spent = |map: &Map| -> Vec<LeaseId> {
            map.leases.overdue(now_ms).chain(map.leases.unused()).take(REVOKED_MAX).collect()
        };
        if self.replicated().is_none_or(|replicated| replicated.inspect(|map| spent(map)).is_empty()) {
            return Ok(0);
        }
        let leases = self.inspect_current(DEADLINE, spent).await?.unwrap_or_default();
        let revoke = |lease| self.revoke(lease, Call::default());
        let (mut results, mut count) = (stream::iter(leases).map(revoke).buffer_unordered(CONCURRENT_MAX), 0);
        while let Some(result) = results.next().await {
            match result {
                Ok(()) => count += 1,
                // Another node was first.
                Err(KvError { cause: KvCause::LeaseUnknown, .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(count)
    }

    /// Reads this node's state, if that has everything acknowledged before.
    async fn inspect_current<T>(
        &self,
        deadline: Duration,
        read: impl FnOnce(&Map) -> T,
    ) -> Result<Option<T>, KvError> {
        let Some(replicated) = self.replicated() else { return Ok(None) };
        let nothing = Query::Range(Range { prefix: String::new(), after: None, limit: 0 });
        let seen = self.query(nothing, Consistency::Follower, deadline).await?.index;
        let is_current =
            !replicated.is_witness() && replicated.replica().shared.state().application.applied >= seen;
        Ok(is_current.then(|| replicated.inspect(|map| read(map))))
    }
}
