//! Gives this node's state to all replicas: takes the leadership, holds commands back, and logs the state in one entry.
//!
//! Refilling the other replicas would not do, because they would apply the same log again.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use synod_protocols::raft::Role;
use synod_protocols::{LogIndex, Outcome};
use tokio::time::{Instant, sleep, timeout_at};

use crate::cluster::CLOSED_FOR_WRITES;
use crate::driver::Frozen;
use crate::retry::Backoff;
use crate::services::replicated::control_entry::ControlEntry;
use crate::services::replicated::digests::Digests;
use crate::services::replicated::error::{ReplicaCause, ReplicaError};
use crate::services::replicated::hosting::compared_replica::{ComparedService, FrozenReplica};
use crate::services::replicated::request::LeaderRequest;
use crate::services::replicated::routing::actor_forwarder::ActorForwarder;
use crate::services::replicated::routing::forward::Forward;

/// What an entry of Raft holds by default, less room for the rest of the entry.
const STATE_BYTES_MAX: usize = (8 << 20) - 256;
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(5);
const BACKOFF: Backoff = Backoff::between(Duration::from_millis(20), Duration::from_millis(500));

/// Makes the leader refuse commands as busy, so that their callers try again.
struct CommandHold<'a>(&'a Digests);

/// Gives the index of the entry that has replaced the states.
pub(super) async fn adopt(service: ComparedService, until: Instant) -> Result<LogIndex, ReplicaError> {
    if !service.system.may_write_level_4() {
        return Err(refusal("an upgrade is not finished: run `synod upgrade finish` first".to_owned()));
    }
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

pub(super) const fn refusal(reason: String) -> ReplicaError {
    ReplicaError::not_executed(ReplicaCause::Forbidden(reason))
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
    let frozen = replica.freeze(name);
    let after = frozen.index;
    let entry = service.on_worker(move || entry_of(frozen)).await;
    let entry = entry.unwrap_or_else(|| Err(io::Error::other("its encoding failed")));
    let node = system.name();
    let entry = entry.map_err(|error| refusal(format!("the state on {node} cannot be adopted: {error}")))?;
    let index = replica.propose(&entry).await?;
    if index != after.next() {
        return Err(ReplicaError::not_executed(ReplicaCause::Busy));
    }
    tracing::warn!(%node, service = &**name, %index, "all replicas adopt the state of this node");
    Ok(index)
}

async fn take_leadership(service: &ComparedService) -> Result<(), ReplicaError> {
    let node = service.system.name();
    if service.replica.standing().has_stopped {
        return Err(refusal(format!("the replica on {node} has stopped: see `synod status`")));
    }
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

/// The remembered replies go with the state, so that a retry gets the reply that fits it.
fn entry_of(frozen: FrozenReplica) -> io::Result<ControlEntry> {
    let state = encoded(frozen.state)?;
    let Some(room) = STATE_BYTES_MAX.checked_sub(state.len()) else {
        return Err(io::Error::other(format!(
            "it has {} bytes, and the limit is 8 MiB. That node leads now, so take a backup while it does, and restore that",
            state.len()
        )));
    };
    let sessions = Some(encoded(frozen.sessions)?).filter(|sessions| sessions.len() <= room);
    Ok(ControlEntry::Adopt { after: frozen.index, state, sessions })
}

fn encoded(frozen: Frozen) -> io::Result<Bytes> {
    let mut bytes = Vec::new();
    frozen.write_to(&mut bytes)?;
    Ok(bytes.into())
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
