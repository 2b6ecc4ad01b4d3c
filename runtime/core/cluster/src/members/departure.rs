//! Removes members for good. A running one first hands its duties to others.

use std::collections::BTreeSet;
use std::time::Duration;

use synod_macros::boxed;
use synod_transport::PeerName;
use synod_wire::address::node_id;
use tokio::time::{Instant, sleep};

use crate::kv::{Consistency, KvError};
use crate::members::handle::Cluster;
use crate::members::rows;
use crate::members::status::ClusterStatus;
use crate::members::view::{ClusterMember, MemberState, View};

/// How long a drain waits for members that are joining.
const JOIN_TIMEOUT: Duration = Duration::from_secs(1);

/// Why a member does not leave.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DepartureError {
    /// No member has the name. Nothing changed.
    #[error("the cluster has no member {0}")]
    Unknown(String),
    /// It runs, and may hold data that nobody else has. Nothing changed.
    #[error("{0} runs: drain it, or stop it and wait until it is down")]
    Running(PeerName),
    /// It is down and cannot give its duties away, or the voters would have no majority without it. Nothing changed.
    #[error("{0} is down: remove it, or start it first. If it runs, mend its links or its disk")]
    Down(PeerName),
    /// Nobody would be left. Nothing changed.
    #[error("{0} is the last member that runs")]
    Last(PeerName),
    /// The first map did not take the change.
    #[error("the first map: {0}")]
    Map(#[from] KvError),
}

impl Cluster {
    /// Lets a running member leave. It gives its duties to others, and then ends. Gives the member as it is now; asking again does no harm.
    ///
    /// # Errors
    /// [`DepartureError`].
    #[boxed]
    pub async fn drain(&self, name: &str) -> Result<ClusterMember, DepartureError> {
        let view = self.settled_view().await?;
        let alone = |name: &PeerName| {
            let runs = |(other, member): (&PeerName, &ClusterMember)| {
                other != name && member.state == MemberState::Up
            };
            !view.members.iter().any(runs)
        };
        let (mut status, unfit) = (self.status().await, self.local.fencing.unfit());
        // The others could not rely on a member that is fenced or cannot store.
        for (other, member) in &mut status.view.members {
            if other.as_str() != name && unfit.contains(&node_id(other)) {
                member.state = MemberState::Down;
            }
        }
        self.change(name, |name, state| match state {
            MemberState::Joining | MemberState::Up if alone(name) => Err(DepartureError::Last(name.clone())),
            MemberState::Joining | MemberState::Up => match needed_without(name, &status) {
                Some(down) => Err(DepartureError::Down(down.clone())),
                None => Ok(Some(MemberState::Leaving)),
            },
            MemberState::Leaving | MemberState::Removed => Ok(None),
            MemberState::Down => Err(DepartureError::Down(name.clone())),
        })
        .await
    }

    /// Calls a drain off. The member keeps what it has not given away yet, and takes shards again. Gives the member as it is now.
    ///
    /// # Errors
    /// [`DepartureError`].
    #[boxed]
    pub async fn cancel_drain(&self, name: &str) -> Result<ClusterMember, DepartureError> {
        self.change(name, |_, state| Ok((state == MemberState::Leaving).then_some(MemberState::Up))).await
    }

    /// Strikes off a member that is down. If it is started again, it joins again, unless it is a node of an `App`. Gives the member as it is now; asking again does no harm.
    ///
    /// # Errors
    /// [`DepartureError`].
    #[boxed]
    pub async fn remove(&self, name: &str) -> Result<ClusterMember, DepartureError> {
        // Of two members neither takes the other down, so there the operator's word decides.
        let is_unreached = |name: &PeerName| {
            let reported = self.local.unreachable().remove(self.local.system.name()).unwrap_or_default();
            self.view().present().count() <= 2 && reported.contains(name)
        };
        self.change(name, |name, state| match state {
            MemberState::Joining | MemberState::Up | MemberState::Leaving => {
                let running = || DepartureError::Running(name.clone());
                is_unreached(name).then_some(Some(MemberState::Removed)).ok_or_else(running)
            }
            MemberState::Down => Ok(Some(MemberState::Removed)),
            MemberState::Removed => Ok(None),
        })
        .await
    }

    /// The leader's view, after a short wait for members that are joining. They can take the votes of one that leaves.
    async fn settled_view(&self) -> Result<View, KvError> {
        let until = Instant::now() + JOIN_TIMEOUT;
        loop {
            let view = rows::read(self.map(), Consistency::Linearizable).await?;
            if Instant::now() >= until
                || view.members.values().all(|member| member.state != MemberState::Joining)
            {
                return Ok(view);
            }
            sleep(JOIN_TIMEOUT / 10).await;
        }
    }

    async fn change(
        &self,
        name: &str,
        next: impl Fn(&PeerName, MemberState) -> Result<Option<MemberState>, DepartureError>,
    ) -> Result<ClusterMember, DepartureError> {
        let unknown = || DepartureError::Unknown(name.to_owned());
        let name = PeerName::new(name).ok_or_else(unknown)?;
        loop {
            let (member, index) = rows::find(self.map(), &name).await?.ok_or_else(unknown)?;
            let Some(state) = next(&name, member.state)? else { return Ok(member) };
            let changed = ClusterMember { state, since_ms: self.local.wall_ms(), ..member };
            if rows::write(self.map(), &name, &changed, Some(index)).await? {
                return Ok(changed);
            }
        }
    }
}

/// A voter that is down and that the others need for a majority once `leaving` has gone, with nobody to take its place.
fn needed_without<'a>(leaving: &PeerName, status: &'a ClusterStatus) -> Option<&'a PeerName> {
    let electors: BTreeSet<&PeerName> = status.voters.iter().chain(&status.witnesses).collect();
    let state = |name: &PeerName| status.view.members.get(name).map(|member| member.state);
    let is_spare = |name: &PeerName| !electors.contains(name) && state(name) == Some(MemberState::Up);
    if !electors.contains(leaving) || status.view.members.keys().any(is_spare) {
        return None;
    }
    let down: Vec<&PeerName> =
        electors.iter().copied().filter(|name| state(name) == Some(MemberState::Down)).collect();
    down.first().copied().filter(|_| 2 * down.len() >= electors.len() - 1)
}
