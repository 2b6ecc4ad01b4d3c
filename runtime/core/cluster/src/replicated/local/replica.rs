//! One replica as its own node asks it: one attempt, no forwarding, no retry.
//!
//! Serves the handles of its node and, through whoever receives for it, those of others.

use std::sync::Arc;

use bytes::Bytes;
use synod_actors::links::CLOSED_FOR_WRITES;
use synod_protocols::raft::{Command, Raft, Reply, Role, Status};
use synod_protocols::{LogIndex, Protocol};
use synod_storage::{SnapshotFault, SnapshotReader};
use synod_wire::address::MachineId;

use crate::driver::DriverHandle;
use crate::replicated::audience::Audience;
use crate::replicated::error::{ReplicaCause, ReplicaError};
use crate::replicated::leader_status::LeaderStatus;
use crate::replicated::local::shared::SharedReplica;
use crate::replicated::membership::unfit::Unfit;
use crate::replicated::payload;
use crate::replicated::payload::unpack;
use crate::replicated::program_checks::Suspension;
use crate::replicated::proof::Proof;
use crate::replicated::request::{Ask, Execute, Executed, LeaderReply, LeaderRequest};
use crate::state_machine::{Objection, StateMachine};

/// The replica of a service on this node; clones are the same replica.
pub struct Replica<S> {
    driver: DriverHandle<Raft>,
    machine: MachineId,
    #[doc(hidden)]
    pub shared: Arc<SharedReplica<S>>,
}

impl<S: StateMachine> Replica<S> {
    pub(crate) fn new(driver: DriverHandle<Raft>, machine: MachineId, shared: Arc<SharedReplica<S>>) -> Self {
        Self { driver, machine, shared }
    }

    /// Answers a request, if this node leads. A command is answered when it has taken effect.
    ///
    /// # Errors
    /// [`ReplicaError`].
    pub async fn answer(
        &self,
        from: Audience,
        request: LeaderRequest,
    ) -> Result<LeaderReply<(S::Answer, LogIndex)>, ReplicaError> {
        let unsupported = ReplicaError::not_executed(ReplicaCause::Unsupported);
        if matches!(request, LeaderRequest::Execute(_) | LeaderRequest::Query(_))
            && let Some(suspension) = self.shared.suspension()
        {
            return Err(self.suspended(suspension));
        }
        let mut query = None;
        let was_closed = self.is_closed();
        let command = match request {
            LeaderRequest::Execute(Execute { session, payload, is_shedding }) => {
                if is_shedding {
                    self.shared.note_overload();
                }
                admit::<S>(from, &payload)?;
                if from == Audience::Clients {
                    self.check_client(&payload).await?;
                }
                if was_closed && !payload::body(&payload).is_some_and(S::passes_write_closure) {
                    return Err(objected(Objection::Forbidden(CLOSED_FOR_WRITES.to_owned())));
                }
                if self.shared.digests.as_ref().is_some_and(|digests| digests.is_adopting()) {
                    return Err(ReplicaError::not_executed(ReplicaCause::Busy));
                }
                Command::Propose { session, payload }
            }
            LeaderRequest::Query(Ask { payload, proof }) => {
                query = Some(unpack::<S::Query>(&payload).ok_or(unsupported)?);
                proof.command()
            }
            // Who the members are and who leads is the members' business, never a client's.
            LeaderRequest::Change(_) | LeaderRequest::Transfer(_) if from == Audience::Clients => {
                return Err(unsupported);
            }
            LeaderRequest::Change(change) => match change.listed_twice() {
                Some(node) => {
                    return Err(ReplicaError::not_executed(ReplicaCause::Members(Unfit::ListedTwice(node))));
                }
                None => change.command(),
            },
            LeaderRequest::Transfer(to) => Command::Transfer { to },
            LeaderRequest::ReadIndex(proof) => proof.command(),
        };
        match (self.command(command).await?, query) {
            // The final backup may lack it. A command that passes the closure gets its answer at the next attempt.
            (Reply::Applied { .. }, _) if !was_closed && self.is_closed() => {
                Err(ReplicaError::unknown(ReplicaCause::Busy))
            }
            (Reply::Applied { index, result, .. }, _) => Ok(LeaderReply::Executed(Executed {
                index,
                result,
                is_overloaded: self.shared.is_overloaded(),
            })),
            (Reply::ReadReady { .. }, Some(query)) => {
                let answered = self.shared.ask(query).await;
                let stopped = |_query| ReplicaError::not_executed(ReplicaCause::Stopped);
                answered.map(LeaderReply::Queried).map_err(stopped)
            }
            (Reply::ReadReady { index } | Reply::MembersChanged { index }, _) => {
                Ok(LeaderReply::Index(index))
            }
            (Reply::Transferred { to }, _) => Ok(LeaderReply::Leader(to)),
            (reply, _) => Err(unexpected(&reply)),
        }
    }

    /// Executes a command that this process has encoded, and that passes a closure for writes. It is not decoded to admit it.
    #[doc(hidden)]
    pub async fn execute_own(&self, payload: Bytes) -> Result<Bytes, ReplicaError> {
        debug_assert!(admit::<S>(Audience::Members, &payload).is_ok(), "a version reads what it encodes");
        payload::body(&payload).ok_or_else(|| objected(Objection::Unreadable))?;
        match self.command(Command::Propose { session: None, payload }).await? {
            Reply::Applied { result, .. } => Ok(result),
            reply => Err(unexpected(&reply)),
        }
    }

    /// Logs a control entry, and gives its index once it is applied.
    pub(crate) async fn propose_control(&self, payload: Bytes) -> Result<LogIndex, ReplicaError> {
        match self.command(Command::Propose { session: None, payload }).await? {
            Reply::Applied { index, .. } => Ok(index),
            reply => Err(unexpected(&reply)),
        }
    }

