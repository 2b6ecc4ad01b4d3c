//! Lets an operator list the sends and reminders that keep failing, and drop one.
//!
//! The shard's log records a dropped send as answered, which every release can apply.

use std::time::Duration;

use futures_util::{StreamExt, stream};
use serde::{Deserialize, Serialize};
use synod_actors::actor::ActorRef;
use synod_macros::boxed;
use synod_protocols::Outcome;
use synod_wire::error::{AskError, Cause};
use tokio::time::{Instant, sleep};

use crate::messages::admin::{AskFailedSends, DropSend, FailedSend, SendState};
use crate::messages::interfaces::ShardApi;
use crate::messages::placement::ShardStatus;
use crate::operations::admin::status_and_calls::CONCURRENT_MAX;
use crate::routing::handle::Entities;
use crate::routing::locator::RegionRef;

/// How long a host may take to answer.
const TIMEOUT: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The sends of a cluster that keep failing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FailedSends {
    /// Of each shard, at most 100 that are repeated and 32 receivers that have returned `Err`. A send that is being repeated right now is missing.
    pub sends: Vec<FailedSend>,
    /// The shards that did not answer, because they have no host.
    pub silent: Vec<u32>,
}

impl Entities {
    /// The sends and reminders that their receivers could not handle, or answered with `Err`. Only members of the cluster get answers.
    #[boxed]
    pub async fn failed_sends(&self) -> FailedSends {
        if !self.placements().is_counted_by(Instant::now() + TIMEOUT).await {
            return FailedSends {
                silent: (0..self.placements().shards()).collect(),
                ..FailedSends::default()
            };
        }
        let of_shard = |shard| async move {
            let status = self.shard(shard).await;
            let region = self.hosting(&status).await.ok_or(shard)?;
            region.ask(AskFailedSends).deadline(TIMEOUT).await.ok().flatten().ok_or(shard)
        };
        let mut answers = stream::iter(0..self.placements().shards()).map(of_shard).buffered(CONCURRENT_MAX);
        let mut failed = FailedSends::default();
        while let Some(answer) = answers.next().await {
            match answer {
                Ok(sends) => failed.sends.extend(sends),
                Err(shard) => failed.silent.push(shard),
            }
        }
        failed
    }

    /// Drops a send that keeps failing, for good. Its sender is not told. `false` if the shard has no such undelivered send.
    ///
    /// # Errors
    /// `Timeout` if the shard has no host within `limit`, or the send has not failed.
    /// `Denied` if it passes a transaction or its decision on.
    #[boxed]
    pub async fn drop_send(&self, shard: u32, number: u64, limit: Duration) -> Result<bool, AskError> {
        let (until, mut outcome) = (Instant::now() + limit, Outcome::NotExecuted);
        if self.placements().is_counted_by(until).await && shard >= self.placements().shards() {
            return Ok(false);
        }
        while Instant::now() < until {
            if let Some(region) = self.hosting(&self.shard(shard).await).await {
                match region.ask(DropSend { number }).deadline(TIMEOUT).await {
                    Ok(SendState::Absent) => return Ok(outcome == Outcome::Unknown),
                    Ok(SendState::Dropping) | Err(AskError { outcome: Outcome::Unknown, .. }) => {
                        outcome = Outcome::Unknown;
                    }
                    Err(AskError { cause, .. }) if !cause.is_passing() => {
                        return Err(AskError { cause, outcome });
                    }
                    Ok(SendState::OfTransaction) => return Err(AskError::not_executed(Cause::Denied)),
                    Ok(SendState::Undecided) | Err(_) => {}
                }
            }
            sleep(POLL_INTERVAL).await;
        }
        Err(AskError { cause: Cause::Timeout, outcome })
    }

    /// The region on a shard's host.
    pub(crate) async fn hosting(&self, status: &ShardStatus) -> Option<ActorRef<ShardApi>> {
        match RegionRef::on(self.system(), &self.placements().pool, status.host.as_ref()?, status.shard)
            .await?
        {
            RegionRef::Member(region) => Some(region),
            RegionRef::Client(_) => None,
        }
    }
}
