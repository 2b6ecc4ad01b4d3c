//! The task that hashes a replica's state at each check, and at the leader writes the checks.
//!
//! A leader checks only if the log has grown or a replica has asked, so an idle group can sleep.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use synod_macros::boxed;
use synod_protocols::LogIndex;
use synod_protocols::raft::Role;
use tokio::time::sleep;

use crate::actor::SpawnError;
use crate::services::replicated::audience::Audience;
use crate::services::replicated::control_entry::{ControlEntry, LeaderDigest};
use crate::services::replicated::digests::StateCopy;
use crate::services::replicated::hosting::compared_replica::ComparedService;
use crate::services::replicated::hosting::comparison_server::{request_check, start_server};
use crate::services::replicated::proof::Proof;
use crate::services::replicated::request::LeaderRequest;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

struct StateComparer {
    service: ComparedService,
    /// Up to this index, the log has no command that this node's last check lacked.
    checked: LogIndex,
}

/// Compares the replica with the others for as long as it runs.
#[boxed]
pub(crate) async fn start_comparison(service: ComparedService) -> Result<(), SpawnError> {
    let server = start_server(service.clone()).await?;
    let (system, replica) = (service.system.clone(), service.replica.clone());
    let comparer = StateComparer { service, checked: LogIndex::ZERO };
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
        loop {
            sleep(POLL_INTERVAL).await;
            self.hash_copy().await;
            if !self.service.system.may_write_level_4() {
                continue;
            }
            self.ask_for_check().await;
            if self.is_check_due() {
                self.check().await;
            }
        }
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
