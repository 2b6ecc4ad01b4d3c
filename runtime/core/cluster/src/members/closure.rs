//! Closes a cluster for writes, so that a backup has all that it ever acknowledged, and opens it again.
//!
//! The closure is part of the cluster's identity. So greetings spread it, each node stores it, and a restored cluster is open.
//! Each service checks it before a write and before the acknowledgement. Shards keep their rounds out of the log instead.

use std::time::Duration;

use synod_actors::links::{ClosureEpoch, ClusterIdentity};
use synod_macros::boxed;
use synod_transport::PeerName;
use tokio::time::{Instant, sleep};

use crate::kv::KvError;
use crate::members::handle::Cluster;
use crate::members::tasks::identification::{IDENTITY_KEY, IdentityRow, read_or_propose};
use crate::members::view::MemberState;
use crate::replicated::{DEADLINE, ReplicaCause, ReplicaError};
use crate::row_requests::compare_and_set;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Maximum wait for the members to store a change.
const SPREAD_TIMEOUT: Duration = Duration::from_secs(2);

impl Cluster {
    /// Lets entities, maps, state machines, registers and stores refuse writes, also after restarts. Workflows, sends, reminders and schedules wait.
    ///
    /// Returns the members that have not confirmed it. Once all have, backups are [final](synod_storage::ArchiveContents::is_final).
    ///
    /// # Errors
    /// The first map did not answer. Repeating the call is safe.
    #[boxed]
    pub async fn close_for_writes(&self) -> Result<Vec<PeerName>, KvError> {
        self.change_closure(ClosureEpoch::closed).await
    }

    /// Ends [`Cluster::close_for_writes`]. Returns the members that have not confirmed it. They open when they have a link.
    ///
    /// # Errors
    /// The first map did not answer. Repeating the call is safe.
    #[boxed]
    pub async fn open_for_writes(&self) -> Result<Vec<PeerName>, KvError> {
        self.change_closure(ClosureEpoch::opened).await
    }

    /// The present closure, if all members have stored it. An open node sends no message for this.
    #[doc(hidden)]
    pub async fn confirmed_closure(&self) -> Result<Option<ClosureEpoch>, KvError> {
        if !self.system().is_closed_for_writes() {
            return Ok(None);
        }
        let IdentityRow::Agreed(ClusterIdentity { closure, .. }, _) = read_or_propose(&self.local).await?
        else {
            return Ok(None);
        };
        Ok((closure.is_closed() && self.unconfirmed(closure).await?.is_empty()).then_some(closure))
    }

    async fn change_closure(
        &self,
        change: fn(ClosureEpoch) -> ClosureEpoch,
    ) -> Result<Vec<PeerName>, KvError> {
        let until = Instant::now() + DEADLINE;
        while Instant::now() < until {
            let IdentityRow::Agreed(identity, written) = read_or_propose(&self.local).await? else {
                sleep(POLL_INTERVAL).await;
                continue;
            };
            // An earlier release drops the epoch when it writes the row.
            let known = self.system().core.greetings.with(|admission| admission.closure());
            let closure = change(identity.closure.max(known));
            if closure == identity.closure {
                return self.unconfirmed(closure).await;
            }
            let changed = ClusterIdentity { closure, ..identity }.encoded();
            compare_and_set(self.map(), IDENTITY_KEY, Some(written), Some(changed), DEADLINE).await?;
        }
        Err(ReplicaError::unknown(ReplicaCause::Timeout).into())
    }

    /// Waits briefly for all members to store `closure`, and gives those that have not.
    async fn unconfirmed(&self, closure: ClosureEpoch) -> Result<Vec<PeerName>, KvError> {
        let members = self.read_view().await?.members;
        let (system, until) = (self.system(), Instant::now() + SPREAD_TIMEOUT);
        let mut missing: Vec<PeerName> =
            members.into_iter().filter(|it| it.1.state != MemberState::Removed).map(|it| it.0).collect();
        loop {
            let linked = system.core.links.member_peers();
            system.core.greetings.with(|admission| {
                missing.retain(|name| {
                    let peer = linked.iter().find(|peer| peer.name == *name);
                    let theirs = peer.and_then(|it| admission.greeting_of(it)).map(|it| it.stored_closure);
                    theirs.or((name == system.name()).then_some(admission.stored_closure)) != Some(closure)
                });
            });
            if missing.is_empty() || Instant::now() >= until {
                return Ok(missing);
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}
