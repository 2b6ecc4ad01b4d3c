//! Finishes an upgrade: raises the format level once all members read the new formats.
//!
//! The level is part of the cluster's identity row. Greetings spread it, and each node stores it in its directory.

use std::time::Duration;

use synod_actors::actor::ActorSystem;
use synod_actors::links::{ClusterIdentity, FormatLevel};
use synod_macros::boxed;
use synod_transport::PeerName;
use tokio::time::{Instant, sleep, timeout};

use crate::kv::{Consistency, KvError};
use crate::members::handle::Cluster;
use crate::members::labels::write_level;
use crate::members::tasks::identification::{
    FOUNDING_RELEASE_KEY, IDENTITY_KEY, IdentityRow, read_or_propose,
};
use crate::members::view::MemberState;
use crate::node::Node;
use crate::replicated::DEADLINE;
use crate::row_requests::compare_and_set;

const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Maximum wait for the members to confirm the new level.
const SPREAD_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause after a failed write of the level.
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// Why an upgrade was not finished. Repeating the call is safe.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum UpgradeError {
    /// A member cannot read the new formats. Nothing changed.
    #[error("cannot finish the upgrade, because {0} runs an earlier version: upgrade it first")]
    Outdated(PeerName),
    /// A member's version is unknown. Nothing changed.
    #[error(
        "cannot finish the upgrade, because {0} is not reachable: start it, or remove it from the cluster"
    )]
    Unreachable(PeerName),
    /// The node has no place for the decision.
    #[error("cannot store that the upgrade is finished: {0}")]
    NotStored(String),
    /// The first map did not take the change.
    #[error("the first map: {0}")]
    Map(#[from] KvError),
}

impl Node {
    /// Lets the cluster write the formats of this version, as `synod upgrade finish` does. **Earlier versions are refused from then on.**
    ///
    /// All members have to be up and upgraded. If you host entities without a [`Cluster`], call it on each host.
    ///
    /// # Errors
    /// [`UpgradeError`].
    #[boxed]
    pub async fn finish_upgrade(&self) -> Result<(), UpgradeError> {
        let (system, greetings) = (self.system(), &self.system().core.greetings);
        if let Ok(cluster) = self.cluster() {
            cluster.raise_level().await?;
        } else if greetings.level() < FormatLevel::LATEST {
            let hosts = greetings.with(|admission| admission.fixed_hosts.clone());
            if hosts.is_empty() {
                return Err(UpgradeError::NotStored(
                    "this node has no cluster and hosts no entities".to_owned(),
                ));
            }
            check_upgraded(system, hosts)?;
            let stored = store_level(system, FormatLevel::LATEST).await;
            stored.map_err(|error| UpgradeError::NotStored(error.to_string()))?;
            greetings.with(|admission| admission.raise_level(FormatLevel::LATEST));
        }
        Ok(())
    }

    /// The fixes that wait for [`Node::finish_upgrade`], in words. Empty once this node knows that the upgrade is finished.
    #[must_use]
    pub fn fixes_awaiting_upgrade(&self) -> Vec<&'static str> {
        self.system().core.greetings.level().waiting_fixes()
    }
}

impl Cluster {
    /// Whether the cluster, or the one whose backup it continues, was founded by release 0.4.0 or an earlier one.
    ///
    /// `None` if the cluster has no identity yet. A finished upgrade does not change the answer.
    ///
    /// # Errors
    /// [`KvError`] without a majority.
    #[doc(hidden)]
    #[boxed]
    pub async fn is_from_earlier_release(&self) -> Result<Option<bool>, KvError> {
        let until = Instant::now() + DEADLINE;
        while matches!(read_or_propose(&self.local).await?, IdentityRow::Missing) {
            if Instant::now() >= until {
                return Ok(None);
            }
            sleep(POLL_INTERVAL).await;
        }
        let row = self.map().get(FOUNDING_RELEASE_KEY, Consistency::Linearizable).await?;
        Ok(Some(row.value.is_none()))
    }

