//! The task that hashes a replica's state at each check, and at the leader writes the checks.
//!
//! A leader checks only if the log has grown or a replica has asked, so an idle group can sleep.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use synod_actors::actor::SpawnError;
use synod_macros::boxed;
use synod_protocols::raft::Role;
use synod_protocols::{LogIndex, NodeId};
use tokio::time::sleep;

use crate::replicated::audience::Audience;
use crate::replicated::control_entry::{ControlEntry, LeaderDigest};
use crate::replicated::digests::StateCopy;
use crate::replicated::hosting::compared_replica::ComparedService;
use crate::replicated::hosting::comparison_server::{request_check, start_server};
use crate::replicated::proof::Proof;
use crate::replicated::request::LeaderRequest;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// A replica answers nothing until its replay is compared, so it looks more often then.
const REPLAY_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Pause after a suspended leader has handed over. If all replicas are suspended, the leadership circles at this pace.
const HANDOVER_PAUSE: Duration = Duration::from_secs(2);

struct StateComparer {
    service: ComparedService,
    /// Up to this index, the log has no command that this node's last check lacked.
    checked: LogIndex,
    /// The number of handovers so far. Each goes to another voter, because that one may be suspended too.
    handovers: usize,
}

/// Compares the replica with the others for as long as it runs.
#[boxed]
pub(crate) async fn start_comparison(service: ComparedService) -> Result<(), SpawnError> {
    let server = start_server(service.clone()).await?;
    let (system, replica) = (service.system.clone(), service.replica.clone());
    let comparer = StateComparer { service, checked: LogIndex::ZERO, handovers: 0 };
    system.core.run(0, async move {
        tokio::select! {
            biased;
            () = replica.stopped() => {}
            () = comparer.run() => {}
        }
        // The server would keep the state of a removed replica in memory. For one that has failed, it gives the cause.
        if replica.stop().is_none() {
            server.stop();
        }
    });
    Ok(())
}

impl StateComparer {
    async fn run(mut self) {
        self.compare_replay().await;
        loop {
            sleep(POLL_INTERVAL).await;
            self.hash_copy().await;
            // Its digests would blame the replicas that are right.
            if self.service.digests.suspension().is_some() {
                self.hand_over().await;
                continue;
            }
            self.ask_for_check().await;
            if self.is_check_due() {
                self.check().await;
            }
        }
    }

    /// Waits until the replica has applied the log that it had at its start, and compares the last check there.
    async fn compare_replay(&self) {
        let ComparedService { replica, digests, .. } = &self.service;
        let mut end = LogIndex(u64::MAX);
        loop {
            // A leader may replace the last entries by fewer.
            end = replica.status().await.map_or(end, |status| end.min(status.last_index));
            if replica.applied() >= end {
                break;
            }
            sleep(REPLAY_POLL_INTERVAL).await;
        }
        self.hash_copy().await;
        digests.end_replay();
    }

    /// Gives the leadership away, unless the others are adopting this replica's state.
    async fn hand_over(&mut self) -> Option<()> {
        let ComparedService { replica, digests, .. } = &self.service;
        let status = replica.status().await.ok()?;
        if status.role != Role::Leader || digests.is_adopting() {
            return None;
        }
        let may_lead = |id: &&NodeId| {
            **id != status.id && status.membership.member(**id).is_some_and(|it| it.duty.holds_data())
        };
        let others = Vec::from_iter(status.voters.iter().filter(may_lead));
        let successor = *others[self.handovers.checked_rem(others.len())?];
        self.handovers += 1;
        replica.answer(Audience::Members, LeaderRequest::Transfer(Some(successor))).await.ok()?;
        sleep(HANDOVER_PAUSE).await;
        Some(())
    }

    /// Gives the index of the check and the digest, if a copy was waiting.
    async fn hash_copy(&self) -> Option<(LogIndex, u64)> {
        let ComparedService { system, digests, .. } = &self.service;
        let StateCopy { index, state, cost } = digests.take_copy()?;
        let (clock, own) = (system.env().clock.clone(), digests.clone());
        let begun = clock.now();
        let hash = move |bytes: Bytes| (Some(own.encoding.digest(&bytes)), clock.now().since(begun));
        let (digest, hash_cost) = self.service.encode(state, hash).await.unwrap_or_default();
        digests.set_own(index, digest, cost + hash_cost);
        Some((index, digest?))
    }

    async fn ask_for_check(&self) {
        let ComparedService { replica, digests, .. } = &self.service;
        let Some(leader) = replica.standing().leader else { return };
        if digests.take_need_of_check() && request_check(&self.service, leader).await.is_none() {
            digests.miss_check();
        }
    }

    /// An election also lets the log grow.
    fn is_check_due(&self) -> bool {
        let ComparedService { replica, digests, .. } = &self.service;
        let is_wanted = replica.applied() > self.checked || digests.is_requested.load(Ordering::Relaxed);
        is_wanted && replica.standing().role == Role::Leader && digests.may_check()
    }

    /// After a failure the check stays due.
    async fn check(&mut self) -> Option<()> {
        let ComparedService { system, replica, digests, .. } = &self.service;
        // A new leader first ends its replay, and compares the last check that it finds there.
        replica.answer(Audience::Members, LeaderRequest::ReadIndex(Proof::Either)).await.ok()?;
        digests.may_check().then_some(())?;
        digests.is_requested.store(false, Ordering::Relaxed);
        self.checked = LogIndex::ZERO;
        let check = replica.propose(&ControlEntry::Check).await.ok()?;
        let Some((index, digest)) = self.hash_copy().await else {
            self.checked = check;
            return None;
        };
        let own =
            LeaderDigest { index, node: system.name().to_string(), schema: digests.encoding.hash, digest };
        let verify = replica.propose(&ControlEntry::Verify(own)).await.ok()?;
        self.checked = if verify == index.next() { verify } else { index };
        Some(())
    }
}
