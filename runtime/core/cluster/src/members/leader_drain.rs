//! The operator's mark that keeps a member from leading. The member keeps its replicas and votes.

use synod_macros::boxed;
use synod_protocols::NodeId;
use synod_transport::PeerName;
use synod_wire::address::node_id;

use crate::kv::{Consistency, KvError};
use crate::members::fencing::row::FenceRow;
use crate::members::handle::Cluster;
use crate::members::view::{MemberState, View};

/// Why the mark was not read or changed. Repeating the call is safe.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum LeaderDrainError {
    /// No member has the name. Nothing changed.
    #[error("the cluster has no member {0}")]
    Unknown(String),
    /// All other members are down or drained. Nothing changed.
    #[error("{0} is the last running member that may lead: start or undrain another one first")]
    Last(String),
    /// The first map did not answer.
    #[error("the first map: {0}")]
    Map(#[from] KvError),
}

impl Cluster {
    /// Lets a member hand over all that it leads until [`Cluster::undrain_leaders`], also across restarts. Returns at once.
    #[doc(hidden)]
    #[boxed]
    pub async fn drain_leaders(&self, name: &str) -> Result<(), LeaderDrainError> {
        let view = self.read_view().await?;
        let node = member_id(&view, name)?;
        loop {
            let (mut fences, written) = FenceRow::read(self.map(), Consistency::Linearizable).await?;
            if !fences.row.drained.insert(node) {
                // The next plan of this node then shows the drain.
                self.local.fencing.learn(fences);
                return Ok(());
            }
            if view.present().all(|(other, _)| fences.row.drained.contains(&node_id(other))) {
                return Err(LeaderDrainError::Last(name.to_owned()));
            }
            fences.row.write(self.map(), written).await?;
        }
    }

    /// Takes [`Cluster::drain_leaders`] back.
    #[doc(hidden)]
    #[boxed]
    pub async fn undrain_leaders(&self, name: &str) -> Result<(), LeaderDrainError> {
        let node = member_id(&self.read_view().await?, name)?;
        loop {
            let (mut fences, written) = FenceRow::read(self.map(), Consistency::Linearizable).await?;
            if !fences.row.drained.remove(&node) {
                // The next plan of this node then shows the leaders that return.
                self.local.fencing.learn(fences);
                return Ok(());
            }
            fences.row.write(self.map(), written).await?;
        }
    }

    /// Whether [`Cluster::drain_leaders`] holds for a member.
    #[doc(hidden)]
    #[boxed]
    pub async fn is_drained_of_leaders(&self, name: &str) -> Result<bool, LeaderDrainError> {
        let node = member_id(&self.read_view().await?, name)?;
        let (fences, _) = FenceRow::read(self.map(), Consistency::Linearizable).await?;
        Ok(fences.row.drained.contains(&node))
    }
}

fn member_id(view: &View, name: &str) -> Result<NodeId, LeaderDrainError> {
    let is_member =
        |peer: &PeerName| view.members.get(peer).is_some_and(|it| it.state != MemberState::Removed);
    let member = PeerName::new(name).filter(is_member);
    member.map(|peer| node_id(&peer)).ok_or_else(|| LeaderDrainError::Unknown(name.to_owned()))
}