    /// The caller's own program may be sound, so it is sent on to the leader, or tries again.
    fn suspended(&self, suspension: Suspension) -> ReplicaError {
        let LeaderStatus { role, leader, has_stopped, .. } = self.shared.standing().get();
        if has_stopped || matches!(suspension, Suspension::Refused(_)) {
            ReplicaError::not_executed(ReplicaCause::Stopped)
        } else if role == Role::Leader {
            suspension.into_error()
        } else {
            // Only a request wakes a group that sleeps without a leader.
            self.wake();
            ReplicaError::not_executed(ReplicaCause::NotLeader { leader })
        }
    }

    fn is_closed(&self) -> bool {
        self.shared.greetings.get().is_some_and(|it| it.is_closed())
    }

    /// Refuses a client's command that the present state forbids.
    async fn check_client(&self, payload: &[u8]) -> Result<(), ReplicaError> {
        let Some((query, decide)) = payload::body(payload).and_then(S::client_check) else { return Ok(()) };
        let current = self.command(Proof::Either.command()).await;
        current.map_err(|error| ReplicaError::not_executed(error.cause))?;
        let answered = self.shared.ask(query).await;
        let (answer, _) = answered.map_err(|_query| ReplicaError::not_executed(ReplicaCause::Stopped))?;
        decide(answer).map_err(objected)
    }

    /// Answers from the state as it is, even if it holds half a change.
    pub(crate) fn ask_stale(&self, query: S::Query) -> (S::Answer, LogIndex) {
        let state = self.shared.state();
        (state.application.machine.query(query), state.application.applied)
    }

    /// How this replica stands.
    ///
    /// # Errors
    /// [`ReplicaError`].
    pub async fn status(&self) -> Result<Status, ReplicaError> {
        match self.command(Command::Status).await? {
            Reply::Status(status) => Ok(*status),
            reply => Err(unexpected(&reply)),
        }
    }

    /// Lets this replica look for a leader, if it sleeps.
    #[doc(hidden)]
    pub fn wake(&self) {
        self.driver.tell(self.machine, Command::Wake);
    }

    /// Advances the log time, if this replica leads. Only for a simulation.
    #[doc(hidden)]
    pub fn skip_time(&self, span: std::time::Duration) {
        self.driver.tell(self.machine, Command::SkipTime(span));
    }

    pub(crate) async fn snapshot(&self) -> Result<LogIndex, ReplicaError> {
        match self.command(Command::Snapshot).await {
            Ok(Reply::SnapshotTaken { index }) => Ok(index),
            Ok(reply) => Err(unexpected(&reply)),
            Err(error) if self.driver.lacks_room_for_snapshot(self.machine) => {
                Err(ReplicaError { cause: ReplicaCause::NoSpace, ..error })
            }
            Err(error) => Err(error),
        }
    }

    /// Drops all entries that the newest snapshot covers, also those that are kept for slow members.
    #[doc(hidden)]
    pub fn compact_log(&self) {
        self.driver.free_space(self.machine);
    }

    /// Drops the entries up to `index`, which the newest snapshot covers. It first waits a while for continuous backups to save them.
    #[doc(hidden)]
    pub async fn purge_log(&self, index: LogIndex) {
        match &self.shared.pin {
            Some(pin) if pin.purge(index).await => self.driver.purge_log(self.machine),
            Some(_) | None => self.compact_log(),
        }
    }

    /// Lets the machine learn that a pin has moved.
    pub(crate) fn move_pin(&self) {
        self.driver.retain_log(self.machine);
    }

    /// Takes no further entries, as with a full disk. Repeat it from time to time.
    #[doc(hidden)]
    pub fn refuse_entries(&self) {
        self.driver.deny_space(self.machine);
    }

    #[doc(hidden)]
    pub fn accept_entries(&self) {
        self.driver.allow_space(self.machine);
    }

    /// Opens the newest snapshot of this replica.
    pub(crate) async fn read_snapshot(&self) -> Result<SnapshotReader, SnapshotFault> {
        self.driver.read_snapshot(self.machine).await
    }

    async fn command(&self, command: Command) -> Result<Reply, ReplicaError> {
        let size = Raft::payload_bytes(&command);
        match self.driver.command(self.machine, command, size).await? {
            Reply::Refused(refusal) => Err(ReplicaError::refused(refusal, size)),
            reply => Ok(reply),
        }
    }
}

impl<S> Clone for Replica<S> {
    fn clone(&self) -> Self {
        Self { driver: self.driver.clone(), machine: self.machine, shared: Arc::clone(&self.shared) }
    }
}

/// Whether a command may stand in the log.
fn admit<S: StateMachine>(from: Audience, payload: &[u8]) -> Result<(), ReplicaError> {
    let admit = |command| match from {
        Audience::Members => S::admit(command),
        Audience::Clients => S::admit(command).and_then(|()| S::admit_of_client(command)),
    };
    let admitted = payload::body(payload).map_or(Err(Objection::Unreadable), admit);
    admitted.map_err(objected)
}

fn objected(objection: Objection) -> ReplicaError {
    ReplicaError::not_executed(match objection {
        Objection::Unreadable => ReplicaCause::Unsupported,
        Objection::Forbidden(rule) => ReplicaCause::Forbidden(rule),
    })
}

/// The machine broke its contract; what it did is not known.
fn unexpected(reply: &Reply) -> ReplicaError {
    debug_assert!(false, "a reply of another kind than the command: {reply:?}");
    tracing::error!(?reply, "a reply of another kind than the command");
    ReplicaError::unknown(ReplicaCause::Stopped)
}
