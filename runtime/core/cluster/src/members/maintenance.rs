//! The operator's controls of self-repair.

use std::time::Duration;

use synod_macros::boxed;
use synod_transport::PeerName;
use synod_wire::address::node_id;

use crate::kv::KvError;
use crate::members::handle::Cluster;
use crate::members::repair::row::{MemberReplacement, RepairRow};
use crate::members::view::View;
use crate::node::KV;

/// For how long the leaders of groups act on a replacement that is not requested again.
const REPLACEMENT_LIFETIME_MS: u64 = 600_000;

impl Cluster {
    /// Sets how long a member has to be down before other members get its votes and shards. Default 10 minutes, minimum 1 second.
    ///
    /// Call it on every node after each start. The value on the leader of the first map counts.
    pub fn set_repair_delay(&self, delay: Duration) {
        *self.local.repair.delay.lock() = delay.max(Duration::from_secs(1));
    }

    /// Keeps the whole cluster from beginning repairs until [`Cluster::resume_repair`], also across restarts.
    ///
    /// # Errors
    /// [`KvError`]. Repeating the call is safe.
    #[boxed]
    pub async fn suspend_repair(&self) -> Result<(), KvError> {
        RepairRow::amend(self.map(), &|row| row.is_suspended = true).await?;
        tracing::info!(node = %self.system().name(), "self-repair is suspended");
        Ok(())
    }

    /// Ends [`Cluster::suspend_repair`]. The time for which a member was down meanwhile counts.
    ///
    /// # Errors
    /// [`KvError`]. Repeating the call is safe.
    #[boxed]
    pub async fn resume_repair(&self) -> Result<(), KvError> {
        RepairRow::amend(self.map(), &|row| row.is_suspended = false).await?;
        tracing::info!(node = %self.system().name(), "self-repair is resumed");
        Ok(())
    }

    /// Makes the present number of votes the wanted one, in the first map, all named groups and the program's services.
    #[doc(hidden)]
    #[boxed]
    pub async fn accept_fewer_voters(&self) -> Result<(), KvError> {
        RepairRow::amend(self.map(), &|row| row.vacancies.clear()).await.map(drop)
    }

    /// Lets `new` get the votes that the member `old` gives up. Says whether the first map has fewer votes than it should.
    #[doc(hidden)]
    pub async fn name_successor(&self, view: &View, old: &PeerName, new: &PeerName) -> Result<bool, KvError> {
        let (incarnation, now_ms) = (view.members[old].incarnation, self.local.wall_ms());
        let (old, new, until_ms) =
            (node_id(old), node_id(new), now_ms.saturating_add(REPLACEMENT_LIFETIME_MS));
        let name = |row: &mut RepairRow| {
            row.replacements.retain(|it| it.holds(view, now_ms) && (it.old != old || it.new == new));
            if row.replacements.iter().all(|it| it.old != old) {
                row.replacements.push(MemberReplacement { old, new, incarnation, until_ms });
            }
        };
        Ok(RepairRow::amend(self.map(), &name).await?.vacancies(KV).is_some())
    }
}
