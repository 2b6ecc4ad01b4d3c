//! Gives this node's state to all replicas: takes the leadership, holds commands back, and logs the state in one entry.
//!
//! Refilling the other replicas would not do, because they would apply the same log again.

use std::collections::BTreeMap;
use std::convert::identity;
use std::sync::atomic::Ordering;
use std::time::Duration;

use synod_actors::links::CLOSED_FOR_WRITES;
use synod_actors::retry::Backoff;
use synod_protocols::raft::Role;
use synod_protocols::{LogIndex, Outcome};
use tokio::time::{Instant, sleep, timeout_at};

use crate::replicated::control_entry::ControlEntry;
use crate::replicated::digests::Digests;
use crate::replicated::error::{ReplicaCause, ReplicaError};
use crate::replicated::hosting::compared_replica::{
    ComparedService, FrozenReplica, STATE_BYTES_MAX, refusal,
};
use crate::replicated::request::LeaderRequest;
use crate::replicated::routing::actor_forwarder::ActorForwarder;
use crate::replicated::routing::forward::Forward;

const TRANSFER_TIMEOUT: Duration = Duration::from_secs(5);
const BACKOFF: Backoff = Backoff::between(Duration::from_millis(20), Duration::from_millis(500));

/// Makes the leader refuse commands as busy, so that their callers try again.
struct CommandHold<'a>(&'a Digests);

/// Gives the index of the entry that has replaced the states.
pub(super) async fn adopt(service: ComparedService, until: Instant) -> Result<LogIndex, ReplicaError> {
    let (mut pauses, mut outcome) = (service.system.pauses(BACKOFF), Outcome::NotExecuted);
    // It outlasts an attempt, so that the backlog of an overloaded leader shrinks.
    let mut hold = None;
    loop {
        let attempt = timeout_at(until, attempt(&service, &mut hold)).await;
        let error = match attempt.unwrap_or(Err(ReplicaError::unknown(ReplicaCause::Timeout))) {
            Ok(index) => return Ok(index),
            Err(error) => error,
        };
        if error.outcome == Outcome::Unknown {
            outcome = Outcome::Unknown;
        }
        let pause = pauses.take();
        if !error.is_passing() || Instant::now() + pause >= until {
            return Err(ReplicaError { outcome, ..error });
        }
        sleep(pause).await;
    }
}

async fn attempt<'a>(
    service: &'a ComparedService,
    hold: &mut Option<CommandHold<'a>>,
) -> Result<LogIndex, ReplicaError> {
    let ComparedService { system, name, replica, digests } = service;
    if system.core.greetings.is_closed() {
        return Err(refusal(CLOSED_FOR_WRITES.to_owned()));
    }
    hold.take_if(|_| replica.standing().role != Role::Leader);
    take_leadership(service).await.map_err(|error| ReplicaError::not_executed(error.cause))?;
    hold.get_or_insert_with(|| CommandHold::begin(digests));
    // The commands that were under way are applied before this entry.
    replica.propose(&ControlEntry::Check).await.map_err(|error| ReplicaError::not_executed(error.cause))?;
    let FrozenReplica { index: after, state, sessions } = replica.freeze(name);
    let (node, state) = (system.name(), service.encode(state, identity).await?);
    let Some(room) = STATE_BYTES_MAX.checked_sub(state.len()) else {
        return Err(refusal(format!(
            "the state on {node} has {} bytes, and at most 8 MiB can be adopted. That node leads now, so take a backup while it does, and restore that",
            state.len()
        )));
    };
    // The remembered replies go with the state, so that a retry gets the reply that fits it.
    let sessions = Some(service.encode(sessions, identity).await?).filter(|it| it.len() <= room);
    let index = replica.propose(&ControlEntry::Adopt { after, state, sessions }).await?;
    if index != after.next() {
        return Err(ReplicaError::not_executed(ReplicaCause::Busy));
    }
    tracing::warn!(%node, service = &**name, %index, "all replicas adopt the state of this node");
    Ok(index)
}

async fn take_leadership(service: &ComparedService) -> Result<(), ReplicaError> {
    let node = service.system.name();
    let status = service.replica.status().await?;
    if status.role == Role::Leader {
        return Ok(());
    }
    if !status.voters.contains(&status.id) {
        return Err(refusal(format!("{node} has no vote in this state machine: choose a voter")));
    }
    let leader = status.leader.ok_or(ReplicaError::not_executed(ReplicaCause::NoLeader))?;
    let forwarder = ActorForwarder::new(service.system.clone(), service.name.clone(), BTreeMap::new());
    let request = LeaderRequest::Transfer(Some(status.id));
    forwarder.ask(leader, request, TRANSFER_TIMEOUT).await.map(drop)
}

impl<'a> CommandHold<'a> {
    fn begin(digests: &'a Digests) -> Self {
        digests.is_adopting.store(true, Ordering::Relaxed);
        Self(digests)
    }
}

impl Drop for CommandHold<'_> {
    fn drop(&mut self) {
        self.0.is_adopting.store(false, Ordering::Relaxed);
    }
}
