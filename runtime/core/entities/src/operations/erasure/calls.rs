//! The calls by which a member erases entities, lists erasures and purges the disks of all hosts.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use synod_actors::actor::{ActorRef, ActorSystem, EntityTarget};
use synod_actors::boxed_join::join_all;
use synod_actors::entity_name::checked_name;
use synod_macros::boxed;
use synod_wire::error::{AskError, Cause};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::messages::erasure::{AskErasures, EraseEntity, EraseReply, PurgeDisk};
use crate::messages::interfaces::{HostDiskApi, PLACEMENT_SERVER};
use crate::model::entity::millis;
use crate::naming::placement_key::shard_of;
use crate::operations::admin::reports::InspectError;
use crate::operations::erasure::handling::PAGE_MAX;
use crate::operations::erasure::reports::{ErasureError, ErasurePage, PurgeReport};
use crate::routing::handle::Entities;

/// How many shards are listed at a time.
const CONCURRENT_MAX: usize = 16;
/// How long a host may take to answer.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How far the time of an exported erasure may be ahead of this node's clock.
const AHEAD_MAX: Duration = Duration::from_secs(86_400);

impl Entities {
    /// Erases an entity of any pool, as [`Live::erase_entity`](crate::model::entity::Live::erase_entity) does. It need not be able to wake.
    ///
    /// # Errors
    /// [`ErasureError`].
    #[boxed]
    pub async fn erase(&self, kind: &str, id: &str, limit: Duration) -> Result<(), ErasureError> {
        self.ask_erase(kind, id, None, limit).await.map(drop)
    }

    /// Applies an exported erasure after a restore. `false` if the cluster has it already: what the entity has stored since then stays.
    ///
    /// # Errors
    /// [`ErasureError`].
    #[boxed]
    pub async fn erase_again(
        &self,
        kind: &str,
        id: &str,
        erased_ms: u64,
        limit: Duration,
    ) -> Result<bool, ErasureError> {
        if erased_ms > millis(self.system().env().clock.wall() + AHEAD_MAX) {
            return Err(ErasureError::Invalid(format!("erased_ms {erased_ms} is in the future")));
        }
        self.ask_erase(kind, id, Some(erased_ms), limit).await
    }

    /// A page of this pool's erasures. `after` is the [`ErasurePage::next`] of the page before.
    ///
    /// # Errors
    /// [`InspectError`]. A page never skips a shard that does not answer within `limit`.
    #[boxed]
    pub async fn erasures(&self, after: Option<&str>, limit: Duration) -> Result<ErasurePage, InspectError> {
        let (until, shards) = (self.await_shard_count(limit).await?, self.placements().shards());
        let first = after.map_or(0, |entity| shard_of(entity.as_bytes(), shards));
        let ask = |shard| {
            let after = after.filter(|_| shard == first).map(str::to_owned);
            self.ask_host(shard, AskErasures { after }, until)
        };
        let mut answers = stream::iter(first..shards).map(ask).buffered(CONCURRENT_MAX);
        let mut page = ErasurePage::default();
        while page.next.is_none()
            && let Some(answer) = answers.next().await
        {
            page.erasures.extend(answer?);
            page.erasures.truncate(PAGE_MAX);
            page.next = page.erasures.get(PAGE_MAX - 1).map(|last| format!("{}/{}", last.kind, last.id));
        }
        Ok(page)
    }

    /// Has the hosts of all pools rewrite their files without erased data, and waits up to `limit` for them.
    ///
    /// With the [`PurgeReport::run`] of an earlier call, it waits for that purge.
    ///
    /// # Errors
    /// [`InspectError::Client`]. The report has the failures of hosts.
    #[boxed]
    pub async fn purge_disks(&self, run: Option<u64>, limit: Duration) -> Result<PurgeReport, InspectError> {
        let until = self.deadline_of_member(limit)?;
        let run = run.unwrap_or_else(|| self.system().env().clock.wall().as_micros() as u64);
        let hosts = hosts_of(&self.pools().await);
        let purges: Vec<_> = hosts.iter().map(|host| self.purge_host(host, run, until)).collect();
        let (results, mut report) = (join_all(purges).await, PurgeReport { run, ..PurgeReport::default() });
        for (host, result) in hosts.into_iter().zip(results) {
            match result {
                Some(Ok(())) => report.purged.push(host),
                Some(Err(reason)) => report.failed.push(format!("{host}: {reason}")),
                None => report.running.push(host),
            }
        }
        Ok(report)
    }

    async fn ask_erase(
        &self,
        kind: &str,
        id: &str,
        erased_ms: Option<u64>,
        limit: Duration,
    ) -> Result<bool, ErasureError> {
        let name = checked_name(kind, id).map_err(ErasureError::Invalid)?;
        let entity = EntityTarget::new(name.into(), Some(self.system().core.clone()));
        match entity.ask(EraseEntity { erased_ms }, limit).await {
            Ok(EraseReply::Erased) => Ok(true),
            Ok(EraseReply::ErasedBefore) => Ok(false),
            Err(error) if error.cause != Cause::Unsupported => Err(ErasureError::Ask(error)),
            Err(_) => Err(ErasureError::NoKind(kind.to_owned())),
            Ok(EraseReply::UpgradeUnfinished) => {
                Err(ErasureError::Ask(AskError::not_executed(Cause::Unreachable)))
            }
        }
    }

    /// `None` if its purge still runs at `until`.
    async fn purge_host(&self, host: &str, run: u64, until: Instant) -> Option<Result<(), String>> {
        let mut result = Some(Err("it does not answer".to_owned()));
        let polling = async {
            let Some(disk) = disk_of(self.system(), host).await else { return };
            loop {
                let answer = disk.ask(PurgeDisk { run }).deadline(TIMEOUT).await;
                result = answer.unwrap_or_else(|error| Some(Err(format!("the request failed: {error}"))));
                if result.is_some() {
                    return;
                }
                sleep(POLL_INTERVAL).await;
            }
        };
        // The last answer counts.
        let _ = timeout_at(until, polling).await;
        result
    }
}

/// Drained hosts are among them, and may still have old logs.
pub(crate) fn hosts_of(pools: &[Arc<Entities>]) -> BTreeSet<String> {
    let mut hosts = BTreeSet::new();
    for pool in pools {
        hosts.extend(pool.placements().known().1.hosts.values().map(|host| host.name.clone()));
    }
    hosts
}

pub(crate) async fn disk_of(system: &ActorSystem, host: &str) -> Option<ActorRef<HostDiskApi>> {
    timeout(TIMEOUT, system.lookup_on(host, PLACEMENT_SERVER)).await.ok()?
}