    /// Whether the data may be of release 0.1.1, which did not mark the shards that have had a leader.
    /// The answer is `false` once the next upgrade is finished.
    #[doc(hidden)]
    pub fn may_have_unmarked_shards(&self) -> bool {
        let greetings = &self.system().core.greetings;
        greetings.level() <= FormatLevel::BASE && greetings.with(|it| it.row_level == FormatLevel::ZERO)
    }

    /// Completes when this node has the cluster's format level.
    #[doc(hidden)]
    pub async fn learn_level(&self) {
        while self.system().core.greetings.level() < FormatLevel::BASE {
            if !matches!(read_or_propose(&self.local).await, Ok(IdentityRow::Agreed(..))) {
                sleep(POLL_INTERVAL).await;
            }
        }
    }

    async fn raise_level(&self) -> Result<(), UpgradeError> {
        let until = Instant::now() + DEADLINE;
        loop {
            let row = read_or_propose(&self.local).await?;
            if matches!(&row, IdentityRow::Agreed(identity, _) if identity.level >= FormatLevel::LATEST) {
                break;
            }
            let mut members = self.read_view().await?.members;
            members.retain(|_, member| member.state != MemberState::Removed);
            // A voter has no row until its first start with a cluster.
            let core = self.local.core().founders();
            check_upgraded(
                self.system(),
                members.into_keys().chain(core.voters).chain(core.witnesses).collect(),
            )?;
            match row {
                IdentityRow::Agreed(identity, written) => {
                    let raised = ClusterIdentity { level: FormatLevel::LATEST, ..identity }.encoded();
                    compare_and_set(self.map(), IDENTITY_KEY, Some(written), Some(raised), DEADLINE).await?;
                }
                IdentityRow::Missing if Instant::now() < until => sleep(POLL_INTERVAL).await,
                IdentityRow::Missing => {
                    return Err(UpgradeError::NotStored("the cluster has no identity yet".to_owned()));
                }
            }
        }
        // A member that is late learns the level from its next greeting.
        let _late = timeout(SPREAD_TIMEOUT, until_level_is_spread(self.system())).await;
        Ok(())
    }
}

/// Shares the format level with the other hosts of entities, for a node without a cluster. The future stores it.
pub fn share_level(system: &ActorSystem, hosts: Vec<PeerName>) -> impl Future<Output = ()> + use<> {
    let (system, mut stored) = (system.clone(), system.core.greetings.level());
    system.core.greetings.with(|admission| {
        admission.fixed_hosts = hosts;
        admission.follow_fixed_hosts();
    });
    system.core.greet_all();
    async move {
        let mut changes = system.core.greetings.changes();
        while stored < FormatLevel::LATEST {
            let level = system.core.greetings.level();
            if level == stored {
                // The sender lives as long as `system`.
                let _ = changes.changed().await;
            } else if store_level(&system, level).await.is_ok() {
                stored = level;
            } else {
                sleep(RETRY_DELAY).await;
            }
        }
    }
}

/// Checks `members`, and the linked nodes, which may be about to join.
fn check_upgraded(system: &ActorSystem, members: Vec<PeerName>) -> Result<(), UpgradeError> {
    let linked = system.core.links.member_peers();
    for name in members.into_iter().chain(linked.iter().map(|peer| peer.name.clone())) {
        match system.core.greetings.with(|admission| admission.level_read_by(&name, &linked)) {
            None => return Err(UpgradeError::Unreachable(name)),
            Some(level) if level < FormatLevel::LATEST => return Err(UpgradeError::Outdated(name)),
            Some(_) => {}
        }
    }
    Ok(())
}

async fn until_level_is_spread(system: &ActorSystem) {
    let is_behind = || {
        let linked = system.core.links.member_peers();
        system.core.greetings.with(|admission| {
            let mut greetings = linked.iter().filter_map(|peer| admission.greeting_of(peer));
            greetings.any(|theirs| theirs.version > 0 && theirs.level < FormatLevel::LATEST)
        })
    };
    while is_behind() {
        sleep(POLL_INTERVAL).await;
    }
}

async fn store_level(system: &ActorSystem, level: FormatLevel) -> std::io::Result<()> {
    system.env().on_disk("identity", move |disk| write_level(disk, level)).await.map(drop)
}
